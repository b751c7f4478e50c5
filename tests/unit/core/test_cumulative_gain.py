"""Tests the cumulative reward's rule, and what it pays for small steps in the benchmark's projects."""

import json
import subprocess
import sys

import pytest

from tests.kit.paths import ROOT
from tests.kit.worst_half import to_scores
from zarathustra.core.cumulative_gain import (
    BaselineRun,
    PaidProgress,
    compute_cumulative_gain,
    compute_cumulative_scores,
    compute_gain_over_baseline,
)
from zarathustra.core.outcomes import Code
from zarathustra.core.project import RewardRule
from zarathustra.core.promotion import Scores, scores_agree
from zarathustra.core.rewards import Ledger, RewardSchedule, compute_payout
from zarathustra.core.statistics.worst_half import compute_median_gain
from zarathustra.core.types import Micro

PROGRESS = PaidProgress(paid_gain=30_000, min_gain=1_000)
TOLERANCE = 10


@pytest.mark.parametrize(
    ("over_champion", "over_baseline", "certified"),
    [
        (1_000, 50_000, 20_000),  # a win that the noise has shrunk to the minimum collects what is unpaid
        (999, 50_000, 999),  # the champion decides who wins
        (-5_000, 50_000, -5_000),  # a worse model keeps the bound that the contract mirrors
        (4_000, 31_000, 4_000),  # the rule never pays less than the gain over the champion
        (4_000, 0, 4_000),
    ],
)
def test_only_a_win_is_paid_for_earlier_progress(over_champion: int, over_baseline: int, certified: int) -> None:
    assert (
        compute_cumulative_gain(PROGRESS, over_champion=over_champion, over_baseline=over_baseline, median=20_000)
        == certified
    )


@pytest.mark.parametrize(("median", "certified"), [(3_000, 5_000), (5_000, 6_500), (10_000, 13_000)])
def test_small_step_does_not_collect_what_earlier_winners_left_unpaid(median: int, certified: int) -> None:
    assert compute_cumulative_gain(PROGRESS, over_champion=5_000, over_baseline=635_000, median=median) == certified


@pytest.mark.parametrize(("over_champion", "certified"), [(1_000, 20_000), (999, 999), (21_000, 21_000)])
def test_win_counts_for_its_median_gain_if_the_baseline_fails(over_champion: int, certified: int) -> None:
    found = compute_cumulative_gain(PROGRESS, over_champion=over_champion, over_baseline=None, median=20_000)
    assert found == certified


@pytest.mark.parametrize("rounds", [16, 32, 128])
def test_median_gain_ignores_failures_in_up_to_half_of_the_batches(rounds: int) -> None:
    half, challenger = rounds // 2, to_scores([1.0] * rounds)
    usual = challenger[0] - to_scores(2.0)
    assert compute_median_gain(to_scores([1e9] * half + [2.0] * half), challenger) == usual
    assert compute_median_gain(to_scores([2.0] * rounds), [to_scores(1e9), *challenger[1:]]) == usual


def test_reward_stays_within_the_reservation_if_all_wins_were_undone() -> None:
    terms, scores = RewardSchedule(RewardRule.CAPPED, 1, 100_000), Scores(Code.VALID, 0, 70_000, 70_000)
    assert compute_payout(terms, Ledger(remainder=38_000), scores) == 38_000


@pytest.mark.parametrize(("rewards_paid", "paid_gain"), [(700, 100), (701, 101), (1, 1)])
def test_paid_gain_is_rounded_up(rewards_paid: int, paid_gain: int) -> None:
    assert PaidProgress.of(rewards_paid=rewards_paid, reward_rate=7, min_gain=1).paid_gain == paid_gain


@pytest.mark.parametrize(("rounds", "ignored"), [(32, 12), (16, 11)])
def test_baseline_failures_count_only_if_they_hit_many_batches(rounds: int, ignored: int) -> None:
    challenger = to_scores([1.0] * rounds)

    def prove(failures: int) -> int:
        return compute_gain_over_baseline(to_scores([1e9] * failures + [2.0] * (rounds - failures)), challenger)

    assert prove(0) == prove(ignored) == challenger[0] - to_scores(2.0)
    assert prove(ignored + 1) > 10 * prove(0)


def certify(bound: int) -> Scores:
    scores = Scores(Code.VALID, Micro(0), Micro(2_000), Micro(bound), Micro(bound))
    baseline = BaselineRun((Micro(-48_000),) * 20 + (Micro(-148_000),) * 12, PROGRESS, TOLERANCE)
    return compute_cumulative_scores(scores, (Micro(-18_000),) * 32, (Micro(2_000),) * 32, baseline)


def test_machines_on_both_sides_of_the_minimum_gain_approve_each_other() -> None:
    miss, win = certify(990), certify(1_010)
    assert (miss.gain_lower_bound, win.gain_lower_bound) == (990, 20_000)
    assert scores_agree(miss, win, TOLERANCE)
    assert scores_agree(win, miss, TOLERANCE)


def test_clear_win_or_miss_approves_no_other_side() -> None:
    assert not scores_agree(certify(900), certify(1_000), TOLERANCE)
    assert not scores_agree(certify(1_100), certify(999), TOLERANCE)


def test_twenty_small_steps_earn_most_of_their_worth_and_strategies_only_real_progress() -> None:
    found = json.loads(subprocess.check_output([sys.executable, "-m", "benchmarks.market.small_steps"], cwd=ROOT))

    assert 0.85 <= min(found["twenty steps"].values()) <= max(found["twenty steps"].values()) <= 1.01, found
    assert found["repairs"] <= 1
    assert found["later seller"] <= 1.4
