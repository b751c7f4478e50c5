"""Dependence analysis of a graph: which elements of its sources each element of a node reads.

Elements carry ranks, such as the position of the latest token that they depend on. An op gives each of its elements the
highest rank among those that it reads. For an op without a rule, every element reads everything.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import reduce
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.bounds import MOVES, Bounds, choose, compress, find_axis, move
from zarathustra.converters.graph.builder import Array, Node

NO_RANK: Final = np.asarray(-1, np.int32)
ELEMENTWISE: Final = (
    *("ReLU", "LeakyReLU", "GELU", "FastGELU", "SiLU", "Tanh", "Sigmoid", "Exp", "Log", "Sqrt", "Reciprocal", "Erf"),
    *("Round", "Clip", "FillNaN", "Affine", "Add", "Sub", "Mul", "Div", "BatchNorm1d", "BatchNorm2d"),
)


def spread(node: Node, ranks: Sequence[Array], bounds: Sequence[Bounds], *, skips_zeros: bool = True) -> Array:
    """Return the ranks of a node's elements, given the ranks and the bounds of its sources.

    With `skips_zeros`, a sum of products does not read a factor whose other factor is always 0. It still turns NaN if
    that factor is not finite.
    """
    if node.op in MOVES:
        return move(node, ranks)
    if node.op in ELEMENTWISE or all(values.size == 1 and values == NO_RANK for values in ranks):
        return compress(reduce(np.maximum, ranks))
    if node.op == "Where":
        condition, first, second = ranks
        return compress(np.maximum(condition, choose(bounds[0], first, second, np.maximum(first, second))))
    full = [np.broadcast_to(values, source.shape) for values, source in zip(ranks, node.sources, strict=True)]
    if node.op == "MatMul":
        zeros = [source.is_zero & skips_zeros for source in bounds]
        return compress(_multiply(full[0], full[1], *zeros))
    if node.op in _WEIGHTED_RULES:
        return compress(_WEIGHTED_RULES[node.op](node, full[0], skips_zeros))
    return compress(_RULES.get(node.op, _read_everything)(node, *full))


def _read_everything(_: Node, *sources: Array) -> Array:
    return np.asarray(max(source.max() for source in sources))


def _read_row(node: Node, x: Array) -> Array:
    return np.asarray(x.max(find_axis(node), keepdims=True))


def _multiply(left: Array, right: Array, is_left_zero: Array, is_right_zero: Array) -> Array:
    from_right = _read_right_factor(np.broadcast_to(is_left_zero, left.shape), right)
    from_left = _read_right_factor(np.broadcast_to(is_right_zero, right.shape).swapaxes(-1, -2), left.swapaxes(-1, -2))
    return np.asarray(np.maximum(from_right, from_left.swapaxes(-1, -2)))


def _read_right_factor(is_left_zero: Array, right: Array) -> Array:
    """Bound the ranks that a product takes from its right factor, by its column and by the rows that count."""
    by_column = right.max(-2, keepdims=True)
    if not compress(is_left_zero).any():
        return np.asarray(by_column)
    by_row = np.where(is_left_zero, NO_RANK, right.max(-1)[..., None, :]).max(-1, keepdims=True)
    return np.asarray(np.minimum(by_row, by_column))


def _find_zeros(node: Node, skips_zeros: bool) -> Array:
    weight = node.tensors["weight"]
    return np.broadcast_to(weight.view(np.int32) == 0 if skips_zeros else False, weight.shape)


def _apply_linear(node: Node, x: Array, skips_zeros: bool) -> Array:
    highest = x.max(-1, keepdims=True)
    if (x == highest).all():  # the usual case, which needs no look at a large weight
        return np.asarray(highest)
    rows = x.reshape(-1, x.shape[-1])
    return _read_right_factor(_find_zeros(node, skips_zeros), rows.T).T.reshape(*x.shape[:-1], -1)


def _convolve(node: Node, x: Array, skips_zeros: bool) -> Array:
    is_read = ~_find_zeros(node, skips_zeros).all(axis=(0, 1))
    return _read_windows(node, x.max(0, keepdims=True), np.asarray(is_read))


def _pool(node: Node, x: Array) -> Array:
    given: Mapping[str, Any] = node.arguments
    return _read_windows(node, x, np.ones(given.get("kernel") or [given["kernel_size"]] * 2, bool))


def _read_windows(node: Node, x: Array, is_read: Array) -> Array:
    """Return the highest rank in each window over the axes after the first. `is_read` marks the kernel's taps."""
    given: Mapping[str, Any] = node.arguments
    stride, dilation, before = (
        np.broadcast_to(setting, is_read.ndim)
        for setting in (given["stride"], given.get("dilation", 1), given.get("before", given.get("padding")))
    )
    if (np.equal(node.shape[1:], 1) & (before == 0) & np.equal(is_read.shape, x.shape[1:])).all() and is_read.all():
        return np.asarray(x.max(tuple(range(1, x.ndim)), keepdims=True))  # one window, which may be very large
    spans = stride * node.shape[1:]
    padded = np.pad(x, [(0, 0), *zip(before, spans + dilation * is_read.shape, strict=True)], constant_values=NO_RANK)
    firsts = np.argwhere(is_read) * dilation
    return reduce(np.maximum, (padded[:, *map(slice, first, first + spans, stride)] for first in firsts), NO_RANK)


def _attend(node: Node, query: Array, key: Array, value: Array) -> Array:
    seen = np.maximum.accumulate(np.maximum(key.max(1), value.max(1)))
    return np.asarray(np.maximum(query.max(1), seen if node.arguments["causal"] else seen[-1])[:, None])


def _recur(node: Node, x: Array, start: Array = NO_RANK) -> Array:
    seen = np.maximum.accumulate(np.maximum(x.max(1), start.max()))
    return np.pad(seen, (0, node.shape[0] - len(seen)), mode="edge")[:, None]  # an LSTM appends its last cell


_WEIGHTED_RULES: Final[Mapping[str, Callable[[Node, Array, bool], Array]]] = {
    "Linear": _apply_linear,
    **dict.fromkeys(("Conv", "Conv1d", "Conv2d"), _convolve),
}
_RULES: Final[Mapping[str, Callable[..., Array]]] = {
    **dict.fromkeys(("Softmax", "LogSoftmax", "LayerNorm", "RMSNorm"), _read_row),
    **dict.fromkeys(("MaxPool", "MaxPool2d", "AvgPool2d"), _pool),
    **dict.fromkeys(("StatefulLSTM", "StatefulGRU"), _recur),
    "Attention": _attend,
    "Lookup": lambda _, x: x[..., None],
    "MeanPool": lambda node, x: x.max(find_axis(node)),
}
