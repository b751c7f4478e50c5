"""Tests of the estimate of an entry's pay, and of the reasons for which it was or was not paid."""

from dataclasses import replace

import pytest

from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.formats.measures import Measure
from zarathustra.relaying.pay import (
    ScoredEntry,
    describe_luck_obstacle,
    describe_needed_gain,
    describe_rounding,
    estimate_pay,
    explain_no_winner,
    explain_pay,
)
from zarathustra.relaying.responses import Baseline
from zarathustra.starter_kit.prize import Prize

RMSE = Measure("regression", "rmse", "", 0, 1, name="RMSE", factor=-1_000, test_rows=1_500, is_plain_gain=True)
MARGIN = Prize(ETH.unit, 10**13, 7_000, RMSE, ETH.format, guaranteed=ETH.unit // 2, baseline=-400_000)
STEP = replace(MARGIN, min_gain=1, measure=replace(RMSE, has_step_test=True))
RESCALED = replace(MARGIN, measure=replace(RMSE, is_rescaled=True))
PROVEN = replace(MARGIN, measure=replace(RMSE, is_plain_gain=False), guaranteed=0, margin=5_000)
PUBLIC = Baseline(-500_000, 1_000)  # the hidden rows' baseline must play no part


def test_estimate_gives_the_public_gain_the_need_and_the_prize():
    assert str(estimate_pay(STEP, -490_000, PUBLIC, 3)) == (
        "On the public rows, it scored better than the baseline by 10 in RMSE. A win must pass a test against luck, "
        "which usually takes a gain of about 5.1. If this gain holds and no entry does better, it wins about 0.6 ETH. "
        "This is an estimate, because other rows decide the prize."
    )


@pytest.mark.parametrize(
    ("prize", "gain", "entries", "percent", "words"),
    [
        (STEP, 6_000, 0, 56, "about 0.56 ETH"),
        (STEP, 6_000, 10_000, 0, "would probably not be paid"),
        (STEP, 6_000, None, 0, "a gain of about 8."),
        (STEP, -1_000, 20, 0, "worse than the baseline by 1 in RMSE"),
        (STEP, 90_000, 20, 100, "about 1 ETH"),
        (MARGIN, 6_999, 20, 0, "A win needs a gain of 7. With this score it would not be paid"),
        (MARGIN, 7_000, 20, 57, "about 0.57 ETH"),
        (RESCALED, 7_000, 20, 57, "counts. If this gain holds and no entry does better, it wins about 0.57 ETH"),
        (PROVEN, 11_000, 20, 0, "a gain of about 12, including a margin for luck"),
        (PROVEN, 15_000, 20, 10, "about 0.1 ETH"),
    ],
)
def test_estimate_follows_the_rule_and_the_number_of_entries(prize, gain, entries, percent, words):
    estimate = estimate_pay(prize, PUBLIC.score + gain, PUBLIC, entries)
    assert (estimate.gain, estimate.amount) == (gain, percent * ETH.unit // 100)
    assert words in str(estimate)
    assert describe_needed_gain(prize, PUBLIC, entries) in str(estimate)


@pytest.mark.parametrize(
    ("prize", "gain", "certified", "winning", "words"),
    [
        (STEP, -2_000, -2_000, None, "It scored worse than the baseline by 2 in RMSE."),
        (STEP, 0, 0, None, "It scored the same as the baseline."),
        (STEP, 9_000, 0, 8_000, "by 9 in RMSE, but did not pass the test against luck"),
        (STEP, 9_000, None, 8_000, "luck can explain that gain, or nobody claimed with it"),
        (STEP, 7_000, None, 8_000, "but the winner gained 8."),
        (STEP, 8_000, 8_000, 8_000, "but the winner was registered earlier."),
        (STEP, 9_000, 9_000, 8_000, "could have won 0.59 ETH, but no claim for it was verified in time."),
        (MARGIN, 4_200, None, None, "by 4.2 in RMSE, but a win needs 7, because a smaller gain can be luck."),
        (MARGIN, 9_000, None, None, "could have won 0.59 ETH"),
        (RESCALED, 90_000, 0, None, "but nothing of that remains after both models are rescaled."),
        (RESCALED, 90_000, 3_000, None, "but only 3 remains after both models are rescaled, and a win needs 7."),
        (RESCALED, 90_000, 8_000, 9_000, "but the winner gained 9."),
        (PROVEN, 9_000, 2_000, None, "but only 2 remains after the margin for luck, and a win needs 7."),
    ],
)
def test_unpaid_entry_is_given_the_reason_that_decided(prize, gain, certified, winning, words):
    assert words in explain_pay(prize, gain=gain, certified=certified, winning_gain=winning, is_over=True)


def test_winner_is_told_the_amount_for_its_certified_gain():
    text = explain_pay(RESCALED, gain=90_000, certified=8_000, winning_gain=8_000, is_over=True, is_winner=True)
    assert text == "It scored better than the baseline by 90 in RMSE, and won 0.58 ETH."


def test_entry_that_can_still_win_is_not_told_that_it_has_lost():
    texts = [explain_pay(STEP, gain=9_000, certified=one, winning_gain=None, is_over=False) for one in (9_000, None)]
    assert texts[0].endswith("Once it is claimed and verified, it wins 0.59 ETH, unless a better entry does.")
    assert texts[1].endswith("Its claim must still hold against luck.")


def test_competition_without_a_winner_names_the_best_entrys_obstacle():
    assert explain_no_winner(MARGIN, -400_000, [ScoredEntry(-395_800, True, None)]).startswith(
        "Nobody won. The best entry scored better than the baseline by 4.2 in RMSE, but a win needs 7"
    )


@pytest.mark.parametrize(
    ("gain", "certified", "has_obstacle"), [(9_000, 0, True), (9_000, 9_000, False), (0, 0, False)]
)
def test_obstacle_is_named_only_if_the_score_alone_would_win(gain, certified, has_obstacle):
    assert bool(describe_luck_obstacle(STEP, Scores(Code.VALID, 0, gain, certified))) == has_obstacle


def test_class_has_no_estimate_and_no_reason():
    prize = replace(MARGIN, total=0)
    assert str(estimate_pay(prize, 0, PUBLIC, 3)) == describe_needed_gain(prize, PUBLIC, 3) == ""
    assert explain_pay(prize, gain=1, certified=1, winning_gain=None, is_over=True) == ""


def test_rounding_is_stated_in_the_metrics_unit():
    assert "steps of 1.000" in describe_rounding(RMSE, PUBLIC)


def test_prize_names_its_rule_and_promises_no_score_that_is_sure_to_win():
    assert STEP.describe().startswith("The best entry that beats the baseline and passes a test against luck wins at")
    assert RESCALED.describe() == (
        "The best entry that beats the baseline's RMSE by 7, after both are rescaled on the hidden rows, wins at least "
        "0.57 ETH, and all 1 ETH for a gain of 50 in RMSE."
    )
    assert STEP.winning_score is RESCALED.winning_score is None


def test_ranking_without_a_winner_is_explained_by_its_best_checked_entry():
    boast, lucky = ScoredEntry(-1, False, None), ScoredEntry(-391_000, True, 0)
    assert explain_no_winner(STEP, -400_000, [boast, ScoredEntry(None, True, None)]) == ""
    reason = explain_no_winner(STEP, -400_000, [boast, lucky])
    assert reason.startswith("Nobody won. The best entry scored better than the baseline by 9 in RMSE")
    assert "test against luck" in reason
    unclaimed = ScoredEntry(-392_000, True, 8_000)
    assert "could have won 0.58 ETH" in explain_no_winner(STEP, -400_000, [boast, lucky, unclaimed])


@pytest.mark.parametrize(
    ("prize", "gain", "rescaling_gain", "percent", "words"),
    [
        (STEP, 30_000, 0, 0, "by 30 in RMSE, but nothing of that remains after both models are rescaled."),
        (STEP, 34_000, 0, 0, "but only 4 remains after both models are rescaled."),
        (STEP, 40_000, 0, 90, "but only 10 remains"),
        (STEP, 8_000, 30_000, 58, "by 8 in RMSE. A win"),  # it has the baseline's error in level
        (STEP, 1_000, 90_000, 0, "by 1 in RMSE. A win"),
        (RESCALED, 36_000, 0, 0, "but only 6 remains"),
        (RESCALED, 40_000, 0, 60, "it wins about 0.6 ETH"),
    ],
)
def test_estimate_against_a_badly_scaled_baseline_rescales_both_models(prize, gain, rescaling_gain, percent, words):
    baseline = replace(PUBLIC, rescaling_gain=30_000)
    estimate = estimate_pay(prize, baseline.score + gain, baseline, 20, rescaling_gain=rescaling_gain)
    assert estimate.amount == percent * ETH.unit // 100
    assert words in str(estimate)
