"""Estimates how finely a public score was rounded, so that it is printed without meaningless digits.

A score's true step depends on the secret labels, and publishing it would tell a prober more than the score does.
"""

from typing import Final

from zarathustra.core.types import MAX_SCORE_MICRO
from zarathustra.relaying.responses import Baseline

STEPS: Final[tuple[int, ...]] = tuple(factor * 10**power for power in range(9) for factor in (1, 5))


def estimate_step(score: int, baseline: Baseline | None) -> int:
    """Return the baseline's step, or a finer one if the score is no multiple of it. Without a baseline, return 0.

    The standard error of a loss grows with the loss, so its step does too.
    """
    if baseline is None or not is_plausible(baseline):
        return 0
    limit = baseline.step * score // baseline.score if max(score, baseline.score) < 0 else baseline.step
    expected = min(STEPS, key=lambda step: max(step, limit) / max(1, min(step, limit)))
    return max(step for step in STEPS if step <= expected and score % step == 0)


def is_plausible(baseline: Baseline) -> bool:
    return (
        max(abs(baseline.score), abs(baseline.threshold or 0), abs(baseline.rescaling_gain)) <= MAX_SCORE_MICRO
        and 0 < baseline.step <= MAX_SCORE_MICRO
    )
