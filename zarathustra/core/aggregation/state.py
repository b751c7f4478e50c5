"""The state that an aggregator keeps for one task."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import IntEnum

from zarathustra.core.messages import EvaluationProposed
from zarathustra.core.task import OperatorSet, Task, effective_attempt
from zarathustra.core.types import Attempt, BlockNumber, BlsSignature, OperatorId
from zarathustra.core.vote import Vote


class Standing(IntEnum):
    """The verification status of a signature. The numbers are stored, so only add members at the end."""

    UNVERIFIED = 0
    GOOD = 1
    BAD = 2


@dataclass(frozen=True)
class HeldSignature:
    signature: BlsSignature
    standing: Standing = Standing.UNVERIFIED


@dataclass(frozen=True)
class Ballot:
    """The signatures collected for one vote, at most one per operator, and the progress of its certificate."""

    signatures: Mapping[OperatorId, HeldSignature]
    collect_until: BlockNumber | None = None
    issued_at: BlockNumber | None = None


@dataclass(frozen=True)
class TaskState:
    """An aggregator's immutable state for one evaluation task: the proposed scores, signed votes and abstentions."""

    task: Task
    operators: OperatorSet  # from the last `TaskRead`; not persisted with the state
    block: BlockNumber  # of the last `TaskRead`
    evaluations: Mapping[tuple[Attempt, bytes], EvaluationProposed]  # by attempt and evaluation hash
    ballots: Mapping[Vote, Ballot]
    abstained: frozenset[tuple[Attempt, OperatorId]]
    stalled: frozenset[Attempt]  # already reported
    # Conflicts already reported, by operator and input hash. A task has several inputs only after a seed block reorg.
    reported: frozenset[tuple[OperatorId, bytes]]
    final_since: BlockNumber | None


def current_attempt(state: TaskState) -> Attempt:
    effective = effective_attempt(state.task, state.block)
    return state.task.attempt if effective is None else effective


def vote_order(vote: Vote) -> tuple[Attempt, bytes, bool]:
    return vote.attempt, vote.evaluation_hash, vote.approved
