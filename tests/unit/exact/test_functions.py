import math
from collections.abc import Callable

import numpy as np
import pytest
from mpmath import mp

from zarathustra.exact import functions

EDGES = np.array([0.0, -0.0, math.inf, -math.inf, math.nan, 5e-324, -1.0, 710.0, -746.0, 2.0**-1022, 1.0, 1e300])


@pytest.mark.parametrize(
    ("name", "low", "high"),
    [
        ("exp", -745, 709.7),
        ("exp", -1, 1),
        ("log", 1e-320, 1e-305),
        ("log", 0.9, 1.1),
        ("log", 1e-5, 1e10),
        ("sin", -10, 10),
        ("cos", -10, 10),
        ("tanh", -20, 20),
        ("tanh", -1e-5, 1e-5),
        ("erf", -6, 6),
        ("erf", -1e-5, 1e-5),
        ("sigmoid", -700, 700),
    ],
)
def test_functions_are_accurate_to_a_few_ulps(name: str, low: float, high: float) -> None:
    x = np.random.default_rng(1).uniform(low, high, 200)
    exactly = (lambda value: 1 / (1 + mp.exp(-value))) if name == "sigmoid" else getattr(mp, name)
    with mp.workprec(200):
        expected = np.array([float(exactly(mp.mpf(value))) for value in x.tolist()])

    found = getattr(functions, name)(np, x)

    assert (np.abs(found - expected) <= 16 * np.spacing(np.abs(expected))).all()


@pytest.mark.parametrize(("name", "reference"), [("exp", np.exp), ("log", np.log), ("tanh", np.tanh)])
def test_edge_cases_match_ieee_libraries(name: str, reference: Callable[[functions.Array], functions.Array]) -> None:
    with np.errstate(all="ignore"):
        np.testing.assert_allclose(getattr(functions, name)(np, EDGES), reference(EDGES), rtol=1e-15)


@pytest.mark.parametrize("name", ["sin", "cos"])
def test_out_of_range_angle_gives_nan(name: str) -> None:
    found = getattr(functions, name)(np, np.array([functions.MAX_ANGLE, 2 * functions.MAX_ANGLE, math.inf, math.nan]))

    assert np.isnan(found).tolist() == [False, True, True, True]


@pytest.mark.parametrize("name", ["sin", "cos"])
def test_large_angle_keeps_its_accuracy(name: str) -> None:
    x = np.random.default_rng(1).uniform(-functions.MAX_ANGLE, functions.MAX_ANGLE, 200)
    with mp.workprec(200):
        expected = np.array([float(getattr(mp, name)(mp.mpf(value))) for value in x.tolist()])

    np.testing.assert_allclose(getattr(functions, name)(np, x), expected, rtol=0, atol=5e-16)
