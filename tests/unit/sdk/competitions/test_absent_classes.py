"""A table or a solution whose hidden rows lack a class gets a warning, if muting that class would raise the score."""

import numpy as np
import pytest

from zarathustra.drafting.options import Options
from zarathustra.sdk.competitions.creating.creation import build_competition

ROWS = np.arange(600)
TABLE = {
    "day": ROWS,
    "x": ROWS % 2 + np.random.default_rng(0).normal(size=len(ROWS)),
    "y": np.where((ROWS < 200) & (ROWS % 3 == 0), "tram", np.where(ROWS % 2, "car", "bus")).tolist(),
}


@pytest.mark.parametrize(("metric", "is_warned"), [("f1", True), ("balanced-accuracy", False)])
@pytest.mark.parametrize("kind", [{"baseline": "linear"}, {"is_predictions": True}])
def test_class_that_only_early_rows_have_gets_a_warning_if_predicting_it_counts(kind, metric, is_warned):
    options = Options(deadline=4_000_000_000, target="y", time="day", metric=metric, is_invited=True, **kind)
    warnings = " ".join(build_competition(TABLE, options).warnings)
    assert ("No hidden row has these classes: tram. " in warnings) == is_warned
