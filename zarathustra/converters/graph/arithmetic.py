"""NumPy-like arithmetic on symbolic graph tensors (`Value`). Operands broadcast, and one may be a constant.

NaN and infinity behave as in numpy. A condition is a value that holds only 0 and 1.
"""

from collections.abc import Sequence
from math import prod
from typing import Final

import numpy as np
from numpy.typing import ArrayLike

from zarathustra.converters.graph.builder import Array, Value, apply
from zarathustra.converters.graph.forests import Tree, encode_forest
from zarathustra.converters.graph.shaping import (
    Operand,
    align_shape,
    apply_along,
    broadcast,
    get_shape,
    lookup,
    move_axis,
    squeeze_shape,
    take,
)
from zarathustra.formats.ops.contents import MIN_KEY
from zarathustra.formats.ops.open_ops import MAX_FLOAT32

FLUSH_LIMIT: Final = MIN_KEY  # the engine flushes smaller magnitudes to zero


def elementwise(op: str, x: Value, **arguments: float) -> Value:
    """Apply an op such as ReLU or Log."""
    return apply(op, Value(x.node, x.node.shape), tensors=None, **arguments).reshape(x.shape)


def combine(op: str, *operands: Operand) -> Value:
    """Apply an elementwise op to several operands, with broadcasting."""
    like, shape = find_value(*operands), np.broadcast_shapes(*map(get_shape, operands))
    values = [broadcast(to_value(operand, like), shape) for operand in operands]
    return apply(op, *(value.reshape(values[0].node.shape) for value in values)).reshape(shape)


def to_value(operand: Operand, like: Value) -> Value:
    """Turn a constant into a symbolic graph tensor.

    Every graph node needs an input, so the result is connected to the tensor `like`. The result does not depend on the
    values in `like`.
    """
    if isinstance(operand, Value):
        return operand
    constant = np.asarray(operand, np.float64)
    if not (is_finite := np.isfinite(constant)).all():  # files store finite numbers only
        numerator = to_value(np.nan_to_num(constant, posinf=1, neginf=-1), like)
        return divide(numerator, to_value(is_finite, like))
    zero = lookup(take(like.reshape((like.size,)), 0), [0], [0])
    return affine(zero, shift=constant)


def affine(x: Value, scale: ArrayLike = 1.0, shift: ArrayLike = 0.0) -> Value:
    """Return x · scale + shift for finite constants."""
    scale, shift = np.broadcast_arrays(np.asarray(scale, np.float64), np.asarray(shift, np.float64))
    x = broadcast(x, np.broadcast_shapes(x.shape, scale.shape))
    if (is_tiny := (scale != 0) & (np.abs(scale) < FLUSH_LIMIT)).any():  # as for a column of nanoseconds
        part = np.where(is_tiny, FLUSH_LIMIT, 1)
        return affine(affine(x, part), scale / part, shift)
    has_scale, has_shift, node = bool((scale != 1).any()), bool(shift.any()), x.node
    if not has_scale and not has_shift:
        return x
    shape = align_shape(scale.shape, x.shape)
    is_row = prod(shape) == shape[-1] == node.shape[-1] == squeeze_shape(x.shape)[-1]
    if not has_scale and is_row and node.op == "Linear" and not node.arguments["bias"]:  # MatMul, then Add
        return linear(Value(node.sources[0], node.sources[0].shape), node.tensors["weight"], shift).reshape(x.shape)
    tensors = {"scale": scale.reshape(shape), "shift": shift.reshape(shape)}
    if scale.size == 1:
        shape, source = (1,) * len(node.shape), x.reshape(node.shape)
        tensors = {name: tensor.reshape(shape) for name, tensor in tensors.items()}
    else:
        source = x.reshape(squeeze_shape(x.shape))
    return apply("Affine", source, tensors=tensors, shape=shape, scale=has_scale, shift=has_shift).reshape(x.shape)


def add(a: Operand, b: Operand) -> Value:
    x, constant = _split_constant(a, b)
    return combine("Add", a, b) if constant is None else affine(x, shift=constant)


def multiply(a: Operand, b: Operand) -> Value:
    x, constant = _split_constant(a, b)
    return combine("Mul", a, b) if constant is None else affine(x, constant)


def subtract(a: Operand, b: Operand) -> Value:
    x, constant = _split_constant(a, b)
    if constant is None:
        return combine("Sub", a, b)
    return affine(x, shift=-constant) if x is a else affine(x, -1, constant)


def divide(a: Operand, b: Operand) -> Value:
    x, constant = _split_constant(a, b)
    if x is a and constant is not None and (np.frexp(constant)[0] == 0.5).all():  # a power of two inverts exactly
        return affine(x, 1 / constant)
    return combine("Div", a, b)


def find_value(*operands: Operand | None) -> Value:
    """Return the first operand that is not a constant."""
    return next(operand for operand in operands if isinstance(operand, Value))


def _split_constant(a: Operand, b: Operand) -> tuple[Value, Array | None]:
    """Return the operand that is a `Value`, and the other one if it is a finite constant, or else None."""
    x = find_value(a, b)
    other = b if x is a else a
    if isinstance(other, Value) or not np.isfinite(constant := np.asarray(other, np.float64)).all():
        return x, None
    return x, constant


def clip(x: Value, low: float = -MAX_FLOAT32, high: float = MAX_FLOAT32) -> Value:
    """Clip to finite bounds. NaN stays NaN."""
    low, high = np.clip(np.array([low, high], np.float64), -MAX_FLOAT32, MAX_FLOAT32).tolist()
    return elementwise("Clip", x, low=low, high=high)


def fill_nan(x: Value, values: ArrayLike = 0.0) -> Value:
    """Replace NaN by finite constants."""
    fill = np.asarray(values, np.float64)
    if (fill == fill.flat[0]).all():
        y = elementwise("FillNaN", x, value=float(fill.flat[0]))
        return broadcast(y, np.broadcast_shapes(x.shape, fill.shape))
    return add(fill_nan(x), affine(is_nan(x), fill))


def is_nan(x: Value) -> Value:
    return fill_nan(clip(x, 0, 0), 1)


def greater(a: Operand, b: Operand) -> Value:
    """Return the condition a > b. Numbers that differ by less than 2^-40 count as equal."""
    return fill_nan(clip(affine(subtract(a, b), 1 / FLUSH_LIMIT), 0, 1))


def equal(a: Operand, b: Operand) -> Value:
    """Return the condition a == b. Infinity counts as the largest finite number here."""
    bounded = (
        clip(one) if isinstance(one, Value) else np.clip(np.asarray(one, np.float64), -MAX_FLOAT32, MAX_FLOAT32)
        for one in (a, b)
    )
    return lookup(subtract(*bounded), [0], [1])


def where(condition: Operand, a: Operand, b: Operand) -> Value:
    """Return `a` where the condition holds, else `b`. NaN or infinity in the other branch has no effect."""
    return combine("Where", condition, a, b)


def linear(x: Value, weight: ArrayLike, bias: ArrayLike | None = None) -> Value:
    """Return x · weightᵀ + bias, over the last axis. `weight` is outputs × inputs."""
    outputs, inputs = np.shape(weight)
    tensors = {"weight": weight, "bias": None if bias is None else np.broadcast_to(np.ravel(bias), outputs)}
    source = x.reshape(squeeze_shape(x.shape, x.ndim - 1))
    y = apply("Linear", source, tensors=tensors, in_features=inputs, out_features=outputs, bias=bias is not None)
    return y.reshape((*x.shape[:-1], outputs))


def softmax(x: Value, axis: int = -1) -> Value:
    return apply_along("Softmax", [x], axis)


def mean(x: Value, axes: Sequence[int] = (-1,)) -> Value:
    """Return the mean over these axes, which remain with size 1."""
    for axis in sorted({axis % x.ndim for axis in axes if x.shape[axis] > 1}):
        shape, position = squeeze_shape(x.shape), sum(size > 1 for size in x.shape[:axis])
        y = apply("MeanPool", x.reshape(shape if len(shape) > 1 else (*shape, 1)), dim=position + 1)
        x = y.reshape((*x.shape[:axis], 1, *x.shape[axis + 1 :]))
    return x


def total(x: Value, axes: Sequence[int] = (-1,)) -> Value:
    """Return the sum over these axes, which remain with size 1."""
    for axis in sorted({axis % x.ndim for axis in axes if x.shape[axis] > 1}):
        y = linear(move_axis(x, axis, -1), np.ones((1, x.shape[axis])))  # exact for counts, unlike a scaled mean
        x = y.reshape((*x.shape[:axis], 1, *x.shape[axis + 1 :]))
    return x


def sum_trees(x: Value, groups: Sequence[Sequence[Tree]]) -> Value:
    """Add a `Trees` node that evaluates decision trees on one row of features, and sums each group of trees."""
    arguments, tensors = encode_forest(groups, x.size)
    return apply("Trees", x.reshape((x.size,)), tensors=tensors, **arguments)
