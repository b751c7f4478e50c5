"""Scheduling policy that picks the model and rounds for a free worker. Pure logic, without a clock or I/O.

Models are scored in slices of whole rounds, and the policy decides again after each slice. The evaluation with the
least remaining work relative to its waiting time goes first ("highest response ratio next"). Short evaluations overtake
long ones, equally long ones finish in order of arrival, and long ones do not starve.
"""

import math
from collections.abc import Container, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

SLICE_SECONDS: Final = 0.25  # a short evaluation waits this long, or for one round; a slice has about 1 ms of overhead
HEAD_START_SECONDS: Final = 30.0  # added to every age, so that only the remaining work matters among new evaluations
OVERTAKE_RATIO: Final = 4  # to pass a higher priority, an evaluation needs less than a quarter of its remaining work


class LastStep(Enum):
    """A final step of scoring a model, which cannot be split and runs on one local worker."""

    WHOLE = auto()  # score all rounds in one piece
    JOIN = auto()  # compute the jackknife from the slices of a hidden test set


Step = range | LastStep


@dataclass(eq=False)
class Model:
    """Scheduling state of one model. `waiting` is the sorted list of rounds that no worker has taken yet."""

    rounds: int
    waiting: list[int] = field(init=False)
    last_step: LastStep | None = None  # waiting for a worker
    running: int = 0

    def __post_init__(self) -> None:
        self.waiting = list(range(self.rounds))

    @property
    def rounds_left(self) -> int:
        return self.rounds if self.last_step is LastStep.WHOLE else len(self.waiting)

    def take_slice(self, round_seconds: float | None) -> range:
        """Take the next waiting rounds: as many as fit in SLICE_SECONDS, or one if their duration is still unknown."""
        most = 1 if round_seconds is None else max(1, int(SLICE_SECONDS / max(round_seconds, 1e-6)))
        first = self.waiting[0]
        count = sum(number == first + offset for offset, number in enumerate(self.waiting[:most]))
        del self.waiting[:count]
        return range(first, first + count)

    def requeue(self, rounds: range) -> None:
        self.waiting = sorted([*self.waiting, *rounds])


@dataclass(eq=False)
class Evaluation:
    """Scheduling state of one evaluation: its models and latest timings. A lower `priority` number goes first."""

    models: Sequence[Model]
    arrived: float
    priority: int = 0
    round_seconds: float | None = None
    load_seconds: float = 0.0

    @property
    def seconds_left(self) -> float:
        """The estimated time, in seconds, to score the rounds that no worker has taken yet.

        Until a round has been timed, the estimate is 0 while nothing is running, so that one round starts promptly.
        While that round runs, the estimate is infinite, so that the other rounds wait for the measurement.
        """
        if self.round_seconds is None:
            return math.inf if any(model.running for model in self.models) else 0.0
        return self.round_seconds * sum(model.rounds_left for model in self.models)

    def choose_model(self, loaded: Container[Model], *, slices_only: bool = False) -> Model | None:
        """Choose the model that a free worker should score next.

        An already loaded model is preferred, then the model with the fewest workers, then the first model.
        """
        ready = [
            model
            for model in self.models
            if (model.last_step and not slices_only)
            or (model.waiting and (model in loaded or self._needs_another_worker(model)))
        ]
        return min(ready, key=lambda model: (model not in loaded, model.running), default=None)

    def _needs_another_worker(self, model: Model) -> bool:
        """Whether adding a worker would help: it must load the model before the current workers run out of rounds."""
        return (self.round_seconds or math.inf) * len(model.waiting) > self.load_seconds * model.running


def choose(evaluations: Sequence[Evaluation], loaded: Container[Model], now: float) -> tuple[Evaluation, Model] | None:
    """Return the model to work on next, given the models that free workers have loaded."""
    for evaluation in rank(evaluations, now):
        if model := evaluation.choose_model(loaded):
            return evaluation, model
    return None


def rank(evaluations: Sequence[Evaluation], now: float) -> list[Evaluation]:
    """Sort evaluations into scheduling order, by estimated remaining time divided by time waited.

    An evaluation with a higher priority is treated as having waited longer than every evaluation with a lower priority.
    """
    ages: dict[Evaluation, float] = {}
    for priority in sorted({one.priority for one in evaluations}, reverse=True):
        bonus = OVERTAKE_RATIO * max(ages.values(), default=0.0)
        ages |= {one: now - one.arrived + HEAD_START_SECONDS + bonus for one in evaluations if one.priority == priority}
    return sorted(evaluations, key=lambda one: (one.seconds_left / ages[one], -ages[one]))
