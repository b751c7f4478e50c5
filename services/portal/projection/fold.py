"""Applies Kafka records to the portal's tables. Duplicates change nothing, and a reorged event leaves no trace.

record ─▶ a row of `facts` ─▶ the affected documents are rebuilt, once for each batch
                                └─ starting from the newest earlier snapshot: see `stages.py`
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, NamedTuple, get_args
from uuid import UUID

import msgspec
from sqlalchemy import RowMapping, Select, and_, delete, func, insert, select, tuple_, update
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.entrants import read_latest
from services.portal.projection.fold_claims import read_best_claims, refresh_claims
from services.portal.projection.history import group_events, read_events, read_rotated_keys
from services.portal.projection.ranking import Touched, update_ranking
from services.portal.projection.stages import Kind, Row, advance
from services.portal.projection.tables import (
    AMOUNT_DIGITS,
    Place,
    accounts,
    facts,
    operators,
    projects,
    state,
    submissions,
)
from services.portal.projection.views import (
    SCORED,
    AccountStage,
    Dated,
    OperatorStage,
    ProjectStage,
    build_offer,
    build_project_response,
    fold_account,
    fold_operator,
    fold_project,
    fold_submission,
)
from services.portal.schemas import Project, Submission
from zarathustra.chain.port import Deployment
from zarathustra.core import events
from zarathustra.core.events import ChainEvent, Retracted, chain_record_id
from zarathustra.core.messages import AttestationSigned, Message, task_of
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reorgs import Header
from zarathustra.core.types import ZERO32, OperatorId, ProjectId
from zarathustra.wire.codec import encode

MAX_MESSAGES: Final = 64  # per operator and task; an operator can sign any number of votes, and pages show them all

# The events that a project's document is built from. Submission events count only if they affect champion or money.
PROJECT_FACTS: Final = frozenset(
    kind.__name__
    for kind in (
        events.ProjectCreated,
        events.MetadataChanged,
        events.ProjectOpened,
        events.ProjectClosed,
        events.ProjectSuspended,
        events.ProjectCancelled,
        events.ToppedUp,
        events.ModelImproved,
        events.ChampionRestored,
        events.KeyAwaited,
        events.RewardWithheld,
        events.RewardPaid,
        events.RewardReturned,
        events.SubmissionSettled,
        events.BondReturned,
        events.GateNamed,
        *get_args(events.HoldoutFact),
    )
)
ACCOUNT_FACTS: Final = frozenset({events.Credited.__name__, events.Withdrawn.__name__})
PAUSE_FACTS: Final = frozenset({events.Paused.__name__, events.Unpaused.__name__})
OPERATOR_FACTS: Final = frozenset(kind.__name__ for kind in get_args(events.GovernanceFact))

PROJECTS: Final = Kind(facts.c.project_id, PROJECT_FACTS, ProjectStage(), fold_project)
OPERATORS: Final = Kind(facts.c.operator, OPERATOR_FACTS, OperatorStage(), fold_operator)
ACCOUNTS: Final = Kind(facts.c.account, ACCOUNT_FACTS, AccountStage(), fold_account)

_PLACE: Final = tuple_(submissions.c.project_id, submissions.c.index)


class TakenEvent(NamedTuple):
    """A chain event or its retraction, with the time of its block."""

    record: ChainEvent | Retracted
    time_ms: int


class TakenMessage(NamedTuple):
    """An operator's message, with its verified sender and its time."""

    message: Message
    sender: OperatorId
    record_id: UUID
    time_ms: int


async def fold_events(connection: AsyncConnection, taken: Sequence[TakenEvent], deployment: Deployment) -> None:
    """Store chain events and retractions, given in bus order, and rebuild the documents that they affect."""
    batch = await _open_batch(connection, taken)
    for record, time_ms in taken:
        if isinstance(record, Retracted):
            batch.retract(record, time_ms)
        else:
            batch.add(record, time_ms)
    if not batch.rows:
        return
    await connection.execute(update(facts).where(facts.c.sequence.in_(batch.ended)).values(is_live=False))
    await connection.execute(insert(facts), batch.rows)
    of_projects = [row for row in batch.rows if row["project_id"] is not None]
    places = {(row["project_id"], row["submission_index"]) for row in of_projects}
    await _refresh_submissions(connection, sorted(place for place in places if place[1] is not None))
    await _refresh_projects(connection, _group_rows(of_projects, "project_id"), deployment)
    of_operators = [row for row in batch.rows if row["project_id"] is None and row["operator"] is not None]
    await _refresh_operators(connection, _group_rows(of_operators, "operator"))
    credited = [row for row in batch.rows if row["type"] in ACCOUNT_FACTS]
    await _refresh_accounts(connection, _group_rows(credited, "account"))
    if any(row["type"] in PAUSE_FACTS for row in batch.rows):
        await _refresh_pause(connection)


async def fold_message(connection: AsyncConnection, taken: TakenMessage) -> bool:
    """Store an operator's message. Return False if its task or its sender is not known yet."""
    place = await _find_task_submission(connection, task_of(taken.message))
    if place is None or not await _is_operator(connection, taken.sender):
        return False
    is_theirs = and_(facts.c.operator == taken.sender, facts.c.block_number.is_(None))
    about = and_(facts.c.task_id == task_of(taken.message), is_theirs)
    known = (await connection.execute(select(facts.c.record_id).where(about))).scalars().all()
    if str(taken.record_id) in known or len(known) >= MAX_MESSAGES:
        return True
    await connection.execute(
        insert(facts).values(
            record_id=str(taken.record_id),
            type=type(taken.message).__name__,
            is_live=True,
            is_retraction=False,
            time_ms=taken.time_ms,
            **place,
            operator=taken.sender,
            vote=_encode_vote_key(taken.message),
            value=encode(taken.message),
        )
    )
    return True


async def store_tip(connection: AsyncConnection, tip: Header) -> None:
    """Store the newest block that the indexer has processed."""
    values = {"block_number": tip.number, "block_hash": tip.block_hash, "block_ms": tip.timestamp_s * 1000}
    await connection.execute(update(state).values(values))


# ---- facts


@dataclass
class _Batch:
    """The pending changes to the event table (`facts`) from one batch of Kafka records."""

    live: dict[str, dict[str, Any]]  # the unretracted rows of this batch's events, by record id
    indices: dict[bytes, int]  # the submission index of each task in this batch
    rows: list[dict[str, Any]] = field(default_factory=list)  # to insert, in order
    ended: list[int] = field(default_factory=list)  # the sequence numbers of retracted rows

    def add(self, event: ChainEvent, time_ms: int) -> None:
        """Add an event to the batch, unless it is a duplicate."""
        record_id = str(chain_record_id(event))
        if record_id in self.live:
            return
        fact = event.fact
        task_id = getattr(fact, "task_id", ZERO32)
        index = _find_submission_index(fact)
        if isinstance(fact, events.TaskOpened):
            self.indices[task_id] = fact.submission_index
        self.live[record_id] = {
            "record_id": record_id,
            "type": type(fact).__name__,
            "is_live": True,
            "is_retraction": False,
            "time_ms": time_ms,
            "block_number": event.block_number,
            "log_index": event.log_index,
            "transaction_hash": event.transaction_hash,
            "cid": _find_cid(fact),
            "project_id": event.project_id or None,
            "submission_index": self.indices.get(task_id) if index is None else index,
            "task_id": None if task_id == ZERO32 else task_id,
            "operator": getattr(fact, "operator", getattr(fact, "performer", None)),
            "account": _find_account(fact),
            "commitment": getattr(fact, "commitment", None),
            "claim_number": getattr(fact, "number", None),
            "vote": _encode_vote_key(fact),
            "value": encode(event),
        }
        self.rows.append(self.live[record_id])

    def retract(self, retracted: Retracted, time_ms: int) -> None:
        """Retract an event after a reorg, unless it is unknown or already retracted."""
        row = self.live.pop(str(chain_record_id(retracted.event)), None)
        if row is None:
            return
        kept = {name: value for name, value in row.items() if name != "sequence"}
        if "sequence" in row:
            self.ended.append(row["sequence"])
        row["is_live"] = False
        told = {"record_id": str(chain_record_id(retracted)), "time_ms": time_ms}
        self.rows.append({**kept, **told, "is_live": False, "is_retraction": True})


async def _open_batch(connection: AsyncConnection, taken: Iterable[TakenEvent]) -> _Batch:
    """Start a batch by loading its events' existing rows, and the submission of each task that they mention."""
    named = [one.record.event if isinstance(one.record, Retracted) else one.record for one in taken]
    ids = [str(chain_record_id(event)) for event in named]
    tasks = {getattr(event.fact, "task_id", ZERO32) for event in named}
    known = await connection.execute(select(facts).where(facts.c.record_id.in_(ids), facts.c.is_live))
    opened = await connection.execute(_select_task_submissions().where(facts.c.task_id.in_(tasks)))
    return _Batch(
        live={row["record_id"]: dict(row) for row in known.mappings()},
        indices={row.task_id: row.submission_index for row in opened},
    )


def _find_submission_index(fact: events.Fact) -> int | None:
    """Return the index of the submission that an event refers to. For `ProjectCreated` it is 0, the baseline."""
    match fact:
        case events.ProjectCreated():
            return 0
        case events.TaskOpened():
            return fact.submission_index
        case _:
            return getattr(fact, "index", None)


def _find_cid(fact: events.Fact) -> str | None:
    """Return the CID in a contract event under which the site search indexes it, or None if it has none."""
    match fact:
        case events.ProjectCreated():
            return fact.params.parameters_cid
        case events.SubmissionRevealed():
            return fact.parameters_cid
        case events.TaskSubmitted():
            return fact.proof_of_task
        case events.MetadataChanged():
            return fact.metadata_cid
        case _:
            return None


def _find_account(fact: events.Fact) -> bytes | None:
    """Return the account on whose page an event belongs, if any."""
    match fact:
        case events.Credited() | events.Withdrawn():
            return fact.account
        case events.ModelRegistered() | events.EntriesChosen() | events.PayeeSet():
            return fact.author
        case _:
            return None


async def _find_task_submission(connection: AsyncConnection, task_id: bytes) -> RowMapping | None:
    """Return a task's project and submission index; None if the task has not been opened."""
    rows = await connection.execute(_select_task_submissions().where(facts.c.task_id == task_id))
    place: RowMapping | None = rows.mappings().first()
    return place


def _select_task_submissions() -> Select[Any]:
    """Build a SELECT of each task's project and submission index, from the `TaskOpened` events."""
    places = select(facts.c.task_id, facts.c.project_id, facts.c.submission_index)
    return places.where(facts.c.type == events.TaskOpened.__name__, facts.c.is_live)


async def _is_operator(connection: AsyncConnection, key: bytes) -> bool:
    """Return whether an address is, or was, an operator's signing key."""
    registered = select(facts.c.sequence).where(
        facts.c.type == events.OperatorRegistered.__name__, facts.c.operator == key, facts.c.is_live
    )
    return (await connection.scalar(registered)) is not None or key in await read_rotated_keys(connection)


def _encode_vote_key(fact: events.Fact | Message) -> str | None:
    """Encode a vote or a verdict as the evaluation hash with + or -, so that the two can be compared in SQL."""
    match fact:
        case AttestationSigned():
            return fact.evaluation_hash.hex() + ("+" if fact.approved else "-")
        case events.TaskSubmitted():
            return fact.evaluation_hash.hex() + "+"
        case events.TaskRejected():
            return fact.evaluation_hash.hex() + "-"
        case _:
            return None


# ---- documents


async def _refresh_submissions(connection: AsyncConnection, places: Sequence[Place]) -> None:
    is_theirs = tuple_(facts.c.project_id, facts.c.submission_index).in_(places)
    seen = await group_events(connection, is_theirs, lambda row: (row["project_id"], row["submission_index"]))
    found = [one for one in map(fold_submission, seen.values()) if one is not None]
    stored = select(*(submissions.c[name] for name in Touched._fields)).where(_PLACE.in_(places))
    before = {Touched(*row) for row in await connection.execute(stored)}
    await connection.execute(delete(submissions).where(_PLACE.in_(places)))
    reports = {place: _find_needed_report(events) for place, events in seen.items()}
    rows = [
        {
            "project_id": one.project_id,
            "index": one.index,
            "status": one.outcome or one.status,
            "is_final": one.outcome is not None,
            "contributor": one.contributor,
            "parameters_cid": one.parameters_cid,
            "report_cid": reports[one.project_id, one.index],
            "score": None if one.is_check else one.challenger_score,
            "is_check": one.is_check,
            "is_claim": one.claim_number is not None,
            "is_copy": False,
            "is_overturned": one.reward_status == "RETURNED",
            "is_best": False,
            "document": msgspec.json.encode(one),
        }
        for one in found
    ]
    if rows:
        await connection.execute(insert(submissions), rows)
    await update_ranking(
        connection, before | {Touched(one.project_id, one.parameters_cid, one.contributor) for one in found}
    )


def _find_needed_report(seen: Iterable[Dated]) -> str | None:
    """Return the CID of a report that says more than the chain: why there is no score, or whether a win may be luck."""
    facts_of_it = [dated.fact for dated in seen]
    settled = [fact.outcome for fact in facts_of_it if isinstance(fact, events.SubmissionSettled)]
    reports = [fact.proof_of_task for fact in facts_of_it if isinstance(fact, events.TaskSubmitted)]
    if not reports or not settled:
        return None
    is_win = settled[-1] is Outcome.IMPROVED and any(isinstance(fact, events.ClaimEntered) for fact in facts_of_it)
    return reports[-1] if is_win or settled[-1].name not in SCORED else None


async def _refresh_projects(
    connection: AsyncConnection, changes: Mapping[int, Sequence[Row]], deployment: Deployment
) -> None:
    found = await advance(connection, PROJECTS, changes)
    created = {project_id: stage.project for project_id, stage in found.items() if stage.project is not None}
    await refresh_claims(connection, [row for rows in changes.values() for row in rows], created)
    best_claims = await read_best_claims(connection, created.values())
    best = await _read_submissions(connection, [(one, stage.champion_index or 0) for one, stage in found.items()])
    baselines = await _read_submissions(connection, [(one, 0) for one in found])
    counts, awaited = await _count_submissions(connection, found), await _find_projects_with_pending(connection, found)
    answers = [
        build_project_response(
            stage,
            champion=None if stage.champion_index is None else best.get(project_id),
            baseline=baselines.get(project_id),
            submission_count=counts.get(project_id, 0),
            is_awaited=project_id in awaited,
            best_claim=best_claims.get(project_id),
            pays_remainder=deployment.get_release(ProjectId(project_id)).pays_remainder,
        )
        for project_id, stage in found.items()
    ]
    await connection.execute(delete(projects).where(projects.c.project_id.in_(found)))
    rows = [
        {
            "project_id": one.project_id,
            "status": one.status,
            "metadata_cid": one.metadata_cid,
            "published_metadata_cid": one.published_metadata_cid,
            "architecture_cid": one.terms.architecture_cid,
            "evaluator_cid": one.terms.evaluator_cid,
            "token": one.token,
            "host": one.owner if one.competition else None,
            "open_until": one.open_until,
            "has_winner": one.competition.winner is not None if one.competition else bool(one.champion_index),
            "reward": f"{build_offer(one, None).reward:0{AMOUNT_DIGITS}}",
            "paid": f"{int(one.paid):0{AMOUNT_DIGITS}}",
            "document": msgspec.json.encode(await _discount_replaced(connection, one)),
        }
        for one in answers
        if one is not None
    ]
    if rows:
        await connection.execute(insert(projects), rows)


async def _discount_replaced(connection: AsyncConnection, project: Project) -> Project:
    """Return a project whose number of registered models leaves out those that invited entrants have replaced."""
    if project.competition is None or not project.competition.slots:
        return project
    choices = await read_latest(connection, events.EntriesChosen, facts.c.project_id == project.project_id)
    count = sum(len(choice.commitments) for choice in choices)
    return replace(project, competition=replace(project.competition, registered_models=count))


async def _count_submissions(connection: AsyncConnection, project_ids: Iterable[int]) -> dict[int, int]:
    """Count each project's submissions without the baseline. The count equals the highest submission index."""
    baseline = submissions.alias()
    newest = select(func.max(submissions.c.index)).where(submissions.c.project_id == baseline.c.project_id)
    query = select(baseline.c.project_id, newest.scalar_subquery())
    rows = await connection.execute(query.where(baseline.c.project_id.in_(project_ids), baseline.c.index == 0))
    return {row[0]: row[1] for row in rows}


async def _find_projects_with_pending(connection: AsyncConnection, project_ids: Iterable[int]) -> set[int]:
    """Return the projects that have a submission that is not final."""
    query = select(submissions.c.project_id).where(submissions.c.project_id.in_(project_ids), ~submissions.c.is_final)
    return set((await connection.execute(query.distinct())).scalars())


async def _refresh_operators(connection: AsyncConnection, changes: Mapping[bytes, Sequence[Row]]) -> None:
    found = await advance(connection, OPERATORS, changes)
    await connection.execute(delete(operators).where(operators.c.operator_id.in_(found)))
    rows = [
        {"operator_id": key, "status": stage.operator.status, "document": msgspec.json.encode(stage.operator)}
        for key, stage in found.items()
        if stage.operator is not None
    ]
    if rows:
        await connection.execute(insert(operators), rows)


async def _refresh_accounts(connection: AsyncConnection, changes: Mapping[bytes, Sequence[Row]]) -> None:
    found = await advance(connection, ACCOUNTS, changes)
    await connection.execute(delete(accounts).where(accounts.c.account.in_(found)))
    rows = [{"account": key, "document": msgspec.json.encode(stage.credits)} for key, stage in found.items()]
    if rows:
        await connection.execute(insert(accounts), rows)


async def _refresh_pause(connection: AsyncConnection) -> None:
    """Store the end time of the contracts' latest emergency pause, matching `Administration.pausedUntil`."""
    until = 0
    for fact, _block, time_ms in await read_events(connection, facts.c.type.in_(PAUSE_FACTS)):
        until = fact.until if isinstance(fact, events.Paused) else time_ms // 1_000
    await connection.execute(update(state).values(paused_until=until))


def _group_rows(rows: Iterable[Row], column: str) -> dict[Any, list[Row]]:
    """Group rows by the value of a column."""
    groups: dict[Any, list[Row]] = {}
    for row in rows:
        groups.setdefault(row[column], []).append(row)
    return groups


async def _read_submissions(connection: AsyncConnection, places: Sequence[Place]) -> dict[int, Submission]:
    """Load submissions, keyed by project id. `places` must have at most one submission per project."""
    documents = await connection.scalars(select(submissions.c.document).where(_PLACE.in_(places)))
    found = [msgspec.json.decode(document, type=Submission) for document in documents]
    return {one.project_id: one for one in found}
