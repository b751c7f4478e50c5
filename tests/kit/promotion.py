"""Simulated losses of a champion and a challenger, with the gain that they prove and its reward."""

from decimal import Decimal
from itertools import pairwise

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.promotion import LEVEL, ModelRun, compute_gain
from zarathustra.core.types import Micro, Ppm
from zarathustra.scoring.metrics import join_rounds, score_round
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.projects.quotes import compute_reward

ROUNDS, SAMPLES = 32, 1024
ERROR_RATES = (0.10, 0.05)  # of the first champion, and of the contributor's best model
ALPHA_PPM = Ppm(10_000)
LOSS_RANGE = 16.0
MEAN_LOSS = 0.01
Losses = NDArray[np.float64]  # rounds × samples


def earn(random: np.random.Generator, terms: Terms, slices: int) -> float:
    """Return the rewards for one gain in equal slices. Each only corrects errors: the best case for slicing."""
    earned = 0.0
    for k, rates in enumerate(pairwise(np.linspace(*ERROR_RATES, slices + 1))):
        draws = random.random((ROUNDS, SAMPLES))
        old, new = (build_run((draws < rate).astype(np.float64)) for rate in rates)
        earned += compute_reward(terms, bound(old, new, k, LEVEL))
    return earned


def bound(old: ModelRun, new: ModelRun, k: int, level: Decimal | None) -> Micro:
    return compute_gain(old, new, k=k, alpha_ppm=ALPHA_PPM, level=level).lower_bound


def build_run(losses: Losses) -> ModelRun:
    """Return the run of a model whose absolute errors are `losses`."""
    targets = np.zeros((SAMPLES, 1))
    rounds = [score_round("mae", each[:, None], targets, loss_range=LOSS_RANGE) for each in losses]
    return join_rounds(rounds, SAMPLES)


def draw_errors(random: np.random.Generator, gain: float = 0.0) -> tuple[Losses, Losses]:
    """Sample correlated squared normal errors for two models; the challenger's are smaller by `gain`."""
    common, own, other = random.standard_normal((3, ROUNDS, SAMPLES))
    old, new = ((0.8**0.5 * common + 0.2**0.5 * one) ** 2 for one in (own, other))
    return MEAN_LOSS * old, MEAN_LOSS * (1 - gain) * new
