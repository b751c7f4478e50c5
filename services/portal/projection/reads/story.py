"""Queries for a submission's history and votes, and for the event stream."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import zip_longest
from typing import Final, NamedTuple, cast, get_args

import msgspec
from sqlalchemy import RowMapping, and_, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.history import read_events
from services.portal.projection.misses import explain_reduced_win, explain_unpaid_model, is_miss
from services.portal.projection.money import find_lost_bond
from services.portal.projection.reads.fees import GetRelease
from services.portal.projection.reads.forecast import read_forecast
from services.portal.projection.reads.queries import find_project, find_submission, list_champions, read_claim
from services.portal.projection.tables import REPORT, facts, files, state, submissions
from services.portal.projection.views import find_stakes, to_time
from services.portal.schemas import CastVote, Change, Project, Submission, SubmissionStory, TimelineStep, Why
from zarathustra.core import events
from zarathustra.core.competition import TaskKind
from zarathustra.core.errors import Unknown
from zarathustra.core.events import ChainEvent
from zarathustra.core.formatting.explanations import AWAITING_KEY, WIN_UNDONE, explain_outcome
from zarathustra.core.messages import Abstained, AttestationSigned, Message
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.timeline import Seen, Situation, Stage, Step, build_timeline
from zarathustra.core.types import BlockNumber, OperatorId, ProjectId, SetVersion, TaskId, Wei
from zarathustra.wire.codec import decode, decode_as, decode_event
from zarathustra.wire.json_view import to_json_value

# The stages that are timed by block timestamps, and those timed by messages. An evaluation can be timed by either.
CLOCKS: Final = (
    frozenset({Stage.COMMITTED, Stage.REVEALED, Stage.QUEUED, Stage.WAITING_FOR_SEED, Stage.POSTED, Stage.SETTLED}),
    frozenset({Stage.ATTESTED, Stage.CERTIFIED}),
)


async def read_story(
    connection: AsyncConnection, project_id: int, index: int, get_release: GetRelease
) -> SubmissionStory:
    """Return a submission with its timeline and votes. Raises Invalid(NOT_FOUND)."""
    submission = await find_submission(connection, project_id, index)
    is_about = and_(facts.c.project_id == project_id, facts.c.submission_index == index, facts.c.is_live)
    order = (facts.c.block_number.is_(None), facts.c.block_number, facts.c.log_index, facts.c.time_ms)
    rows = (await connection.execute(select(facts).where(is_about).order_by(*order))).mappings().all()
    seen = [_decode_history_row(row) for row in rows]
    situation = await _read_queue_and_stakes(connection, seen, project_id, index)
    steps = build_timeline(seen, situation)
    is_waiting = submission.status in (SubmissionStatus.REVEALED.name, SubmissionStatus.EVALUATING.name)
    reports = [one.fact.proof_of_task for one in seen if isinstance(one.fact, events.TaskSubmitted)]
    reason = await _read_reason(connection, reports[-1]) if reports else None
    is_first = and_(submissions.c.project_id == project_id, submissions.c.index == 1)
    has_check = bool(await connection.scalar(select(submissions.c.is_check).where(is_first)))
    project = await find_project(connection, project_id)
    is_sealed = project.is_sealed(get_release(ProjectId(project_id)))
    miss = await read_miss(connection, submission, project)
    explanation = miss or explain_submission(submission, reason, has_check=has_check, is_sealed=is_sealed)
    if is_miss(submission):
        is_fee_lost = find_lost_bond(submission, project.terms) > 0
        explanation = explain_outcome(Outcome.NOT_IMPROVED, miss=miss, is_fee_lost=is_fee_lost)
    return SubmissionStory(
        submission=submission,
        explanation=explanation,
        miss=miss,
        reduction=await _read_reduction(connection, submission, project),
        timeline=_describe_steps(steps),
        votes=tuple(vote for one in seen if (vote := _describe_vote(one)) is not None),
        report_cid=reports[-1] if reports else None,
        forecast=await read_forecast(connection, project_id, situation.ahead) if is_waiting else None,
        reason=None if reason is None else explain(reason),
        claim=await read_claim(connection, submission),
    )


async def _read_reduction(connection: AsyncConnection, submission: Submission, project: Project) -> str:
    champions = await list_champions(connection, project.project_id) if submission.reward else ()
    return explain_reduced_win(submission, project, champions)


async def read_miss(connection: AsyncConnection, submission: Submission, project: Project) -> str:
    """Say why a model of a continuous project was not paid; empty for any other submission."""
    champions = await list_champions(connection, project.project_id) if is_miss(submission) else ()
    return explain_unpaid_model(submission, project, champions)


def explain_submission(
    submission: Submission, reason: Reason | None = None, *, has_check: bool = False, is_sealed: bool = False
) -> str:
    """Return the text that explains a submission's outcome to its contributor.

    A win that a dispute overturned gets its own text, although its stored outcome is still IMPROVED. `has_check` says
    whether the project is a competition whose test set was checked, and `is_sealed` whether it takes sealed models.
    """
    is_claim = submission.claim_number is not None
    if submission.is_undone:
        return WIN_UNDONE
    if submission.reward_status == "AWAITING_KEY":
        return AWAITING_KEY
    if submission.reward_status == "RETURNED":
        bond = " The claim loses its bond." if is_claim else ""
        return f"The verdict was overturned, so the reward went back to the pool.{bond}"
    kind = TaskKind.CHECK if submission.is_check else TaskKind.CLAIM if is_claim and has_check else TaskKind.OTHER
    outcome = Outcome[submission.outcome or Outcome.NONE.name]
    is_model = submission.index != 0 and not is_claim
    return explain_outcome(outcome, reason, is_claim=is_claim, kind=kind, is_sealed=is_sealed and is_model)


async def _read_reason(connection: AsyncConnection, report_cid: str) -> Reason | None:
    """Look up the failure reason of an evaluation report in the table `files`."""
    is_it = and_(files.c.kind == REPORT, files.c.cid == report_cid)
    return parse_reason(await connection.scalar(select(files.c.document).where(is_it)))


def parse_reason(document: bytes | None) -> Reason | None:
    """Parse a report's cached failure reason; None if the code is unknown or the report is not fetched yet."""
    try:
        return Reason.from_code(msgspec.json.decode(document or b"null", type=str | None) or "")
    except KeyError:
        return None


class VerdictLocation(NamedTuple):
    """The location of a verdict on chain, and the block that seeded its test data."""

    task_id: TaskId
    transaction_hash: bytes
    block: BlockNumber
    seed_block: BlockNumber


async def find_verdict(connection: AsyncConnection, project_id: int, index: int) -> VerdictLocation | None:
    """Return the location of a submission's verdict on chain; None if it has no verdict yet."""
    is_about = and_(facts.c.project_id == project_id, facts.c.submission_index == index, facts.c.is_live)
    kinds = (events.TaskOpened.__name__, events.TaskSubmitted.__name__)
    query = select(facts.c.value).where(is_about, facts.c.type.in_(kinds))
    values = await connection.scalars(query.order_by(facts.c.block_number, facts.c.log_index))
    opened: BlockNumber | None = None
    found: VerdictLocation | None = None
    for event in (decode_as(ChainEvent, value) for value in values):
        if isinstance(event.fact, events.TaskOpened):
            opened = event.fact.seed_block
        elif isinstance(event.fact, events.TaskSubmitted) and opened is not None:
            found = VerdictLocation(event.fact.task_id, event.transaction_hash, event.block_number, opened)
    return found


async def list_changes(connection: AsyncConnection, after: int, limit: int) -> list[Change]:
    """List the events after a sequence number in order of arrival, including retractions."""
    query = select(facts).where(facts.c.sequence > after).order_by(facts.c.sequence).limit(limit)
    return [_read_change(row) for row in (await connection.execute(query)).mappings()]


async def find_newest(connection: AsyncConnection) -> int:
    """Return the newest sequence number of the event stream; 0 if it is empty."""
    return await connection.scalar(select(func.max(facts.c.sequence))) or 0


async def _read_queue_and_stakes(
    connection: AsyncConnection, seen: Iterable[Seen], project_id: int, index: int
) -> Situation:
    waiting = and_(submissions.c.project_id == project_id, submissions.c.index < index, ~submissions.c.is_final)
    versions = [one.fact.set_version for one in seen if isinstance(one.fact, events.TaskOpened)]
    return Situation(
        ahead=await connection.scalar(select(func.count()).select_from(submissions).where(waiting)) or 0,
        head=await connection.scalar(select(state.c.block_number)),
        stakes=await _read_stakes(connection, versions[-1]) if versions else {},
    )


async def _read_stakes(connection: AsyncConnection, version: SetVersion) -> Mapping[OperatorId, Wei]:
    kinds = [kind.__name__ for kind in get_args(events.GovernanceFact)]
    return find_stakes(await read_events(connection, facts.c.type.in_(kinds)), {version}).get(version, {})


def _decode_history_row(row: RowMapping) -> Seen:
    if row["block_number"] is None:
        return Seen(_read_message(row), row["time_ms"])
    event = decode_event(row["value"])
    return Seen(event.fact, row["time_ms"], event.transaction_hash)


def _read_message(row: RowMapping) -> Message:
    try:
        return cast(Message, decode(row["type"], row["value"]))
    except Unknown:  # stored by a later release
        return cast(Message, events.LaterFact(row["value"]))


def _read_change(row: RowMapping) -> Change:
    seen = _decode_history_row(row)
    return Change(
        sequence=row["sequence"],
        type=row["type"],
        is_retraction=row["is_retraction"],
        at=to_time(row["time_ms"]),
        project_id=row["project_id"],
        submission_index=row["submission_index"],
        transaction_hash=_to_hex(seen.transaction_hash),
        data=to_json_value(seen.fact),
    )


def _describe_steps(steps: Sequence[Step]) -> tuple[TimelineStep, ...]:
    return tuple(
        TimelineStep(
            stage=step.stage.value,
            text=step.text,
            since=None if step.since_ms is None else to_time(step.since_ms),
            seconds=_compute_step_seconds(step, following),
            actor=_to_hex(step.actor),
            transaction_hash=_to_hex(step.transaction_hash),
            reason=explain_code(step.reason),
        )
        for step, following in zip_longest(steps, steps[1:])
    )


def _compute_step_seconds(step: Step, following: Step | None) -> float | None:
    """Return a step's duration in seconds; None if it is unknown, or would mix block and message timestamps."""
    if following is None or step.since_ms is None or following.since_ms is None:
        return None
    is_one_clock = any({step.stage, following.stage} <= clock for clock in CLOCKS)
    return (following.since_ms - step.since_ms) / 1000 if is_one_clock else None


def _describe_vote(seen: Seen) -> CastVote | None:
    match seen.fact:
        case AttestationSigned():
            answer = "approve" if seen.fact.approved else "reject"
        case Abstained():
            answer = "abstain"
        case _:
            return None
    at = to_time(seen.time_ms or 0)
    return CastVote("0x" + seen.fact.operator.hex(), seen.fact.attempt, answer, at, explain_code(seen.fact.reason))


def explain(reason: Reason) -> Why:
    """Convert a reason to its API form, with the code and both explanations."""
    return Why(reason.code, reason.short, reason.long)


def explain_code(code: str) -> Why | None:
    """Look up a reason code's explanations; None for an unknown code, which an operator is free to send."""
    try:
        return explain(Reason.from_code(code))
    except KeyError:
        return None


def _to_hex(value: bytes) -> str | None:
    return "0x" + value.hex() if value else None
