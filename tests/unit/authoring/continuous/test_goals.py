"""Tests the scale, the warnings and the prices that follow from an owner's goal."""

import re
from dataclasses import replace
from math import asinh, nan

import numpy as np
import pytest

from tests.kit.worst_half import to_scores
from zarathustra.authoring.continuous.goals import Baseline, Objective, choose_scale, count_samples_for_goal
from zarathustra.authoring.continuous.prices import derive_prices
from zarathustra.authoring.templates.folders import SCAFFOLD
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import decide
from zarathustra.core.project import RewardRule
from zarathustra.sdk.evaluation.lucky_wins import check_luck
from zarathustra.sdk.projects.folder import load_terms
from zarathustra.sdk.publishing.folders import ANY_LIMITS

ETH = 10**18
NORMAL = np.random.default_rng(0).normal(size=(16, 1000))
HITS = 1.0 * (NORMAL < 1)
SKEWED = np.array([0.8] * 15 + [4])


def choose(values, name="value", **statements):
    baseline = Baseline(values.ravel(), values.mean(axis=1), (values.min(), values.max()), samples=1000)
    scale, warnings = choose_scale(baseline, Objective(name, **statements), batch_rounds=1)
    return scale, " ".join(map(str, warnings))


@pytest.mark.parametrize("sign", [1, -1])
def test_goal_near_the_best_value_gets_a_warning_only_if_a_perfect_model_is_noisy(sign):
    statements = {"goal": sign * 0.11, "best": sign * 0.1}

    assert "rewards will be erratic" in choose(sign * (1 + NORMAL), **statements)[1]
    assert choose(sign * abs(NORMAL), **statements)[1] == ""  # its noise shrinks with the error


@pytest.mark.parametrize(
    ("values", "goal", "best"),
    [(NORMAL**2, 0.01, 0), (-(NORMAL**2), -0.01, 0), (HITS, 0.99, 1), (-HITS, -0.99, -1), (1 + NORMAL, 0.2, 0.1)],
)
def test_best_value_implies_the_direction(values, goal, best):
    scale, warnings = choose(values, goal=goal, best=best)

    assert (scale.best, scale.goal, warnings) == (best, goal, "")
    assert (goal - best) * scale.scale == pytest.approx(1)


@pytest.mark.parametrize(("values", "is_higher_better", "goal"), [(NORMAL**2, False, 0.1), (HITS, True, 0.99)])
def test_pay_is_almost_linear_without_a_best_value(values, is_higher_better, goal):
    scale, warnings = choose(values, goal=goal, is_higher_better=is_higher_better)

    assert (scale.best, scale.scale) == (goal, pytest.approx(1 / (values.mean() - goal)))
    assert not warnings


@pytest.mark.parametrize(
    ("goal", "cause"),
    [(2, "no better than"), (-1, "beyond the best"), (nan, "finite"), (0.9999 * np.mean(NORMAL**2), "harder goal")],
)
def test_unsuitable_goal_is_refused(goal, cause):
    with pytest.raises(Invalid, match=cause):
        choose(NORMAL**2, goal=goal, best=0)


@pytest.mark.parametrize("direction", [True, None])
@pytest.mark.parametrize("goal", [0.95, 1])
def test_baseline_without_errors_is_refused_for_its_goal(goal, direction):
    baseline = Baseline(np.ones(4096), np.ones(16), (1, 1), samples=256)
    objective = Objective("accuracy", direction, goal, best=1)

    assert count_samples_for_goal(baseline, objective) == 0
    with pytest.raises(Invalid, match="has already reached the goal"):
        choose_scale(baseline, objective, batch_rounds=1)


def test_advice_for_a_generated_test_names_only_what_its_owner_can_change():
    generated = {"is_higher_better": True, "best": 1, "has_fixed_direction": True, "sample_name": "prompts"}

    assert "Use 8,000 prompts in each round" in choose(HITS, goal=0.999, **generated)[1]
    with pytest.raises(Invalid, match=r"choose a higher goal \[unsuitable-goal\]$"):
        choose(HITS, goal=0.5, **generated)


@pytest.mark.parametrize(
    ("goal", "best", "cause"), [(0.99, 1, "beyond the best"), (0.99, 100, "no better than"), (1, 1, "both sides")]
)
def test_percentages_with_a_goal_in_the_wrong_unit_are_refused(goal, best, cause):
    with pytest.raises(Invalid, match=cause):
        choose(100 * HITS, goal=goal, best=best)


@pytest.mark.parametrize(
    ("values", "is_higher_better"), [(NORMAL**2, False), (-(NORMAL**2), False), (HITS, True), (100 * HITS, True)]
)
def test_suggested_goal_is_accepted(values, is_higher_better):
    with pytest.raises(Invalid, match="pass `goal`") as refusal:
        choose(values, is_higher_better=is_higher_better)
    goal, best = map(float, re.search(r"goal=(\S+) and best=(\S+)", refusal.value.message).groups())

    scale, warnings = choose(values, goal=goal, best=best, is_higher_better=is_higher_better)

    assert scale.goal == goal
    assert "errors" not in warnings


def test_perfect_goal_becomes_one_that_the_test_can_resolve():
    assert choose(NORMAL**2, goal=0, best=0)[0].goal == pytest.approx(0.001, rel=0.05)
    assert choose(HITS, goal=1, best=1)[0].goal == 0.9916


@pytest.mark.parametrize("values", [HITS, HITS.mean(axis=1, keepdims=True)])
def test_goal_with_too_few_errors_names_the_samples_needed(values):
    assert "Use 8,000 samples" in choose(values, goal=0.999, best=1, is_higher_better=True)[1]


def test_goal_below_the_noise_of_a_perfect_model_gets_a_warning():
    assert "operators may disagree" in choose(1 + NORMAL, goal=0.001, best=0)[1]
    assert not choose(1 + NORMAL, goal=0.1, best=0)[1]


@pytest.mark.parametrize("goal", [0.99, 0.9, 0.5, 0.001])
@pytest.mark.parametrize("reward", [ETH, 100 * ETH])
def test_prices_suit_the_contract_and_no_win_earns_less_than_a_fee(goal, reward):
    way = round(1e6 * (asinh(1 / goal) - asinh(1)))

    prices = derive_prices(reward, ETH // 1000, way, to_scores([1 / goal] * 16), 32)

    assert prices.rate * way == pytest.approx(reward, rel=1e-3)
    assert prices.rate * prices.min_gain >= prices.fee == reward // 500
    assert 0 < 10 * prices.tolerance <= prices.min_gain < 0.02 * way


def test_skewed_rounds_raise_the_fee_until_luck_does_not_pay():
    scores = to_scores(1000 * SKEWED)
    prices = derive_prices(ETH, 1, 6_720_000, scores, 32)
    terms = replace(load_terms(SCAFFOLD, ANY_LIMITS), reward_rule=RewardRule.LINEAR, max_reward=ETH, rounds=32)
    terms = replace(terms, reward_rate=prices.rate, fee=prices.fee, min_gain=prices.min_gain)

    assert check_luck(scores, terms) == []
    assert "by luck" in check_luck(scores, replace(terms, fee=ETH // 500))[0].message
    with pytest.raises(Invalid, match="Luck would pay"):
        decide(check_luck(to_scores(1000 + 100 * NORMAL[0]), replace(terms, rounds=16, fee=1, min_gain=1)))
