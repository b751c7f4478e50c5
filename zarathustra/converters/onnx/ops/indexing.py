"""ONNX's gathers and scatters, with indices that are constants or depend on the input.

Each op is reduced to one form: the data is (groups, rows, width), and the positions (groups, count) name rows of their
group. The engine has no op that indexes a computed tensor, so computed positions become one-hot matrices.
"""

from collections.abc import Callable, Mapping, Sequence
from math import prod
from typing import Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    clip,
    divide,
    elementwise,
    fill_nan,
    find_value,
    linear,
    multiply,
    subtract,
    to_value,
    total,
    where,
)
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.elementary import truncate
from zarathustra.converters.graph.shaping import concatenate, embed, lookup, move_axis, squeeze_shape, take, transpose
from zarathustra.converters.onnx.ops.layers import multiply_matrices
from zarathustra.converters.onnx.registry import Tensor, converts
from zarathustra.formats.ops.open_ops import MAX_FLOAT32
from zarathustra.formats.ops.operations import MAX_DIMENSION

MAX_ONE_HOT_TABLE: Final = 128  # rows; a larger identity matrix would bloat the file
SCATTER_REDUCTIONS: Final[Mapping[str, Callable[[Value, Value], Value]]] = {"none": lambda _, new: new, "add": add}


@converts("OneHot")
def convert_one_hot(indices: Value, depth: Array, values: Array, *, axis: int = -1) -> Value:
    count, (off, on) = int(depth.item()), values.astype(np.float64)
    codes = indices if indices.dtype.kind in "iu" else truncate(indices)
    if count > MAX_ONE_HOT_TABLE:
        is_on = fill_nan(one_hot(find_value(_wrap(codes, count)), count))
        return move_axis(affine(is_on, on - off, off), -1, axis)
    rows = np.where(np.tile(np.eye(count), (2, 1)), on, off)
    return move_axis(lookup(codes, range(-count, count), rows, default=off), -1, axis)


@converts("Gather")
def convert_gather(x: Tensor, indices: Tensor, *, axis: int = 0) -> Value:
    if not isinstance(indices, Value):
        return take(find_value(x), indices, axis)
    axis, rank = axis % x.ndim, indices.ndim
    others = [other for other in range(x.ndim) if other != axis]
    positions = _wrap(indices, x.shape[axis]).reshape((1, indices.size))
    y = _gather(_arrange(x, [], [axis], others), positions).reshape((*indices.shape, *_get_sizes(x, others)))
    return transpose(y, [*range(rank, rank + axis), *range(rank), *range(rank + axis, y.ndim)])


@converts("GatherND")
def convert_gather_nd(x: Tensor, indices: Tensor, *, batch_dims: int = 0) -> Value:
    end, groups = batch_dims + indices.shape[-1], prod(x.shape[:batch_dims])
    positions = _ravel_coordinates(indices, x.shape[batch_dims:end])
    data = x.reshape((groups, prod(x.shape[batch_dims:end]), prod(x.shape[end:])))
    y = _gather(data, positions.reshape((groups, positions.size // groups)))
    return y.reshape((*indices.shape[:-1], *x.shape[end:]))


@converts("GatherElements")
def convert_gather_elements(x: Tensor, indices: Tensor, *, axis: int = 0) -> Value:
    axis %= x.ndim
    for other in set(range(x.ndim)) - {axis}:
        x = take(x, range(indices.shape[other]), other)
    positions, groups, repeated = _split_element_indices(indices, axis)
    y = _gather(_arrange(x, groups, [axis], repeated), _wrap(positions, x.shape[axis]))
    return _restore(y, indices.shape, [*groups, axis, *repeated])


@converts("ScatterND")
def convert_scatter_nd(x: Tensor, indices: Tensor, updates: Tensor, *, reduction: str = "none") -> Value:
    return scatter_nd(x, indices, updates, reduction)


def scatter_nd(x: Tensor, indices: Tensor, updates: Tensor, reduction: str, mask: Value | None = None) -> Value:
    """Compute ScatterND. `mask` has an element for each position, and skips those where it is 0."""
    like, depth = find_value(x, indices, updates, mask), indices.shape[-1]
    positions, width = _ravel_coordinates(indices, x.shape[:depth]), prod(x.shape[depth:])
    data, rows = (to_value(one, like).reshape((1, one.size // width, width)) for one in (x, updates))
    return _scatter(data, positions.reshape((1, positions.size)), rows, reduction, mask).reshape(x.shape)


@converts("ScatterElements")
def convert_scatter_elements(
    x: Value, indices: Tensor, updates: Value, *, axis: int = 0, reduction: str = "none"
) -> Value:
    axis %= x.ndim
    for other in set(range(x.ndim)) - {axis}:
        if (size := indices.shape[other]) < x.shape[other]:  # the indices cover only a corner of the data
            corner, rest = take(x, range(size), other), take(x, range(size, x.shape[other]), other)
            changed = convert_scatter_elements(corner, indices, updates, axis=axis, reduction=reduction)
            return concatenate([changed, rest], other)
    positions, groups, repeated = _split_element_indices(indices, axis)
    data, rows = (find_value(_arrange(one, groups, [axis], repeated)) for one in (x, updates))
    y = _scatter(data, _wrap(positions, x.shape[axis]), rows, reduction)
    return _restore(y, x.shape, [*groups, axis, *repeated])


# --- the common form ---


def _get_sizes(x: Tensor, axes: Sequence[int]) -> list[int]:
    return [x.shape[axis] for axis in axes]


def _arrange(x: Tensor, *parts: Sequence[int]) -> Tensor:
    """Transpose a tensor so that each list of axes can be merged into one axis, and merge them."""
    order = [axis for part in parts for axis in part]
    moved = transpose(x, order)
    return moved.reshape([prod(_get_sizes(x, part)) for part in parts])


def _restore(y: Value, shape: Sequence[int], order: Sequence[int]) -> Value:
    """Undo `_arrange`, for a result of this shape."""
    return transpose(y.reshape([shape[axis] for axis in order]), np.argsort(order).tolist())


def _split_element_indices(indices: Tensor, axis: int) -> tuple[Tensor, list[int], list[int]]:
    """Return an Elements op's indices as (groups, count), the axes of the groups, and the axes that only repeat them.

    torch needs `index.expand(...)` to gather whole rows. Looking through that expansion saves most of the work.
    """
    others = [other for other in range(indices.ndim) if other != axis]
    if isinstance(indices, Value):
        node, source = indices.node, indices
        if node.op == "Expand" and node.shape == squeeze_shape(indices.shape):
            sizes = iter(node.sources[0].shape)
            source = Value(node.sources[0], tuple(next(sizes) if size > 1 else 1 for size in indices.shape))
        compact: Tensor = source if source.shape[axis] == indices.shape[axis] else indices
    else:
        compact = indices
        for other in others:
            compact = compact if np.diff(indices, axis=other).any() else take(compact, [0], other)
    groups = [other for other in others if compact.shape[other] > 1]
    repeated = [other for other in others if other not in groups]
    return _arrange(compact, [*groups, *repeated], [axis]), groups, repeated


def _wrap(indices: Tensor, sizes: Sequence[int] | int) -> Tensor:
    """Return indices without negative ones, which count from the end."""
    if not isinstance(indices, Value):
        require(((-np.array(sizes) <= indices) & (indices < sizes)).all(), "an index is out of range")
        return np.asarray(indices % sizes)
    if indices.node.is_integer_input:  # which is never negative
        return indices
    return add(indices, affine(clip(indices, -1, 0), np.negative(sizes)))


def _ravel_coordinates(coordinates: Tensor, sizes: Sequence[int]) -> Tensor:
    """Turn the coordinates on the last axis into positions in the flattened axes of these sizes."""
    wrapped, strides = _wrap(coordinates, sizes), np.array([prod(sizes[axis + 1 :]) for axis in range(len(sizes))])
    if not isinstance(wrapped, Value):
        return np.asarray(wrapped @ strides)
    return wrapped if len(sizes) == 1 else linear(wrapped, strides[None])


def one_hot(positions: Value, count: int) -> Value:
    """Add a last axis that is 1 at each position. It is all 0 for a position outside of range(count)."""
    if count <= MAX_ONE_HOT_TABLE:
        return lookup(positions, range(count), np.eye(count))
    distances = subtract(positions.reshape((*positions.shape, 1)), np.arange(count))
    return elementwise("ReLU", subtract(1, multiply(distances, distances)))


# --- gathering ---


def _gather(data: Tensor, positions: Tensor) -> Value:
    """Return the rows at these positions, as (groups, count, width)."""
    groups, rows, width = data.shape
    if isinstance(data, Value) and isinstance(positions, Value):
        return select_rows(one_hot(positions, rows), data)
    starts = rows * np.arange(groups)[:, None]
    if isinstance(positions, Value):
        return _embed_rows(np.asarray(data).reshape(-1, width), add(positions, starts))
    return take(find_value(data).reshape((groups * rows, width)), positions + starts, 0)


def _embed_rows(table: Array, positions: Value) -> Value:
    """Return `table[positions]`. A row that is too long for a lookup, such as a weight matrix, is read in parts."""
    width = table.shape[1]
    parts = next(count for count in range(-(-width // MAX_DIMENSION), width + 1) if width % count == 0)
    pieces = affine(positions.reshape((*positions.shape, 1)), parts, np.arange(parts))
    return embed(table.reshape(-1, width // parts), pieces).reshape((*positions.shape, width))


def select_rows(chosen: Value, rows: Value) -> Value:
    """Multiply one-hot matrices by rows, so that NaN and infinity are returned only from a row that is chosen.

    Each element is split into a finite numerator and a denominator of 1 or 0, and both are selected.
    """
    numerators, denominators = fill_nan(clip(rows)), fill_nan(affine(rows, 0, 1))
    return divide(multiply_matrices(chosen, numerators), multiply_matrices(chosen, denominators))


# --- scattering ---


def _scatter(data: Value, positions: Tensor, updates: Value, reduction: str, mask: Value | None = None) -> Value:
    """Write or add the rows of `updates` to `data`. If several rows are written to one position, the last one stays."""
    require(reduction in SCATTER_REDUCTIONS, f"the reduction {reduction} is not supported")
    if not isinstance(positions, Value):
        return _scatter_at_constants(data, positions, updates, reduction, mask)
    wanted = positions if mask is None else where(mask.reshape(positions.shape), positions, -1)
    hits = move_axis(one_hot(wanted, data.shape[1]), 1, 2)
    if reduction == "add":
        return add(data, _sum_rows(hits, updates))
    count = positions.shape[1]
    last_hits = elementwise("ReLU", linear(hits, np.eye(count) - np.tri(count, k=-1).T))
    return where(total(hits), select_rows(last_hits, updates), data)


def _sum_rows(hits: Value, rows: Value) -> Value:
    """Multiply matrices of 0 and 1 by rows, so that NaN and infinity reach only the sums that they are part of."""
    bounded = clip(rows)
    excess, y = subtract(rows, bounded), multiply_matrices(hits, fill_nan(bounded))
    for sign in (1, -1):  # NaN counts as both infinities, whose sum is NaN again
        is_infinite = fill_nan(clip(affine(excess, sign), 0, 1), 1)
        y = add(y, affine(affine(multiply_matrices(hits, is_infinite), MAX_FLOAT32), sign * MAX_FLOAT32))
    return y


def _scatter_at_constants(data: Value, positions: Array, updates: Value, reduction: str, mask: Value | None) -> Value:
    """Scatter in rounds, each of which applies the earliest update that is left for each row."""
    groups, rows, width = data.shape
    targets = (positions + rows * np.arange(groups)[:, None]).ravel()
    y, updates = data.reshape((groups * rows, width)), updates.reshape((targets.size, width))
    waiting = np.arange(targets.size)
    if reduction == "none" and mask is None:
        sources = np.arange(groups * rows)
        np.maximum.at(sources, targets, len(sources) + waiting)
        return take(concatenate([y, updates], 0), sources, 0).reshape(data.shape)
    while waiting.size:
        changed, first = np.unique(targets[waiting], return_index=True)
        sources, is_changed = np.zeros(groups * rows, int), np.zeros((groups * rows, 1))
        sources[changed], is_changed[changed] = waiting[first], 1
        condition = is_changed if mask is None else multiply(take(mask.reshape((mask.size, 1)), sources, 0), is_changed)
        y = where(condition, SCATTER_REDUCTIONS[reduction](y, take(updates, sources, 0)), y)
        waiting = np.delete(waiting, first)
    return y.reshape(data.shape)
