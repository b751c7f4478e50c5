"""NumPy reference implementation that defines the float32 engine's arithmetic. The C kernels must match it exactly.

Three rules make the result independent of the CPU:

1. An output of a product starts as its bias and adds its terms in order, each with one fused multiply-add.
2. Any other sum over a row has 16 partial sums, which are then added pairwise.
3. Weights and results below 2⁻⁴⁰ in magnitude are flushed to +0. No sum of products can then be denormal, which is slow
   on some CPUs, and hardware flush modes are not needed, which differ between x86 and ARM.

The leaves of a forest are added in float64, tree after tree. Everything else is a single IEEE 754 operation. NaN
propagates, but its bits are not defined. Callers silence numpy's warnings about overflow.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.ops.trees import Forest

Array: TypeAlias = NDArray[np.float32]
# A view with the axes (samples, height, width, groups, kernel height, kernel width, channels). The first three are the
# rows of a product, and the last three are the terms of one row and group, in order.
Windows: TypeAlias = NDArray[np.float32]
Product: TypeAlias = Callable[[Windows], Array]

ONE: Final = np.float32(1)
TINY: Final = 2.0**-40
LANES: Final = 16
NO_CATEGORY: Final = 2**32 - 1
LEAF_ELEMENTS: Final = 2**18  # leaf values held in memory at once
MAX_EXPONENT: Final = 30.0  # exp(-30) is flushed to zero
ROUNDER: Final = 1.5 * 2.0**23  # adding it rounds to an integer, which the lowest bits of the sum then hold
# Minimax polynomials, highest power first: (exp(x) - 1) / x for |x| ≤ ½ log 2, and (Φ(x) - ½) / x as a quotient in x².
EXPM1: Final = (0.0013888873, 0.008369069, 0.041667137, 0.16666506, 0.5, 1.0)
PHI_NUMERATOR: Final = (2.1580696e-08, 6.3713983e-06, 0.00017923882, 0.0047398977, 0.034927786, 0.3989422)
PHI_DENOMINATOR: Final = (1.1647628e-06, 7.670855e-05, 0.0019437011, 0.029252734, 0.25421647, 1.0)
MAX_DEVIATION: Final = 5.7  # beyond it, Φ is 0 or 1 in float32


class Kernels:
    """NumPy reference implementation of the float32 kernels from which ops are built.

    Arguments are float32 and never modified. All arguments except weights must already have tiny values flushed to
    zero.
    """

    name = "numpy"

    def build_product(self, weight: Array, bias: Array) -> Product:
        """Build a grouped matrix product from weights (groups, outputs, terms) and biases (groups, outputs).

        Each row of its result has groups · outputs values.
        """
        weight, bias = flush(weight).swapaxes(1, 2), flush(bias)[:, None]

        def run(windows: Windows) -> Array:
            rows = windows.reshape(-1, *weight.shape[:2]).swapaxes(0, 1)
            return flush(multiply(rows, weight, bias)).swapaxes(0, 1).reshape(rows.shape[1], -1)

        return run

    def multiply_matrices(self, left: Array, right: Array) -> Array:
        """Multiply (matrices, rows, terms) by (matrices, terms, columns)."""
        return flush(multiply(left, right, 0))

    def find_maxima(self, windows: Windows) -> Array:
        """Max pooling: return the maximum of each single-channel window, as rows × groups."""
        maxima: Array = windows.max(axis=(4, 5, 6)).reshape(-1, windows.shape[3])
        return maxima

    def attend(self, query: Array, key: Array, value: Array, *, size: int, is_causal: bool) -> Array:
        """Compute attention over (samples, positions, heads · size). Neighbouring query heads share a key head."""
        shared = key.shape[2] // size
        q, k, v = (x.reshape(*x.shape[:2], shared, -1, size).transpose(0, 2, 3, 1, 4) for x in (query, key, value))
        scores = flush(multiply(q, k.swapaxes(-1, -2), 0))
        is_visible = np.tri(query.shape[1], key.shape[1], dtype=np.bool_) | (not is_causal)
        largest = np.where(is_visible, scores, -np.inf).max(axis=-1, keepdims=True)
        weights = np.where(is_visible, flush(exp((scores - largest) * compute_attention_scale(size))), 0)
        mixed = np.zeros_like(q)
        for position in range(key.shape[1]):
            seers = slice(position if is_causal else 0, None)  # not even 0 · infinity reaches an earlier position
            weight = weights[..., seers, position, None]
            mixed[..., seers, :] = fma(weight, v[..., position, None, :], mixed[..., seers, :])
        return flush(mixed * (ONE / add_up(weights))).transpose(0, 3, 1, 2, 4).reshape(query.shape)

    def normalize(self, rows: Array, weight: Array, bias: Array, *, epsilon: float, is_centered: bool) -> Array:
        """Apply LayerNorm to each row, or RMSNorm if it is not centered."""
        count = np.float32(rows.shape[1])
        deviations = rows - flush(add_up(rows) / count) if is_centered else rows
        scale: NDArray[Any] = 1 / np.sqrt(add_up(deviations * deviations) / count + np.float32(epsilon))
        return flush(fma(flush(deviations * scale), weight, bias))

    def softmax(self, rows: Array) -> Array:
        powers = flush(exp(rows - rows.max(axis=1, keepdims=True)))
        return flush(powers * (ONE / add_up(powers)))

    def sum_exponentials(self, rows: Array) -> Array:
        """Return two columns: each row's maximum, and the sum of exp(x - maximum)."""
        largest = rows.max(axis=1, keepdims=True)
        return np.hstack([largest, add_up(flush(exp(rows - largest)))])

    def rotate(self, x: Array, cosines: Array, sines: Array) -> Array:
        """Apply rotary embeddings to (samples, positions, heads · size). The tables are positions × size / 2."""
        first, second = np.moveaxis(x.reshape(*x.shape[:2], -1, 2, cosines.shape[1]), 3, 0)
        cosine, sine = cosines[:, None], sines[:, None]
        halves = [first * cosine - second * sine, second * cosine + first * sine]
        return flush(np.stack(halves, axis=3)).reshape(x.shape)

    def activate(self, op: str, x: Array) -> Array:
        """Apply the activation function named `op` (a key of ACTIVATIONS) to each element."""
        return flush(ACTIVATIONS[op](x))

    def combine(self, op: str, first: Array, second: Array) -> Array:
        """Apply the elementwise binary operation named `op` (a key of COMBINATIONS) to two arrays of the same shape."""
        return flush(COMBINATIONS[op](first, second))

    def sum_trees(self, forest: Forest, rows: Array) -> Array:
        """Run a tree ensemble: sum the leaves that each row reaches, as rows × outputs. Leaf values must be flushed."""
        step = max(1, LEAF_ELEMENTS // (len(forest.roots) * forest.values.shape[1]))
        sums = []
        for start in range(0, len(rows), step):
            leaves = forest.values[find_leaves(forest, rows[start : start + step])]
            in_order = leaves.reshape(len(leaves), -1, forest.outputs).cumsum(axis=1, dtype=np.float64)
            sums.append(in_order[:, -1].astype(np.float32))
        return flush(np.concatenate(sums))


def find_leaves(forest: Forest, rows: Array) -> NDArray[np.int32]:
    """Return the index of the leaf that each row reaches in each tree, as rows × trees."""
    reached = np.tile(forest.roots, (len(rows), 1))
    for level in range(forest.depths.max()):
        is_open = forest.depths > level
        nodes = forest.nodes[reached[:, is_open]]
        values = np.take_along_axis(rows, nodes["feature"], axis=1)
        is_right = np.where(np.isnan(values), nodes["missing_right"] == 1, values > nodes["threshold"])
        if len(forest.sets):
            sets, codes = forest.sets[reached[:, is_open]], to_category_codes(values)
            bits = np.where(codes < sets["count"], sets["first"] + codes, 0)
            is_right |= (forest.members[bits // 8] >> bits % 8) & 1 == 1
        reached[:, is_open] = nodes["left"] + is_right
    return forest.nodes["leaf"][reached]


def to_category_codes(x: Array) -> NDArray[np.uint32]:
    """Convert floats to category codes: integers from 0 to 2²⁴ are kept, and all else becomes NO_CATEGORY."""
    codes = np.where((x >= 0) & (x <= 2**24), x, 0).astype(np.uint32)
    return np.where(codes.astype(np.float32) == x, codes, np.uint32(NO_CATEGORY))


def flush(x: Array, *, rectify: bool = False) -> Array:
    return np.where((x if rectify else np.abs(x)) < TINY, np.float32(0), x)


def fma(a: Any, b: Any, c: Any) -> Array:
    """Fused multiply-add: a · b + c with one rounding. Rounding the float64 sum to odd avoids double rounding."""
    a, b, c = (np.asarray(operand, np.float32).astype(np.float64) for operand in (a, b, c))
    product = a * b  # exact
    total = product + c
    added = total - product
    error = (product - (total - added)) + (c - added)
    bits, is_inexact = total.view(np.int64), np.abs(error) > 0
    bits -= is_inexact & ((error < 0) != (total < 0))  # truncate towards zero
    bits |= is_inexact
    rounded: Array = total.astype(np.float32)
    return rounded


def multiply(left: Array, right: Array, start: Any) -> Array:
    """Return start + left @ right, adding one term after the other."""
    sums: Array = start
    for term in range(left.shape[-1]):
        sums = fma(left[..., term, None], right[..., term, None, :], sums)
    return sums


def add_up(x: Array) -> Array:
    """Sum over the last axis in a fixed order, keeping that axis with size 1.

    Element i goes to partial sum i mod 16.
    """
    sums = np.zeros((*x.shape[:-1], LANES), np.float32)
    for start in range(0, x.shape[-1], LANES):
        part = x[..., start : start + LANES]
        sums[..., : part.shape[-1]] += part
    for half in (8, 4, 2, 1):
        sums = sums[..., :half] + sums[..., half:]
    return sums


def compute_attention_scale(size: int) -> np.float32:
    return np.float32(1 / np.sqrt(size))


def evaluate_polynomial(x: Array, coefficients: Sequence[float]) -> Array:
    total = np.full_like(x, coefficients[0])
    for coefficient in coefficients[1:]:
        total = fma(total, x, coefficient)
    return total


def split_exponential(x: Array) -> tuple[Array, Array]:
    """Return a power of two s and a small r with exp(x) = s · (1 + r), for x clipped to ±30."""
    x = np.clip(x, -MAX_EXPONENT, MAX_EXPONENT)
    rounded = fma(x, 1.442695, ROUNDER)
    power = rounded - ROUNDER
    rest = fma(power, 2.1219444e-4, fma(power, -0.693359375, x))  # x - power · log 2, with log 2 in two parts
    return ((rounded.view(np.uint32) + 127) << 23).view(np.float32), rest * evaluate_polynomial(rest, EXPM1)


def exp(x: Array) -> Array:
    scale, rest = split_exponential(x)
    return fma(scale, rest, scale)


def sigmoid(x: Array) -> Array:
    return flush(ONE / (exp(-x) + ONE))


def tanh(x: Array) -> Array:
    scale, rest = split_exponential(x + x)
    grown = fma(scale, rest, scale - 1)  # exp(2x) - 1, accurate near 0
    return grown / (grown + 2)


def phi_slope(x: Array) -> Array:
    """Approximate (Φ(x) - ½) / x for x within ±MAX_DEVIATION, where Φ is the standard normal CDF."""
    return evaluate_polynomial(x * x, PHI_NUMERATOR) / evaluate_polynomial(x * x, PHI_DENOMINATOR)


def gelu(x: Array) -> Array:
    near = np.clip(x, -MAX_DEVIATION, MAX_DEVIATION)
    return np.where(x < -MAX_DEVIATION, np.float32(0), x * fma(near, phi_slope(near), 0.5))


def erf(x: Array) -> Array:
    near = np.clip(x * 1.4142135, -MAX_DEVIATION, MAX_DEVIATION)
    bounded: Array = np.clip((near + near) * phi_slope(near), -1, 1)
    return bounded


ACTIVATIONS: Final[dict[str, Callable[[Array], Array]]] = {
    "Identity": lambda x: x,  # only flushes
    "ReLU": lambda x: flush(x, rectify=True),
    "Sigmoid": sigmoid,
    "Tanh": tanh,
    "SiLU": lambda x: x * sigmoid(x),
    "GELU": gelu,
    "FastGELU": lambda x: x * sigmoid(x * fma(x * x, 0.071354816, 1.5957691)),
    "Erf": erf,
}
COMBINATIONS: Final[dict[str, Callable[[Array, Array], Array]]] = {
    "Add": np.add,
    "Sub": np.subtract,
    "Mul": np.multiply,
}
