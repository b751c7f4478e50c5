"""Tests that every submission outcome has an explanation for the contributor."""

from tests.kit.wording import find_model_words
from zarathustra.core.competition import TaskKind
from zarathustra.core.formatting.explanations import CLAIM_MEANINGS, MEANINGS, explain_outcome
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason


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
