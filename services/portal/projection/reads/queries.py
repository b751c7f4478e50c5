"""The main database queries for projects, submissions, leaderboards, operators and tasks.

Lists use cursor pagination, with the newest or best item first. The cursor `after` is the previous page's `next`.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, lru_cache
from typing import Any, Final, NamedTuple

import msgspec
from sqlalchemy import (
    Column,
    ColumnElement,
    FromClause,
    RowMapping,
    and_,
    case,
    exists,
    func,
    or_,
    select,
    true,
    tuple_,
)
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.competitions import (
    ENDINGS,
    GRADING,
    OBSTACLES,
    RANKING,
    advance_phase,
    find_class_ending,
)
from services.portal.projection.history import read_rotated_keys
from services.portal.projection.metadata import merge_about
from services.portal.projection.prizes import build_prize, describe_prize
from services.portal.projection.tables import (
    ARCHITECTURE,
    BASE,
    BOUND,
    CLAIM_RANKING,
    DATA_FILES,
    EVALUATOR_FORMAT,
    IS_SHOWN,
    METADATA,
    NAMES,
    PREPROCESSING,
    PROBLEM,
    STANDARD_ERROR,
    TOKEN,
    baseline_reports,
    claims,
    facts,
    files,
    operators,
    projects,
    state,
    submissions,
)
from services.portal.projection.views import build_offer, to_time
from services.portal.schemas import (
    Claim,
    Competition,
    DataFiles,
    DataSource,
    LeaderboardRow,
    Operator,
    Page,
    ParametersForm,
    Project,
    Stats,
    Submission,
    Task,
    Token,
    Work,
)
from zarathustra.core import events
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.messages import Abstained, AttestationSigned
from zarathustra.core.offers import Offer
from zarathustra.core.outcomes import SCORED
from zarathustra.core.project import ProjectStatus, RewardRule, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.rewards import compute_unpaid
from zarathustra.core.types import BlockNumber
from zarathustra.formats.measures import OWN_CODE, Ceilings, Measure
from zarathustra.wire.codec import decode_as

MAX_LIMIT: Final = 100  # items per page
# Decoded projects in the cache; a search reads up to 500, and anyone may search ten times a second.
MAX_KEPT: Final = 1_000
MAX_ROWS: Final = 20_000  # rows in a CSV export, which each request holds in memory
PUBLISHED: Final = "published"  # the alias of the metadata that a project was created with
VERDICTS: Final = (events.TaskSubmitted.__name__, events.TaskRejected.__name__)


@dataclass(frozen=True)
class Part:
    """Pagination parameters: the cursor and the page size."""

    after: str | None = None
    limit: int = 50

    def __post_init__(self) -> None:
        if not 1 <= self.limit <= MAX_LIMIT:
            raise Invalid(Reason.BAD_ARGUMENT, f"limit is not between 1 and {MAX_LIMIT}", limit=self.limit)

    def parse(self, count: int) -> tuple[int, ...] | None:
        """Parse the cursor into `count` integers; None for the first page. Raises Invalid(BAD_ARGUMENT)."""
        if self.after is None:
            return None
        texts = self.after.split("_")
        if len(texts) != count or not all(_is_number(text) for text in texts):
            raise Invalid(
                Reason.BAD_ARGUMENT, "after must be the `next` value of the previous page", after=self.after[:64]
            )
        return tuple(map(int, texts))


async def list_projects(connection: AsyncConnection, part: Part, *conditions: ColumnElement[bool]) -> Page[Project]:
    """Return the projects that meet all conditions, the newest first."""
    place = part.parse(1)
    query = select_projects().where(IS_SHOWN, *conditions).order_by(projects.c.project_id.desc()).limit(part.limit + 1)
    if place:
        query = query.where(projects.c.project_id < place[0])
    found = [read_project(row) for row in (await connection.execute(query)).mappings()]
    return cut(found, part, lambda last: f"{last.project_id}")


async def find_project(connection: AsyncConnection, project_id: int) -> Project:
    """Return a project. Raises Invalid(NOT_FOUND)."""
    query = select_projects().where(projects.c.project_id == project_id)
    row = (await connection.execute(query)).mappings().first()
    if row is None:
        raise Invalid(Reason.NOT_FOUND, "no such project", project=project_id)
    return read_project(row)


async def find_parameters_form(connection: AsyncConnection, project_id: int) -> ParametersForm:
    """Return the format that a project requires of model files.

    Raises Invalid(NOT_FOUND) if the project is unknown, or if the portal has not fetched its architecture file yet.
    """
    form = await read_parameters_form(connection, project_id)
    if form is None:
        raise Invalid(Reason.NOT_FOUND, "the project's architecture has not been fetched yet", project=project_id)
    return form


async def read_parameters_form(connection: AsyncConnection, project_id: int) -> ParametersForm | None:
    """Return the format of a project's model files; None until its architecture has been fetched."""
    is_wanted = and_(files.c.kind == ARCHITECTURE, files.c.cid == projects.c.architecture_cid)
    query = select(files.c.document).join_from(projects, files, is_wanted).where(projects.c.project_id == project_id)
    return msgspec.json.decode(await connection.scalar(query) or b"null", type=ParametersForm | None)


async def has_base(connection: AsyncConnection, project: Project) -> bool:
    """Return whether a project's weights load only together with a base file of frozen tensors."""
    query = select(files.c.document).where(files.c.kind == BASE, files.c.cid == project.terms.architecture_cid)
    return msgspec.json.decode(await connection.scalar(query) or b"null") is not None


async def read_evaluator_format(connection: AsyncConnection, project_id: int) -> str:
    """Return the opt-in format of a project's evaluator; empty if it needs none, or has not been fetched."""
    is_wanted = and_(files.c.kind == EVALUATOR_FORMAT, files.c.cid == projects.c.evaluator_cid)
    query = select(files.c.document).join_from(projects, files, is_wanted).where(projects.c.project_id == project_id)
    return msgspec.json.decode(await connection.scalar(query) or b"null", type=str | None) or ""


async def read_problem(connection: AsyncConnection, project: Project) -> str:
    """Return a Markdown sentence on what a project's models predict, and from what; empty if that is unknown."""
    is_it = and_(files.c.kind == PROBLEM, files.c.cid == (project.about and project.about.preprocessing_cid))
    document = await connection.scalar(select(files.c.document).where(is_it))
    return msgspec.json.decode(document or b"null", type=str | None) or ""


async def list_submissions(
    connection: AsyncConnection, project_id: int, part: Part, *, contributor: str | None = None
) -> Page[Submission]:
    """Return a project's submissions, or those of one contributor, the newest first. Checks are left out."""
    place = part.parse(1)
    query = select(submissions.c.document).where(submissions.c.project_id == project_id, ~submissions.c.is_check)
    if contributor is not None:
        query = query.where(submissions.c.contributor == contributor)
    if place:
        query = query.where(submissions.c.index < place[0])
    documents = await connection.scalars(query.order_by(submissions.c.index.desc()).limit(part.limit + 1))
    found = [msgspec.json.decode(document, type=Submission) for document in documents]
    return cut(found, part, lambda last: f"{last.index}")


async def find_submission(connection: AsyncConnection, project_id: int, index: int) -> Submission:
    """Return a submission. Raises Invalid(NOT_FOUND)."""
    is_it = and_(submissions.c.project_id == project_id, submissions.c.index == index)
    document = await connection.scalar(select(submissions.c.document).where(is_it))
    if document is None:
        raise Invalid(Reason.NOT_FOUND, "no such submission", project=project_id, submission=index)
    return msgspec.json.decode(document, type=Submission)


async def list_leaders(
    connection: AsyncConnection, project: Project, part: Part, *, has_copies: bool = True
) -> Page[LeaderboardRow]:
    """List a project's scored submissions, the best first. The baseline is included, except in a competition.

    A continuous project's champion comes first, because a higher score on another sample has not beaten it.
    With `has_copies=False`, only each contributor's best submission is listed, and resubmitted models are left out.
    """
    rows = await _rank_leaders(connection, project, part.parse(2), limit=part.limit + 1, has_copies=has_copies)
    return cut(rows, part, lambda last: f"{last.submission.challenger_score}_{last.submission.index}")


async def list_best(connection: AsyncConnection, project: Project) -> Sequence[LeaderboardRow]:
    """Return the whole leaderboard, up to MAX_ROWS."""
    return await _rank_leaders(connection, project, None, limit=MAX_ROWS, has_copies=True)


async def _rank_leaders(
    connection: AsyncConnection, project: Project, after: tuple[int, ...] | None, *, limit: int, has_copies: bool
) -> Sequence[LeaderboardRow]:
    """Return a leaderboard's rows from the top, or those `after` the row with this score and index."""
    is_counted: ColumnElement[bool] = true() if has_copies else submissions.c.is_best == true()
    pinned: Sequence[LeaderboardRow] = ()
    if project.competition is None:
        pinned = await _read_leaders(
            connection, project, submissions.c.index == project.champion_index, rank=1, limit=1
        )
    if pinned:
        is_counted = and_(is_counted, ~_is_represented_by(pinned[0].submission, has_copies=has_copies))
    rank = 1 + len(pinned)
    if after is None:
        return [*pinned, *await _read_leaders(connection, project, is_counted, rank=rank, limit=limit - len(pinned))]
    score, index = after
    if pinned and index == project.champion_index:
        return await _read_leaders(connection, project, is_counted, rank=rank, limit=limit)
    # Both conditions also have a plain bound, because PostgreSQL cannot seek in an index with an OR alone.
    is_later = and_(submissions.c.score <= score, or_(submissions.c.score < score, submissions.c.index > index))
    is_earlier = and_(submissions.c.score >= score, or_(submissions.c.score > score, submissions.c.index <= index))
    query = select(func.count()).select_from(submissions).where(_is_ranked(project), is_counted, is_earlier)
    rank += await connection.scalar(query) or 0
    return await _read_leaders(connection, project, and_(is_counted, is_later), rank=rank, limit=limit)


def _is_represented_by(champion: Submission, *, has_copies: bool) -> ColumnElement[bool]:
    """Build the SQL condition for the rows that the champion's row replaces. The baseline always has its own."""
    if has_copies or champion.index == 0:
        return submissions.c.index == champion.index
    return and_(submissions.c.contributor == champion.contributor, submissions.c.index > 0)


async def _read_leaders(
    connection: AsyncConnection, project: Project, is_chosen: ColumnElement[bool], *, rank: int, limit: int
) -> Sequence[LeaderboardRow]:
    query = select(submissions.c.document, submissions.c.is_copy).where(_is_ranked(project), is_chosen)
    rows = await connection.execute(query.order_by(submissions.c.score.desc(), submissions.c.index).limit(limit))
    found = [(msgspec.json.decode(row.document, type=Submission), row.is_copy) for row in rows]
    return [
        LeaderboardRow(place, one.index == project.champion_index, one, is_copy, project.to_value(one.challenger_score))
        for place, (one, is_copy) in enumerate(found, start=rank)
    ]


def _is_ranked(project: Project) -> ColumnElement[bool]:
    """Build the SQL condition that selects the submissions on a project's leaderboard.

    A competition's baseline model is left out, because it was not scored on the test set.
    """
    is_scored = and_(submissions.c.project_id == project.project_id, submissions.c.score.is_not(None))
    return is_scored if project.competition is None else and_(is_scored, submissions.c.index > 0)


async def list_claims(connection: AsyncConnection, project_id: int, part: Part) -> Page[Claim]:
    """List the gains that a competition's entrants have claimed, highest first, which is the order of verification."""
    query = select(claims.c.document).where(claims.c.project_id == project_id)
    if place := part.parse(3):
        query = query.where(tuple_(-claims.c.gain, claims.c.registered_s, claims.c.number) > (-place[0], *place[1:]))
    documents = await connection.scalars(query.order_by(*CLAIM_RANKING).limit(part.limit + 1))
    found = [msgspec.json.decode(document, type=Claim) for document in documents]
    return cut(found, part, lambda last: f"{last.gain}_{last.registered_at.timestamp():.0f}_{last.number}")


async def read_claim(connection: AsyncConnection, submission: Submission) -> Claim | None:
    """Return the score that a competition entrant claimed for a submitted model, as a `Claim`.

    Returns None if the submission is not part of a competition.
    """
    if submission.claim_number is None:
        return None
    is_it = and_(claims.c.project_id == submission.project_id, claims.c.number == submission.claim_number)
    return msgspec.json.decode(
        await connection.scalar(select(claims.c.document).where(is_it)) or b"null", type=Claim | None
    )


async def read_confidence_bound(connection: AsyncConnection, submission: Submission) -> int | None:
    """Return the lower confidence bound of a winning claim's plain gain; None for others, or until it is fetched."""
    is_it = and_(submissions.c.project_id == submission.project_id, submissions.c.index == submission.index)
    is_report = and_(files.c.kind == BOUND, files.c.cid == submissions.c.report_cid)
    document = await connection.scalar(select(files.c.document).join_from(submissions, files, is_report).where(is_it))
    return msgspec.json.decode(document or b"null", type=int | None)


async def read_baseline_error(connection: AsyncConnection, project_id: int) -> int | None:
    """Return the standard error of the baseline's score in a project with a goal; None until its report is fetched."""
    report = select(baseline_reports.c.cid).where(baseline_reports.c.project_id == project_id)
    document = await connection.scalar(
        select(files.c.document).where(files.c.kind == STANDARD_ERROR, files.c.cid.in_(report))
    )
    return msgspec.json.decode(document or b"null", type=int | None)


async def list_champions(connection: AsyncConnection, project_id: int) -> Sequence[Submission]:
    """Return the baseline and every submission that became champion, in order, without those that were overturned."""
    query = select(submissions.c.document).where(submissions.c.project_id == project_id)
    baseline, winners = query.where(submissions.c.index == 0), query.where(submissions.c.status == "IMPROVED")
    documents = await connection.scalars(baseline.union_all(winners))  # OR and ORDER BY would scan the whole project
    found = [msgspec.json.decode(document, type=Submission) for document in documents]
    unique = {one.index: one for one in found if one.reward_status != "RETURNED"}
    return [unique[index] for index in sorted(unique)]


async def list_scored(connection: AsyncConnection, project_id: int, limit: int) -> Sequence[Submission]:
    """Return a project's latest submissions whose verdicts have scores."""
    is_scored = submissions.c.status.in_([outcome.name for outcome in SCORED])
    query = select(submissions.c.document).where(submissions.c.project_id == project_id, is_scored)
    documents = await connection.scalars(query.order_by(submissions.c.index.desc()).limit(limit))
    return [msgspec.json.decode(document, type=Submission) for document in documents]


async def list_operators(connection: AsyncConnection, part: Part) -> Page[Operator]:
    """List operators with their activity counts, ordered by address."""
    query = select(operators).order_by(operators.c.operator_id).limit(part.limit + 1)
    if part.after is not None:
        query = query.where(operators.c.operator_id > _parse_address(part.after))
    rows = (await connection.execute(query)).mappings().all()
    work = await _count_operator_activity(connection, [row["operator_id"] for row in rows])
    found = [
        replace(msgspec.json.decode(row["document"], type=Operator), work=work[row["operator_id"]]) for row in rows
    ]
    return cut(found, part, lambda last: last.operator_id)


async def find_operator(connection: AsyncConnection, operator_id: bytes) -> Operator:
    """Return an operator with its activity counts. Raises Invalid(NOT_FOUND)."""
    document = await connection.scalar(select(operators.c.document).where(operators.c.operator_id == operator_id))
    if document is None:
        raise Invalid(Reason.NOT_FOUND, "no such operator", operator=operator_id.hex())
    work = await _count_operator_activity(connection, [operator_id])
    return replace(msgspec.json.decode(document, type=Operator), work=work[operator_id])


async def list_tasks(connection: AsyncConnection, part: Part) -> Page[Task]:
    """List tasks, the most recently opened first."""
    place = part.parse(1)
    is_opening = and_(facts.c.type == events.TaskOpened.__name__, facts.c.is_live)
    query = select(facts, _task_status().label("status")).where(is_opening)
    if place:
        query = query.where(facts.c.sequence < place[0])
    rows = (await connection.execute(query.order_by(facts.c.sequence.desc()).limit(part.limit + 1))).mappings().all()
    page = cut(rows, part, lambda last: str(last["sequence"]))
    return Page(tuple(map(_read_task, page.items)), page.next)


async def find_task(connection: AsyncConnection, task_id: bytes) -> Task:
    """Return a task. Raises Invalid(NOT_FOUND)."""
    is_it = and_(facts.c.type == events.TaskOpened.__name__, facts.c.is_live, facts.c.task_id == task_id)
    row = (await connection.execute(select(facts, _task_status().label("status")).where(is_it))).mappings().first()
    if row is None:
        raise Invalid(Reason.NOT_FOUND, "no such task", task=task_id.hex())
    return _read_task(row)


async def read_latest_task(connection: AsyncConnection, submission: Submission) -> Task | None:
    """Return the most recent evaluation task for a submission, or None if it has not had one yet."""
    is_its = and_(facts.c.project_id == submission.project_id, facts.c.submission_index == submission.index)
    is_opening = and_(facts.c.type == events.TaskOpened.__name__, facts.c.is_live)
    query = select(facts, _task_status().label("status")).where(is_its, is_opening)
    row = (await connection.execute(query.order_by(facts.c.block_number.desc()).limit(1))).mappings().first()
    return None if row is None else _read_task(row)


async def read_stats(connection: AsyncConnection) -> Stats:
    """Count projects, submissions and operators by status."""
    tip = (await connection.execute(select(state.c.block_number, state.c.block_ms))).one()
    evaluating = submissions.c.status == SubmissionStatus.EVALUATING.name
    is_entered = and_(submissions.c.index > 0, ~submissions.c.is_check)
    submitted = select(func.count()).select_from(submissions).where(is_entered, ~submissions.c.is_claim)
    registered = select(func.count()).where(facts.c.type == events.ModelRegistered.__name__, facts.c.is_live)
    return Stats(
        block=tip.block_number,
        block_at=None if tip.block_ms is None else to_time(tip.block_ms),
        projects=await _count_by(connection, projects.c.status),
        submissions=await _count_by(connection, submissions.c.status, is_entered),
        operators=await _count_by(connection, operators.c.status),
        open_tasks=await connection.scalar(select(func.count()).select_from(submissions).where(evaluating)) or 0,
        models=sum([await connection.scalar(query) or 0 for query in (submitted, registered)]),
    )


# ---- query helpers


@cache  # building the joins takes longer than running them
def select_projects() -> Any:
    """Build the SQL query for projects, joined with their fetched IPFS files.

    Each row also has the newest block's number and time, which show whether the project's deadlines have passed.
    """
    tip = (state.c.block_number, state.c.block_ms, state.c.paused_until)
    query = select(projects.c.document, *(select(column).scalar_subquery().label(column.name) for column in tip))
    source: FromClause = projects
    joined = {kind: files.alias(kind) for kind in _Files._fields}
    preprocessing = func.coalesce(*(joined[name].c.preprocessing_cid for name in (PUBLISHED, METADATA)))
    cids = {**NAMES, **dict.fromkeys((PREPROCESSING, DATA_FILES), preprocessing)}
    cids |= {PUBLISHED: projects.c.published_metadata_cid, METADATA: projects.c.metadata_cid}
    for name, file in joined.items():
        kind = METADATA if name == PUBLISHED else name
        is_allowed = IS_SHOWN if kind == METADATA else true()
        source = source.join(file, and_(file.c.kind == kind, file.c.cid == cids[name], is_allowed), isouter=True)
        query = query.add_columns(file.c.document.label(name))
    return query.select_from(source)


class _Tip(NamedTuple):
    """The newest block and its time, and the time at which the contracts' last pause ends."""

    block: BlockNumber | None
    time_s: int
    paused_until_s: int


class _Files(NamedTuple):
    """A project's cached documents from the table `files`, by kind. Each is None until it is fetched."""

    published: bytes | None
    metadata: bytes | None
    evaluator: bytes | None
    preprocessing: bytes | None
    open_terms: bytes | None
    pinned_base: bytes | None
    token: bytes | None
    data_files: bytes | None
    own_metric: bytes | None
    goal_metric: bytes | None


def read_project(row: RowMapping) -> Project:
    """Build a project from a row of `select_projects`."""
    tip = _Tip(row["block_number"], (row["block_ms"] or 0) // 1_000, row["paused_until"])
    return _build_project(row["document"], tip, _Files(*(row[kind] for kind in _Files._fields)))


@lru_cache(MAX_KEPT)
def _build_project(document: bytes, tip: _Tip, fetched: _Files) -> Project:
    stored = msgspec.json.decode(document, type=Project)
    measure = msgspec.json.decode(fetched.goal_metric or b"null", type=Measure | None)
    measure = measure or msgspec.json.decode(fetched.own_metric or b"null", type=Measure | None)
    measure = measure or msgspec.json.decode(fetched.evaluator or b"null", type=Measure | None)
    scale = msgspec.json.decode(fetched.preprocessing or b"null", type=float | None)
    data_files = msgspec.json.decode(fetched.data_files or b"null", type=DataFiles | None)
    if measure and data_files:
        measure = replace(measure, is_predictions=data_files.is_predictions)
    ceilings = None
    if terms := msgspec.json.decode(fetched.open_terms or b"null", type=tuple[Ceilings, float] | None):
        ceilings, scale = terms[0], terms[1] * (scale or 1)
    project = replace(
        stored,
        ceilings=ceilings,
        base_model=msgspec.json.decode(fetched.pinned_base or b"null", type=str | None),
        data_files=data_files,
        about=merge_about(fetched.published, fetched.metadata),
        unit=msgspec.json.decode(fetched.token or b"null", type=Token | None),
        measure=measure.in_target_unit(scale) if measure and scale else measure,
        target_scale=scale,
        test_data=find_data_source(stored, measure),
    )
    project = replace(project, champion_value=project.to_value(project.champion_score))
    offer = build_offer(stored, tip.block)
    if stored.competition is not None or (measure is not None and measure.test_rows is not None):
        return _add_competition_state(project, offer, tip)
    return _add_best_offer(replace(project, value_to_beat=project.to_value(project.score_to_beat)), offer)


def _add_best_offer(project: Project, offer: Offer) -> Project:
    """Return a continuous project with the reward that a perfect model earns now, or the reason why there is none."""
    terms, measure, champion = project.terms, project.measure, project.champion_score
    if measure is not None and champion is not None:
        headroom = measure.find_headroom(champion, terms.min_gain)
        rule, rate = RewardRule[terms.reward_rule], int(terms.reward_rate)
        unpaid = compute_unpaid(terms.rewards, project.ledger, champion + (headroom or 0))
        project = replace(project, has_reached_goal=measure.has_reached_goal(champion))
        offer = offer.limit_to(headroom, min_gain=terms.min_gain, rule=rule, rate=rate, unpaid=unpaid)
    return replace(
        project,
        obstacle=offer.obstacle,
        reward=str(offer.reward),
        winners=offer.winners,
        winners_at_max_reward=offer.winners_at_max_reward,
        lacks_funds=offer.lacks_funds,
    )


def _add_competition_state(project: Project, offer: Offer, tip: _Tip) -> Project:
    """Return a project with its competition's current phase and reward filled in.

    A competition has a single reward, which is shown as available only while models can still be registered.
    """
    is_open = not offer.is_over and offer.status in (ProjectStatus.BASELINE, ProjectStatus.OPEN)
    stored = project.competition or Competition(Phase.NONE.name)
    competition = advance_phase(stored, now_s=tip.time_s, paused_until_s=tip.paused_until_s, is_open=is_open)
    if prize := build_prize(project, competition):
        competition = replace(competition, prize=describe_prize(prize))
    never_opened = project.competition is None and not is_open
    obstacle = offer.obstacle if never_opened else OBSTACLES.get(competition.phase, offer.obstacle)
    if project.is_class:
        ending = find_class_ending(competition, host_grades=project.is_graded_by_host, now_s=tip.time_s)
        competition = replace(competition, ending=ending)
        obstacle = RANKING if competition.claims_until else obstacle
    if project.is_graded_by_host and competition.phase == Phase.AWAITING_TEST_SET.name:
        obstacle = GRADING
    obstacle = ENDINGS[competition.ending] if competition.ending else obstacle
    project = replace(project, competition=competition, score_to_beat=None, obstacle=obstacle)
    return project if obstacle else replace(project, reward=str(offer.reward), winners=1, winners_at_max_reward=1)


def find_data_source(project: Project, measure: Measure | None) -> DataSource:
    """Return where a project's test data come from, such as a generator, a public data set or a hidden test set.

    A gate is a contract that chooses each submission's test data. It is reported as the source only if the project's
    evaluator file refers to a data set.
    """
    if measure is None:
        return DataSource.UNKNOWN
    if measure.data_cid is None:
        return DataSource.GENERATED
    if project.competition is not None and measure.test_rows is not None:
        return DataSource.HIDDEN
    if project.gate is not None or project.competition is not None:
        return DataSource.GATE
    return DataSource.UNKNOWN if measure.kind == OWN_CODE else DataSource.PUBLIC


async def read_units(connection: AsyncConnection, tokens: Iterable[str]) -> Mapping[str, Token]:
    """Return the symbols and decimals of tokens, leaving out tokens that report none."""
    query = select(files.c.cid, files.c.document).where(files.c.kind == TOKEN, files.c.cid.in_(tokens))
    found = {row.cid: msgspec.json.decode(row.document, type=Token | None) for row in await connection.execute(query)}
    return {token: unit for token, unit in found.items() if unit is not None}


def _task_status() -> ColumnElement[str]:
    """Build the SQL expression for the status of the task in a `TaskOpened` row of `facts`."""
    end = facts.alias()

    def has_ended(kind: type) -> ColumnElement[bool]:
        return exists().where(end.c.task_id == facts.c.task_id, end.c.type == kind.__name__, end.c.is_live)

    return case((has_ended(events.TaskSubmitted), "SETTLED"), (has_ended(events.TaskExpired), "EXPIRED"), else_="OPEN")


def _read_task(row: RowMapping) -> Task:
    opened = decode_as(events.ChainEvent, row["value"]).fact
    if not isinstance(opened, events.TaskOpened):
        raise TypeError(f"{row['type']} opens no task")
    return Task(
        task_id="0x" + opened.task_id.hex(),
        project_id=opened.project_id,
        submission_index=opened.submission_index,
        status=row["status"],
        k=opened.k,
        opened_at=to_time(row["time_ms"]),
        seed_block=opened.seed_block,
        deadline=opened.deadline,
    )


async def _count_operator_activity(connection: AsyncConnection, names: Sequence[bytes]) -> dict[bytes, Work]:
    """Count each operator's evaluations, votes, abstentions, and votes that matched the verdict."""
    fields = {
        events.TaskSubmitted.__name__: "evaluations",
        events.TaskRejected.__name__: "rejected",
        AttestationSigned.__name__: "votes",
        Abstained.__name__: "abstentions",
    }
    verdict = facts.alias()
    is_verdict = and_(verdict.c.type.in_(VERDICTS), verdict.c.is_live)
    is_right = exists().where(is_verdict, verdict.c.task_id == facts.c.task_id, verdict.c.vote == facts.c.vote)
    agrees = and_(facts.c.type == AttestationSigned.__name__, is_right)
    keys = {name: name for name in names}
    keys |= {key: name for key, name in (await read_rotated_keys(connection)).items() if name in keys}
    is_theirs = and_(facts.c.operator.in_(keys), facts.c.is_live)

    counts = {name: Counter[str]() for name in names}
    counted = select(facts.c.operator, facts.c.type, func.count(), func.sum(case((agrees, 1), else_=0)))
    for key, kind, count, agreed in await connection.execute(
        counted.where(is_theirs, facts.c.type.in_(fields)).group_by(facts.c.operator, facts.c.type)
    ):
        counts[keys[key]][fields[kind]] += count
        counts[keys[key]]["agreed"] += int(agreed)
    return {name: Work(**count) for name, count in counts.items()}


async def _count_by(connection: AsyncConnection, column: Column[str], *chosen: ColumnElement[bool]) -> dict[str, int]:
    rows = await connection.execute(select(column, func.count()).where(*chosen).group_by(column).order_by(column))
    return {row[0]: row[1] for row in rows}


def cut[T](found: Sequence[T], part: Part, name: Callable[[T], str]) -> Page[T]:
    """Build a page from up to `limit + 1` items. The extra item only shows that there is a next page."""
    items = tuple(found[: part.limit])
    return Page(items, name(items[-1]) if len(found) > part.limit else None)


def _is_number(text: str) -> bool:
    digits = text.removeprefix("-")
    return digits.isascii() and digits.isdecimal() and len(digits) < 19


def _parse_address(text: str) -> bytes:
    try:
        return bytes.fromhex(text.removeprefix("0x"))
    except ValueError as error:
        raise Invalid(
            Reason.BAD_ARGUMENT, "after must be the `next` value of the previous page", after=text[:64]
        ) from error
