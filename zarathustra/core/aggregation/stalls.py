"""Detects stalled voting: attempts at an evaluation that ended without a quorum, or can no longer reach one."""

from collections.abc import Iterator, Set

from zarathustra.core.aggregation.conflicts import find_conflicting
from zarathustra.core.aggregation.rules import decides
from zarathustra.core.aggregation.state import Standing, TaskState
from zarathustra.core.task import effective_attempt
from zarathustra.core.types import Attempt, OperatorId, Wei


def find_stalled(state: TaskState) -> Iterator[Attempt]:
    """Yield a task's attempts (voting periods) that ended without a certificate or can no longer reach a quorum."""
    issued = {vote.attempt for vote, ballot in state.ballots.items() if ballot.issued_at is not None}
    seen = {vote.attempt for vote in state.ballots} | {attempt for attempt, _ in state.evaluations}
    effective = effective_attempt(state.task, state.block)
    for attempt in seen - issued:
        # The contract advances the stored attempt only on a rejection, so the previous attempt did not stall.
        was_rejected = attempt == state.task.attempt - 1
        is_over = state.block >= state.task.deadline or (effective is not None and attempt < effective)
        if (is_over and not was_rejected) or (attempt == effective and not _is_quorum_reachable(state, attempt)):
            yield attempt


def _is_quorum_reachable(state: TaskState, attempt: Attempt) -> bool:
    """Return whether the operators that have not voted yet could still get the attempt approved or rejected."""
    silent = state.operators.sum_stakes(find_silent(state, attempt))
    if decides(state, silent, is_approval=False):
        return True  # most operators have not voted yet, so there is no need to count
    conflicting = find_conflicting(state)
    supports: dict[bool, int] = {True: 0, False: 0}
    for vote, ballot in state.ballots.items():
        if vote.attempt == attempt:
            support = state.operators.sum_stakes(
                operator
                for operator, held in ballot.signatures.items()
                if held.standing is not Standing.BAD and (attempt, operator) not in conflicting
            )
            supports[vote.approved] = max(supports[vote.approved], support)
    return any(
        decides(state, Wei(support + silent), is_approval=is_approval) for is_approval, support in supports.items()
    )


def find_silent(state: TaskState, attempt: Attempt) -> Set[OperatorId]:
    """Return the operators that neither voted nor abstained in one attempt (voting period) of an evaluation task."""
    answered = {operator for at, operator in state.abstained if at == attempt}
    answered.update(*(ballot.signatures for vote, ballot in state.ballots.items() if vote.attempt == attempt))
    return state.operators.stakes.keys() - answered
