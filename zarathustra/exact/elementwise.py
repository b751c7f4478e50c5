"""Deterministic exp, log, sin, cos and tanh for NumPy arrays, bit-identical on every machine.

A Python evaluator may import this module if its project uses an exact engine.
"""

from collections.abc import Callable
from functools import partial

import numpy as np
from numpy.typing import ArrayLike, NDArray

from zarathustra.exact import functions
from zarathustra.exact.blocks import apply_in_blocks
from zarathustra.exact.grids import Array, Namespace


def _apply(function: Callable[[Namespace, Array], Array], x: ArrayLike) -> NDArray[np.float64]:
    result: NDArray[np.float64] = apply_in_blocks(np, function, np.asarray(x, np.float64))
    return result


def snap(x: ArrayLike, grid: float) -> NDArray[np.float64]:
    """Round to multiples of `grid`, which should far exceed the differences between machines (e.g. 2**-20)."""
    return np.rint(np.asarray(x, np.float64) / grid) * grid


exp = partial(_apply, functions.exp)
log = partial(_apply, functions.log)
sin = partial(_apply, functions.sin)
cos = partial(_apply, functions.cos)
tanh = partial(_apply, functions.tanh)
