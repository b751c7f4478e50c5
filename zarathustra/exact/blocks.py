"""Applies multi-step elementwise functions to large arrays in blocks that fit in the CPU cache."""

from collections.abc import Callable

import numpy as np

from zarathustra.exact.grids import Array, Namespace

BLOCK = 15 * 2**10  # elements (120 KiB); a function needs several temporaries of this size


def apply_in_blocks(xp: Namespace, function: Callable[[Namespace, Array], Array], x: Array) -> Array:
    """Apply an elementwise function block by block, so that its temporary arrays stay in the CPU cache.

    GPU arrays are processed whole, since splitting them would only add calls.
    """
    if xp is not np or x.size <= BLOCK:
        return function(xp, x)
    values, results = x.ravel("K"), np.empty_like(x)
    flat = results.ravel("K")  # a view, because `results` is contiguous
    for start in range(0, values.size, BLOCK):
        flat[start : start + BLOCK] = function(xp, values[start : start + BLOCK])
    return results
