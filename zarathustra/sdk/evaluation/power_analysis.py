"""Power analysis for a new project: the smallest improvement that an evaluation detects, and suggested settings."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from math import ceil, log2
from typing import Final

import numpy as np

from zarathustra.core.promotion import MAX_LOSSES, ModelRun
from zarathustra.core.statistics.worst_half import ROUND_COUNTS
from zarathustra.core.types import Micro
from zarathustra.formats.architecture import CPU
from zarathustra.formats.evaluators.evaluator import MAX_SAMPLES, parse_evaluator  # noqa: TID251
from zarathustra.formats.measures import Measure, describe_evaluator
from zarathustra.formats.python_evaluator import is_python  # noqa: TID251
from zarathustra.formats.score_scale import find_score_scale
from zarathustra.formats.work import MAX_ROUNDS
from zarathustra.sdk.evaluation.win_probability import Pool, WinRule, is_promoted_at_least

ONE: Final = Micro(1_000_000)
NANO: Final = 10**9
USUAL: Final = 0.9  # a gain counts as detected if this fraction of evaluations accepts it
DOUBLINGS: Final = range(14)  # gains to try, as doublings of `min_gain`
MORE: Final = (1, 2, 4, 8)  # multiples of the project's rounds to try
COMMON: Final = 0.999  # the quantile of the losses that `loss_range` should cover


@dataclass(frozen=True)
class Advice:
    """Suggested evaluation settings for a new project, from a power analysis of its baseline model's scores.

    An evaluation scores a model on several test batches, called rounds. `found_gain` is the smallest score improvement
    that evaluations usually detect with the owner's current settings.

    `min_gain` is a suggested threshold for winning, chosen so that a model which improves by twice as much usually
    wins. Alternatively, the owner can keep the current threshold, and use `rounds` rounds of `samples` samples each.

    `skew` is the skewness of the per-round scores, and `loss_range` is an upper limit for nearly all per-sample losses.
    A field is None if no suitable value exists.
    """

    found_gain: Micro | None
    min_gain: Micro | None
    rounds: int | None
    samples: int | None
    skew: float
    loss_range: float | None


def advise(
    evaluator: bytes, drawn: Pool, champion: Pool, neighbour: ModelRun | None, rule: WinRule, *, engine: str = CPU
) -> Advice:
    """Estimate the smallest score improvement that a project's evaluations detect, and suggest better settings.

    The suggestions are a different threshold for winning, or more test batches (rounds). More rounds are not suggested
    if the rounds divide up a fixed data set.

    Args:
        evaluator: The project's evaluator file.
        drawn: All of the baseline's sampled rounds, from which the skew and the range of losses are measured.
        champion: The baseline's rounds that simulated challengers are compared with.
        neighbour: The scores, on the same rounds, of a model that makes errors similar to those of `champion`.
        rule: The project's current rule for winning.
        engine: The architecture's scoring engine.
    """
    samples, best, can_add_rounds = _read_evaluator(evaluator, engine, rule.rounds)
    detects_gain = _build_detector(evaluator, champion, neighbour, rule, best)
    tried_gains = (Micro(rule.min_gain * 2**doublings) for doublings in DOUBLINGS)
    found_gain = next((gain for gain in tried_gains if detects_gain(gain, rule)), None)

    suggested_rounds = suggested_samples = None
    if can_add_rounds and (needed_rounds := _find_rounds(detects_gain, rule, samples)):
        suggested_rounds = min(needed_rounds, MAX_ROUNDS)
        # Larger rounds make up for those above the limit.
        suggested_samples = min(samples * ceil(needed_rounds / suggested_rounds), MAX_SAMPLES)
    return Advice(
        found_gain=found_gain,
        min_gain=None if found_gain is None else _fit_min_gain(detects_gain, rule, found_gain),
        rounds=suggested_rounds,
        samples=suggested_samples,
        skew=measure_skew(drawn),
        loss_range=find_loss_range(drawn),
    )


def _build_detector(
    evaluator: bytes, champion: Pool, neighbour: ModelRun | None, rule: WinRule, best: Micro
) -> Callable[[Micro, WinRule], bool]:
    """Return a function that tells whether a simulated challenger with some gain usually wins under some rule."""
    other = champion if neighbour is None else Pool.of([neighbour])
    goal_measure = describe_evaluator(evaluator) if rule.is_worst_half else None
    is_scaled_mean = not goal_measure and other.losses is None and find_score_scale(evaluator)
    if is_scaled_mean and other.scores.mean() < champion.scores.mean() < 0:
        # A trained model's neighbour can be far worse, and its scores then vary far more than a real challenger's.
        shrunk = other.scores * champion.scores.mean() / other.scores.mean()
        other = replace(other, scores=shrunk.astype(other.scores.dtype))

    def simulate(gain: Micro) -> Pool | None:
        if goal_measure:
            return simulate_challenger(goal_measure, champion, other, gain)
        score = float(champion.scores.mean()) + gain
        is_possible = champion.losses is None or score < best
        return other.lift(score, best) if is_possible else None

    def detects_gain(gain: Micro, tried_rule: WinRule) -> bool:
        challenger = simulate(gain)
        return challenger is not None and is_promoted_at_least(USUAL, champion, challenger, tried_rule)

    return detects_gain


def simulate_challenger(measure: Measure, champion: Pool, other: Pool, gain: Micro) -> Pool | None:
    """Simulate a model that beats the champion of a project with a goal by `gain`, and whose rounds vary as `other`'s.

    Returns None if it would be better than perfect.
    """
    score = measure.average(champion.scores.tolist()) + gain
    if measure.best is not None and score >= measure.best:
        return None
    ours, theirs = (
        np.array([measure.to_value(one) for one in pool.scores.tolist()]) - measure.offset for pool in (champion, other)
    )
    wanted = measure.to_value(score) - measure.offset
    never_beats_best = measure.pays_for_ratios and max(champion.scores.max(), other.scores.max()) <= 0
    if never_beats_best and theirs.any():
        distances = theirs / theirs.mean() * wanted
    else:
        # A trained model's neighbour can be far worse, and its rounds then vary far more than a real challenger's.
        shrinkage = np.ptp(ours) / np.ptp(theirs) if np.ptp(theirs) > np.ptp(ours) else 1.0
        distances = wanted + shrinkage * (theirs - theirs.mean())
    return replace(other, scores=np.array([measure.to_score(value) for value in distances + measure.offset], np.int64))


def _fit_min_gain(detects_gain: Callable[[Micro, WinRule], bool], rule: WinRule, found: Micro) -> Micro:
    half = Micro(max(rule.min_gain, found // 2))
    return half if detects_gain(Micro(2 * half), replace(rule, min_gain=half)) else found


def _find_rounds(detects_gain: Callable[[Micro, WinRule], bool], rule: WinRule, samples: int) -> int | None:
    """Return how many evaluation rounds usually detect a gain of twice the minimum improvement, or None.

    More samples per round have the same effect as more rounds.
    """
    for times in MORE:
        rounds = rule.rounds * times
        if rule.is_worst_half and rounds not in ROUND_COUNTS:
            continue
        if rounds * samples <= MAX_LOSSES and detects_gain(Micro(2 * rule.min_gain), replace(rule, rounds=rounds)):
            return rounds
    return None


def measure_skew(drawn: Pool) -> float:
    """Return the skewness of a model's scores across an evaluation's test batches (rounds)."""
    distances = drawn.scores - drawn.scores.mean()
    spread = float(np.std(distances))
    return float(np.mean((distances / spread) ** 3)) if spread else 0.0


def find_loss_range(drawn: Pool) -> float | None:
    """Return the smallest power of two that is above nearly all per-sample losses."""
    if drawn.losses is None:
        return None
    common = float(np.quantile(drawn.losses, COMMON)) / NANO
    return float(2 ** ceil(log2(common))) if common else None


def _read_evaluator(raw: bytes, engine: str, rounds: int) -> tuple[int, Micro, bool]:
    """Return an evaluator's samples per round, its perfect score, and whether it can sample more rounds."""
    if is_python(raw):
        return describe_evaluator(raw).samples, Micro(0), True
    evaluator = parse_evaluator(raw, engine, rounds=rounds)
    metric = evaluator.goals[0].definition
    best = Micro(metric.best_score if len(evaluator.goals) == 1 and metric.statistic is None else 0)
    return evaluator.samples, best, evaluator.dealt is None
