"""Elementwise ONNX ops: arithmetic, activations, comparisons, casts and quantization."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import reduce
from typing import Any, Final

import numpy as np
from onnx import helper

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
    where,
)
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.elementary import (
    MAX_MULTIPLICATIONS,
    absolute,
    expm1,
    floor,
    log1p,
    negate,
    power,
    sign,
    sine,
    softplus,
    truncate,
)
from zarathustra.converters.graph.shaping import broadcast, lookup
from zarathustra.converters.onnx.registry import Call, Tensor, converts

UNARY: Final[Mapping[str, Callable[[Value], Value]]] = {
    "Identity": lambda x: x,
    "Abs": absolute,
    "Sign": sign,
    "Floor": floor,
    "Ceil": lambda x: affine(floor(affine(x, -1)), -1),
    "Neg": lambda x: affine(x, -1),
    "Not": negate,
    "IsNaN": is_nan,
    "Softplus": softplus,
    "Log1p": log1p,
    "Expm1": expm1,
    "Sin": sine,
    "Cos": lambda x: sine(x, turns=0.25),
    "Relu": lambda x: elementwise("ReLU", x),
}


@converts(*UNARY, "Tanh", "Sigmoid", "Exp", "Log", "Sqrt", "Reciprocal", "Round", "Erf")
def convert_unary(x: Value, *, call: Call) -> Value:
    is_too_precise = call.op in ("Log1p", "Expm1") and x.dtype == np.float64
    require(not is_too_precise, "it needs float64 precision here, but the engine computes in float32")
    return UNARY[call.op](x) if call.op in UNARY else elementwise(call.op, x)


@converts("Add", "Sub", "Mul", "Sum", "Mean")
def convert_arithmetic(*operands: Tensor, call: Call) -> Value:
    _require_no_wraparound(operands[0])
    if call.op == "Sub":
        return subtract(*operands)
    others = sorted(operands, key=lambda operand: not isinstance(operand, Value))[1:]
    y = reduce(multiply if call.op == "Mul" else add, others, find_value(*operands))
    return divide(y, len(operands)) if call.op == "Mean" else y


def _require_no_wraparound(x: Tensor) -> None:
    is_narrow = x.dtype.kind == "u" or (x.dtype.kind == "i" and x.dtype.itemsize < 4)
    require(not is_narrow, f"arithmetic in {x.dtype} can wrap around: cast to float first")


@converts("Div")
def convert_division(a: Tensor, b: Tensor) -> Value:
    return truncate(divide(a, b)) if a.dtype.kind in "iu" else divide(a, b)


@converts("Mod")
def convert_remainder(a: Tensor, b: Tensor, *, fmod: int = 0) -> Value:
    require(a.dtype.kind in "iu", "only integers are supported")
    remainder = subtract(a, multiply(truncate(divide(a, b)), b))
    return remainder if fmod else add(remainder, multiply(greater(0, multiply(remainder, b)), b))


@converts("Pow")
def convert_power(x: Tensor, exponent: Tensor) -> Value:
    if isinstance(x, Value) and not isinstance(exponent, Value):
        is_product = exponent.size == 1 and exponent.item() in range(1, MAX_MULTIPLICATIONS + 1)
        require(is_product or x.dtype.kind not in "iu", "an integer can only be raised to a small positive power")
        return power(x, exponent)
    is_positive = not isinstance(x, Value) and x.dtype.kind == "f" and (x > 0).all()
    require(is_positive, "the exponent must be a constant, or the base a positive one")
    return elementwise("Exp", multiply(exponent, np.log(np.asarray(x, np.float64))))


@converts("Clip")
def convert_clip(x: Value, min_: Array | float = -np.inf, max_: Array | float = np.inf) -> Value:
    return clip(x, np.asarray(min_, np.float64).item(), np.asarray(max_, np.float64).item())


@converts("Gelu")
def convert_gelu(x: Value, *, approximate: str = "none") -> Value:
    return elementwise("GELU" if approximate == "none" else "FastGELU", x)


@converts("LeakyRelu", "PRelu")
def convert_leaky_relu(x: Value, alpha: Tensor | float = 0.01) -> Value:
    if isinstance(alpha, float) and 0 <= alpha <= 1:
        return elementwise("LeakyReLU", x, negative_slope=alpha)
    return add(elementwise("ReLU", x), multiply(clip(x, high=0), alpha))


@converts("Elu")
def convert_elu(x: Value, *, alpha: float = 1.0) -> Value:
    return add(elementwise("ReLU", x), affine(elementwise("Exp", clip(x, high=0)), alpha, -alpha))


@converts("Selu")
def convert_selu(x: Value, *, alpha: float = 1.6732632, gamma: float = 1.050701) -> Value:
    return affine(convert_elu(x, alpha=alpha), gamma)


@converts("HardSigmoid")
def convert_hard_sigmoid(x: Value, *, alpha: float = 0.2, beta: float = 0.5) -> Value:
    return clip(affine(x, alpha, beta), 0, 1)


@converts("Dropout")
def convert_dropout(
    x: Value, ratio: Array | float = 0.5, training_mode: Array | bool = False, *, seed: int = 0
) -> list[Tensor]:
    require(not training_mode or ratio == 0, "the model was exported in training mode")
    return [x, np.ones(x.shape, bool)]


# --- conditions ---

BINARY_CONDITIONS: Final[Mapping[str, Callable[[Tensor, Tensor], Value]]] = {
    "Equal": equal,
    "Greater": greater,
    "Less": lambda a, b: greater(b, a),
    "GreaterOrEqual": lambda a, b: clip(add(greater(a, b), equal(a, b)), high=1),
    "LessOrEqual": lambda a, b: clip(add(greater(b, a), equal(a, b)), high=1),
    "And": multiply,
    "Or": lambda a, b: clip(add(a, b), high=1),
    "Xor": lambda a, b: negate(equal(a, b)),
}


@converts(*BINARY_CONDITIONS)
def convert_condition(a: Tensor, b: Tensor, *, call: Call) -> Value:
    return BINARY_CONDITIONS[call.op](a, b)


@converts("IsInf")
def convert_is_inf(x: Value, *, detect_negative: int = 1, detect_positive: int = 1) -> Value:
    return lookup(sign(subtract(x, clip(x))), [-1, 1], [detect_negative, detect_positive])


@converts("Where")
def convert_where(condition: Tensor, a: Tensor, b: Tensor) -> Tensor:
    shape = np.broadcast_shapes(condition.shape, a.shape, b.shape)
    if not isinstance(condition, Value) and condition.all() == condition.any():
        chosen = a if condition.all() else b
        return broadcast(chosen, shape) if isinstance(chosen, Value) else np.broadcast_to(chosen, shape)
    return where(condition, a, b)


# --- types ---


@converts("Cast")
def convert_cast(x: Value, *, to: int, saturate: int = 1, round_mode: str = "up") -> Value:
    return _cast(x, np.dtype(helper.tensor_dtype_to_np_dtype(to)))


@converts("CastLike")
def convert_cast_like(x: Tensor, like: Tensor, *, saturate: int = 1, round_mode: str = "up") -> Tensor:
    return _cast(x, like.dtype) if isinstance(x, Value) else x.astype(like.dtype)


def _cast(x: Value, dtype: np.dtype[Any]) -> Value:
    """Cast a value. Casts to 16-bit floats do not round, and the verification allows for the extra precision."""
    if dtype != x.dtype:
        is_float = dtype.name in ("float64", "float32", "float16", "bfloat16")
        is_wide = dtype in (np.int32, np.int64) or (dtype.kind in "iu" and np.can_cast(x.dtype, dtype))
        require(x.dtype.kind != "O" and (is_float or is_wide or dtype.kind == "b"), f"{x.dtype} cannot become {dtype}")
        if dtype.kind == "b":
            x = lookup(x, [0], [0], default=1)
        elif is_wide and x.dtype.kind not in "iub":
            x = truncate(fill_nan(x, np.iinfo(dtype).min))  # as on x86, which `x.long().clamp(0)` relies on
    return replace(x, dtype=dtype)


@converts("QuantizeLinear")
def convert_quantize(x: Value, scale: Array, zero: Array | None = None, *, axis: int = 1, saturate: int = 1) -> Value:
    dtype = np.dtype(np.uint8) if zero is None else zero.dtype
    require(dtype.kind in "iu", f"{dtype} is not supported")
    levels = elementwise("Round", divide(x, align_channels(scale, x, axis)))
    shifted = add(levels, 0 if zero is None else align_channels(zero, x, axis))
    return replace(clip(shifted, np.iinfo(dtype).min, np.iinfo(dtype).max), dtype=dtype)


@converts("DequantizeLinear")
def convert_dequantize(x: Value, scale: Array, zero: Array | None = None, *, axis: int = 1) -> Value:
    centered = subtract(x, 0 if zero is None else align_channels(zero, x, axis))
    return replace(multiply(centered, align_channels(scale, x, axis)), dtype=scale.dtype)


def align_channels(constant: Array, x: Value, axis: int = 1) -> Array:
    """Reshape a scalar or per-channel constant so that it broadcasts along an axis of `x`."""
    shape = () if constant.size == 1 else (-1, *[1] * (x.ndim - 1 - axis % x.ndim))
    return constant.astype(np.float64).reshape(shape)
