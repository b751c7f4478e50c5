"""Exact float64 sums and products, independent of summation order, threading, kernels and fused operations.

The terms of a sum are first rounded to a *grid*: the multiples of a power of two, chosen so that no partial sum needs
more than float64's 53 bits. The factors of a dot product are each rounded to their own grid. Activations get 24 bits,
relative to the largest value in their group. Weights get the other 29, relative to the sum of their magnitudes.

A grid is represented by its *anchor*, a constant such that `(x + anchor) - anchor` rounds x to the grid.
"""

import math
from typing import Any

Array = Any  # a numpy, torch or cupy array
Namespace = Any  # numpy, or `array_api_compat.torch`
Axes = int | tuple[int, ...]

PRECISION = 53  # significand bits of a float64
VALUE_BITS = 24
WEIGHT_BITS = PRECISION - VALUE_BITS
FLOOR = 2.0**-100  # groups of smaller values round to zero: subnormal products would differ with FMA
CEILING = 2.0**530  # groups that reach 2⁴⁹⁴ get an infinite anchor and become NaN, so no dot product overflows
EXPONENT_BITS = 0x7FF << 52
PART = 2**16  # weights rounded per step, to avoid several full copies of a large model
TINY_ANCHOR = 1.5 * 2.0**-348  # anchor of a grid that only changes values near 2⁻⁴⁰⁰ and below


def count_terms(x: Array, axes: Axes) -> int:
    """Return the number of terms in each sum along `axes`."""
    return math.prod(x.shape[axis] for axis in ((axes,) if isinstance(axes, int) else axes))


def count_bits(terms: int) -> int:
    """Return how many bits each term may have for a sum of `terms` values to be exact in float64."""
    return min(PRECISION - 2, PRECISION - (terms - 1).bit_length())


def find_anchor(bits: int) -> float:
    """Return the constant c for which `(x + c) - c` rounds any x within ±1 to `bits` bits."""
    return math.ldexp(1.5, PRECISION - 1 - bits)


def find_anchors(xp: Namespace, largest: Array, bits: int) -> Array:
    """Return the constants c for which `(x + c) - c` rounds values up to `largest` to `bits` bits."""
    power = ((largest + FLOOR).view(xp.int64) & EXPONENT_BITS).view(xp.float64)  # round down to a power of two
    power *= CEILING
    power *= 2 * find_anchor(bits) / CEILING
    return power


def round_to(x: Array, anchor: Array | float) -> Array:
    rounded = x + anchor
    rounded -= anchor
    return rounded


def round_groups(xp: Namespace, x: Array, axes: Axes, bits: int = VALUE_BITS) -> Array:
    """Round each group of values along `axes` to fixed point, with `bits` bits for the group's largest value."""
    return round_to(x, find_anchors(xp, xp.max(xp.abs(x), axis=axes, keepdims=True), bits))


def round_weights(xp: Namespace, weights: Array) -> Array:
    """Round a weight matrix (outputs × inputs) so that dot products with VALUE_BITS-bit inputs are exact."""
    outputs, terms = weights.shape
    rounded = xp.empty((outputs, terms), dtype=xp.float64, device=weights.device)
    step = max(1, PART // terms)
    for start in range(0, outputs, step):
        part = xp.astype(weights[start : start + step], xp.float64)
        sizes = sum_magnitudes(xp, xp.abs(part), 1)
        sizes *= 1 + terms * 2.0 ** (1 - WEIGHT_BITS)  # rounding may enlarge the sum by this fraction
        rounded[start : start + step] = round_to(part, find_anchors(xp, sizes, WEIGHT_BITS))
    return rounded


def add_up(xp: Namespace, x: Array, axes: Axes) -> Array:
    """Sum along `axes` with an order-independent result, keeping those axes with size 1."""
    return _add_up(xp, x, xp.abs(x), axes)


def sum_magnitudes(xp: Namespace, x: Array, axes: Axes) -> Array:
    """Sum non-negative values along `axes`. Like `add_up`, but skips taking absolute values."""
    return _add_up(xp, x, x, axes)


def _add_up(xp: Namespace, x: Array, sizes: Array, axes: Axes) -> Array:
    anchors = find_anchors(xp, xp.max(sizes, axis=axes, keepdims=True), count_bits(count_terms(x, axes)))
    return xp.sum(round_to(x, anchors), axis=axes, keepdims=True)


def round_in_place(x: Array, anchor: float) -> Array:
    x += anchor
    x -= anchor
    return x


def flush_tiny_to_zero(x: Array) -> Array:
    """Flush tiny values to zero in place. Some CPUs are 100 times slower on subnormal numbers."""
    return round_in_place(x, TINY_ANCHOR)
