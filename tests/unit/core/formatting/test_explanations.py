"""Tests that every submission outcome has an explanation for the contributor."""

from zarathustra.core.formatting.explanations import MEANINGS, explain_outcome
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason


def test_every_outcome_has_an_explanation() -> None:
    assert {outcome: explain_outcome(outcome) for outcome in Outcome} == MEANINGS


def test_explanation_starts_with_the_reports_reason() -> None:
    explained = explain_outcome(Outcome.INVALID, Reason.NOT_FINITE)
    assert explained.startswith(f"not_finite: {Reason.NOT_FINITE.long}")
    assert explained.endswith(MEANINGS[Outcome.INVALID])
