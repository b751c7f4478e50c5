"""Tests for the elementwise functions that target expressions can call on the exact engine."""

import numpy as np
import pytest

from zarathustra.exact.blocks import BLOCK
from zarathustra.exact.elementwise import exp
from zarathustra.formats.evaluators.elementwise import TARGET_FUNCTIONS
from zarathustra.legacy.torch_engine.arithmetic import PINNED_FUNCTIONS

PAIRS = ("min", "max")


@pytest.mark.parametrize("name", [*TARGET_FUNCTIONS])
def test_elementwise_functions_agree_across_engines(name: str) -> None:
    values = np.linspace(0.01, 20, 3 * BLOCK // 2).reshape(2, -1)
    arguments = (values, values[:, ::-1]) if name in PAIRS else (values,)
    exact, pinned = (functions[name](*arguments) for functions in (TARGET_FUNCTIONS, PINNED_FUNCTIONS))
    np.testing.assert_allclose(exact, pinned, rtol=1e-14, atol=1e-15)
    assert TARGET_FUNCTIONS.keys() == PINNED_FUNCTIONS.keys()


def test_large_array_gives_the_same_bits_as_its_chunks() -> None:
    values = np.linspace(-5, 5, 2 * BLOCK + 7)
    np.testing.assert_array_equal(exp(values), np.concatenate([exp(part) for part in np.split(values, [3, BLOCK])]))


@pytest.mark.parametrize("name", PAIRS)
def test_min_and_max_handle_signed_zeros_and_nan_deterministically(name: str) -> None:
    """1 / max(x, 0) would otherwise be infinity on one machine and -infinity on another."""
    zeros, others = np.array([0.0, -0.0, np.nan, 1.0]), np.array([-0.0, 0.0, 1.0, np.nan])
    chosen = TARGET_FUNCTIONS[name](zeros, others)
    assert np.signbit(chosen[:2]).tolist() == [True, False]
    assert np.isnan(chosen[2:]).all()
