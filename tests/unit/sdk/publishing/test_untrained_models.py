"""Tests what `check` says about models that would win without training."""

import pytest

from tests.kit.line_project import build_artefacts
from zarathustra.core.findings import Rule
from zarathustra.sdk.evaluation.preflight import Preflight
from zarathustra.sdk.publishing.check_report import check_untrained


@pytest.mark.parametrize(
    ("beyond_goal", "winners", "rules"),
    [
        (0, ("scaled up",), [Rule.UNTRAINED_MODEL_MEETS_GOAL]),
        (-1, ("scaled up",), [Rule.UNTRAINED_MODEL_WINS]),
        (0, (), []),  # too few rounds have confirmed that score
    ],
)
def test_only_a_free_win_that_reaches_the_goal_is_an_objection(beyond_goal, winners, rules):
    measure = build_artefacts().spec.measure
    scores = {"constant": None, "scaled up": measure.to_score(measure.goal) + beyond_goal}
    tried = Preflight(1, 0, 0, 1.0, 1, untrained=scores, paid_for_nothing=winners, advice=None)

    assert [finding.rule for finding in check_untrained(tried, measure)] == rules
