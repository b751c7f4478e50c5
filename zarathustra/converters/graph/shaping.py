"""NumPy-like shape operations on symbolic `Value`s: broadcast, transpose, take, concatenate and lookup."""

from collections.abc import Sequence
from math import prod
from typing import overload

import numpy as np
from numpy.lib.array_utils import normalize_axis_index
from numpy.typing import ArrayLike

from zarathustra.converters.graph.builder import Array, Value, apply, require
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.ops.operations import OPERATIONS

Operand = Value | ArrayLike  # a constant broadcasts as in numpy


def get_shape(operand: Operand) -> Shape:
    return operand.shape if isinstance(operand, Value) else np.shape(operand)


def squeeze_shape(shape: Shape, keep: int | None = None) -> Shape:
    """Remove a shape's axes of size 1, except the axis `keep`. This keeps tensors within the ops' rank limit."""
    return tuple(size for axis, size in enumerate(shape) if size != 1 or axis == keep) or (1,)


def align_shape(shape: Shape, target: Shape) -> Shape:
    """Adapt `shape` so that it still broadcasts to `target` after the axes of size 1 are removed from `target`."""
    padded = (1,) * (len(target) - len(shape)) + shape
    return tuple(size for size, full in zip(padded, target, strict=True) if full != 1) or (1,)


def apply_along(op: str, parts: Sequence[Value], axis: int, *, index: Array | None = None, **arguments: int) -> Value:
    """Apply an op along one axis, such as Softmax, Slice or Concat. The op may change that axis's size."""
    shape = parts[0].shape
    axis = normalize_axis_index(axis, len(shape))
    position = sum(size != 1 for size in shape[:axis])
    sources = [part.reshape(squeeze_shape(part.shape, axis)) for part in parts]
    y = apply(op, *sources, tensors={"index": index}, dim=position + 1, **arguments)
    return y.reshape((*shape[:axis], y.shape[position], *shape[axis + 1 :]))


def broadcast(x: Value, shape: Shape) -> Value:
    """Return `x` repeated to a shape that it broadcasts to."""
    if prod(shape) == x.size:
        return x.reshape(shape)
    return apply("Expand", x.reshape(align_shape(x.shape, shape)), shape=squeeze_shape(shape)).reshape(shape)


@overload
def transpose(x: Value, axes: Sequence[int]) -> Value: ...
@overload
def transpose(x: Array, axes: Sequence[int]) -> Array: ...
def transpose(x: Value | Array, axes: Sequence[int]) -> Value | Array:
    """Permute the axes. A constant stays a constant."""
    if not isinstance(x, Value):
        return x.transpose(axes)
    shape = [x.shape[axis] for axis in axes]
    wanted = [axis % x.ndim for axis in axes if x.shape[axis] != 1]
    order, y = sorted(wanted), x.reshape(squeeze_shape(x.shape))
    for position, axis in enumerate(wanted):
        if (other := order.index(axis)) != position:
            y = apply("Transpose", y, a=position + 1, b=other + 1)
            order[position], order[other] = axis, order[position]
    return y.reshape(shape)


def move_axis(x: Value, source: int, destination: int) -> Value:
    axes = list(range(x.ndim))
    axes.insert(destination % x.ndim, axes.pop(source))
    return transpose(x, axes)


@overload
def take(x: Value, indices: ArrayLike, axis: int = -1) -> Value: ...
@overload
def take(x: Array, indices: ArrayLike, axis: int = -1) -> Array: ...
def take(x: Value | Array, indices: ArrayLike, axis: int = -1) -> Value | Array:
    """Select, repeat or reorder along an axis, as `numpy.take` does. A constant stays a constant."""
    if not isinstance(x, Value):
        return x.take(np.asarray(indices, np.intp), axis)
    axis, given = normalize_axis_index(axis, x.ndim), np.asarray(indices)
    require(given.size, "the result is an empty tensor")
    index = np.arange(x.shape[axis])[given.ravel()]
    step = index[1] - index[0] if len(index) > 1 else 1
    if step < 1 or (np.diff(index) != step).any():
        y = apply_along("Gather", [x], axis, index=index, count=len(index))
    elif len(index) < x.shape[axis]:
        y = apply_along("Slice", [x], axis, start=index[0], stop=index[-1] + 1, step=step)
    else:
        y = x
    return y.reshape((*x.shape[:axis], *given.shape, *x.shape[axis + 1 :]))


def concatenate(parts: Sequence[Value], axis: int = -1) -> Value:
    limit = OPERATIONS["Concat"].max_inputs
    if len(parts) > limit:
        return concatenate([concatenate(parts[at : at + limit], axis) for at in range(0, len(parts), limit)], axis)
    return apply_along("Concat", parts, axis) if len(parts) > 1 else parts[0]


def lookup(x: Value, keys: ArrayLike, rows: ArrayLike, *, default: ArrayLike = 0) -> Value:
    """Add a table lookup: an element of `x` that equals `keys[i]` becomes `rows[i]`, and any other becomes `default`.

    Keys may have any order, and NaN equals no key. The result's shape is that of `x` followed by that of a row.
    """
    table = np.asarray(rows, np.float64)
    unique, first = np.unique(np.asarray(keys, np.float32) + 0, return_index=True)
    values = np.concatenate([table[first], np.broadcast_to(default, (1, *table.shape[1:]))])
    values = values.reshape(len(values), -1)
    tensors = {"key": unique, "value": values}
    y = apply("Lookup", x.reshape((x.size,)), tensors=tensors, keys=len(unique), width=values.shape[1])
    return y.reshape((*x.shape, *table.shape[1:]))


def embed(table: Array, indices: Value) -> Value:
    """Return `table[indices]`, for indices that are not negative."""
    node = indices.node
    if not node.is_integer_input:
        return lookup(indices, np.arange(len(table)), table)
    count, source = len(node.tensors["weight"]), node.sources[0]
    require(count <= len(table), f"the table has {len(table)} rows, but the project's input has {count} values")
    weight = table[:count].reshape(count, -1)
    arguments = {"num_embeddings": count, "embedding_dim": weight.shape[1]}
    y = apply("Embedding", Value(source, source.shape), tensors={"weight": weight}, **arguments)
    return y.reshape((*indices.shape, *table.shape[1:]))
