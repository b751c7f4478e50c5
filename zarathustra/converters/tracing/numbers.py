"""numpy's elementwise functions on numeric columns, by the name of the ufunc."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from math import log, pi
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    clip,
    divide,
    elementwise,
    equal,
    fill_nan,
    find_value,
    greater,
    is_nan,
    multiply,
    subtract,
    to_value,
    where,
)
from zarathustra.converters.graph.builder import Value
from zarathustra.converters.graph.elementary import (
    absolute,
    arctangent,
    divide_with_remainder,
    expm1,
    floor,
    log1p,
    power,
    sign,
    sine,
    softplus,
    truncate,
)
from zarathustra.converters.graph.shaping import Operand
from zarathustra.converters.tabular import features
from zarathustra.converters.tabular.features import WIDEN, Function
from zarathustra.converters.tracing.accuracy import correct_jumps, round_exactly
from zarathustra.converters.tracing.symbols import TRACE, Number, build_number, compute, is_wide, to_number
from zarathustra.formats.ops.open_ops import MAX_FLOAT32


def _root(x: Value) -> Value:
    return elementwise("Sqrt", x)


def _hypot(a: Operand, b: Operand) -> Value:
    a, b = _to_values(a, b)
    return _root(add(multiply(a, a), multiply(b, b)))


def _to_values(*operands: Operand) -> list[Value]:
    return [to_value(one, find_value(*operands)) for one in operands]


def _arctan2(y: Operand, x: Operand) -> Value:
    """Return twice the arctangent of the half angle's tangent, in the form that has no cancellation."""
    (y, x), radius = _to_values(y, x), _hypot(y, x)
    tangent = where(greater(0, x), divide(subtract(radius, x), y), divide(y, add(radius, x)))
    return affine(arctangent(where(sign(radius), tangent, 0)), 2)


def _arcsin(x: Value) -> Value:
    return affine(arctangent(divide(x, affine(_root(multiply(affine(x, -1, 1), affine(x, 1, 1))), shift=1))), 2)


def _arcsinh(x: Value) -> Value:
    return multiply(sign(x), log1p(add(absolute(x), divide(multiply(x, x), affine(_hypot(x, 1), shift=1)))))


def _power(x: Operand, exponent: Operand) -> Value:
    if isinstance(x, Value) and not isinstance(exponent, Value):
        return power(x, exponent)
    base, exponent = _to_values(x, exponent)
    magnitude = elementwise("Exp", multiply(elementwise("Log", absolute(base)), exponent))
    parity = divide_with_remainder(exponent, 2)[1]
    negative = where(subtract(parity, floor(parity)), np.nan, affine(parity, -2, 1))  # (-1) to that power
    is_one = add(equal(base, 1), equal(exponent, 0))  # even if the other is NaN
    return where(is_one, 1, multiply(magnitude, where(greater(0, base), negative, 1)))


def _box_cox(logarithm: Value, exponent: Operand) -> Value:
    return where(exponent, divide(expm1(multiply(logarithm, exponent)), exponent), logarithm)


def _choose(a: Operand, b: Operand, is_second: Value, *, skips_nan: bool) -> Value:
    a, b = _to_values(a, b)
    return where(add(is_second, is_nan(a if skips_nan else b)), b, a)


def _increasing(function: Any, convert: Callable[[Value], Value]) -> Function:
    return Function(function.__name__, lambda x, _: function(x), lambda x, _: convert(x))


INCREASING: Final[Mapping[str, Function]] = {
    one.name: one
    for one in (
        features.LOG,
        features.SQRT,
        # Its source is NaN below -1. The bound keeps the search for thresholds monotonic after `fillna`.
        Function("log1p", lambda x, _: np.log1p(np.maximum(x, -1)), lambda x, _: log1p(x)),
        _increasing(np.log2, lambda x: affine(elementwise("Log", x), 1 / log(2))),
        _increasing(np.log10, lambda x: affine(elementwise("Log", x), 1 / log(10))),
        _increasing(np.exp, lambda x: elementwise("Exp", x)),
        _increasing(np.exp2, lambda x: elementwise("Exp", affine(x, log(2)))),
        _increasing(np.expm1, expm1),
        _increasing(np.cbrt, lambda x: multiply(sign(x), power(absolute(x), 1 / 3))),
        _increasing(np.tanh, lambda x: elementwise("Tanh", x)),
        _increasing(np.sinh, lambda x: affine(subtract(expm1(x), expm1(affine(x, -1))), 0.5)),
        _increasing(np.arcsinh, _arcsinh),
        _increasing(np.arctan, arctangent),
        _increasing(np.floor, floor),
        _increasing(np.ceil, lambda x: affine(floor(affine(x, -1)), -1)),
        _increasing(np.trunc, truncate),
        _increasing(np.rint, lambda x: elementwise("Round", x)),
        *(_increasing(one, lambda x: affine(x, pi / 180)) for one in (np.radians, np.deg2rad)),
        *(_increasing(one, lambda x: affine(x, 180 / pi)) for one in (np.degrees, np.rad2deg)),
    )
}
LOWEST_ARGUMENT: Final = {"log": 0.0, "log2": 0.0, "log10": 0.0, "sqrt": 0.0, "log1p": -1.0}

GENERAL: Final[Mapping[str, Callable[..., Value]]] = {
    "add": add,
    "subtract": subtract,
    "multiply": multiply,
    "divide": divide,
    "floor_divide": lambda a, b: divide_with_remainder(a, b)[0],
    "remainder": lambda a, b: divide_with_remainder(a, b)[1],
    "fmod": lambda a, b: subtract(a, multiply(truncate(divide(a, b)), b)),
    "power": _power,
    "float_power": _power,
    "positive": lambda x: x,
    "negative": lambda x: affine(x, -1),
    "absolute": absolute,
    "fabs": absolute,
    "square": lambda x: multiply(x, x),
    "reciprocal": lambda x: divide(1, x),
    "hypot": _hypot,
    "tan": lambda x: divide(sine(x), sine(x, turns=0.25)),
    "arcsin": _arcsin,
    "arccos": lambda x: affine(arctangent(_root(divide(affine(x, -1, 1), affine(x, 1, 1)))), 2),
    "arctan2": _arctan2,
    "cosh": lambda x: affine(add(elementwise("Exp", x), elementwise("Exp", affine(x, -1))), 0.5),
    "arctanh": lambda x: affine(subtract(log1p(x), log1p(affine(x, -1))), 0.5),
    "expit": lambda x: elementwise("Sigmoid", x),
    "logit": lambda x: elementwise("Log", divide(x, affine(x, -1, 1))),
    "copysign": lambda a, b: multiply(absolute(_to_values(a, b)[0]), where(greater(0, _to_values(a, b)[1]), -1, 1)),
    "logaddexp": lambda a, b: add(b, softplus(subtract(a, b))),
    "boxcox": lambda x, exponent: _box_cox(elementwise("Log", x), exponent),
    "boxcox1p": lambda x, exponent: _box_cox(log1p(x), exponent),
    "maximum": lambda a, b: _choose(a, b, greater(b, a), skips_nan=False),
    "minimum": lambda a, b: _choose(a, b, greater(a, b), skips_nan=False),
    "fmax": lambda a, b: _choose(a, b, greater(b, a), skips_nan=True),
    "fmin": lambda a, b: _choose(a, b, greater(a, b), skips_nan=True),
    "where": where,
    "fillna": lambda a, b: _choose(a, b, fill_nan(clip(find_value(a, b), 0, 0)), skips_nan=True),
}


def add_step(name: str, operands: list[Any], dtype: Any) -> Number | None:
    """Return the result of an increasing function of one column as a further step of its feature, or else None."""
    number, *others = operands[::-1] if name in ("add", "multiply") and isinstance(operands[1], Number) else operands
    if not isinstance(number, Number) or not all(isinstance(one, float) and np.isfinite(one) for one in others):
        return None
    if name in ("floor", "ceil", "trunc", "rint"):
        return round_exactly(convert_dtype(number, dtype), INCREASING[name])
    if name == "floor_divide" and dtype == np.float64 and others[0] > 0:
        return _divide_exactly(convert_dtype(number, dtype), others[0])
    if name in INCREASING:
        number = restrict_domain(number, LOWEST_ARGUMENT[name]) if name in LOWEST_ARGUMENT else number
        return _append(number, INCREASING[name], None, dtype)
    step = _find_step(name, others[0], is_finite=TRACE.get().columns.is_input(number.feature)) if others else None
    return None if step is None else _append(number, *step, dtype)


def _divide_exactly(number: Number, divisor: float) -> Number:
    """Return number // divisor as in float64."""
    step = Function(
        "floor_divide", lambda x, _: np.where(np.isinf(x), x, x // divisor), lambda x, _: floor(divide(x, divisor))
    )
    quotient, has_same_bits = compute(correct_jumps(number, step))
    return build_number(
        add(quotient, subtract(quotient, quotient)), number.dtype, has_same_bits=has_same_bits
    )  # inf // 2 is NaN


def _find_step(name: str, constant: float, *, is_finite: bool) -> tuple[Function, Any] | None:
    steps: dict[str, tuple[Function, Any]] = {
        "add": (features.ADD, constant),
        "subtract": (features.ADD, -constant),
        "fillna": (features.FILL, constant),
    }
    if constant > 0:
        steps |= {"multiply": (features.MULTIPLY, constant), "divide": (features.DIVIDE, constant)}
    if is_finite:  # the op also clips infinity on the open side
        steps |= {"maximum": (features.CLIP, (constant, MAX_FLOAT32))}
        steps |= {"minimum": (features.CLIP, (-MAX_FLOAT32, constant))}
    return steps.get(name)


def _append(number: Number, function: Function, parameter: Any, dtype: Any) -> Number:
    return Number(convert_dtype(number, dtype).feature.then(function, parameter), dtype)


def convert_dtype(number: Number, dtype: Any) -> Number:
    """Return the same number in another dtype. Further steps are computed in that dtype's precision."""
    if number.feature.is_wide and not is_wide(dtype):
        return to_number(replace(number, dtype=dtype))
    needs_cast = is_wide(dtype) and not number.feature.is_wide
    return Number(number.feature.then(WIDEN) if needs_cast else number.feature, dtype)


def restrict_domain(number: Number, lowest: float) -> Number:
    """Return a number with NaN below `lowest`, because a folded threshold would take the logarithm of -1 for small.

    The whole source is restricted at once, so that the logarithms of a wide table share their nodes.
    """
    if any(function is not WIDEN for function, _ in number.feature.steps):
        number = to_number(number)
    trace, feature = TRACE.get(), number.feature
    if (key := (feature.source, lowest)) not in trace.guarded:
        trace.guarded[key] = add(feature.source, clip(_root(affine(feature.source, shift=-lowest)), 0, 0))
    has_same_bits = feature.has_same_bits or trace.columns.is_input(feature)
    return replace(number, feature=replace(feature, source=trace.guarded[key], has_same_bits=has_same_bits))
