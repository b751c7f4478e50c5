"""ONNX ops that combine the elements of an axis: sums, maxima, softmax and norms."""

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import reduce
from math import ceil, prod, sqrt
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    clip,
    divide,
    elementwise,
    equal,
    mean,
    multiply,
    subtract,
    to_value,
    total,
)
from zarathustra.converters.graph.builder import Array, Value, apply, require
from zarathustra.converters.graph.elementary import absolute
from zarathustra.converters.graph.shaping import apply_along, broadcast, concatenate, move_axis, take
from zarathustra.converters.onnx.ops.movement import apply_linear_along
from zarathustra.converters.onnx.registry import Call, Integers, Tensor, converts
from zarathustra.formats.ops.float32_prices import LANES
from zarathustra.formats.ops.operations import MAX_DIMENSION

MAX_WINDOW: Final = 32  # the side of MaxPool2d's largest window


def maximum(x: Value, axes: Sequence[int]) -> Value:
    """Return the maximum over these axes, which remain with size 1.

    Each axis is reshaped into a square, so that MaxPool2d can reduce it.
    """
    for axis in axes:
        rows, shape = move_axis(x, axis, -1), (*x.shape[: axis % x.ndim], 1, *x.shape[axis % x.ndim + 1 :])
        while (size := rows.shape[-1]) > 1:
            side = min(MAX_WINDOW, ceil(sqrt(size)))
            squares = -(-size // side**2)
            filled = take(rows, np.arange(squares * side**2) % size)
            channels = _count_pooling_channels(rows.shape[:-1])
            image = filled.reshape((channels, filled.size // channels // side, side))
            rows = apply("MaxPool2d", image, kernel_size=side, stride=side).reshape((*rows.shape[:-1], squares))
        x = rows.reshape(shape)
    return x


def _count_pooling_channels(sizes: Sequence[int]) -> int:
    """Return how many of the rows to pool side by side. Pooling needs a whole vector of channels to be fast."""
    outer = prod(sizes[:-1])
    return prod(sizes) if outer < LANES and prod(sizes) <= MAX_DIMENSION else outer


def minimum(x: Value, axes: Sequence[int]) -> Value:
    return affine(maximum(affine(x, -1), axes), -1)


def product(x: Value, axes: Sequence[int]) -> Value:
    for axis in axes:
        x = reduce(multiply, [take(x, [position], axis) for position in range(x.shape[axis])])
    return x


def log_sum_exp(x: Value, axes: Sequence[int]) -> Value:
    largest = clip(maximum(x, axes))
    return add(elementwise("Log", total(elementwise("Exp", subtract(x, largest)), axes)), largest)


REDUCTIONS: Final[Mapping[str, Callable[[Value, Sequence[int]], Value]]] = {
    "ReduceMean": mean,
    "ReduceSum": total,
    "ReduceMax": maximum,
    "ReduceMin": minimum,
    "ReduceProd": product,
    "ReduceL1": lambda x, axes: total(absolute(x), axes),
    "ReduceL2": lambda x, axes: elementwise("Sqrt", total(multiply(x, x), axes)),
    "ReduceSumSquare": lambda x, axes: total(multiply(x, x), axes),
    "ReduceLogSum": lambda x, axes: elementwise("Log", total(x, axes)),
    "ReduceLogSumExp": log_sum_exp,
}


@converts(*REDUCTIONS)
def convert_reduction(
    x: Value, axes: Integers = (), *, keepdims: int = 1, noop_with_empty_axes: int = 0, call: Call
) -> Value:
    keeps_integers = call.op not in ("ReduceMean", "ReduceL2", "ReduceLogSum", "ReduceLogSumExp")
    require(keeps_integers or x.dtype.kind not in "iu", "integers are not supported")
    chosen = [int(axis) % x.ndim for axis in np.ravel(axes)] or ([] if noop_with_empty_axes else range(x.ndim))
    y = pool_maximum(x, chosen, call.ops) if call.op == "ReduceMax" else REDUCTIONS[call.op](x, chosen)
    return _drop_axes(y, () if keepdims else chosen)


def pool_maximum(x: Value, axes: Sequence[int], ops: Collection[str]) -> Value:
    """Like `maximum`, but with one MaxPool if that is allowed and each channel is reduced over all its positions."""
    axes = [axis % x.ndim for axis in axes]
    channels, *space = [axis for axis, size in enumerate(x.shape) if size > 1] or [0]
    kernel = [x.shape[axis] for axis in space]
    is_global = len(space) in (1, 2) and channels not in axes and set(space) <= set(axes)
    if not is_global or "MaxPool" not in ops or max(kernel) > MAX_DIMENSION:
        return maximum(x, axes)
    window: dict[str, Any] = {"kernel": kernel, "stride": kernel, "before": [0] * len(space), "after": [0] * len(space)}
    y = apply("MaxPool", x.reshape((x.shape[channels], *kernel)), **window)
    return y.reshape([1 if axis in space else size for axis, size in enumerate(x.shape)])


def _drop_axes(x: Value, axes: Sequence[int]) -> Value:
    return x.reshape([size for axis, size in enumerate(x.shape) if axis not in axes])


@converts("GlobalAveragePool", "GlobalMaxPool")
def convert_global_pool(x: Value, *, call: Call) -> Value:
    axes = range(2, x.ndim)
    return mean(x, axes) if call.op == "GlobalAveragePool" else pool_maximum(x, axes, call.ops)


@converts("Max", "Min")
def convert_extremum(*operands: Tensor, call: Call) -> Value:
    values = [operand for operand in operands if isinstance(operand, Value)]
    constants = [operand for operand in operands if not isinstance(operand, Value)]
    shape, is_max = np.broadcast_shapes(*(operand.shape for operand in operands)), call.op == "Max"
    if len(operands) == 2 and constants and constants[0].size == 1 and np.isfinite(bound := constants[0].item()):
        return (clip(values[0], low=bound) if is_max else clip(values[0], high=bound)).reshape(shape)
    stacked = concatenate([broadcast(to_value(one, values[0]), shape).reshape((*shape, 1)) for one in operands])
    return (maximum if is_max else minimum)(stacked, [-1]).reshape(shape)


@converts("CumSum")
def convert_cumulative_sum(x: Value, axis: Array, *, exclusive: int = 0, reverse: int = 0) -> Value:
    weight = np.tri(x.shape[axis.item()], k=-exclusive)
    return apply_linear_along(x, axis.item(), weight.T if reverse else weight)


@converts("Softmax", "LogSoftmax")
def convert_softmax(x: Value, *, axis: int | None = None, call: Call) -> Value:
    if call.opset >= 13:
        return apply_along(call.op, [x], -1 if axis is None else axis)
    first = 1 if axis is None else axis  # before opset 13, softmax covered all axes from this one on
    return apply_along(call.op, [x.reshape((prod(x.shape[:first]), prod(x.shape[first:])))], 1).reshape(x.shape)


@converts("LpNormalization")
def convert_lp_normalization(x: Value, *, axis: int = -1, p: int = 2) -> Value:
    return divide_unless_zero(x, REDUCTIONS[f"ReduceL{p}"](x, [axis]))


def divide_unless_zero(x: Value, norm: Value) -> Value:
    return divide(x, add(norm, equal(norm, 0)))
