"""A betting (e-value) test of whether the challenger has a lower per-sample loss than the champion.

This is "testing by betting", and no money is involved. A test martingale, called the capital, starts at 1, and a
fraction of it is bet on each sample. If the challenger is no better, no strategy gains on average, so the probability
that the capital ever grows by a factor c is at most 1/c (Ville's inequality). This holds for any distribution of losses
and assumes no normality.

The code uses only float64 +, −, × and ÷, rounded separately in a fixed order, so every machine gets the same bits.
"""

import numpy as np
from numpy.typing import NDArray

Losses = NDArray[np.int64]

WARM_UP = 8  # the first eighth of the samples only sets the scale
CLIP = 16  # clip losses at this multiple of the champion's mean warm-up loss, so that no outlier dominates
MAX_STAKE = 0.5  # as a fraction of the capital
FIRST_SQUARE = 0.25  # prior second moment, which keeps early stakes small
# With clipped differences, the capital is split between two fixed-fraction strategies: a bold one that detects small,
# steady gains, and a cautious one that survives large differences.
BETTORS = ((0.9, 0.97), (0.1, 0.3))  # (share of the initial capital, fraction staked)


def compute_best_capital(champion: Losses, challenger: Losses, largest_loss: int) -> float:
    """Return the maximum of the test martingale ("capital") that tests whether the challenger has a lower loss.

    The martingale starts at 1, and a large value is evidence for the challenger. Overflow gives infinity.

    Both arrays hold one loss per sample, in the same order, of at most `largest_loss`. Each bet size depends only on
    earlier samples.
    """
    start = champion.size // WARM_UP
    width = min(CLIP * int(champion[:start].sum()) // max(start, 1), largest_loss)
    if width == 0:
        return 1.0  # the champion has no loss, so there is nothing to gain

    gains = (np.minimum(champion[start:], width) - np.minimum(challenger[start:], width)) / width
    count = np.arange(gains.size)  # number of earlier samples
    mean = _exclusive_cumsum(gains) / np.maximum(count, 1)
    mean_square = (FIRST_SQUARE + _exclusive_cumsum(gains * gains)) / (count + 1)
    stakes = np.clip(mean / mean_square, 0, MAX_STAKE)
    with np.errstate(over="ignore"):
        return float(np.cumprod(1 + stakes * gains).max())


def compute_best_limited_capital(champion: Losses, challenger: Losses, largest_difference: int) -> float:
    """Return the maximum of the test martingale ("capital"), with loss differences clipped at `largest_difference`.

    A large value is evidence that the challenger has a lower loss than the champion.

    Clipping allows much larger bet sizes than in `compute_best_capital`, and betting starts at the first sample, so a
    few hundred samples can separate models that differ slightly but consistently.
    """
    gains = np.clip(champion - challenger, -largest_difference, largest_difference) / largest_difference
    with np.errstate(over="ignore"):
        bold, careful = (start * np.cumprod(1 + stake * gains) for start, stake in BETTORS)
        return float((bold + careful).max())


def _exclusive_cumsum(values: NDArray[np.float64]) -> NDArray[np.float64]:
    """Return the exclusive prefix sums: for each value, the sum of the values before it."""
    sums = np.zeros_like(values)
    np.cumsum(values[:-1], out=sums[1:])  # sums sequentially in every numpy version
    return sums
