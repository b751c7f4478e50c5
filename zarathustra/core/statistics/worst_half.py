"""The promotion rule of `evaluator/7`: a challenger proves the gain that it has on its worst half of the test.

A round's score is −asinh(x) in millionths, where x is the owner's mean loss, shifted and scaled. Several rounds are
pooled by averaging x, never the scores, so the owner's plain mean decides which model is better.

A t-test or a jackknife would pay a contributor for planting a rare, huge failure and then repairing it. Under this
rule, the failure must first miss every batch, and later hit more than half of them.

Integers and Decimal define the arithmetic, so every machine gets the same result.
"""

import math
import statistics
from collections.abc import Iterator, Sequence
from decimal import Decimal, localcontext
from functools import lru_cache
from typing import Final, NamedTuple

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.student import ARITHMETIC
from zarathustra.core.types import Micro

ROUND_COUNTS: Final = (16, 32, 64, 96, 128)
MICRO: Final = 10**6
LOSS_UNIT: Final = 10**12  # losses are integers, so that their sums are exact
MAX_FLOAT_LOSS: Final = 10**300  # a larger quotient could overflow a float
FLOAT_MARGIN: Final = 0.001  # in millionths; a float's error is at most a 10,000th of this, even for the largest score


class Batching(NamedTuple):
    """The division of a test into `batches` of `size` consecutive rounds, of which the `deciding` worst ones count."""

    batches: int
    size: int
    deciding: int


class _Losses(NamedTuple):
    """The two models' total losses on the same rounds."""

    champion: int
    challenger: int


def get_batching(rounds: int) -> Batching:
    """Return the batches of a test. Raises Invalid(BAD_EVALUATOR) for a number of rounds that the rule lacks."""
    if rounds not in ROUND_COUNTS:
        raise Invalid(Reason.BAD_EVALUATOR, "a project with a goal needs 16, 32, 64, 96 or 128 rounds", rounds=rounds)
    if rounds == 16:
        return Batching(16, size=1, deciding=4)  # with eight of only sixteen, luck would win too often
    return Batching(32, size=rounds // 32, deciding=16)


def pool_scores(rounds: Sequence[Micro]) -> Micro:
    """Return the score of the mean loss of one or more rounds."""
    return _to_score(sum(map(_to_loss, rounds)), len(rounds))


def compute_standard_error(sample: Sequence[Micro], rounds: int) -> Micro:
    """Estimate the standard error of a model's score in a test of `rounds` rounds, from a sample of its rounds."""
    with localcontext(ARITHMETIC):
        losses = [Decimal(_to_loss(score)) / LOSS_UNIT for score in sample]
        mean = sum(losses, Decimal(0)) / len(losses)
        variance = sum(((loss - mean) ** 2 for loss in losses), Decimal(0)) / (len(losses) - 1)
        asinh_slope = 1 / (1 + mean * mean).sqrt()
        return Micro(round((variance / rounds).sqrt() * asinh_slope * MICRO))


def compute_certified_bound(champion: Sequence[Micro], challenger: Sequence[Micro]) -> Micro:
    """Return the `gainLowerBound` for two models' rounds. A bound of 0 or less means only that no gain is proven.

    The contract mirrors this bound around the gain to recognize a worse model. If the challenger is behind, the bound
    is chosen so that its mirror image is minus the champion's proven gain. One test thus decides in both directions.
    """
    gain = pool_scores(challenger) - pool_scores(champion)
    if gain >= 0:
        return Micro(min(gain, compute_proven_gain(champion, challenger)))  # rounding can add a millionth
    return Micro(2 * gain + min(-gain, compute_proven_gain(challenger, champion)))


def compute_proven_gain(champion: Sequence[Micro], challenger: Sequence[Micro], *, deciding: int = 0) -> Micro:
    """Return the challenger's lowest gain on any half of the batches, or 0 if it is not ahead on every half.

    A positive `deciding` replaces the half by that many batches.
    """
    if len(champion) != len(challenger):
        raise Invalid(Reason.BAD_SCORE, "rounds are not paired", champion=len(champion), challenger=len(challenger))
    batching = get_batching(len(champion))
    size, deciding = batching.size, deciding or batching.deciding
    batches = list(map(_Losses, _sum_batches(champion, size), _sum_batches(challenger, size)))
    closest = _find_extreme_half(batches, deciding, champion_weight=1, challenger_weight=1)
    if closest.challenger >= closest.champion:
        return Micro(0)
    rounds = deciding * size
    corners = _iter_corners(batches, deciding)
    return Micro(min(_to_score(half.challenger, rounds) - _to_score(half.champion, rounds) for half in corners))


def compute_median_gain(champion: Sequence[Micro], challenger: Sequence[Micro]) -> Micro:
    """Return the largest gain that the challenger reaches in more than half of the batches.

    This proves nothing, but it estimates the gain without the worst half's deduction for noise. Unlike the mean, it
    ignores rare failures of either model.
    """
    size = get_batching(len(champion)).size
    batches = zip(_sum_batches(champion, size), _sum_batches(challenger, size), strict=True)
    return Micro(statistics.median_low(_to_score(new, size) - _to_score(old, size) for old, new in batches))


def _iter_corners(batches: Sequence[_Losses], deciding: int) -> Iterator[_Losses]:
    """Yield the few halves, of 600 million, on which a positive gain can be lowest.

    Each half is a point in the plane of the two losses. The points with at least a given positive gain form a convex
    set, so the lowest gain lies at a corner of the halves' convex hull. This is quickhull, on the side between the
    champion's best half and the challenger's worst.
    """
    first = _find_extreme_half(batches, deciding, champion_weight=1, challenger_weight=0)
    last = _find_extreme_half(batches, deciding, champion_weight=0, challenger_weight=1)
    yield from (first, last)
    edges = [(first, last)]
    while edges:
        start, end = edges.pop()
        run, rise = end.champion - start.champion, end.challenger - start.challenger
        farthest = _find_extreme_half(batches, deciding, champion_weight=rise, challenger_weight=run)
        is_above_edge = run * (farthest.challenger - start.challenger) > rise * (farthest.champion - start.champion)
        if is_above_edge:
            yield farthest
            edges += [(start, farthest), (farthest, end)]


def _find_extreme_half(
    batches: Sequence[_Losses], deciding: int, *, champion_weight: int, challenger_weight: int
) -> _Losses:
    """Return the total losses of the batches on which the challenger's weighted lead is smallest."""
    ranked = sorted(batches, key=lambda batch: champion_weight * batch.champion - challenger_weight * batch.challenger)
    half = ranked[:deciding]
    return _Losses(sum(batch.champion for batch in half), sum(batch.challenger for batch in half))


def _sum_batches(rounds: Sequence[Micro], size: int) -> list[int]:
    return [sum(map(_to_loss, rounds[start : start + size])) for start in range(0, len(rounds), size)]


@lru_cache(maxsize=4096)
def _to_loss(score: int) -> int:
    """Return sinh(−score), in multiples of 1 / LOSS_UNIT."""
    with localcontext(ARITHMETIC):
        exponential = (Decimal(-score) / MICRO).exp()
        return round((exponential - 1 / exponential) / 2 * LOSS_UNIT)


def _to_score(total_loss: int, rounds: int) -> Micro:
    """Return −asinh of the mean loss. The formula takes its magnitude, because a negative one would cancel."""
    magnitude = _round_asinh(abs(total_loss), rounds * LOSS_UNIT)
    return Micro(-magnitude if total_loss > 0 else magnitude)


def _round_asinh(numerator: int, denominator: int) -> int:
    """Return a fraction's asinh in millionths. Decimal is slow, so floats decide if their error cannot matter."""
    if numerator < MAX_FLOAT_LOSS:
        estimate = math.asinh(numerator / denominator) * MICRO
        is_near_tie = abs(estimate % 1 - 0.5) < FLOAT_MARGIN
        if not is_near_tie:
            return round(estimate)
    with localcontext(ARITHMETIC):
        fraction = Decimal(numerator) / denominator
        return round((fraction + (fraction * fraction + 1).sqrt()).ln() * MICRO)
