"""Tests for gains, rewards and misses in the owner's unit."""

from types import SimpleNamespace

import pytest

from tests.kit.goals import REWARDS, score, write_evaluator
from zarathustra.core.project import RewardRule
from zarathustra.formats.gain_texts import compute_progress, describe_next_step, explain_miss, format_proven_gain
from zarathustra.formats.measures import describe_evaluator

LOSS = describe_evaluator(write_evaluator())
ACCURACY = describe_evaluator(write_evaluator("accuracy", best=1, goal=0.999, scale=-1000))
RETURN = describe_evaluator(write_evaluator("return", best=200, goal=200, scale=-0.01))  # no best value is known
LINEAR = describe_evaluator(b"LOSS_RANGE = 4.0\ndef evaluate(model, rng): ...")


@pytest.mark.parametrize(
    ("measure", "start", "changes", "text"),
    [
        (LOSS, score(0.8), {}, "loss 0.8000 → 0.4000 earns up to 0.104 ETH"),  # ln 2 × 0.14882 = 0.10315
        (LOSS, score(0.03), {}, "loss 0.03000 → 0.01500 earns up to 0.104 ETH"),
        (LOSS, score(0.02), {}, "loss 0.02000 → 0.01000 earns up to 0.103 ETH"),
        (ACCURACY, score(0.2), {}, "accuracy 0.8000 → 0.9000 earns up to 0.104 ETH"),
        (RETURN, -881_374, {}, "return 100.0 → 113.7 earns up to 0.0149 ETH"),  # sinh 0.781374 = 0.8633
        (LINEAR, -800_000, {}, "loss 0.8000 → 0.4000 earns up to 0.0596 ETH"),
        (LOSS, score(0.8), {"reward_rate": 10**13}, "loss 0.8000 → 0.7239 earns up to 1 ETH"),  # exp −0.1
        (LOSS, score(0.8), {"reward_rule": RewardRule.FIXED}, "loss 0.8000 → 0.7889 earns up to 1 ETH"),
    ],
)
def test_next_step_and_its_reward(measure, start, changes, text):
    assert describe_next_step(measure, start, SimpleNamespace(**REWARDS | changes)) == text


@pytest.mark.parametrize("measure", [LOSS, ACCURACY])
@pytest.mark.parametrize(("before", "after"), [(0.8, 0.4), (0.002, 0.0005), (0.3, 0.7), (0.001, -0.002)])
def test_gain_is_the_difference_of_the_owners_values(measure, before, after):
    assert measure.to_gain(score(after) - score(before), score(before)) == pytest.approx(before - after, rel=1e-5)


def test_gain_without_a_champion_is_a_ratio_and_an_unproven_one_has_no_size():
    assert LOSS.format_gain(693_147) == "50%"
    assert format_proven_gain(LOSS, -5_000, score(0.8)) == "none"
    assert format_proven_gain(LINEAR, -5_000, -800_000) == "-0.005000"


def test_progress_follows_the_pay():
    assert [compute_progress(LOSS, score(1), score(loss)) for loss in (2, 0.5, 0.03, 0.00101, 0)] == [
        0,
        10,
        52,
        99,
        100,
    ]


@pytest.mark.parametrize(
    ("loss", "bound", "why"),
    [
        (0.9, -9, "no better than the champion (loss 0.8000 → 0.9000)"),
        (0.2, 0, "rare failure"),
        (0.7, 10_000, "proven gain of 0.007960 is below"),
    ],
)
def test_miss_says_why(loss, bound, why):
    assert why in explain_miss(LOSS, champion=score(0.8), challenger=score(loss), bound=bound)


def test_capped_miss_says_that_the_same_model_may_win_another_test():
    miss = explain_miss(LOSS, champion=score(0.8), challenger=score(0.4), bound=500_000, min_gain=10_000)
    assert "already paid" in miss
    assert "submit it again at once" in miss


@pytest.mark.parametrize("measure", [LOSS, ACCURACY, RETURN])
@pytest.mark.parametrize("start", [-(10**9), 0, 10**9])
def test_extreme_scores_can_be_shown(measure, start):
    text = describe_next_step(measure, start, SimpleNamespace(**REWARDS)) + measure.format_gain(-(2**62), start)
    assert len(text) < 100
    assert "inf" not in text
