"""Tests that a declared limit on per-sample loss differences lets few samples prove a small gain."""

import numpy as np
import pytest

from zarathustra.core.promotion import Gain, ModelRun, compute_gain
from zarathustra.core.types import Micro, Ppm

ROUNDS, NANO = 16, 10**9
TASKS = 1000
SPREAD = 0.07  # standard deviation, in nats, of two language models' difference per sequence


def judge(gain: float, samples: int, *, skewed: bool = False, k: int = 0, limit: float = 0.5) -> list[Gain]:
    """Simulate many evaluations of a challenger whose true gain is `gain`, and return the results."""
    random = np.random.default_rng(samples)
    gains = []
    for _ in range(TASKS):
        noise = 1 - random.exponential(1, samples) if skewed else random.standard_normal(samples)
        champion = np.full(samples, 3.5) + random.standard_normal(samples) / 4
        runs = [build_run(losses, limit) for losses in (champion, champion - gain - SPREAD * noise)]
        gains.append(compute_gain(*runs, k=k, alpha_ppm=Ppm(10_000)))
    return gains


def build_run(losses: np.ndarray, limit: float) -> ModelRun:
    scores = tuple(Micro(-round(1e6 * mean)) for mean in losses.reshape(ROUNDS, -1).mean(axis=1))
    return ModelRun(scores, np.rint(losses * NANO).astype(np.int64), largest_difference=round(limit * NANO))


def count_promoted(gains: list[Gain]) -> int:
    return sum(gain.lower_bound > 0 for gain in gains)


@pytest.mark.parametrize("skewed", [False, True])
def test_small_steady_gain_is_detected_with_few_sequences(skewed: bool) -> None:
    assert count_promoted(judge(0.02, 256, skewed=skewed)) >= 0.75 * TASKS
    assert count_promoted(judge(0.02, 512, skewed=skewed)) >= 0.95 * TASKS


@pytest.mark.parametrize("skewed", [False, True])
def test_equal_models_are_not_promoted(skewed: bool) -> None:
    assert sum(count_promoted(judge(0.0, 256, skewed=skewed, k=k)) for k in range(3)) <= 0.01 * TASKS


def test_few_sequences_prove_no_gain_without_loss_clipping() -> None:
    gains = judge(0.02, 256, limit=0)
    assert count_promoted(gains) == 0
    assert not gains[0].is_limited


def test_loss_clipping_is_reported_and_does_not_hide_catastrophic_losses() -> None:
    champion = np.full(256, 3.5)
    challenger = champion - 0.1
    challenger[::20] = 9.0  # the betting test clips these, but the t-test on rounds sees them

    gain = compute_gain(build_run(champion, 0.5), build_run(challenger, 0.5), k=0, alpha_ppm=Ppm(10_000))

    assert gain.is_limited
    assert gain.lower_bound < 0
