"""Interval analysis of a graph: bounds for each element that hold for all inputs and all trainable weights.

An element is either NaN or within its bounds. An array that describes a node's elements only has to broadcast to the
node's shape, so most of them are single numbers.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import reduce
from itertools import product
from typing import Any, Final, NamedTuple

import numpy as np

from zarathustra.converters.graph.arithmetic import FLUSH_LIMIT
from zarathustra.converters.graph.builder import POSITION, Array, Node

MOVES: Final = ("Reshape", "Flatten", "Transpose", "Expand", "Slice", "Gather", "Concat")
MAX_KNOWN_ELEMENTS: Final = 2**24  # of a lookup of constant keys, which is otherwise bounded by its whole table


class Bounds(NamedTuple):
    low: Array
    high: Array

    @property
    def is_constant(self) -> Array:
        return np.asarray(self.low == self.high)

    @property
    def is_zero(self) -> Array:
        return np.asarray((self.low == 0) & (self.high == 0))

    @property
    def is_nonzero(self) -> Array:
        return np.asarray((self.low > 0) | (self.high < 0))

    @property
    def is_finite(self) -> Array:
        return np.asarray(np.isfinite(self.low) & np.isfinite(self.high))


def between(low: Any, high: Any) -> Bounds:
    return Bounds(np.asarray(low, np.float32), np.asarray(high, np.float32))


UNBOUNDED: Final = between(-np.inf, np.inf)
# By the dtype of a module's input. Float32 holds all integers up to 2²⁴.
INPUT_BOUNDS: Final = {"bool": between(0, 1), "int64": between(-(2**24), 2**24), "float32": UNBOUNDED}


def propagate[T](
    nodes: Sequence[Node], given: Mapping[Node, T], rule: Callable[[Node, list[T]], T]
) -> Iterator[tuple[Node, T]]:
    """Yield `rule(node, its sources' results)` for sorted nodes, or the given result. Results are freed early."""
    results, last_reader = dict(given), {source: node for node in nodes for source in node.sources}
    for node in nodes:
        if node not in given:
            with np.errstate(all="ignore"):
                results[node] = rule(node, [results[source] for source in node.sources])
        yield node, results[node]
        for source in node.sources:
            if last_reader[source] is node:
                results.pop(source, None)


def compress(values: Array) -> Array:
    """Return a smaller array that broadcasts to the same values, if one is easy to find."""
    values = np.asarray(values)
    values = values[*(slice(None if stride else 1) for stride in values.strides), ...]
    return np.asarray(values.flat[0]) if (values == values.flat[0]).all() else values


def move(node: Node, sources: Sequence[Array]) -> Array:
    """Apply one of MOVES to arrays that describe the elements of its sources."""
    if all(values.size == 1 and values.item() == sources[0].item() for values in sources):
        return sources[0].reshape(())
    parts = [np.broadcast_to(values, source.shape) for values, source in zip(sources, node.sources, strict=True)]
    given: Mapping[str, Any] = node.arguments
    match node.op:
        case "Expand":
            return sources[0]
        case "Transpose":
            moved = parts[0].swapaxes(given["a"] - 1, given["b"] - 1)
        case "Slice":
            moved = parts[0][*[slice(None)] * (given["dim"] - 1), given["start"] : given["stop"] : given["step"]]
        case "Gather":
            moved = parts[0].take(node.tensors["index"], given["dim"] - 1)
        case "Concat":
            moved = np.concatenate(parts, given["dim"] - 1)
        case _:
            moved = parts[0].reshape(node.shape)
    return compress(moved)


def find_axis(node: Node) -> int:
    """Return the axis of a sample along which an op works: its argument `dim`, or else the last."""
    dim: Any = node.arguments.get("dim", -1)
    return -1 if dim == -1 else int(dim) - 1


def bound_tensor(node: Node, name: str, *, default: float = 0) -> Bounds:
    """Return the bounds of a node's tensor. A trainable element may have any value."""
    tensor = node.tensors.get(name, np.asarray(default, np.float32))
    if tensor.dtype != POSITION:
        return _tidy(Bounds(tensor, tensor))
    is_trainable = compress(tensor.view(np.int32) != 0)  # the position 0 stands for the number 0
    return between(np.where(is_trainable, -np.inf, 0), np.where(is_trainable, np.inf, 0))


def compute_bounds(node: Node, sources: Sequence[Bounds]) -> Bounds:
    """Return the bounds of a node's output. Only the ops from which masks are built have a rule."""
    if node.op in MOVES:
        return Bounds(*(move(node, side) for side in zip(*sources, strict=True)))
    return _tidy(_RULES[node.op](node, *sources)) if node.op in _RULES else UNBOUNDED


def choose(condition: Bounds, first: Array, second: Array, either: Array) -> Array:
    """Describe the result of a Where by its first or second branch, or by `either` if the condition can vary."""
    return np.where(condition.is_nonzero, first, np.where(condition.is_zero, second, either))


def _tidy(bounds: Bounds) -> Bounds:
    """Flush tiny bounds to zero as the engine does, and widen those that are undefined, such as ∞ − ∞."""

    def tidy(side: Array, widest: Array) -> Array:
        side = compress(np.asarray(side, np.float32))
        return np.where(np.isnan(side), widest, np.where(np.abs(side) < FLUSH_LIMIT, np.float32(0), side))

    return Bounds(*map(tidy, bounds, UNBOUNDED))


def _add(a: Bounds, b: Bounds) -> Bounds:
    is_masked = np.isneginf(a.high) | np.isneginf(b.high)
    return Bounds(a.low + b.low, np.where(is_masked, -np.inf, a.high + b.high))


def _multiply(a: Bounds, b: Bounds) -> Bounds:
    corners = [np.where((x == 0) | (y == 0), 0, x * y) for x, y in product(a, b)]
    return Bounds(reduce(np.minimum, corners), reduce(np.maximum, corners))


def _divide(_: Node, a: Bounds, b: Bounds) -> Bounds:
    corners = [x / y for x, y in product(a, b)]
    is_monotonic = b.is_nonzero | b.is_zero  # graphs spell infinity as 1 / 0
    sides = reduce(np.minimum, corners), reduce(np.maximum, corners)
    return Bounds(*(np.where(a.is_zero & ~b.is_zero, 0, np.where(is_monotonic, side, np.nan)) for side in sides))


def _apply_affine(node: Node, x: Bounds) -> Bounds:
    return _add(_multiply(x, bound_tensor(node, "scale", default=1)), bound_tensor(node, "shift"))


def _clip(node: Node, x: Bounds) -> Bounds:
    limits: Any = node.arguments["low"], node.arguments["high"]
    return Bounds(x.low.clip(*limits), x.high.clip(*limits))


def _fill_nan(node: Node, x: Bounds) -> Bounds:
    value: Any = node.arguments["value"]
    return Bounds(np.minimum(x.low, value), np.maximum(x.high, value))


def _select(_: Node, condition: Bounds, a: Bounds, b: Bounds) -> Bounds:
    low = choose(condition, a.low, b.low, np.minimum(a.low, b.low))
    return Bounds(low, choose(condition, a.high, b.high, np.maximum(a.high, b.high)))


def _look_up(node: Node, x: Bounds) -> Bounds:
    keys, table = node.tensors["key"], node.tensors["value"]
    if table.dtype == POSITION:
        return UNBOUNDED
    if x.is_constant.size * table.shape[1] > MAX_KNOWN_ELEMENTS:
        return between(table.min(), table.max())
    rows = keys.searchsorted(x.low).clip(max=len(keys) - 1)
    found = table[np.where(x.is_constant & (keys[rows] == x.low), rows, len(keys))]
    matches_no_key = (x.low > keys[-1]) | (x.high < keys[0])
    is_known = (x.is_constant | matches_no_key)[..., None]
    return Bounds(np.where(is_known, found, table.min()), np.where(is_known, found, table.max()))


def _apply_softmax(_: Node, x: Bounds) -> Bounds:
    return between(0, ~np.isneginf(x.high))


def _exponentiate(_: Node, x: Bounds) -> Bounds:
    return between(0, np.where(np.isneginf(x.high), 0, np.inf))


_RULES: Final[Mapping[str, Callable[..., Bounds]]] = {
    "Add": lambda _, *terms: reduce(_add, terms),
    "Sub": lambda _, a, b: _add(a, Bounds(-b.high, -b.low)),
    "Mul": lambda _, *factors: reduce(_multiply, factors),
    "Div": _divide,
    "Affine": _apply_affine,
    "Clip": _clip,
    "ReLU": lambda _, x: Bounds(x.low.clip(min=0), x.high.clip(min=0)),
    "Round": lambda _, x: Bounds(x.low.round(), x.high.round()),
    "FillNaN": _fill_nan,
    "Where": _select,
    "Lookup": _look_up,
    "Softmax": _apply_softmax,
    "Exp": _exponentiate,
}
