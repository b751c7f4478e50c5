"""Checks an owner's goal against the baseline, and chooses the scale on which progress towards it is paid.

The scale affects prices and thresholds. It never decides which of two models is better.
"""

import re
from dataclasses import dataclass
from decimal import Decimal
from math import ceil, copysign, isfinite
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.score_scale import ScoreScale
from zarathustra.scoring.owner_code.arrays import Array

CHOOSE_DIRECTION: Final = "pass higher_is_better=True or False (--higher-is-better or --lower-is-better)"
SCORE_NAMES: Final = re.compile(r"reward|return|score|accura|\bacc\b|\bcorrect|fidelity|profit|success|psnr", re.I)
MIN_ERRORS: Final = 8  # in a batch; with fewer, even a perfect model ties with the champion on too many batches
# Shares of the baseline's distance from the best value.
SUGGESTED_DISTANCE: Final = 1e-3
NEAR_LIMIT: Final = 1e-4
MIN_IMPROVEMENT: Final = 2e-3  # any less would drown in the differences between operators' CPUs


@dataclass(frozen=True)
class Objective:
    """The owner's statements about the metric. `limit` is the perfect value of a built-in metric."""

    name: str
    is_higher_better: bool | None = None
    goal: float | None = None
    stated_best: float | None = None
    limit: float | None = None

    @property
    def best(self) -> float | None:
        return self.limit if self.stated_best is None else self.stated_best

    @property
    def sign(self) -> int:
        """The factor that turns a value into a loss."""
        return -1 if self.is_higher_better else 1


@dataclass(frozen=True)
class Baseline:
    """The values of the owner's module in the trial: all samples', and the rounds' means.

    `extremes` are the lowest and the highest number that `evaluate` returned, and `samples` is the size of a round.
    """

    values: Array
    means: Array
    extremes: tuple[float, float]
    samples: int

    @property
    def mean(self) -> float:
        return float(self.means.mean())


def choose_scale(baseline: Baseline, objective: Objective, batch_rounds: int) -> tuple[ScoreScale, list[str]]:
    """Return the scale of a project with a goal, and warnings. Raises Invalid(BAD_TERMS) if the goal is unsuitable."""
    goal = objective.goal
    if goal is None or not isfinite(goal):
        raise Invalid(Reason.BAD_TERMS, f"the goal must be a finite number, not {goal}")
    _require_improvement(baseline, objective, goal)
    warnings = _check_direction(baseline, objective, goal)
    best = _find_limit(baseline, objective.sign, goal) if objective.best is None else objective.best
    if best is None:
        linear = (
            f"The best possible {objective.name} is unknown, so equal steps towards the goal earn about the same, and "
            "late progress earns little. To pay for every halving of the error, set `best` (--best) to a perfect "
            "model's value, such as 0 for a squared error."
        )
        return ScoreScale(objective.name, goal, 1 / (baseline.mean - goal), goal), [*warnings, linear]
    _require_room(baseline, objective, goal, best)
    if goal == best:
        goal = suggest_goal(baseline, best, batch_rounds)
        warnings.append(
            f"No number of halvings reaches a perfect {objective.name} of {best:g}, so the goal is {goal!r} instead."
        )
    warnings += _check_resolution(baseline, best, goal, batch_rounds)
    return ScoreScale(objective.name, best, 1 / (goal - best), goal), warnings


def suggest_goal(baseline: Baseline, best: float, batch_rounds: int = 1) -> float:
    """Return a goal about ten halvings from the baseline, or a nearer one if the test could not resolve that."""
    distance = abs(baseline.mean - best)
    resolution = max(_measure_noise(baseline, best), MIN_ERRORS * _measure_one_error(baseline, best) / batch_rounds)
    remaining = min(max(SUGGESTED_DISTANCE * distance, 1.05 * resolution), distance / 2)  # rounding takes up to 5 %
    return float(Decimal(repr(float(best))) + Decimal(f"{copysign(remaining, baseline.mean - best):.2g}"))


def _require_improvement(baseline: Baseline, objective: Objective, goal: float) -> None:
    if objective.sign * goal < objective.sign * baseline.mean:
        return
    direction, opposite = ("higher", "lower") if objective.is_higher_better else ("lower", "higher")
    why = (
        f"the goal of {goal:g} is no better than your module's {objective.name} of {baseline.mean:g}, since "
        f"{direction} is better. Check its unit, or choose a {direction} goal"
    )
    if objective.limit is None:
        option = f"higher_is_better={not objective.is_higher_better} (--{opposite}-is-better)"
        why += f". If {opposite} is better, pass {option}"
    raise Invalid(Reason.BAD_TERMS, why)


def _check_direction(baseline: Baseline, objective: Objective, goal: float) -> list[str]:
    """Warn if only the goal says that lower is better, since its unit may be wrong, as with 0.99 for a percentage.

    Raises Invalid(BAD_SETTING) if the metric's name says the opposite.
    """
    if objective.is_higher_better is not None:
        return []
    change = f"for lowering the {objective.name} from {baseline.mean:g} to {goal:g}"
    if SCORE_NAMES.search(objective.name):
        raise Invalid(Reason.BAD_SETTING, f"this goal would pay {change}: check its unit, and {CHOOSE_DIRECTION}")
    return [] if objective.best == 0 else [f"You stated no direction, so you will pay {change}: {CHOOSE_DIRECTION}."]


def _require_room(baseline: Baseline, objective: Objective, goal: float, best: float) -> None:
    if objective.sign * goal < objective.sign * best:
        why = f"the goal of {goal:g} is beyond the best possible {objective.name}, {best:g}"
        raise Invalid(Reason.BAD_TERMS, f"{why}: check `goal`, `best`, and whether higher or lower is better")
    if abs(baseline.mean - goal) < MIN_IMPROVEMENT * abs(baseline.mean - best):
        raise Invalid(
            Reason.BAD_TERMS,
            f"the goal of {goal:g} is within {MIN_IMPROVEMENT:.1%} of your module's {objective.name} of "
            f"{baseline.mean:g}, measured from the best value, {best:g}. Choose a harder goal, or a `best` that "
            "models can really reach",
        )


def _find_limit(baseline: Baseline, sign: int, goal: float) -> float | None:
    """Return 0 or 1 if the baseline's values touch it without crossing it, as errors and accuracies do.

    Positive losses alone prove no limit, because a log-likelihood changes its sign only once the model is good.
    """
    lowest_loss = min(sign * extreme for extreme in baseline.extremes)
    for limit in (0.0, -float(sign)):
        is_touched = 0 <= lowest_loss - sign * limit <= NEAR_LIMIT * abs(baseline.mean - limit)
        if is_touched and sign * goal >= sign * limit:
            return limit
    return None


def _check_resolution(baseline: Baseline, best: float, goal: float, batch_rounds: int) -> list[str]:
    """Warn if the test is too small to tell models near the goal apart."""
    distance, one_error = abs(goal - best), _measure_one_error(baseline, best) / batch_rounds
    if distance < MIN_ERRORS * one_error:
        needed = ceil(round(baseline.samples * MIN_ERRORS * one_error / distance, 6))
        return [
            f"At the goal, a test batch has only about {distance / one_error:.2g} errors, so better models will often "
            f"miss. Use {needed:,} samples in each round instead of {baseline.samples:,}, or choose an easier goal."
        ]
    if distance < (noise := _measure_noise(baseline, best)):
        return [
            f"Samples can beat `best`, and a round's mean varies by {noise:.2g}, which is more than the goal's "
            "distance from `best`. Near the goal, rewards will be erratic and operators may disagree. Use more "
            f"samples, or a goal of {suggest_goal(baseline, best, batch_rounds)!r}."
        ]
    return []


def _measure_noise(baseline: Baseline, best: float) -> float:
    """Return the rounds' standard deviation if samples can beat `best`, as even a perfect model then varies; else 0."""
    lowest, highest = baseline.extremes
    return float(baseline.means.std()) if lowest < best < highest else 0.0


def _measure_one_error(baseline: Baseline, best: float) -> float:
    """Return how much one error adds to a round's mean if the metric counts errors, and otherwise about 0."""
    errors = abs(baseline.values - best)
    if len(errors) > len(baseline.means):
        return float(errors[errors > 0].min()) / baseline.samples if (errors == 0).any() else 0.0
    counts = errors * baseline.samples  # `evaluate` returns one number, which may be a rate
    is_rate = errors.max() <= 1 and np.allclose(counts, counts.round(), rtol=1e-6, atol=0)
    return 1 / baseline.samples if is_rate else 0.0
