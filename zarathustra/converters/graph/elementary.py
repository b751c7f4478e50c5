"""Elementary functions that the engine has no op for, such as floor and sine, built from those that it has."""

from functools import reduce
from math import factorial, pi
from typing import Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    clip,
    divide,
    elementwise,
    equal,
    fill_nan,
    greater,
    is_nan,
    multiply,
    subtract,
    where,
)
from zarathustra.converters.graph.builder import Value
from zarathustra.converters.graph.shaping import Operand, broadcast

MAX_MULTIPLICATIONS: Final = 8  # a higher power goes through Exp and Log
SINE_TERMS: Final = 10  # of the Taylor series: enough for float32 from -π to π


def absolute(x: Value) -> Value:
    return add(elementwise("ReLU", x), elementwise("ReLU", affine(x, -1)))


def sign(x: Value) -> Value:
    return clip(affine(x, 2.0**40), -1, 1)  # the engine has no number between 0 and 2^-40


def floor(x: Value) -> Value:
    rounded = elementwise("Round", x)
    return subtract(rounded, greater(rounded, x))


def truncate(x: Value) -> Value:
    return multiply(sign(x), floor(absolute(x)))


def negate(condition: Value) -> Value:
    return affine(condition, -1, 1)


def log1p(x: Value) -> Value:
    """Return log(1 + x), accurate for small x thanks to Kahan's correction."""
    rounded = clip(add(x, 1))
    corrected = multiply(elementwise("Log", rounded), divide(x, subtract(rounded, 1)))
    return where(equal(rounded, 1), x, corrected)


def expm1(x: Value) -> Value:
    """Return exp(x) - 1 without cancellation, as 2t / (1 - t) for t = tanh(x / 2), where x is small."""
    half = elementwise("Tanh", affine(x, 0.5))
    return where(greater(x, 1), subtract(elementwise("Exp", x), 1), divide(half, affine(half, -0.5, 0.5)))


def softplus(x: Value) -> Value:
    """Return log(1 + exp(x)) in a form that does not overflow."""
    return add(elementwise("ReLU", x), log1p(elementwise("Exp", affine(absolute(x), -1))))


def sine(x: Value, *, turns: float = 0.0) -> Value:
    """Return sin(x + 2π · turns). The engine has no such op, so this evaluates a polynomial."""
    return sine_of_turns(affine(x, 1 / (2 * pi), turns))


def sine_of_turns(phase: Value) -> Value:
    """Return sin(2π · phase)."""
    angle = affine(subtract(phase, elementwise("Round", phase)), 2 * pi)
    square = multiply(angle, angle)
    series = affine(square, 0, 1)
    for term in range(SINE_TERMS - 1, 0, -1):
        series = affine(multiply(series, square), -factorial(2 * term - 1) / factorial(2 * term + 1), 1)
    return multiply(angle, series)


def power(x: Value, exponent: Operand) -> Value:
    """Return x to the power of a finite constant."""
    given = np.asarray(exponent, np.float64)
    if (given == given.flat[0]).all() and abs(first := given.flat[0]) in (0.5, *range(1, MAX_MULTIPLICATIONS + 1)):
        y = elementwise("Sqrt", x) if abs(first) == 0.5 else reduce(multiply, [x] * int(abs(first)))
        return broadcast(y if first > 0 else divide(1, y), np.broadcast_shapes(x.shape, given.shape))
    magnitude = elementwise("Exp", fill_nan(multiply(elementwise("Log", absolute(x)), given)))  # 0⁰ is 1
    negative = np.where(given % 1 == 0, 1 - 2 * (given % 2), np.nan)  # (-1) to that power
    factor = where(greater(0, x), negative, 1)
    return where(is_nan(x), np.where(given == 0, 1, np.nan), multiply(magnitude, factor))


def arctangent(x: Value) -> Value:
    """Return arctan(x). Halving the angle three times brings it into the range of a short Taylor series."""
    tangent = clip(x, -1e18, 1e18)  # its square must be finite
    for _ in range(3):
        secant = elementwise("Sqrt", affine(multiply(tangent, tangent), shift=1))
        tangent = divide(tangent, affine(secant, shift=1))
    square = multiply(tangent, tangent)
    series = affine(square, 1 / 9, -1 / 7)
    for coefficient in (1 / 5, -1 / 3, 1):
        series = affine(multiply(series, square), shift=coefficient)
    return affine(multiply(tangent, series), 8)


def divide_with_remainder(a: Operand, b: Operand) -> tuple[Value, Value]:
    """Return a // b and a % b, as numpy computes them in float32.

    The quotient is rounded before its floor is taken, so it can be too large by one, as for 0.5 // 0.1. The sign of the
    remainder reveals that. To get the sign right, `b` is split into two halves whose products are exact (Veltkamp).
    """
    quotient = floor(divide(a, b))
    high: Operand
    low: Operand
    direction: Operand
    if isinstance(b, Value):
        high = subtract(affine(b, 4097), subtract(affine(b, 4097), b))
        low, direction = subtract(b, high), sign(b)
    else:
        divisor = np.asarray(b, np.float32)
        high = 4097 * divisor - (4097 * divisor - divisor)
        low, direction = divisor - high, np.sign(divisor)
    rest = subtract(subtract(a, multiply(quotient, high)), multiply(quotient, low))
    is_too_large = greater(0, multiply(rest, direction))
    return subtract(quotient, is_too_large), add(rest, multiply(is_too_large, b))
