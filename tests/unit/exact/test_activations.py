import math
from collections.abc import Callable

import numpy as np
import pytest

from zarathustra.exact import activations
from zarathustra.exact.blocks import BLOCK, apply_in_blocks
from zarathustra.exact.functions import erf, exp, sigmoid, tanh

Function = Callable[[np.ndarray], np.ndarray]


@pytest.mark.parametrize(
    ("name", "reference"),
    [
        ("exp", lambda x: exp(np, x)),
        ("sigmoid", lambda x: sigmoid(np, x)),
        ("silu", lambda x: x * sigmoid(np, x)),
        ("tanh", lambda x: tanh(np, x)),
    ],
)
def test_activations_are_accurate_to_8_digits(name: str, reference: Function) -> None:
    x = np.random.default_rng(1).uniform(-30, 30, 10_000)

    np.testing.assert_allclose(getattr(activations, name)(np, x), reference(x), rtol=2e-8)


def test_gelu_error_is_within_the_rounding_step_of_phi() -> None:
    x = np.random.default_rng(1).uniform(-9, 9, 10_000)

    expected = x * (1 + erf(np, x * math.sqrt(0.5))) / 2

    assert (np.abs(activations.gelu(np, x) - expected) <= 2.0**-25 * np.abs(x)).all()


@pytest.mark.parametrize(("name", "low"), [("gelu", 0.0), ("tanh", -1.0), ("sigmoid", 0.0)])
def test_activation_saturates_for_large_negative_values(name: str, low: float) -> None:
    (found,) = getattr(activations, name)(np, np.array([-1e9]))

    assert found == pytest.approx(low, abs=1e-17)


def test_apply_in_blocks_keeps_positions_in_any_memory_order() -> None:
    x = np.arange(3.0 * BLOCK).reshape(5, 3, -1).transpose(2, 0, 1)

    assert (apply_in_blocks(np, lambda xp, part: part + 1, x) == x + 1).all()
    assert (apply_in_blocks(np, lambda xp, part: part + 1, x[::2]) == x[::2] + 1).all()
