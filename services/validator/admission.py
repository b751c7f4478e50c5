"""Admission control for proposals, which limits the work that another operator can cause the validator.

    sender in an operator set? ─▶ signatures ─▶ too many unknown tasks? ─▶ read the task from our node
      ─▶ rate limit on early proposals ─▶ one decision per (task, attempt, input) ─▶ free slot for this performer?

All these checks happen before any waiting, fetching or evaluating.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from zarathustra.bus.records import Record
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, TooEarly
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, BlockNumber, Evaluation, OperatorId, TaskId
from zarathustra.runtime.rate_limits.per_block import PerBlockLimiter

MAX_DECISIONS: Final = 10_000  # each open task costs a bond; beyond this, the oldest decisions are evicted
MAX_REPEATS: Final = 8  # resends of one response: enough for rebalances, too few for amplification

# A proposal whose files are withheld occupies a consumer loop slot until its attempt ends. Each performer gets a
# quarter of the slots, so that it cannot block the proposals of others.
MAX_PLACES: Final = 64
MAX_WAITING: Final = 256  # requeued proposals per performer that wait for a slot; also a quarter

DecisionKey = tuple[TaskId, Attempt, bytes]  # with the input hash


@dataclass
class _ProposalDecision:
    evaluation: Evaluation
    answer: Record | None = None  # None while it is being decided
    repeats: int = 0


class Decisions:
    """Remembers the validator's response to each proposed result, so that repeated proposals cost no evaluation.

    One response is kept per task, attempt and input.
    """

    def __init__(self) -> None:
        self._decided = BoundedDict[DecisionKey, _ProposalDecision](MAX_DECISIONS)
        self._places = Counter[OperatorId]()
        self._waiting = PerBlockLimiter(MAX_WAITING)

    def find_cached_response(self, evaluation: Evaluation) -> Sequence[Record] | None:
        """Return the Kafka records to resend if a proposed result is a duplicate, or None if it is new.

        Duplicates arrive after the proposing operator fails over or Kafka rebalances, when our vote may have been lost.
        The vote is resent at most MAX_REPEATS times, and nothing is sent while we are still deciding. Raises
        Invalid(ALREADY_VOTED) if a different result was already proposed in the same attempt.
        """
        decided = self._decided.get(_decision_key(evaluation))
        if decided is None:
            return None
        if decided.evaluation != evaluation:
            raise Invalid(Reason.ALREADY_VOTED, "the performer proposed something else in this attempt before")
        if decided.answer is None or decided.repeats == MAX_REPEATS:
            return ()
        decided.repeats += 1
        return (decided.answer,)

    def check_capacity(self, evaluation: Evaluation, head: BlockNumber) -> None:
        """Check that the proposing operator does not already have too many proposals under evaluation.

        Raises TooEarly if the proposal must wait for a slot, and Invalid if too many are already waiting.
        """
        if self._places[evaluation.performer] >= MAX_PLACES:
            self._waiting.admit(evaluation.performer, evaluation, head)
            raise TooEarly(Reason.TOO_MANY_RECORDS, "the performer has too many proposals in progress")

    @contextmanager
    def deciding(self, evaluation: Evaluation) -> Iterator[PendingResponse]:
        """Context manager that marks a proposal as under evaluation, and counts it against its sender's limit.

        If the `with` block exits without a response, the proposal is forgotten, so that a duplicate is evaluated again.
        """
        decided = _ProposalDecision(evaluation)
        self._decided[_decision_key(evaluation)] = decided
        self._places[evaluation.performer] += 1
        try:
            yield PendingResponse(decided)
        finally:
            self._places[evaluation.performer] -= 1
            if decided.answer is None and self._decided.get(_decision_key(evaluation)) is decided:
                del self._decided[_decision_key(evaluation)]


@dataclass(frozen=True)
class PendingResponse:
    """Handle for recording the response to a proposal that is being decided."""

    _decided: _ProposalDecision

    def give(self, record: Record) -> Record:
        """Store the response for duplicates of the proposal, and return it."""
        self._decided.answer = record
        return record


def _decision_key(evaluation: Evaluation) -> DecisionKey:
    return evaluation.task_id, evaluation.attempt, evaluation.input_hash
