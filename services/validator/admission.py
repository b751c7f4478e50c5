"""Bounds on what other operators' records may cost: per sender and per decision.

    claimed sender listed? ─▶ signatures ─▶ has it named many unknown tasks? ─▶ task read from our node
      ─▶ early or unknown: few per sender ─▶ one decision per (task, attempt, input) ─▶ has its performer a place left?

Everything here is refused before anything waits, is fetched or is evaluated.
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

MAX_DECISIONS: Final = 10_000  # open tasks cost a bond each; past this, the oldest decisions are forgotten
MAX_REPEATS: Final = 8  # of one answer: deliveries after a rebalance, not an amplifier for whoever repeats a record

# A proposal whose files are withheld holds a place of the map loop until its attempt ends. A quarter of them for each
# performer, so that one alone cannot keep the validator from the proposals of others.
MAX_PLACES: Final = 64
MAX_WAITING: Final = 256  # proposals of one performer that are put back until it has a place; also a quarter

DecisionKey = tuple[TaskId, Attempt, bytes]  # with the input hash


@dataclass
class _Decided:
    evaluation: Evaluation
    answer: Record | None = None  # None while it is being decided
    repeats: int = 0


class Decisions:
    """One decision per (task, attempt, input). What else a performer proposes there is refused without work."""

    def __init__(self) -> None:
        self._decided = BoundedDict[DecisionKey, _Decided](MAX_DECISIONS)
        self._places = Counter[OperatorId]()
        self._waiting = PerBlockLimiter(MAX_WAITING)

    def find_answer(self, evaluation: Evaluation) -> Sequence[Record] | None:
        """Return what this very proposal is answered with when it comes again; None if there is no decision yet.

        It comes again when its performer or its partition moved. The answer may be lost then, so it is given again; but
        not while the first one is being decided, and not more than MAX_REPEATS times. Raises Invalid(ALREADY_VOTED)
        for another proposal of the same performer.
        """
        decided = self._decided.get(_key(evaluation))
        if decided is None:
            return None
        if decided.evaluation != evaluation:
            raise Invalid(Reason.ALREADY_VOTED, "the performer proposed something else in this attempt before")
        if decided.answer is None or decided.repeats == MAX_REPEATS:
            return ()
        decided.repeats += 1
        return (decided.answer,)

    def check_place(self, evaluation: Evaluation, head: BlockNumber) -> None:
        """Raise TooEarly while other proposals hold all places of the performer, and Invalid if too many wait."""
        if self._places[evaluation.performer] >= MAX_PLACES:
            self._waiting.admit(evaluation.performer, evaluation, head)
            raise TooEarly(Reason.TOO_MANY_RECORDS, "other proposals hold all places of their performer")

    @contextmanager
    def deciding(self, evaluation: Evaluation) -> Iterator["PendingAnswer"]:
        """Hold the decision and a place; the decision is open again if the block ends without an answer."""
        decided = _Decided(evaluation)
        self._decided[_key(evaluation)] = decided
        self._places[evaluation.performer] += 1
        try:
            yield PendingAnswer(decided)
        finally:
            self._places[evaluation.performer] -= 1
            if decided.answer is None and self._decided.get(_key(evaluation)) is decided:
                del self._decided[_key(evaluation)]


@dataclass(frozen=True)
class PendingAnswer:
    """The answer of a decision that is being made."""

    _decided: _Decided

    def give(self, record: Record) -> Record:
        """Keep and return the answer."""
        self._decided.answer = record
        return record


def _key(evaluation: Evaluation) -> DecisionKey:
    return evaluation.task_id, evaluation.attempt, evaluation.input_hash
