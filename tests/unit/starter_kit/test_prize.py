"""Tests for the explanation of a competition's prize."""

from dataclasses import replace

import pytest

from zarathustra.core.formatting.amounts import Token
from zarathustra.core.types import Address
from zarathustra.formats.measures import Measure
from zarathustra.sdk.projects.scoring import UNKNOWN_MEASURE
from zarathustra.starter_kit.prize import Prize

USDC = Token(Address(b"\x05" * 20), "USDC", 6)
RMSE = Measure("regression", "rmse", "", 0, 1, name="RMSE", factor=-80_000, is_plain_gain=True)
AUC = Measure("classification", "auroc", "", 1_000_000, 1, name="AUC", is_plain_gain=True)
PRIZE = Prize(5_000 * USDC.unit, 83_334, 1, RMSE, USDC.format, guaranteed=2_500 * USDC.unit, baseline=-300_000)
PROVEN = replace(PRIZE, measure=replace(RMSE, is_plain_gain=False), guaranteed=0, rate=100_000, min_gain=5_000)


@pytest.mark.parametrize(
    ("prize", "rule"),
    [
        (PRIZE, " wins at least 2,500 USDC, and all 5,000 USDC if its RMSE reaches about 21,600 (10% better)."),
        (
            replace(PRIZE, measure=AUC, baseline=700_000, is_measured=True),
            " wins at least 2,500 USDC, and all 5,000 USDC if its AUC reaches 0.7300 (10% closer to a perfect score).",
        ),
        (replace(PRIZE, baseline=None), " wins at least 2,500 USDC, and all 5,000 USDC for a gain of 2,400 in RMSE."),
        (
            replace(PRIZE, baseline=0),
            " wins at least 2,500 USDC, and all 5,000 USDC for a gain of 2,400 in RMSE, which even a perfect entry "
            "does not reach.",
        ),
        (replace(PRIZE, rate=None), " wins 5,000 USDC."),
        (replace(PRIZE, guaranteed=PRIZE.total), " wins 5,000 USDC."),
        (
            replace(PRIZE, guaranteed=0, baseline=None),
            " wins a share of the prize, and all 5,000 USDC for a gain of 4,800 in RMSE.",
        ),
        (
            PROVEN,
            "'s RMSE by 400 plus a margin for luck wins at least 500 USDC, and all 5,000 USDC for a proven gain of "
            "4,000 in RMSE.",
        ),
        (
            replace(PROVEN, margin=10_000, is_measured=True),
            "'s RMSE by 400 plus a margin for luck wins at least 500 USDC, and all 5,000 USDC if its RMSE reaches "
            "about 19,200 (20% better).",
        ),
    ],
)
def test_rule_is_one_sentence_in_the_metrics_unit(prize: Prize, rule: str) -> None:
    assert prize.describe() == f"The best entry that beats the baseline{rule}"


def test_rule_does_not_call_a_file_of_predictions_a_model() -> None:
    assert replace(PRIZE, measure=replace(RMSE, is_predictions=True)).describe().startswith("The best entry that beats")


def test_winning_score_is_unknown_if_the_baseline_gave_no_estimate_of_luck() -> None:
    assert replace(PROVEN, margin=10_000).winning_score is not None
    assert replace(PROVEN, margin=0).winning_score is None


def test_winning_score_includes_the_margin() -> None:
    prize = replace(PRIZE, min_gain=1_000)

    assert (prize.winning_score, prize.wins(999), prize.wins(1_000)) == (-299_000, False, True)
    assert prize.describe_winning_score() == "RMSE about 23,920 or better, margin included"
    assert "RMSE by 80 (a score of about 23,920) wins" in prize.describe()
    assert "0.83467 or better" in replace(PRIZE, measure=AUC, baseline=834_600, min_gain=71).describe_winning_score()
    assert PRIZE.describe_winning_score() == "RMSE better than about 24,000"
    assert replace(prize, total=0).describe_winning_score() == ""


def test_no_rule_is_stated_without_the_projects_files():
    prize = Prize(100, 1, 5, UNKNOWN_MEASURE, str, baseline=-500, margin=10)
    assert prize.describe().startswith("The winner gets up to 100. The exact rule")
    assert prize.describe_winning_score() == ""
