"""A table or a solution whose hidden rows lack a class gets no metric that muting it would raise unnoticed."""

import numpy as np
import pytest

from zarathustra.authoring.competitions.creation import build_competition
from zarathustra.drafting.options import Options
from zarathustra.sdk.evaluation.holdout import validate_test_set

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

ROWS = np.arange(600)
TABLE = {
    "day": ROWS,
    "x": ROWS % 2 + np.random.default_rng(0).normal(size=len(ROWS)),
    "y": np.where((ROWS < 200) & (ROWS % 3 == 0), "tram", np.where(ROWS % 2, "car", "bus")).tolist(),
}


def build(metric, **kind):
    options = Options(deadline=4_000_000_000, target="y", time="day", metric=metric, is_invited=True, **kind)
    draft = build_competition(TABLE, options)
    validate_test_set(draft.artefacts, draft.test_set)  # as operators will
    return draft


@pytest.mark.parametrize("metric", ["f1", "balanced-accuracy"])
def test_class_that_only_early_rows_have_does_not_count_in_a_fixed_architecture(metric):
    draft = build(metric, baseline="linear", is_fixed=True)
    assert draft.artefacts.spec.evaluator.goals[0].labels == ((0, 1) if metric == "f1" else None)
    assert draft.notes.get("not counted", "").startswith("tram, ") == (metric == "f1")


@pytest.mark.parametrize("metric", ["f1", "balanced-accuracy"])
@pytest.mark.parametrize("kind", [{"baseline": "linear"}, {"is_predictions": True}])
def test_open_architecture_cannot_leave_a_class_out_and_gets_an_objection(kind, metric):
    draft = build(metric, **kind)
    assert ("absent-class" in [finding.rule for finding in draft.findings]) == (metric == "f1")
