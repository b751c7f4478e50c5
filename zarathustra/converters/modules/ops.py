"""Converters for torch's elementwise, reducing and indexing operators.

A converter has its ATen operator's parameters, with an `Operand` for each tensor. Its results need only the right order
of elements, not the right shape. It returns None to leave a case to `rewrites` or to torch's own decomposition.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final, TypeVar

import numpy as np
import torch

from zarathustra.converters.graph import elementary
from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    clip,
    divide,
    elementwise,
    equal,
    is_nan,
    mean,
    multiply,
    subtract,
    total,
    where,
)
from zarathustra.converters.graph.builder import Array, Value, apply
from zarathustra.converters.graph.shaping import apply_along, broadcast, concatenate, lookup, take, transpose
from zarathustra.converters.modules.elements import Operand, apply_stored
from zarathustra.converters.onnx.ops import indexing, ranking, reductions
from zarathustra.converters.onnx.ops.elementwise import (
    BINARY_CONDITIONS,
    UNARY,
    convert_elu,
    convert_gelu,
    convert_is_inf,
    convert_leaky_relu,
)
from zarathustra.converters.onnx.ops.movement import pad
from zarathustra.converters.onnx.registry import ALL_OPS
from zarathustra.formats.ops.operations import MAX_DIMENSION

Function = Callable[..., Any]
FunctionT = TypeVar("FunctionT", bound=Function)
Number = Operand | float

MANY_CLASSES: Final = 1_024  # as in a vocabulary
MAX_PICKED: Final = 2**20  # elements at a time; the engine limits the size of an Expand, and all live activations


class Table(dict[str, Function]):
    """Functions by the name of the ATen operator that they handle."""

    def register(self, *names: str) -> Callable[[FunctionT], FunctionT]:
        def add_function(function: FunctionT) -> FunctionT:
            self.update(dict.fromkeys(names, function))
            return function

        return add_function


OPS: Final = Table()
converts = OPS.register


def _read(x: Number) -> Value | Array:
    """Return a constant as an array, and anything else as a graph value."""
    if not isinstance(x, Operand):
        return np.asarray(x, np.float64)
    return x.stored if x.is_constant else x.value


# --- elementwise ---


def _softplus(x: Value, beta: float = 1, threshold: float = 20) -> Value:
    """Return softplus, in a form whose gradient is also right at 0, where a zero-initialized layer starts."""
    scaled = affine(x, beta)
    positive = elementwise("ReLU", scaled)
    y = affine(add(positive, elementary.log1p(elementwise("Exp", subtract(clip(scaled, high=0), positive)))), 1 / beta)
    return y if threshold >= 20 else where(elementwise("ReLU", subtract(scaled, threshold)), x, y)


def _round_after(function: Function) -> Function:
    """Round the result of a step function. That changes no value, but keeps its steep slope out of gradients."""
    return lambda *operands: elementwise("Round", function(*operands))


NATIVE: Final = ("ReLU", "SiLU", "Tanh", "Sigmoid", "Exp", "Log", "Sqrt", "Reciprocal", "Erf")
CONDITIONS: Final = {"eq": "Equal", "gt": "Greater", "lt": "Less", "ge": "GreaterOrEqual", "le": "LessOrEqual"}
ON_VALUES: Final[Mapping[str, Function]] = {
    **{op.lower(): partial(elementwise, op) for op in NATIVE},
    **{op.lower(): UNARY[op] for op in ("Abs", "Neg", "Log1p", "Expm1", "Sin", "Cos")},
    **{op.lower(): _round_after(UNARY[op]) for op in ("Sign", "Floor", "Ceil")},
    **{name: _round_after(BINARY_CONDITIONS[op]) for name, op in CONDITIONS.items()},
    "ne": lambda a, b: elementary.negate(equal(a, b)),
    "trunc": _round_after(elementary.truncate),
    "isnan": _round_after(is_nan),
    "isinf": convert_is_inf,
    "round": lambda x, decimals=0: divide(elementwise("Round", affine(x, 10**decimals)), 10**decimals),
    "atan": elementary.arctangent,
    "softplus": _softplus,
    "gelu": convert_gelu,
    "leaky_relu": convert_leaky_relu,
    "elu": lambda x, alpha=1, scale=1, rate=1: affine(convert_elu(x, alpha=alpha), scale) if rate == 1 else None,
    "where": where,
    "maximum": lambda a, b: where(elementwise("ReLU", subtract(a, b)), a, b),
    "minimum": lambda a, b: where(elementwise("ReLU", subtract(b, a)), a, b),
    "_softmax": lambda x, dim, _: apply_along("Softmax", [x], dim),
    "cumsum": lambda x, dim, **_: reductions.convert_cumulative_sum(x, np.array(dim)),
    "topk": lambda x, k, dim=-1, largest=True, *_: ranking.convert_top_k(x, k, axis=dim, largest=largest),
}


def _call_on_values(function: Function, *given: Any, **options: Any) -> Any:
    return function(*(_read(one) if isinstance(one, Operand) else one for one in given), **options)


OPS.update({name: partial(_call_on_values, function) for name, function in ON_VALUES.items()})


@converts("add")
def convert_sum(a: Number, b: Number, alpha: float = 1) -> Value | None:
    if alpha != 1:
        return None
    y = _apply_weight("shift", a, b) or add(_read(a), _read(b))
    return clip(y, high=1) if all(getattr(one, "dtype", None) == torch.bool for one in (a, b)) else y


@converts("sub")
def convert_difference(a: Number, b: Number, alpha: float = 1) -> Value | None:
    return subtract(_read(a), _read(b)) if alpha == 1 else None


@converts("mul")
def convert_product(a: Number, b: Number) -> Value | Operand:
    if isinstance(a, Operand) and isinstance(b, Operand):
        for weight, mask in ((a, b), (b, a)):
            if weight.is_weight and mask.is_constant and np.isin(mask.stored, (0, 1)).all():
                return weight.with_ids(np.where(mask.stored, weight.ids, 0))  # so a layer can still store it
    return _apply_weight("scale", a, b) or multiply(_read(a), _read(b))


def _apply_weight(name: str, a: Number, b: Number) -> Value | None:
    """Return one Affine, if one operand is a weight and the other is no constant."""
    for x, weight in ((a, b), (b, a)):
        if isinstance(weight, Operand) and weight.is_weight and isinstance(value := _read(x), Value):
            full = np.broadcast_shapes(value.shape, weight.shape)
            return broadcast(apply_stored(value, name, weight.compact.stored), full)
    return None


@converts("div")
def convert_division(a: Number, b: Number, *, rounding_mode: str | None = None) -> Value:
    if rounding_mode == "floor":
        return elementwise("Round", elementary.divide_with_remainder(_read(a), _read(b))[0])
    y = divide(_read(a), _read(b))
    return elementwise("Round", elementary.truncate(y)) if rounding_mode else y


@converts("pow")
def convert_power(x: Number, exponent: Number) -> Value | None:
    base, power = _read(x), _read(exponent)
    return elementary.power(base, power) if isinstance(base, Value) and not isinstance(power, Value) else None


@converts("clamp")
def convert_clamp(x: Operand, low: Number | None = None, high: Number | None = None) -> Value | None:
    if isinstance(low, Operand) or isinstance(high, Operand):
        return None
    return clip(x.value, -np.inf if low is None else low, np.inf if high is None else high)


@converts("_to_copy")
def convert_cast(x: Operand, *, dtype: torch.dtype | None = None, **_: object) -> Value | Operand:
    if dtype is None or dtype == x.dtype or dtype.is_floating_point:
        return x
    if dtype == torch.bool:
        return lookup(x.value, [0], [0], default=1)
    return elementwise("Round", elementary.truncate(x.value)) if x.dtype.is_floating_point else x


@converts("constant_pad_nd")
def convert_padding(x: Operand, widths: Sequence[int], value: float = 0) -> Value:
    y = x.value
    for number, pair in enumerate(zip(widths[::2], widths[1::2], strict=True)):
        y = pad(y, y.ndim - 1 - number, pair, value=value)
    return y


# --- reductions ---


def _multiply_along(x: Value, axes: Sequence[int]) -> Value:
    """Return the product over these axes. Multiplying halves needs few nodes."""
    for axis in axes:
        while half := x.shape[axis] // 2:
            rest = [take(x, [-1], axis)] if x.shape[axis] % 2 else []
            x = concatenate([multiply(take(x, range(half), axis), take(x, range(half, 2 * half), axis)), *rest], axis)
    return x


def _reduce(function: Function, x: Operand, dim: Sequence[int] | int | None = None, *_: bool, **__: object) -> Any:
    axes = [dim] if isinstance(dim, int) else dim or range(len(x.shape))
    return function(x.value, axes) if x.shape else x


REDUCTIONS: Final[Mapping[str, Function]] = {
    "sum": total,
    "mean": mean,
    "prod": _multiply_along,
    "amax": partial(reductions.pool_maximum, ops=ALL_OPS),
    "amin": reductions.minimum,
    "logsumexp": reductions.log_sum_exp,
}
OPS.update({name: partial(_reduce, function) for name, function in REDUCTIONS.items()})


# --- indexing ---


@converts("index_select")
def convert_index_select(x: Operand, dim: int, index: Operand) -> Value:
    positions, dim = index.value.reshape((index.ids.size,)), dim % len(x.shape)
    if not x.is_stored:
        return indexing.convert_gather(x.value, positions, axis=dim)
    rows = np.moveaxis(x.stored, dim, 0)
    table = np.concatenate([rows, np.zeros_like(rows[:1])]).reshape(len(rows) + 1, -1)
    tensors = {"key": np.arange(len(rows)), "value": table}
    y = apply("Lookup", positions, tensors=tensors, keys=len(rows), width=table.shape[1])
    return transpose(y.reshape((positions.size, *rows.shape[1:])), [*range(1, dim + 1), 0, *range(dim + 1, rows.ndim)])


@converts("gather")
def convert_gather(x: Operand, dim: int, index: Operand, **_: bool) -> Value:
    rows, positions = _move_to_end(x, dim), _move_to_end(index, dim)
    takes_one_of_each_row = positions.shape == (*rows.shape[:-1], 1)
    if takes_one_of_each_row and rows.shape[-1] >= MANY_CLASSES and not x.is_stored:
        return _pick_classes(rows.with_ids(rows.ids.reshape(-1, rows.shape[-1])), positions)
    return indexing.convert_gather_elements(_read(x), index.value, axis=dim)


def _pick_classes(rows: Operand, positions: Operand) -> Value:
    """Return one element of each row, as cross-entropy does. One-hot matrices would cost more than a language model."""
    count, classes = rows.shape
    labels, step = positions.with_ids(positions.ids.reshape(count, 1)), max(1, MAX_PICKED // classes)
    parts = []
    for start in range(0, count, step):
        is_other_class = subtract(labels[start : start + step].value, np.arange(classes))
        parts.append(total(where(is_other_class, 0, rows[start : start + step].value)))
    return concatenate(parts, 0)


@converts("_log_softmax")
def convert_log_softmax(x: Operand, dim: int, _: bool) -> Value | Operand:
    if x.shape[dim] < MANY_CLASSES:
        return apply_along("LogSoftmax", [x.value], dim)
    # For cross-entropy, owners transpose a language model's logits. Undoing that here spares two copies of them.
    y = x.elements.add_value(apply_along("LogSoftmax", [_move_to_end(x, dim).value], -1))
    return y.with_ids(np.moveaxis(y.ids, -1, dim))


def _move_to_end(x: Operand, dim: int) -> Operand:
    return x.with_ids(np.moveaxis(np.atleast_1d(x.ids), dim, -1))


@converts("scatter")
def convert_scatter(x: Operand, dim: int, index: Operand, source: Number, *, reduce: str = "none") -> Value | None:
    if not isinstance(source, Operand):
        return None
    updates = source[tuple(map(slice, index.shape))]
    return indexing.convert_scatter_elements(x.value, index.value, updates.value, axis=dim, reduction=reduce)


@converts("index_add")
def convert_index_add(x: Operand, dim: int, index: Operand, source: Operand, *, alpha: float = 1) -> Value | None:
    """Sum along fixed edges: gather the terms of each target, filled up with zeros to the largest degree."""
    if not index.is_constant:
        return None
    targets, dim = index.stored.ravel().astype(int), dim % len(x.shape)
    degrees = np.bincount(targets, minlength=x.shape[dim])
    if degrees.size * degrees.max() > MAX_DIMENSION:
        return None
    terms = np.full((degrees.size, degrees.max()), -1)
    terms[np.arange(degrees.max()) < degrees[:, None]] = np.argsort(targets, stable=True)
    sums = total(take(pad(source.value, dim, (0, int(terms.min() < 0))), terms, dim), [dim + 1])
    return add(affine(sums.reshape(x.shape), alpha), _read(x))
