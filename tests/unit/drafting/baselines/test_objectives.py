"""Tests that baselines are trained for the competition's metric."""

import numpy as np
import pytest
from sklearn.metrics import mean_absolute_percentage_error

from zarathustra.drafting.baselines.objectives import fit_constant
from zarathustra.drafting.baselines.problem import Problem
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target


def test_no_constant_has_a_lower_mape_on_a_skewed_target() -> None:
    targets = np.random.default_rng(0).lognormal(sigma=3, size=300)
    table = RawPreprocessing(columns=(RawColumn("x"),), target=Target("y"))
    (constant,) = fit_constant(Problem(b"", table, np.zeros((300, 1)), targets, "mape", []))
    best = min(np.abs(one / targets - 1).mean() for one in targets)
    assert mean_absolute_percentage_error(targets, np.full(300, constant)) == pytest.approx(best)
