"""Tests that every submission outcome has an explanation for the contributor."""

from zarathustra.core.formatting.explanations import MEANINGS, explain_outcome
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason


def test_explain__every_outcome__has_a_meaning() -> None:
    assert {outcome: explain_outcome(outcome) for outcome in Outcome} == MEANINGS


def test_explain__report_has_a_reason__says_it_first() -> None:
    explained = explain_outcome(Outcome.INVALID, Reason.NOT_FINITE)
    assert explained.startswith(f"not_finite: {Reason.NOT_FINITE.long}")
    assert explained.endswith(MEANINGS[Outcome.INVALID])
