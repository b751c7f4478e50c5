"""The functions available in an evaluator's target expressions. They are bit-identical on every machine."""

from collections.abc import Callable, Mapping

import numpy as np
from numpy.typing import NDArray

from zarathustra.exact.elementwise import cos, exp, log, sin, tanh

Values = NDArray[np.float64]
Function = Callable[..., Values]


def _minimum(left: Values, right: Values) -> Values:
    """Return the elementwise minimum deterministically. `np.minimum` may return either of 0 and -0."""
    return np.where((left < right) | np.isnan(left), left, right)


def _maximum(left: Values, right: Values) -> Values:
    return np.where((left > right) | np.isnan(left), left, right)


TARGET_FUNCTIONS: Mapping[str, Function] = {
    "abs": np.abs,
    "sqrt": np.sqrt,
    "floor": np.floor,
    "sin": sin,
    "cos": cos,
    "exp": exp,
    "log": log,
    "tanh": tanh,
    "min": _minimum,
    "max": _maximum,
}
