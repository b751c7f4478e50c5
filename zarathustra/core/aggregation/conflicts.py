"""Detects operators that cast conflicting votes (equivocation)."""

from zarathustra.core.aggregation.effects import Effect, Fault, OperatorBlamed
from zarathustra.core.aggregation.state import TaskState
from zarathustra.core.types import Attempt, OperatorId
from zarathustra.core.vote import Vote


def find_conflicting(state: TaskState) -> frozenset[tuple[Attempt, OperatorId]]:
    """Find the operators that cast conflicting votes, and return them as (attempt, operator) pairs.

    An attempt is one voting period of an evaluation task. Such an operator's stake does not count in that attempt.

    Two votes conflict if they approve two evaluations of one input, or approve and reject the same evaluation.
    """
    if len(state.ballots) < 2:  # the common case: all operators agree
        return frozenset()
    cast: dict[tuple[Attempt, OperatorId], list[Vote]] = {}
    for vote, ballot in state.ballots.items():
        for operator in ballot.signatures:
            cast.setdefault((vote.attempt, operator), []).append(vote)
    return frozenset(mark for mark, votes in cast.items() if len(votes) > 1 and _has_conflict(state, votes))


def _has_conflict(state: TaskState, votes: list[Vote]) -> bool:
    approved = [vote for vote in votes if vote.approved]
    rejected = {vote.evaluation_hash for vote in votes if not vote.approved}
    if any(vote.evaluation_hash in rejected for vote in approved):
        return True

    # A reorg of the seed block changes the input, so approvals from before and after it do not conflict.
    known = [state.evaluations.get((vote.attempt, vote.evaluation_hash)) for vote in approved]
    inputs = [proposal.evaluation.input_hash for proposal in known if proposal is not None]
    return len(inputs) > len(set(inputs))


def find_new_conflicts(before: TaskState, after: TaskState) -> tuple[Effect, ...]:
    return tuple(
        OperatorBlamed(after.task.task_id, attempt, operator, Fault.CONFLICTING_VOTES)
        for attempt, operator in sorted(find_conflicting(after) - find_conflicting(before))
    )
