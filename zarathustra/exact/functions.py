"""Deterministic sqrt, exp, log, sin, cos, tanh, erf and sigmoid. Library versions differ between machines.

Each function uses only basic IEEE operations, which all hardware rounds identically. Results are accurate to a few
units in the last place. Near the zeros of sin and cos, the absolute error is 10⁻¹⁶.

The first argument is the array namespace: numpy or `array_api_compat.torch`. Arrays are float64, and NaN propagates.
NumPy warns about overflow and invalid values, so callers that expect them use `np.errstate`.
"""

import math
from collections.abc import Sequence

import numpy as np

from zarathustra.exact.grids import Array, Namespace

INTEGERS = 1.5 * 2.0**52  # adding this rounds to an integer, held in the sum's low bits; subtract it to get a float
INTEGER_BITS = 0x4338 << 48  # the bits of INTEGERS
EXPONENT = 52  # bit position of a float64's exponent
ONE = 1023 << EXPONENT  # the bits of 1.0
SPLITTER = 2.0**27 + 1
HALF_ROOT = 0x3FE6A09E667F3BCD  # the bits of √½

# Constants split into parts. The leading parts have so few bits that small multiples of them are exact.
LOG_2 = (0xB17217F8 * 2.0**-32, -0x1718432A1B0E26 * 2.0**-87)
LOG_2_E = 1 / (LOG_2[0] + LOG_2[1])
HALF_PI = (0x3243F6B * 2.0**-25, -0x3BBD2E8 * 2.0**-52, 0x11A62633145C07 * 2.0**-106)
MAX_ANGLE = 2.0**27

# Taylor coefficients, highest power first. The truncation error is below half a unit in the last place.
EXP_SERIES = [1 / math.factorial(n) for n in range(13, 0, -1)]  # (exp(x) - 1) / x up to ½ log 2
SIN_SERIES = [(-1) ** n / math.factorial(2 * n + 1) for n in range(8, -1, -1)]  # sin(x) / x over x², up to ¼ π
COS_SERIES = [(-1) ** n / math.factorial(2 * n) for n in range(9, -1, -1)]
LOG_SERIES = [1 / (2 * n + 1) for n in range(11, -1, -1)]  # artanh(z) / z over z², up to log √2
ERF_SERIES = [2**n / math.prod(range(1, 2 * n + 2, 2)) for n in range(120, -1, -1)]
ERF_IS_ONE = 6.0  # erf rounds to 1 from this value on


def sqrt(xp: Namespace, x: Array) -> Array:
    """Return the correctly rounded square root of positive numbers up to 2⁹⁰⁰. PyTorch's can be one bit off."""
    if xp is np:
        return xp.sqrt(x)
    is_tiny = x < 2.0**-900  # scaled up, or the correction below would underflow
    x = xp.where(is_tiny, x * 2.0**200, x)
    root = xp.sqrt(x)
    square = root * root
    high = root * SPLITTER
    high = high - (high - root)  # the upper half of the bits: products of halves are exact
    low = root - high
    missing = (high * high - square) + 2 * high * low + low * low
    root = root + (x - square - missing) / (2 * root)
    return xp.where(is_tiny, root * 2.0**-100, root)


def exp(xp: Namespace, x: Array) -> Array:
    """Return eˣ: infinity above 709.78, zero below -745.13."""
    power, rest = _split_exponent(xp, xp.clip(x, -746.0, 710.0))
    half = power >> 1  # scale in two steps: 2¹⁰²⁴ overflows, and a subnormal result must be rounded only once
    return (1 + _expm1(rest)) * _power_of_two(xp, half) * _power_of_two(xp, power - half)


def log(xp: Namespace, x: Array) -> Array:
    """Return the natural logarithm: -infinity for zero, NaN for negative numbers."""
    is_denormal = x < 2.0**-1022
    bits = xp.where(is_denormal, x * 2.0**54, x).view(xp.int64)
    power = (bits - HALF_ROOT) >> EXPONENT
    rest = (bits - (power << EXPONENT)).view(xp.float64)  # from √½ to √2
    power = xp.astype(xp.where(is_denormal, power - 54, power), xp.float64)

    ratio = (rest - 1) / (rest + 1)
    value = power * LOG_2[0] + (2 * ratio * sum_series(ratio * ratio, LOG_SERIES) + power * LOG_2[1])
    beyond = xp.where(x == 0, -math.inf, xp.where(x < 0, math.nan, x))
    return xp.where((x > 0) & (x < math.inf), value, beyond)


def sin(xp: Namespace, x: Array) -> Array:
    """Return the sine of angles within ±2²⁷, and NaN outside that range."""
    return _phase_shifted_sin(xp, x, 0)


def cos(xp: Namespace, x: Array) -> Array:
    """Return the cosine of angles within ±2²⁷, and NaN outside that range."""
    return _phase_shifted_sin(xp, x, 1)


def tanh(xp: Namespace, x: Array) -> Array:
    power, rest = _split_exponent(xp, xp.clip(2 * x, -40.0, 40.0))
    scale = _power_of_two(xp, power)
    grown = scale * _expm1(rest) + (scale - 1)  # exp(2x) - 1, at full precision near zero
    return grown / (grown + 2)


def sigmoid(xp: Namespace, x: Array) -> Array:
    """Return 1 / (1 + e⁻ˣ)."""
    small = exp(xp, -xp.abs(x))
    return xp.where(x < 0, small, 1.0) / (1 + small)


def erf(xp: Namespace, x: Array) -> Array:
    """Return the error function: 2/√π times the integral of exp(-t²) from 0 to x."""
    x = xp.clip(x, -ERF_IS_ONE, ERF_IS_ONE)
    square = x * x
    return xp.clip(2 / math.sqrt(math.pi) * x * exp(xp, -square) * sum_series(square, ERF_SERIES), -1.0, 1.0)


def sum_series(x: Array, factors: Sequence[float]) -> Array:
    """Evaluate a polynomial by Horner's method. `factors` are its coefficients, highest power first."""
    total = x * factors[0]
    total += factors[1]
    for factor in factors[2:]:
        total *= x
        total += factor
    return total


def _split_exponent(xp: Namespace, x: Array) -> tuple[Array, Array]:
    """Range reduction: return the integer k and remainder r with x = k · log 2 + r and |r| ≤ ½ log 2."""
    power = x * LOG_2_E + INTEGERS
    count = power - INTEGERS
    return power.view(xp.int64) - INTEGER_BITS, x - count * LOG_2[0] - count * LOG_2[1]


def _expm1(x: Array) -> Array:
    return x * sum_series(x, EXP_SERIES)


def _power_of_two(xp: Namespace, power: Array) -> Array:
    """Return 2ᵏ for each integer k from -1022 to 1023."""
    return ((power << EXPONENT) + ONE).view(xp.float64)


def _phase_shifted_sin(xp: Namespace, x: Array, quarters: int) -> Array:
    """Return sin(x + quarters · π/2)."""
    x = xp.where(xp.abs(x) <= MAX_ANGLE, x, math.nan)
    turns = x * (2 / math.pi) + INTEGERS
    count = turns - INTEGERS
    rest = x - count * HALF_PI[0] - count * HALF_PI[1] - count * HALF_PI[2]
    square = rest * rest
    quarter = turns.view(xp.int64) + quarters  # the low two bits give the quadrant
    value = xp.where(quarter & 1 == 1, sum_series(square, COS_SERIES), rest * sum_series(square, SIN_SERIES))
    return xp.where(quarter & 2 == 2, -value, value)
