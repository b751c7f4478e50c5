"""Tests for the lower confidence bound that decides promotion, checked against mpmath."""

from dataclasses import replace
from decimal import Decimal, localcontext
from fractions import Fraction

import mpmath
import numpy as np
import pytest

from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import (
    GAIN_TOLERANCE_FACTOR,
    MAX_K,
    ModelRun,
    Scores,
    gain_lower_bound,
    mean_score,
    scores_agree,
)
from zarathustra.core.statistics.bets import Losses
from zarathustra.core.statistics.student import ARITHMETIC, compute_student_quantile
from zarathustra.core.types import Micro, Ppm

ALPHA = Ppm(10_000)


def bound(champion: list[int], challenger: list[int], k: int = 0, alpha_ppm: int = ALPHA) -> int:
    return gain_lower_bound(
        champion=[Micro(score) for score in champion],
        challenger=[Micro(score) for score in challenger],
        k=k,
        alpha_ppm=Ppm(alpha_ppm),
    )


def oracle_bound(differences: list[int], k: int, alpha_ppm: int) -> int:
    """Compute the reference bound with mpmath's incomplete beta function and root finder."""
    with mpmath.workdps(60):
        count = len(differences)
        mean = mpmath.mpf(sum(differences)) / count
        variance = sum((mpmath.mpf(item) - mean) ** 2 for item in differences) / (count - 1)
        level = mpmath.mpf(6 * alpha_ppm) / (10**6 * mpmath.pi**2 * (k + 1) ** 2)
        degrees = count - 1

        def tail_error(t: mpmath.mpf) -> mpmath.mpf:
            x = degrees / (degrees + t * t)
            return mpmath.log(mpmath.betainc(mpmath.mpf(degrees) / 2, 0.5, 0, x, regularized=True) / 2 / level)

        low, high = mpmath.mpf("0.01"), mpmath.mpf(1)
        while tail_error(high) > 0:
            low, high = high, 2 * high
        quantile = mpmath.findroot(tail_error, (low, high), solver="anderson", tol=1e-50)
        return int(mpmath.floor(mean - quantile * mpmath.sqrt(variance / count)))


@pytest.mark.parametrize("rounds", [16, 17, 31, 32, 128])
@pytest.mark.parametrize("k", [0, 1, 999])
def test_lower_bound_matches_mpmath_for_any_variance(rounds: int, k: int) -> None:
    champion = [900_000 + (7_919 * index) % 2_003 for index in range(rounds)]
    challenger = [901_000 + (104_729 * index) % 4_001 for index in range(rounds)]
    differences = [theirs - ours for ours, theirs in zip(champion, challenger, strict=True)]
    assert bound(champion, challenger, k) == oracle_bound(differences, k, ALPHA)


def test_lower_bound_matches_the_textbook_table() -> None:
    # t(0.95, 15 degrees) = 1.753050356; differences 1…16 million: mean 8.5e6, s/√n = √(17/12) · 10⁶.
    alpha = round(0.05 * 1e6 * mpmath.pi**2 / 6)
    got = bound([0] * 16, [1_000_000 * value for value in range(1, 17)], alpha_ppm=alpha)
    assert got == pytest.approx(8.5e6 - 1.753050356 * (17 / 12) ** 0.5 * 1e6, abs=20)


def test_student_quantile_with_one_degree_of_freedom_matches_cauchy() -> None:
    with localcontext(ARITHMETIC):
        assert abs(compute_student_quantile(1, Decimal("0.25")) - 1) < Decimal("1e-25")  # tan(π/4)


@pytest.mark.parametrize("gain", [3, 0, -3])
def test_lower_bound_with_zero_variance_is_the_mean(gain: int) -> None:
    assert bound([*range(16)], [score + gain for score in range(16)]) == gain


def test_identical_rounds_of_coarse_scores_prove_no_gain() -> None:
    """If all 17 rounds gain exactly one sample in 1,024, the standard deviation counts as one such step, not 0."""
    champion, challenger = [Micro(0)] * 17, [Micro(976)] * 17
    arguments = {"champion": champion, "challenger": challenger, "k": 0, "alpha_ppm": ALPHA}
    assert gain_lower_bound(**arguments) == 976
    assert gain_lower_bound(**arguments, quantum=Micro(976)) == bound([0] * 17, [0] * 8 + [976] + [2 * 976] * 8)


def test_lower_bound_at_an_extreme_significance_level_fits_the_contract() -> None:
    assert bound([0] * 16, [0] * 15 + [2 * 10**9], k=MAX_K, alpha_ppm=1) > -(2**62)


def test_lower_bound_ignores_the_callers_decimal_context() -> None:
    champion, challenger = [0, 1, 5, 2] * 4, [9, 8, 20, 4] * 4
    expected = bound(champion, challenger, k=77)
    with localcontext() as context:
        context.prec = 3
        assert bound(champion, challenger, k=78) == oracle_bound([9, 7, 15, 2] * 4, 78, ALPHA)
        assert bound(champion, challenger, k=77) == expected
        assert Decimal(1) / 3 == Decimal("0.333")


@pytest.mark.parametrize(
    ("champion", "challenger", "k", "alpha_ppm"),
    [
        ([1, 2, 3] * 5, [1, 2, 4] * 5, 0, ALPHA),
        ([1, 2] * 8, [1, 2] * 9, 0, ALPHA),
        ([1, 2] * 8, [1, 3] * 8, -1, ALPHA),
        ([1, 2] * 8, [1, 3] * 8, MAX_K + 1, ALPHA),
        ([1, 2] * 8, [1, 3] * 8, 0, 0),
        ([1, 2] * 8, [1, 3] * 8, 0, 500_000),
    ],
)
def test_lower_bound_rejects_invalid_input(champion: list[int], challenger: list[int], k: int, alpha_ppm: int) -> None:
    with pytest.raises(Invalid):
        bound(champion, challenger, k, alpha_ppm)


@pytest.mark.parametrize(
    ("rounds", "expected"),
    [([1, 2], 2), ([2, 3], 2), ([3, 4], 4), ([-1, -2], -2), ([-2, -3], -2), ([1, 1, 2], 1), ([1, 2, 2], 2), ([7], 7)],
)
def test_mean_score_rounds_half_to_even(rounds: list[int], expected: int) -> None:
    assert mean_score([Micro(score) for score in rounds]) == expected == round(Fraction(sum(rounds), len(rounds)))


def test_mean_score_of_no_rounds_is_rejected() -> None:
    with pytest.raises(Invalid):
        mean_score([])


OURS = Scores(Code.VALID, Micro(100), Micro(200), Micro(90))


@pytest.mark.parametrize(
    ("theirs", "agree"),
    [
        (OURS, True),
        (Scores(Code.VALID, Micro(102), Micro(198), Micro(90 + 2 * GAIN_TOLERANCE_FACTOR)), True),
        (Scores(Code.INVALID, Micro(100), Micro(200), Micro(90)), False),
        (Scores(Code.VALID, Micro(103), Micro(200), Micro(90)), False),
        (Scores(Code.VALID, Micro(100), Micro(197), Micro(90)), False),
        (Scores(Code.VALID, Micro(100), Micro(200), Micro(90 + 2 * GAIN_TOLERANCE_FACTOR + 1)), False),
    ],
)
def test_tolerance_of_two_allows_two_on_scores_and_twelve_on_the_gain(theirs: Scores, agree: bool) -> None:
    assert scores_agree(OURS, theirs, 2) is agree


@pytest.mark.parametrize(
    ("bound", "agree"), [(-12, True), (-13, False), (12, True), (13, False), (78, True), (102, True)]
)
def test_borderline_gain_agrees_with_either_bound_but_not_in_between(bound: int, agree: bool) -> None:
    theirs = replace(OURS, gain_lower_bound=Micro(bound))
    assert scores_agree(replace(OURS, other_bound=Micro(0)), theirs, 2) is agree


@pytest.mark.parametrize(
    ("scores", "losses", "quantum"),
    [
        ([10**9 + 1], None, 0),
        ([-(10**9) - 1], None, 0),
        ([0], None, -1),
        ([0], np.zeros(0, np.int64), 0),
        ([0], np.broadcast_to(np.int64(0), 2**22 + 1), 0),
        ([0], np.array([0, -1]), 0),
        ([0], np.array([0, 10**12 + 1]), 0),
    ],
    ids=["score", "negative score", "quantum", "no losses", "too many losses", "negative loss", "loss"],
)
def test_model_run_rejects_out_of_range_values(scores: list[int], losses: Losses | None, quantum: int) -> None:
    with pytest.raises(Invalid):
        ModelRun(tuple(Micro(score) for score in scores), losses, Micro(quantum))


def test_model_run_accepts_the_maximum_values() -> None:
    assert ModelRun((Micro(10**9), Micro(-(10**9))), np.array([0, 10**12]), Micro(10**9))
