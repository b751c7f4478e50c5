"""A table or a solution whose hidden rows lack a class leaves it out of a metric that muting it would raise."""

import numpy as np
import pytest

from zarathustra.authoring.competitions.creation import build_competition
from zarathustra.drafting.options import Options

ROWS = np.arange(600)
TABLE = {
    "day": ROWS,
    "x": ROWS % 2 + np.random.default_rng(0).normal(size=len(ROWS)),
    "y": np.where((ROWS < 200) & (ROWS % 3 == 0), "tram", np.where(ROWS % 2, "car", "bus")).tolist(),
}


@pytest.mark.parametrize(("metric", "labels"), [("f1", (0, 1)), ("balanced-accuracy", None)])
@pytest.mark.parametrize("kind", [{"baseline": "linear"}, {"is_predictions": True}])
def test_class_that_only_early_rows_have_does_not_count(kind, metric, labels):
    options = Options(deadline=4_000_000_000, target="y", time="day", metric=metric, is_invited=True, **kind)
    draft = build_competition(TABLE, options)
    assert draft.artefacts.spec.evaluator.goals[0].labels == labels
    assert draft.notes.get("not counted", "").startswith("tram, ") == (labels is not None)
