"""Checks an owner's goal against the baseline, and chooses the scale on which progress towards it is paid.

The scale affects prices and thresholds. It never decides which of two models is better.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal
from math import ceil, copysign, isfinite, sqrt
from typing import Final

import numpy as np

from zarathustra.authoring.continuous.direction import infer_direction
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Refusal, Rule
from zarathustra.core.reasons import Reason
from zarathustra.formats.score_scale import MAX_REPEATS, ScoreScale
from zarathustra.scoring.owner_code.arrays import Array

MIN_ERRORS: Final = 8  # in a batch; with fewer, even a perfect model ties with the champion on too many batches
# Shares of the baseline's distance from the best value.
SUGGESTED_DISTANCE: Final = 1e-3
MIN_IMPROVEMENT: Final = 2e-3  # any less would drown in the differences between operators' CPUs


@dataclass(frozen=True)
class Objective:
    """What the owner has stated about the metric. A built-in metric brings its direction and its best value.

    The direction of an environment's or a text test's metric is fixed too. `sample_name` is what messages call samples.
    """

    name: str
    is_higher_better: bool | None = None
    goal: float | None = None
    best: float | None = None
    has_fixed_direction: bool = False
    sample_name: str = "samples"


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


def choose_scale(baseline: Baseline, objective: Objective, batch_rounds: int) -> tuple[ScoreScale, list[Finding]]:
    """Return the project's scale, and warnings. Raises Invalid if the goal is missing or unsuitable."""
    goal, best = objective.goal, objective.best
    if goal is None:
        raise Invalid(Reason.BAD_ARGUMENT, _ask_for_goal(baseline, objective, batch_rounds))
    if not isfinite(goal):
        raise Invalid(Reason.BAD_TERMS, f"the goal must be a finite number, not {goal}")
    if baseline.extremes == (best, best):
        raise Refusal.of(
            Rule.UNSUITABLE_GOAL,
            f"your module has already reached the goal of {goal:g}: its {objective.name} is a perfect {best:g} on "
            "every sample of the trial, so no model could earn the reward. Make the test harder",
        )
    sign = find_loss_sign(baseline, objective)
    _require_improvement(baseline, objective, goal, sign)
    if best is None:
        return ScoreScale(objective.name, goal, 1 / (baseline.mean - goal), goal), []
    _require_room(baseline, objective.name, goal, best, sign)
    findings = []
    if goal == best:
        goal = suggest_goal(baseline, best, batch_rounds)
        why = f"No number of halvings reaches a perfect {objective.name} of {best:g}, so the goal is {goal!r} instead."
        findings.append(Finding(Rule.UNRESOLVED_GOAL, why))
    findings += _check_resolution(baseline, best, goal, batch_rounds, objective.sample_name)
    return ScoreScale(objective.name, best, 1 / (goal - best), goal), findings


def find_loss_sign(baseline: Baseline, objective: Objective) -> int:
    """Return the factor that turns a value into a loss. Raises Invalid if `best` does not show the direction."""
    is_higher_better = objective.is_higher_better
    if is_higher_better is None and objective.best is not None:
        is_higher_better = infer_direction(objective.best, baseline.mean, baseline.extremes, objective.goal)
    return -1 if is_higher_better else 1


def count_samples_for_goal(baseline: Baseline, objective: Objective) -> int:
    """Return a size of a round in which a model at the goal makes enough errors, or 0 if the metric counts none."""
    goal, best = objective.goal, objective.best
    if goal is None or best is None or not abs(goal - best) > 0:
        return 0
    runs = MIN_ERRORS * _measure_one_error(baseline, best) / abs(goal - best)
    return baseline.samples * ceil(min(round(runs, 6), MAX_REPEATS))


def suggest_goal(baseline: Baseline, best: float, batch_rounds: int = 1) -> float:
    """Return a goal about ten halvings from the baseline, or a nearer one if the test could not resolve that."""
    distance = abs(baseline.mean - best)
    resolution = max(_measure_noise(baseline, best), MIN_ERRORS * _measure_one_error(baseline, best) / batch_rounds)
    remaining = min(max(SUGGESTED_DISTANCE * distance, 1.05 * resolution), distance / 2)  # rounding takes up to 5 %
    return float(Decimal(repr(float(best))) + Decimal(f"{copysign(remaining, baseline.mean - best):.2g}"))


def _ask_for_goal(baseline: Baseline, objective: Objective, batch_rounds: int) -> str:
    """Return the error for a missing goal, with one that the owner could choose."""
    name, mean, best = objective.name, baseline.mean, objective.best
    why = f"pass `goal` (--goal), the {name} that earns the whole reward. Your module's {name} is {mean:.4g}"
    if best is not None:
        if mean == best:
            return f"{why}, which is already perfect"
        return f"{why}, so you could choose goal={suggest_goal(baseline, best, batch_rounds)!r}"
    example = _choose_example_of_best(mean, is_higher_better=bool(objective.is_higher_better))
    goal = suggest_goal(baseline, example, batch_rounds)
    advice = f"{why}. If a perfect model's were {example:g}, you could choose goal={goal!r} and best={example:g}"
    if objective.is_higher_better is None:
        return f"{advice}. For a score, `best` (--best) is the highest possible value instead"
    return advice


def _choose_example_of_best(mean: float, *, is_higher_better: bool) -> float:
    """Return the nearest of 0, ±1, ±10, ±100 and so on that is better than the mean. It serves only in a message."""
    sign = 1 if is_higher_better else -1
    if sign * mean < 0:
        return 0.0
    size = 1.0
    while size <= abs(mean):
        size *= 10
    return sign * size


def _require_improvement(baseline: Baseline, objective: Objective, goal: float, sign: int) -> None:
    if sign * goal < sign * baseline.mean:
        return
    direction, opposite = ("higher", "lower") if sign < 0 else ("lower", "higher")
    why = (
        f"the goal of {goal:g} is no better than your module's {objective.name} of {baseline.mean:g}, since "
        f"{direction} is better. Check its unit, or choose a {direction} goal"
    )
    if not objective.has_fixed_direction:
        why += f". If {opposite} is better, correct `best` (--best) or `higher_is_better` (--{opposite}-is-better)"
    raise Refusal.of(Rule.UNSUITABLE_GOAL, why)


def _require_room(baseline: Baseline, name: str, goal: float, best: float, sign: int) -> None:
    if sign * goal < sign * best:
        raise Refusal.of(
            Rule.UNSUITABLE_GOAL,
            f"the goal of {goal:g} is beyond the best possible {name}, {best:g}. It must lie between that and your "
            f"module's {baseline.mean:g}: check `goal` (--goal), `best` (--best), and their unit",
        )
    if abs(baseline.mean - goal) < MIN_IMPROVEMENT * abs(baseline.mean - best):
        raise Refusal.of(
            Rule.UNSUITABLE_GOAL,
            f"the goal of {goal:g} is within {MIN_IMPROVEMENT:.1%} of your module's {name} of {baseline.mean:g}, "
            f"measured from the best value, {best:g}. Choose a harder goal, or a `best` that models can really reach",
        )


def _check_resolution(
    baseline: Baseline, best: float, goal: float, batch_rounds: int, sample_name: str
) -> Iterator[Finding]:
    """Warn if the test is too small to tell models near the goal apart."""
    distance, one_error = abs(goal - best), _measure_one_error(baseline, best) / batch_rounds
    if (needed := ceil(round(baseline.samples * MIN_ERRORS * one_error / distance, 6))) > baseline.samples:
        yield Finding(
            Rule.UNRESOLVED_GOAL,
            f"At the goal, a test batch has only about {distance / one_error:.2g} errors, so better models will often "
            "miss.",
            f"Use {needed:,} {sample_name} in each round instead of {baseline.samples:,}, or choose an easier goal.",
        )
    elif distance < (noise := _estimate_perfect_noise(baseline, best)):
        yield Finding(
            Rule.UNRESOLVED_GOAL,
            f"Samples can beat `best`, so even a perfect model's rounds may vary by {noise:.2g}, which is more than "
            "the goal's distance from `best`. Near the goal, rewards will be erratic and operators may disagree.",
            f"Use more {sample_name}, or a goal of {suggest_goal(baseline, best, batch_rounds)!r}.",
        )


def _measure_noise(baseline: Baseline, best: float) -> float:
    """Return the rounds' standard deviation if samples can beat `best`, as even a perfect model then varies; else 0."""
    lowest, highest = baseline.extremes
    return float(baseline.means.std()) if lowest < best < highest else 0.0


def _estimate_perfect_noise(baseline: Baseline, best: float) -> float:
    """Estimate the standard deviation of a perfect model's rounds, which is small if noise shrinks with the error.

    A perfect model's samples scatter around `best`, by at most about as far as the luckiest sample has passed it.
    """
    lowest, highest = baseline.extremes
    overshoot = best - lowest if baseline.mean > best else highest - best
    has_only_means = len(baseline.values) == len(baseline.means)
    noise = _measure_noise(baseline, best)
    return noise if has_only_means else min(noise, overshoot / sqrt(baseline.samples))


def _measure_one_error(baseline: Baseline, best: float) -> float:
    """Return how much one error adds to a round's mean if the metric counts errors, and otherwise about 0."""
    errors = abs(baseline.values - best)
    if not errors.any():
        return 0.0
    if len(errors) > len(baseline.means):
        return float(errors[errors > 0].min()) / baseline.samples if (errors == 0).any() else 0.0
    counts = errors * baseline.samples  # `evaluate` returns one number, which may be a rate
    is_rate = errors.max() <= 1 and np.allclose(counts, counts.round(), rtol=1e-6, atol=0)
    return 1 / baseline.samples if is_rate else 0.0
