from fractions import Fraction

import numpy as np
import pytest

from zarathustra.exact.grids import FLOOR, add_up, count_bits, flush_tiny_to_zero, round_groups, round_weights


def draw(*shape: int) -> np.ndarray:
    """Sample numbers of widely varying magnitudes, so that naive sums have rounding errors."""
    random = np.random.default_rng(1)
    return np.ldexp(random.uniform(-1, 1, shape), random.integers(-20, 20, shape))


def test_products_of_rounded_weights_and_values_are_exact() -> None:
    values = round_groups(np, draw(3, 700), 1)
    weights = round_weights(np, draw(4, 700).astype(np.float32))

    found = values @ weights.T

    expected = [
        [sum(Fraction(x) * Fraction(w) for x, w in zip(row, column, strict=True)) for column in weights.tolist()]
        for row in values.tolist()
    ]
    assert found.tolist() == expected


@pytest.mark.parametrize("terms", [1, 2, 3, 1000, 65_536])
def test_sum_is_independent_of_order(terms: int) -> None:
    x = draw(terms)

    (total,) = add_up(np, x, 0)

    assert total == add_up(np, x[::-1], 0)[0] == add_up(np, np.roll(x, terms // 3), 0)[0]
    assert total == pytest.approx(x.sum(), abs=2.0 ** -count_bits(terms) * terms * np.abs(x).max())


def test_tiny_group_rounds_to_zero() -> None:
    assert round_groups(np, np.full((1, 3), FLOOR * 2.0**-30), 1).tolist() == [[0, 0, 0]]


@pytest.mark.parametrize("largest", [2.0**494, np.inf, np.nan])
def test_group_whose_products_could_overflow_becomes_nan(largest: float) -> None:
    with np.errstate(all="ignore"):
        rounded = round_groups(np, np.array([[1.0, largest], [1.0, 2.0]]), 1)

    assert np.isnan(rounded).tolist() == [[True, True], [False, False]]


def test_values_that_could_give_denormal_products_are_flushed_to_zero() -> None:
    assert flush_tiny_to_zero(np.array([1.0, 1 / 3, 2.0**-300, 2.0**-500, 5e-324])).tolist() == [
        1.0,
        1 / 3,
        2.0**-300,
        0,
        0,
    ]
