"""Tests for estimating promotion chances and suggesting terms from the rounds of a few trial evaluations."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.artefacts import PYTHON_EVALUATOR, evaluator
from zarathustra.core.promotion import ModelRun
from zarathustra.core.types import Micro, Ppm
from zarathustra.sdk.evaluation.power_analysis import advise, find_loss_range, measure_skew
from zarathustra.sdk.evaluation.win_probability import (
    Pool,
    WinRule,
    estimate_promotion_probability,
    is_promoted_at_least,
)

ROUNDS, SAMPLES = 32, 256
RULE = WinRule(ROUNDS, Micro(1_000), Ppm(10_000))
ZERO = Micro(0)


def build_run(random: np.random.Generator, shared: np.ndarray[tuple[int, int], np.dtype[np.float64]]) -> ModelRun:
    """Return a simulated run with a mean loss of 1, most of which comes from the errors in `shared`."""
    losses = np.rint(1e9 * (0.95 * shared + 0.05 * random.exponential(size=shared.shape))).astype(np.int64)
    scores = tuple(Micro(-round(one / 1_000)) for one in losses.mean(axis=1))
    return ModelRun(scores, losses.ravel())


RANDOM = np.random.default_rng(5)
SHARED = RANDOM.exponential(size=(ROUNDS, SAMPLES))
CHAMPION, NEIGHBOUR = Pool.of([build_run(RANDOM, SHARED)]), build_run(RANDOM, SHARED)
MEAN = float(CHAMPION.scores.mean())


def test_lifting_to_a_target_score_also_adjusts_the_losses() -> None:
    lifted = Pool.of([NEIGHBOUR]).lift(-0.5e6, ZERO)
    assert lifted.scores.mean() == pytest.approx(-0.5e6, abs=1)
    assert lifted.losses.mean() == pytest.approx(0.5e9, rel=1e-5)


def test_better_challenger_has_a_higher_promotion_chance() -> None:
    chances = [
        estimate_promotion_probability(CHAMPION, Pool.of([NEIGHBOUR]).lift(MEAN + gain, ZERO), RULE)
        for gain in (0, 2e4, 1e5)
    ]
    assert chances[0] < 0.05
    assert chances[0] <= chances[1] <= chances[2]
    assert chances[2] == 1.0


def test_stopping_the_simulation_early_does_not_change_its_answer() -> None:
    rule = replace(RULE, is_worst_half=True)
    challenger = Pool.of([NEIGHBOUR]).lift(MEAN + 3_000, ZERO)
    chance = estimate_promotion_probability(CHAMPION, challenger, rule)
    assert 0 < chance < 1
    assert is_promoted_at_least(chance, CHAMPION, challenger, rule)
    assert not is_promoted_at_least(chance + 0.005, CHAMPION, challenger, rule)


@pytest.mark.parametrize("raw", [evaluator(metric="mse"), PYTHON_EVALUATOR], ids=["declared", "code"])
def test_advised_terms_detect_the_promised_gain(raw: bytes) -> None:
    advice = advise(raw, CHAMPION, CHAMPION, NEIGHBOUR, RULE)
    assert advice.found_gain is not None
    assert advice.min_gain is not None
    better = Pool.of([NEIGHBOUR]).lift(MEAN + advice.found_gain, ZERO)
    assert estimate_promotion_probability(CHAMPION, better, RULE) >= 0.9
    assert RULE.min_gain < advice.found_gain <= 2 * advice.min_gain
    assert advice.loss_range == 8


def test_advice_finds_no_gain_if_the_model_is_already_optimal() -> None:
    perfect = ModelRun((ZERO,) * ROUNDS, np.zeros(ROUNDS * SAMPLES, np.int64))
    advice = advise(evaluator(metric="mse"), Pool.of([perfect]), Pool.of([perfect]), None, RULE)
    assert (advice.found_gain, advice.min_gain, advice.rounds, advice.samples) == (None,) * 4
    assert (advice.skew, advice.loss_range) == (0.0, None)


def test_rare_bad_rounds_give_a_high_skew() -> None:
    scores = tuple(Micro(-1_000 if number % 16 == 0 else number % 3) for number in range(64))
    pool = Pool.of([ModelRun(scores, None, Micro(1))])
    assert measure_skew(pool) < -3
    assert find_loss_range(pool) is None
