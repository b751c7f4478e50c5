"""Turns an arbitrary selection of a graph value's elements into a few slices, gathers and transposes."""

from collections.abc import Sequence
from itertools import pairwise
from math import prod

import numpy as np

from zarathustra.converters.graph.arithmetic import linear
from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.shaping import squeeze_shape, take, transpose
from zarathustra.converters.onnx.views import get_output
from zarathustra.formats.ops.operations import MAX_RANK


def select(x: Value, index: Array) -> Value:
    """Return `x.flat[index]`.

    Both sides are reshaped until each axis of the result runs along only one axis of `x`. At worst, `x` has one axis.
    """
    x, index = _drop_unread_features(x, index)
    if np.array_equal(index.ravel(), np.arange(x.size)):
        return x.reshape(index.shape)
    fine = index.reshape([size for axis in range(index.ndim) for size in _factor(_keep_axes(index, [axis]))] or [1])
    y = x.reshape([outer // inner for outer, inner in pairwise(_find_strides(x, fine))] or [1])
    coordinates = [one.reshape(fine.shape) for one in np.unravel_index(fine.ravel(), y.shape)]
    groups = [list_varying_axes(one) for one in coordinates]
    repeated = sorted(set(range(fine.ndim)) - set(list_varying_axes(fine)))
    for axis in repeated:  # it joins its neighbour, which spares a transpose
        next((group for group in groups if axis - 1 in group), groups[0]).append(axis)
    wanted = [_keep_axes(one, group) for one, group in zip(coordinates, groups, strict=True)]
    for axis in np.argsort([len(one) / size for one, size in zip(wanted, y.shape, strict=True)]).tolist():
        y = _take(y, wanted[axis], axis)  # those that shrink it come first
    order = [axis for group in groups for axis in sorted(group)]
    return _permute(y.reshape([fine.shape[axis] for axis in order]), np.argsort(order).tolist()).reshape(index.shape)


def list_varying_axes(array: Array) -> list[int]:
    return [axis for axis, size in enumerate(array.shape) if size > 1 and (array != array.take([0], axis)).any()]


def _drop_unread_features(x: Value, index: Array) -> tuple[Value, Array]:
    """Narrow a Linear of which at most half is read, such as a Fourier transform whose high modes are cut off."""
    if x.node.op != "Linear":
        return x, index
    rows, columns = np.divmod(index, x.node.shape[-1])
    kept = np.flatnonzero(np.bincount(columns.ravel()))
    if 2 * len(kept) > x.node.shape[-1]:
        return x, index
    narrow = linear(get_output(x.node.sources[0]), **{name: one[kept] for name, one in x.node.tensors.items()})
    return narrow, np.asarray(rows * len(kept) + kept.searchsorted(columns))


def _keep_axes(array: Array, axes: Sequence[int]) -> Array:
    """Return the elements along these axes, at the start of all others, flattened."""
    return np.ravel(array[tuple(slice(None) if axis in axes else 0 for axis in range(array.ndim))])


def _factor(line: Array) -> list[int]:
    """Return the sizes of the axes that were flattened into this line of indices."""
    if np.diff(line, 2).any():
        run = int(np.flatnonzero(np.diff(line, 2))[0]) + 2  # the length of its first arithmetic progression
        for size in (one for one in range(run, len(line) // 2 + 1) if len(line) % one == 0):
            if not np.diff(np.diff(line.reshape(-1, size)), axis=0).any():
                return [*_factor(line[::size]), size]
    return [len(line)] if len(line) > 1 else []


def _find_strides(x: Value, index: Array) -> list[int]:
    """Return the size of `x` and the strides of a shape for it in which no axis of `index` affects two coordinates."""
    own = [prod(x.shape[axis:]) for axis in range(x.ndim)]
    steps = [int(np.gcd.reduce(np.diff(_keep_axes(index, [axis])), initial=x.size)) for axis in range(index.ndim)]
    strides = {1, x.size}
    for stride in dict.fromkeys(own + steps):
        if stride not in strides and all(max(stride, other) % min(stride, other) == 0 for other in strides):
            outer, inner = map(list_varying_axes, np.divmod(index, stride))
            if set(outer).isdisjoint(inner):
                strides.add(stride)
    return sorted(strides, reverse=True)


def _take(x: Value, indices: Array, axis: int) -> Value:
    """Like `take`, for any number of axes."""
    if len(squeeze_shape(x.shape, axis)) < MAX_RANK:
        return take(x, indices, axis)
    before, after = x.shape[:axis], x.shape[axis + 1 :]
    y = take(x.reshape((*_merge(before), x.shape[axis], *_merge(after))), indices, 2)
    return y.reshape((*before, len(indices), *after))


def _merge(sizes: Sequence[int]) -> tuple[int, int]:
    """Merge axes into two of similar size, since one could be too long for the engine."""
    return min(((prod(sizes[:cut]), prod(sizes[cut:])) for cut in range(len(sizes) + 1)), key=max)


def _permute(x: Value, axes: Sequence[int]) -> Value:
    """Like `transpose`, for any number of axes."""
    # Neighbours that stay together can be one axis. If the node already has that shape, this spares two reshapes.
    starts = [axis for place, axis in enumerate(axes) if place == 0 or axes[place - 1] != axis - 1]
    merged = tuple(prod(x.shape[start:stop]) for start, stop in pairwise([*sorted(starts), x.ndim]))
    if merged == x.node.shape:
        return transpose(x.reshape(merged), [sorted(starts).index(start) for start in starts])
    if x.ndim < MAX_RANK:
        return transpose(x, axes)
    y, order = x, list(range(x.ndim))
    for position, axis in enumerate(axes):
        found, sizes = order.index(axis), [x.shape[one] for one in order]
        blocks = prod(sizes[:position]), prod(sizes[position:found]), sizes[found], prod(sizes[found + 1 :])
        y = transpose(y.reshape(blocks), (0, 2, 1, 3))
        order.insert(position, order.pop(found))
    return y
