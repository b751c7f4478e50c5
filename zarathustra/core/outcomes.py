"""Enums for the result of an evaluation and the final outcome of a submission."""

from enum import IntEnum
from typing import Final


class Code(IntEnum):
    """The result code of an evaluation, `Evaluation.code` on chain. Append-only, shared with `contracts/src/types`."""

    NONE = 0  # never signed: an empty struct must not read as a valid evaluation
    VALID = 1
    INVALID = 2  # the challenger is at fault
    UNAVAILABLE = 3  # only the challenger's weights cannot be fetched
    EVALUATOR_FAILED = 4  # champion, architecture or evaluator fails: the project owner is at fault
    UNFINISHED = 5  # no machine finished in time: no verdict on the model


class Outcome(IntEnum):
    """The final result of a submission, or NONE while it is pending. Append-only, shared with `contracts/src/types`."""

    NONE = 0
    IMPROVED = 1
    NOT_IMPROVED = 2
    WORSE = 3
    INVALID = 4
    UNAVAILABLE = 5
    EVALUATOR_FAILED = 6
    EXPIRED = 7
    CANCELLED = 8
    UNREVEALED = 9


SCORED: Final = frozenset({Outcome.IMPROVED, Outcome.NOT_IMPROVED, Outcome.WORSE})  # outcomes that have scores
