"""Deterministic softmax, log-softmax and normalization along an axis."""

from zarathustra.exact import activations, functions
from zarathustra.exact.blocks import apply_in_blocks
from zarathustra.exact.grids import (
    Array,
    Axes,
    Namespace,
    add_up,
    count_bits,
    count_terms,
    find_anchor,
    round_in_place,
    sum_magnitudes,
)

EPSILON = 1e-5  # added to a variance


def compute_softmax(xp: Namespace, x: Array, axis: int, *, terms: int = 0) -> Array:
    """Return the softmax along `axis`. `terms` is the full row length if entries with probability 0 were left out."""
    powers = _rounded_exp(xp, x - xp.max(x, axis=axis, keepdims=True), terms or x.shape[axis])
    powers *= 1 / xp.sum(powers, axis=axis, keepdims=True)
    return powers


def compute_log_softmax(xp: Namespace, x: Array, axis: int) -> Array:
    """Return the log-softmax along `axis`: x - log Σ exp(x)."""
    less = x - xp.max(x, axis=axis, keepdims=True)
    less -= functions.log(xp, xp.sum(_rounded_exp(xp, less, x.shape[axis]), axis=axis, keepdims=True))
    return less


def _rounded_exp(xp: Namespace, x: Array, terms: int) -> Array:
    """Return eˣ for x ≤ 0, rounded so that a sum of `terms` results is exact."""
    return round_in_place(apply_in_blocks(xp, activations.exp, x), find_anchor(count_bits(terms)))


def normalise(xp: Namespace, x: Array, axes: Axes) -> Array:
    """Return (x - mean) / √(variance + ε)."""
    count = count_terms(x, axes)
    deviation = x - add_up(xp, x, axes) * (1 / count)
    variance = sum_magnitudes(xp, deviation * deviation, axes) * (1 / count)
    deviation *= 1 / functions.sqrt(xp, variance + EPSILON)
    return deviation
