"""Tests that the estimates of `check` and `dry-run` follow the rule of a project with a goal."""

import numpy as np
import pytest

from tests.kit.goals import GOAL, score, write_evaluator
from zarathustra.core.promotion import ModelRun
from zarathustra.formats.measures import describe_evaluator
from zarathustra.sdk.evaluation.power_analysis import advise, simulate_challenger
from zarathustra.sdk.evaluation.win_probability import Pool, WinRule, estimate_promotion_probability

RULE = WinRule(32, min_gain=14_000, alpha_ppm=10_000, is_worst_half=True)


def run(losses):
    return ModelRun(tuple(map(score, losses)), None)


def test_repairing_a_rare_failure_has_no_chance_but_a_steady_gain_beside_it_wins():
    champion = Pool.of([run([1e6] + 15 * [0.1])])
    chances = [estimate_promotion_probability(champion, Pool.of([run(16 * [loss])]), RULE) for loss in (0.1, 0.09)]
    assert chances == [0, 1]


@pytest.mark.parametrize("lowest", [0.1, -0.1])
def test_simulated_halving_halves_the_plain_mean(lowest):
    champion, other = (Pool.of([run([lowest, highest])]) for highest in (3.0, 50.0))
    halved = simulate_challenger(describe_evaluator(write_evaluator()), champion, other, 693_147)
    assert GOAL * np.sinh(-halved.scores / 1e6).mean() == pytest.approx((lowest + 3) / 4, rel=1e-4)


def test_detected_gain_follows_the_noise():
    first, second = map(run, np.random.default_rng(0).normal(1, 0.05, (2, 256)))
    advice = advise(write_evaluator(), Pool.of([first]), Pool.of([first]), second, RULE)
    # The worse half of the differences lies 0.8 × 0.05 × √2 = 5.6 % below their mean, and gains are tried in doublings.
    assert advice.found_gain == 112_000
