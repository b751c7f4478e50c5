"""The scheduling policy: which rounds of which model a free worker scores next. Pure: no clock and no I/O.

A model is scored in slices of whole rounds, and the policy decides again after each slice. The evaluation with the
least remaining work for the time it has waited goes first ("highest response ratio next"). So short evaluations
overtake long ones, equally long ones finish in order of arrival, and a long one is not starved.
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
    """A step that one local worker does alone."""

    WHOLE = auto()  # score all rounds in one piece
    JOIN = auto()  # compute the jackknife from the slices of a hidden test set


Step = range | LastStep


@dataclass(eq=False)
class Model:
    """The progress of one model. `waiting` holds the numbers of the rounds that no worker has taken, sorted."""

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
        """Remove the first waiting rounds: as many as fit into a slice, or one if their time is not known yet."""
        most = 1 if round_seconds is None else max(1, int(SLICE_SECONDS / max(round_seconds, 1e-6)))
        first = self.waiting[0]
        count = sum(number == first + offset for offset, number in enumerate(self.waiting[:most]))
        del self.waiting[:count]
        return range(first, first + count)

    def requeue(self, rounds: range) -> None:
        self.waiting = sorted([*self.waiting, *rounds])


@dataclass(eq=False)
class Evaluation:
    """Models with one architecture, and the times last measured for it. A lower `priority` number goes first."""

    models: Sequence[Model]
    arrived: float
    priority: int = 0
    round_seconds: float | None = None
    load_seconds: float = 0.0

    @property
    def seconds_left(self) -> float:
        """Estimated work that no worker has taken. Until it is measured, one round goes first and the others last."""
        if self.round_seconds is None:
            return math.inf if any(model.running for model in self.models) else 0.0
        return self.round_seconds * sum(model.rounds_left for model in self.models)

    def choose_model(self, loaded: Container[Model], *, slices_only: bool = False) -> Model | None:
        """Return the model for a free worker: a loaded one, else the one with the fewest workers, else the first."""
        ready = [
            model
            for model in self.models
            if (model.last_step and not slices_only) or (model.waiting and (model in loaded or self._needs_help(model)))
        ]
        return min(ready, key=lambda model: (model not in loaded, model.running), default=None)

    def _needs_help(self, model: Model) -> bool:
        """Whether another worker could load the model before its current workers have taken all rounds."""
        return (self.round_seconds or math.inf) * len(model.waiting) > self.load_seconds * model.running


def choose(evaluations: Sequence[Evaluation], loaded: Container[Model], now: float) -> tuple[Evaluation, Model] | None:
    """Return the model to work on next, given the models that free workers have loaded."""
    for evaluation in rank(evaluations, now):
        if model := evaluation.choose_model(loaded):
            return evaluation, model
    return None


def rank(evaluations: Sequence[Evaluation], now: float) -> list[Evaluation]:
    """Sort evaluations by remaining work over age. A higher priority counts as older than all lower ones."""
    ages: dict[Evaluation, float] = {}
    for priority in sorted({one.priority for one in evaluations}, reverse=True):
        bonus = OVERTAKE_RATIO * max(ages.values(), default=0.0)
        ages |= {one: now - one.arrived + HEAD_START_SECONDS + bonus for one in evaluations if one.priority == priority}
    return sorted(evaluations, key=lambda one: (one.seconds_left / ages[one], -ages[one]))
