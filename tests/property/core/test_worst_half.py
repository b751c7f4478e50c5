"""Properties of the rule of `evaluator/7`, and of its reports."""

import json
import math
from dataclasses import replace
from decimal import Decimal, localcontext
from itertools import combinations

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.kit.worst_half import conclude_rounds, to_scores
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import scores_agree
from zarathustra.core.statistics import worst_half
from zarathustra.core.statistics.student import ARITHMETIC
from zarathustra.core.statistics.worst_half import (
    ROUND_COUNTS,
    compute_certified_bound,
    compute_proven_gain,
    pool_scores,
)
from zarathustra.core.types import MAX_SCORE_MICRO
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.report import check_report, read_evaluation
from zarathustra.sdk.evaluation.lucky_wins import find_leads, to_losses

SEEDS = range(30)


def sample_scores(seed, rounds=None, *, is_signed=False):
    """Return two models' rounds, at any distance from the goal, and with ties for every third seed."""
    rng = np.random.default_rng(seed)
    rounds = rounds or rng.choice(ROUND_COUNTS)
    losses = rng.lognormal(0, 1, rounds) * rng.lognormal(0, 0.3, (2, rounds)) * [[1], [rng.uniform(0.1, 0.8)]]
    losses = (losses if seed % 3 else losses.round(1)) - (0.3 if is_signed else 0)
    return to_scores(losses * 10 ** rng.uniform(-1, 4))


@pytest.mark.parametrize("is_signed", [False, True])
def test_proven_gain_is_the_lowest_of_all_subsets(is_signed):
    subsets, wins = np.array(list(combinations(range(16), 4))), 0
    for seed in range(200):
        scores = sample_scores(seed, 16, is_signed=is_signed)
        old, new = 1e6 * np.arcsinh(np.sinh(np.array(scores) / 1e6)[:, subsets].mean(axis=2))
        lowest = max(0, (new - old).min())
        wins += lowest > 0

        assert compute_proven_gain(*scores) == pytest.approx(lowest, abs=1.01), seed
    assert 50 < wins < 200


@pytest.mark.parametrize("seed", SEEDS)
def test_worse_round_never_raises_the_proven_gain(seed):
    champion, challenger = sample_scores(seed, is_signed=True)
    worse = [challenger[0] - 300_000, *challenger[1:]]

    assert compute_proven_gain(champion, worse) <= compute_proven_gain(champion, challenger) + 1


@pytest.mark.parametrize("seed", SEEDS)
def test_contracts_mirrored_bound_is_the_champions_proven_gain(seed):
    worse, better = sample_scores(seed)
    gain = pool_scores(worse) - pool_scores(better)

    assert 2 * gain - compute_certified_bound(better, worse) == -compute_certified_bound(worse, better)


@pytest.mark.parametrize("seed", SEEDS)
def test_operators_agree_if_all_their_rounds_are_within_the_tolerance(seed):
    scores = np.array(sample_scores(seed))[:: 1 if seed % 2 else -1]
    shifted = scores + np.random.default_rng(seed).choice([-8, 8], scores.shape)

    assert scores_agree(
        conclude_rounds(*scores.tolist()).scores, conclude_rounds(*shifted.tolist()).scores, tolerance=10
    )


def test_quick_screen_finds_the_same_winners_as_the_rule():
    champion, challenger = np.array([sample_scores(seed, 32) for seed in range(100)]).transpose(1, 0, 2)
    winners = [n for n in range(100) if compute_proven_gain(champion[n].tolist(), challenger[n].tolist())]

    assert find_leads(to_losses(champion), to_losses(challenger)).tolist() == winners
    assert 20 < len(winners) < 100


@pytest.mark.parametrize(("failures", "is_paid"), [(1, False), (16, False), (17, True)])
def test_repair_is_paid_only_if_the_failure_hits_most_batches(failures, is_paid):
    planted = [-20_000_000] * failures + [-1_000_000] * (32 - failures)

    assert (compute_certified_bound(planted, [-2_000_000] * 32) > 0) == is_paid
    assert compute_certified_bound([-2_000_000] * 32, planted) < 0


@settings(max_examples=25)
@given(st.lists(st.integers(-MAX_SCORE_MICRO, MAX_SCORE_MICRO), min_size=32, max_size=32), st.sampled_from([1, 2, 8]))
def test_any_rounds_give_a_small_report_that_proves_its_numbers(scores, repeats):
    concluded = conclude_rounds(scores[:16] * repeats, scores[16:] * repeats)

    assert len(concluded.report) <= MAX_REPORT_BYTES
    assert read_evaluation(concluded.report).gain_lower_bound == concluded.scores.gain_lower_bound


@pytest.mark.parametrize(
    "change",
    [
        {"gainLowerBound": 1},
        {"format": "report/1"},
        {"bound": "approximate"},
        {"bound": ["worst-half"]},
        {"championRounds": [-2_000_000] * 16},
        {"championRounds": [-2_000_000] * 33, "challengerRounds": [-1_000_000] * 33},
        {"championRounds": [-2_000_100] * 32},
        {"championRounds": [-(10**18)] * 32},
        {"championRounds": [-2e6] * 32},
        {"challengerRounds": None},
    ],
)
def test_forged_report_is_a_mismatch(change):
    honest = conclude_rounds([-2_000_000] * 32, [-1_000_000] * 32).report
    forged = json.loads(honest) | change
    evaluation = replace(read_evaluation(honest), gain_lower_bound=forged["gainLowerBound"])

    with pytest.raises(Invalid, match="report_mismatch"):
        check_report(json.dumps(forged, sort_keys=True, separators=(",", ":")).encode(), evaluation)


@pytest.mark.parametrize("libm_error", [0, 1e-13, -1e-13])  # hundreds of times that of a real library
def test_floats_never_change_the_rounding_of_a_score(libm_error, monkeypatch):
    asinh, rng, denominator = math.asinh, np.random.default_rng(0), 128 * worst_half.LOSS_UNIT
    monkeypatch.setattr(math, "asinh", lambda value: asinh(value) * (1 + libm_error))
    for score in np.geomspace(1, MAX_SCORE_MICRO - 1, 300).astype(int).tolist():
        for offset in (-0.4, -0.0011, -0.00001, 0.00001, 0.0011, rng.uniform(0.01, 0.4)):  # from a tie
            with localcontext(ARITHMETIC):
                exponential = ((score + Decimal("0.5") + Decimal(offset)) / worst_half.MICRO).exp()
                numerator = round((exponential - 1 / exponential) / 2 * denominator)

            assert worst_half._round_asinh(numerator, denominator) == score + (offset > 0), (score, offset)
