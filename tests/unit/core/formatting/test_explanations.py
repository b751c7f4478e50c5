"""Tests that every submission outcome has an explanation for the contributor."""

import pytest

from tests.kit.wording import find_model_words
from zarathustra.core.competition import TaskKind
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.formatting.explanations import CLAIM_MEANINGS, MEANINGS, explain_outcome, explain_refused_win
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.rewards import RewardSchedule


def test_every_outcome_has_an_explanation() -> None:
    assert {outcome: explain_outcome(outcome) for outcome in Outcome} == MEANINGS


def test_explanation_starts_with_the_reports_reason() -> None:
    explained = explain_outcome(Outcome.INVALID, Reason.NOT_FINITE)
    assert explained.startswith(f"not_finite: {Reason.NOT_FINITE.long}")
    assert explained.endswith(MEANINGS[Outcome.INVALID])


def test_explanations_are_true_of_predictions_too() -> None:
    texts = [explain_outcome(outcome, kind=kind) for outcome in Outcome for kind in TaskKind]
    texts += [*CLAIM_MEANINGS.values(), *(f"{reason.short}: {reason.long}" for reason in Reason)]
    assert [found for text in texts for found in find_model_words(text)] == []


CAPPED = RewardSchedule(RewardRule.CAPPED, reward_rate=10**15, max_reward=10**18)
TENTH = 10**17


@pytest.mark.parametrize(
    ("price", "unpaid", "reason"),
    [
        (5 * TENTH, None, "below your price: it earns at most 0.4 ETH, and the lowest reward that you accept is 0.5"),
        (3 * TENTH, TENTH, "below your price: the cap leaves 0.1 ETH of the 0.4 ETH that its gain is worth"),
        (3 * TENTH, None, "below your price: the cap leaves less of the 0.4 ETH"),
        (0, 0, "has already paid for that progress"),
    ],
)
def test_refused_win_names_the_rule_and_the_amounts(price: int, unpaid: int | None, reason: str) -> None:
    assert reason in explain_refused_win(CAPPED, gain=400, price=price, token=ETH, unpaid=unpaid)


@pytest.mark.parametrize("is_fee_lost", [True, False])
def test_miss_with_a_known_refund_does_not_guess_who_pays_the_fee(is_fee_lost: bool) -> None:
    text = explain_outcome(Outcome.NOT_IMPROVED, miss="It missed.", is_fee_lost=is_fee_lost)
    assert ("minus the fee" in text, "unless" in text) == (is_fee_lost, False)
