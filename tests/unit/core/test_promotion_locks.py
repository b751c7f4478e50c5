"""Tests for the two conditions of promotion: the t-test on rounds and the betting test on samples."""

import math

import numpy as np
import pytest
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MAX_LOSS_NANO, Gain, ModelRun, compute_gain, gain_lower_bound
from zarathustra.core.statistics.bets import CLIP, compute_best_capital
from zarathustra.core.types import Micro, Ppm

ROUNDS, SAMPLES = 32, 1024
NANO = 10**9
ALPHA = Ppm(10_000)

Integers = NDArray[np.int64]


def draw_losses(seed: int, gain: float = 0.0) -> tuple[Integers, Integers]:
    """Sample correlated squared errors near 0.01 for two models, with the challenger's lower by the fraction `gain`."""
    common, own, other = np.random.default_rng(seed).standard_normal((3, ROUNDS * SAMPLES))
    champion, challenger = ((0.9 * common + 0.44 * one) ** 2 * NANO / 100 for one in (own, other))
    return champion.astype(np.int64), ((1 - gain) * challenger).astype(np.int64)


def build_run(losses: Integers) -> ModelRun:
    means = losses.reshape(ROUNDS, SAMPLES).mean(axis=1) / 1000
    return ModelRun(tuple(Micro(-round(mean)) for mean in means), losses)


def compute(champion: Integers, challenger: Integers, k: int = 0) -> Gain:
    return compute_gain(build_run(champion), build_run(challenger), k=k, alpha_ppm=ALPHA)


def find_round_bound(champion: Integers, challenger: Integers, k: int) -> int:
    old, new = build_run(champion), build_run(challenger)
    return gain_lower_bound(champion=old.scores, challenger=new.scores, k=k, alpha_ppm=ALPHA)


def bet_plainly(champion: Integers, challenger: Integers) -> float:
    """Reference implementation of the betting test, as a plain loop over the samples."""
    start = champion.size // 8
    width = CLIP * sum(champion[:start].tolist()) // start
    capital = best = 1.0
    total, squares = 0.0, 0.0
    pairs = zip(champion[start:].tolist(), challenger[start:].tolist(), strict=True)
    for count, (old, new) in enumerate(pairs):
        gain = (min(old, width) - min(new, width)) / width
        stake = min(max(total / max(count, 1) / ((0.25 + squares) / (count + 1)), 0.0), 0.5)
        capital *= 1 + stake * gain
        best = max(best, capital)
        total, squares = total + gain, squares + gain * gain
    return best


@pytest.mark.parametrize("gain", [-0.1, 0.0, 0.03, 0.1])
def test_best_capital_is_bit_identical_to_a_plain_loop(gain: float) -> None:
    champion, challenger = draw_losses(1, gain)
    assert compute_best_capital(champion, challenger, MAX_LOSS_NANO) == bet_plainly(champion, challenger)


def test_perfect_champion_cannot_be_beaten() -> None:
    nothing = np.zeros(ROUNDS * SAMPLES, np.int64)
    assert compute_best_capital(nothing, nothing, MAX_LOSS_NANO) == 1.0


def test_best_capital_is_infinite_after_endless_gains() -> None:
    losses = np.full(2**15, NANO)
    assert compute_best_capital(losses, np.zeros_like(losses), MAX_LOSS_NANO) == math.inf


def test_model_better_by_a_tenth_passes_both_statistical_tests() -> None:
    gain = compute(*draw_losses(2, 0.1))
    assert not gain.is_approximate
    assert 500 < gain.lower_bound == gain.other_bound < 1100


def test_equal_model_is_never_promoted() -> None:
    assert all(compute(*draw_losses(seed)).lower_bound <= 0 for seed in range(10, 60))


def test_rare_catastrophic_losses_are_caught_by_the_t_test_on_rounds() -> None:
    """The model is usually 20% better but has a loss of 16 on 1 in 3,000 samples. Betting alone would promote it."""
    champion, challenger = draw_losses(3, 0.2)
    challenger[np.random.default_rng(3).random(challenger.size) < 1 / 3000] = 16 * NANO
    assert compute_best_capital(champion, challenger, MAX_LOSS_NANO) > 1e6
    assert compute(champion, challenger).lower_bound <= 0


def test_lucky_rounds_must_also_pass_the_betting_test() -> None:
    """One sample per round is better by 0.01. The rounds have almost no variance, but 32 samples prove little."""
    challenger, _ = draw_losses(4)
    champion = challenger.copy()
    champion[::SAMPLES] += NANO // 100
    assert find_round_bound(champion, challenger, 0) > 0
    assert compute(champion, challenger).lower_bound == 0


def find_borderline() -> tuple[Integers, Integers, int]:
    """Return losses that pass the t-test, and a k whose threshold 1/α_k is within 0.1% of the betting capital."""
    for seed in range(100, 1000):
        champion, challenger = draw_losses(seed, 0.05)
        capital = compute_best_capital(champion, challenger, MAX_LOSS_NANO)
        k = round(math.sqrt(capital * 0.01 * 6) / math.pi) - 1
        needed = math.pi**2 * (k + 1) ** 2 / 6 / 0.01
        if 0 <= k < 100 and abs(capital / needed - 1) < 0.0009 and find_round_bound(champion, challenger, k) > 0:
            return champion, challenger, k
    raise AssertionError("no borderline case")


def test_capital_within_a_thousandth_of_the_threshold_allows_either_result() -> None:
    champion, challenger, k = find_borderline()
    gain = compute(champion, challenger, k)
    assert min(gain.lower_bound, gain.other_bound) == 0 < max(gain.lower_bound, gain.other_bound)
    apart = compute(champion, challenger, k + max(2, k // 50))
    assert apart.lower_bound == apart.other_bound


def test_unpaired_losses_are_rejected() -> None:
    champion, challenger = draw_losses(5)
    run = build_run(champion)
    for other in (ModelRun(run.scores, None), ModelRun(run.scores, challenger[1:])):
        for pair in ((run, other), (other, run)):
            with pytest.raises(Invalid):
                compute_gain(*pair, k=0, alpha_ppm=ALPHA)


def test_gain_without_sample_losses_uses_the_round_bound_and_is_approximate() -> None:
    old, new = (ModelRun(build_run(losses).scores, None, Micro(976)) for losses in draw_losses(2, 0.1))
    bound = gain_lower_bound(champion=old.scores, challenger=new.scores, k=3, alpha_ppm=ALPHA, quantum=Micro(976))
    assert compute_gain(old, new, k=3, alpha_ppm=ALPHA) == Gain(bound, bound, is_approximate=True)


def test_tight_loss_bound_detects_a_gain_in_few_samples() -> None:
    """Bets are scaled by the maximum loss. Using an unreachable maximum would make them far too small."""
    random = np.random.default_rng(1)
    champion, challenger = ((random.random(32 * 28) < share).astype(np.int64) * NANO for share in (0.9, 0.7))
    scores = [
        tuple(Micro(-round(mean)) for mean in one.reshape(32, 28).mean(axis=1) / 1000) for one in (champion, challenger)
    ]
    for largest_loss, is_found in ((NANO, True), (MAX_LOSS_NANO, False)):
        runs = (
            ModelRun(score, losses, largest_loss=largest_loss)
            for score, losses in zip(scores, (champion, challenger), strict=True)
        )
        assert (compute_gain(*runs, k=0, alpha_ppm=ALPHA).lower_bound > 0) is is_found
