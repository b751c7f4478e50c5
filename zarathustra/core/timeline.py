"""Builds a submission's timeline of stages, which the CLI, the API and the portal all show.

committed → revealed → queued (2 ahead) → waiting for seed block 812 → evaluating (attempt 0)
→ attested 2 of 3 (66.6 % of the stake) → certified → posted → settled: IMPROVED

A rejected evaluation leads back to `evaluating`, and an expired task to `queued`. Contract events alone give the stages
of a settled submission. Operator messages add times, reasons, and attempts that got no verdict.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from types import MappingProxyType
from typing import Final

from zarathustra.core.events import (
    Fact,
    HeadWaits,
    ProjectCreated,
    SubmissionCommitted,
    SubmissionReopened,
    SubmissionReturned,
    SubmissionRevealed,
    SubmissionSettled,
    TaskExpired,
    TaskOpened,
    TaskRejected,
    TaskSubmitted,
)
from zarathustra.core.messages import (
    AttestationSigned,
    CertificateIssued,
    EvaluationProposed,
    Message,
    TaskStalled,
)
from zarathustra.core.project import Need
from zarathustra.core.types import Attempt, BlockNumber, OperatorId, TaskId, Wei


class Stage(StrEnum):
    """The stage that a submission has reached. Append-only, because programs compare these values."""

    COMMITTED = "committed"
    REVEALED = "revealed"
    QUEUED = "queued"
    WAITING_FOR_SEED = "waiting for seed"
    EVALUATING = "evaluating"
    ATTESTED = "attested"
    CERTIFIED = "certified"
    POSTED = "posted"
    SETTLED = "settled"


WAITS: Final = MappingProxyType(
    {
        Need.REVEAL: "to be revealed",
        Need.OPERATORS: "waiting for operators",
        Need.DATA: "waiting for the data of the project's gate",
    }
)


@dataclass(frozen=True)
class Seen:
    """A contract event or operator message, with its time and block if known. Only events have a transaction hash."""

    fact: Fact | Message
    time_ms: int | None = None  # since the epoch
    transaction_hash: bytes = b""
    block_number: BlockNumber | None = None


@dataclass(frozen=True)
class Situation:
    """The live data that a submission's timeline needs: its queue position, the latest block and operators' stakes."""

    ahead: int = 0  # earlier submissions of the project that are not final
    head: BlockNumber | None = None  # if unknown, an attempt begins with its first message
    stakes: Mapping[OperatorId, Wei] = field(default_factory=dict)  # of the task's operator set


@dataclass(frozen=True)
class Step:
    """One stage in a submission's history. It lasts until the next step begins.

    Attributes:
        stage: A string enum of the submission's stages: `committed`, `revealed`, `queued`, `waiting for seed`,
            `evaluating`, `attested`, `certified`, `posted` or `settled`. Compare it with these strings. It is not
            `zarathustra.Stage`, which is the stage of an entry in a competition.
    """

    stage: Stage
    text: str
    since_ms: int | None = None
    actor: bytes = b""  # the account that caused this step
    transaction_hash: bytes = b""
    reason: str = ""  # reason code for why the submission did not advance from here


def build_timeline(seen: Sequence[Seen], situation: Situation = Situation()) -> tuple[Step, ...]:
    """Return the steps of one submission, oldest first.

    `seen` holds the events of the submission and its tasks in chain order, and messages about them in any order. For a
    baseline, the project's creation replaces the commit and reveal. Messages are trusted, so the caller must filter out
    unauthenticated ones.
    """
    steps = [
        Step(Stage.COMMITTED, "committed", one.time_ms, fact.contributor, one.transaction_hash)
        for fact, one in _filter_by_type(seen, SubmissionCommitted)
    ]
    waiting = None
    for one in seen:
        match one.fact:
            case SubmissionRevealed() | ProjectCreated():
                steps.append(Step(Stage.REVEALED, "revealed", one.time_ms, transaction_hash=one.transaction_hash))
                waiting = one
            case HeadWaits(need=need, until=until) if need in WAITS:
                steps.append(Step(Stage.COMMITTED, f"{WAITS[need]} until block {until}", one.time_ms))
            case SubmissionReopened():
                waiting = one
            case TaskOpened():
                if waiting and waiting.transaction_hash != one.transaction_hash:
                    steps.append(Step(Stage.QUEUED, "queued", waiting.time_ms))
                steps += _build_task_steps(one.fact, one, seen, situation)
                waiting = None
    settled = [
        Step(Stage.SETTLED, _describe_ending(fact, seen), one.time_ms, transaction_hash=one.transaction_hash)
        for fact, one in _filter_by_type(seen, SubmissionSettled)
    ]
    if waiting and not settled:
        steps.append(Step(Stage.QUEUED, f"queued ({situation.ahead} ahead)", waiting.time_ms))
    return (*steps, *settled)


def _describe_ending(settled: SubmissionSettled, seen: Sequence[Seen]) -> str:
    """Return the last step's text. The outcome CANCELLED would not tell that another win is the reason."""
    for returned, _ in _filter_by_type(seen, SubmissionReturned):
        return f"returned unscored: overtaken by submission {returned.champion_index}"
    return f"settled: {settled.outcome.name}"


def _build_task_steps(opened: TaskOpened, at: Seen, seen: Sequence[Seen], situation: Situation) -> list[Step]:
    """Return the timeline steps of one evaluation task, from its opening to the operators' last verdict."""
    text = f"waiting for seed block {opened.seed_block}"
    steps = [Step(Stage.WAITING_FOR_SEED, text, at.time_ms, transaction_hash=at.transaction_hash)]
    attempts: dict[Attempt, list[Seen]] = defaultdict(list)
    for one in seen:
        place = _find_attempt(one.fact)
        if place is not None and place[0] == opened.task_id:
            attempts[place[1]].append(one)

    begun_ms, following = None, Attempt(0)
    for attempt, facts in sorted(attempts.items()):
        steps += _build_attempt_steps(attempt, facts, begun_ms, situation.stakes)
        failed = [one for one in facts if isinstance(one.fact, TaskRejected | TaskStalled)]
        begun_ms, following = (failed[-1].time_ms, Attempt(attempt + 1)) if failed else (None, attempt)

    ends = [one.fact for one in seen if isinstance(one.fact, TaskSubmitted | TaskExpired)]
    is_over = opened.task_id in {end.task_id for end in ends}
    has_begun = bool(attempts) or (situation.head is not None and situation.head >= opened.seed_block)
    if has_begun and not is_over and following not in attempts:
        steps.append(Step(Stage.EVALUATING, f"evaluating (attempt {following})", begun_ms))
    return steps


def _build_attempt_steps(
    attempt: Attempt, facts: Sequence[Seen], begun_ms: int | None, stakes: Mapping[OperatorId, Wei]
) -> list[Step]:
    """Return the timeline steps of one attempt at an evaluation, from the proposed scores to the verdict."""
    votes = _filter_by_type(facts, AttestationSigned)
    certificates = _filter_by_type(facts, CertificateIssued)
    verdicts = [one for one in facts if isinstance(one.fact, TaskSubmitted | TaskRejected)]
    tally = _read_tally(verdicts[-1].fact, stakes) if verdicts else _count_votes([vote for vote, _ in votes], stakes)

    steps = [Step(Stage.EVALUATING, f"evaluating (attempt {attempt})", begun_ms, _find_performer(facts))]
    if tally.count:
        since_ms = votes[0][1].time_ms if votes else None
        reason = "" if tally.approved else next((vote.reason for vote, _ in votes if not vote.approved), "")
        steps.append(Step(Stage.ATTESTED, tally.describe(len(stakes)), since_ms, reason=reason))
    if certificates or verdicts:
        since_ms = certificates[0][1].time_ms if certificates else None
        approved = tally.approved if verdicts else certificates[0][0].approved
        steps.append(Step(Stage.CERTIFIED, "certified" if approved else "rejection certified", since_ms))
    steps += [_build_posted_step(one) for one in verdicts]
    stalls = _filter_by_type(facts, TaskStalled)
    return [*steps[:-1], replace(steps[-1], reason=stalls[-1][0].reason)] if stalls and not verdicts else steps


def _build_posted_step(verdict: Seen) -> Step:
    post = Step(Stage.POSTED, "rejection posted", verdict.time_ms, transaction_hash=verdict.transaction_hash)
    return (
        replace(post, text="posted", actor=verdict.fact.aggregator) if isinstance(verdict.fact, TaskSubmitted) else post
    )


@dataclass(frozen=True)
class _Tally:
    """The vote count for one verdict. `permille` is its share of the stake, or None if unknown."""

    approved: bool
    count: int
    permille: int | None = None

    def describe(self, operators: int) -> str:
        verb = "attested" if self.approved else "rejected by"
        of_all = f" of {operators}" if operators else ""
        share = "" if self.permille is None else f" ({self.permille / 10:g} % of the stake)"
        return f"{verb} {self.count}{of_all}{share}"


def _read_tally(verdict: Fact | Message, stakes: Mapping[OperatorId, Wei]) -> _Tally:
    """Return the number of votes with which the contract approved or rejected an evaluation, read from its event."""
    if isinstance(verdict, TaskSubmitted):
        return _Tally(True, verdict.bitmap.bit_count(), _compute_permille(verdict.signed_stake, stakes))
    return _Tally(False, verdict.bitmap.bit_count() if isinstance(verdict, TaskRejected) else 0)


def _count_votes(votes: Iterable[AttestationSigned], stakes: Mapping[OperatorId, Wei]) -> _Tally:
    """Tally the largest group of identical votes, counting each operator once."""
    groups: dict[tuple[bytes, bool], set[OperatorId]] = defaultdict(set)
    for vote in votes:
        groups[vote.evaluation_hash, vote.approved].add(vote.operator)
    if not groups:
        return _Tally(True, 0)
    (_, approved), voters = max(groups.items(), key=lambda group: len(group[1]))
    stake = Wei(sum(stakes.get(operator, 0) for operator in voters))
    return _Tally(approved, len(voters), _compute_permille(stake, stakes))


def _compute_permille(stake: Wei, stakes: Mapping[OperatorId, Wei]) -> int | None:
    """Return a stake's share of the total in permille, rounded down so that a near miss never shows as a quorum."""
    total = sum(stakes.values())
    return 1_000 * stake // total if total else None


def _find_performer(facts: Sequence[Seen]) -> bytes:
    """Return the operator that proposed the scores in one evaluation attempt, or empty bytes if it is unknown.

    Contract events take precedence over operators' messages.
    """
    for one in facts:
        if isinstance(one.fact, TaskSubmitted | TaskRejected):
            return one.fact.performer
    return next((proposal.evaluation.performer for proposal, _ in _filter_by_type(facts, EvaluationProposed)), b"")


def _find_attempt(fact: Fact | Message) -> tuple[TaskId, Attempt] | None:
    """Return the task id and attempt number of an event or message, or None if it is not about an attempt."""
    match fact:
        case EvaluationProposed():
            return fact.evaluation.task_id, fact.evaluation.attempt
        case CertificateIssued():
            return fact.proposal.evaluation.task_id, fact.proposal.evaluation.attempt
        case AttestationSigned() | TaskStalled() | TaskSubmitted() | TaskRejected():
            return fact.task_id, fact.attempt
        case _:
            return None


def _filter_by_type[T](seen: Iterable[Seen], kind: type[T]) -> list[tuple[T, Seen]]:
    return [(one.fact, one) for one in seen if isinstance(one.fact, kind)]


def count_attempts_from_one(text: str) -> str:
    """Reword a step's text for people. The contracts and JSON count attempts from 0."""
    return re.sub(r"(?<=attempt )\d+", lambda number: str(int(number[0]) + 1), text)
