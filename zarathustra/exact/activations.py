"""Deterministic activation functions, accurate to 8 digits and three times as fast as those in `functions`.

Eight digits are enough, because the next matrix product rounds its inputs to 24 bits. As in the `functions` module, the
first argument is the array namespace, and arrays are float64.
"""

from zarathustra.exact.functions import EXPONENT, INTEGERS, LOG_2, LOG_2_E, ONE, sum_series
from zarathustra.exact.grids import Array, Namespace

MAX_EXPONENT = 40.0  # beyond this, a softmax or sigmoid output rounds to 0 or 1 on every grid
MAX_TANH = 20.0
# Minimax polynomial coefficients from the Remez algorithm, highest power first.
EXP2_SERIES = [  # 2ˣ within ±½, to 2 · 10⁻⁹
    0.00015345812161311629,
    0.0013399931177239738,
    0.009618488956331182,
    0.05550328777105325,
    0.24022646890645522,
    0.6931472057371958,
    1.0000000005541647,
]
EXPM1_SERIES = [  # (exp(2x) - 1) / x within ±¼ log 2, to 10⁻⁸
    0.08888878486755177,
    0.2678101940092612,
    0.6666741793736477,
    1.3333204975653674,
    1.9999999249918072,
    2.000000021255941,
]
# Rational approximation of (Φ(x) - ½) / x in x², giving Φ(x) to 10⁻⁸. Beyond ±5.7, Φ rounds to 0 or 1 on a grid of
# 2⁻²⁶.
MAX_DEVIATION = 5.7
PHI_ABOVE = [
    2.1580695982397466e-08,
    6.371398304486598e-06,
    0.00017923881896070125,
    0.004739897713955391,
    0.034927786137448846,
    0.3989422079081629,
]
PHI_BELOW = [
    1.1647628170324754e-06,
    7.670854950482032e-05,
    0.0019437011080819648,
    0.029252733578521047,
    0.25421647218751803,
    1.0,
]
FAST_GELU = (1.5957691216057308, 0.07135481627260025)  # √(8 / π), and 0.044715 times that
PHI_ANCHOR = 1.5 * 2.0**26


def exp(xp: Namespace, x: Array) -> Array:
    """Return eˣ, with x clipped to ±40."""
    return _exp2(xp, x, LOG_2_E)


def _exp2(xp: Namespace, x: Array, factor: float) -> Array:
    """Return 2 to the power of x · factor."""
    rest = xp.clip(x, -MAX_EXPONENT, MAX_EXPONENT)
    rest *= factor
    power = rest + INTEGERS
    rest -= power - INTEGERS
    bits = sum_series(rest, EXP2_SERIES).view(xp.int64)
    bits += power.view(xp.int64) << EXPONENT  # the low bits of `power` hold the integer; the rest are shifted out
    return bits.view(xp.float64)


def sigmoid(xp: Namespace, x: Array) -> Array:
    value = _exp2(xp, x, -LOG_2_E)
    value += 1
    return 1 / value


def silu(xp: Namespace, x: Array) -> Array:
    value = _exp2(xp, x, -LOG_2_E)
    value += 1
    return x / value


def tanh(xp: Namespace, x: Array) -> Array:
    rest = xp.clip(x, -MAX_TANH, MAX_TANH)
    power = rest * (2 * LOG_2_E)
    power += INTEGERS
    scale = (power.view(xp.int64) << EXPONENT) + ONE
    power -= INTEGERS
    power *= LOG_2[0] / 2 + LOG_2[1] / 2
    rest -= power  # x = k · ½ log 2 + rest

    grown = sum_series(rest, EXPM1_SERIES)
    grown *= rest
    scale = scale.view(xp.float64)
    grown *= scale
    scale -= 1
    grown += scale  # exp(2x) - 1, at full precision near zero
    return grown / (grown + 2)


def fast_gelu(xp: Namespace, x: Array) -> Array:
    """Return the tanh approximation of GELU, computed as x · sigmoid(√(8 / π) · (x + 0.044715 · x³))."""
    value = x * x
    value *= FAST_GELU[1]
    value += FAST_GELU[0]
    value *= x
    value = _exp2(xp, value, -LOG_2_E)
    value += 1
    return x / value


def gelu(xp: Namespace, x: Array) -> Array:
    """Return GELU: x · Φ(x), where Φ is the standard normal CDF."""
    near = xp.clip(x, -MAX_DEVIATION, MAX_DEVIATION)
    square = near * near
    near *= sum_series(square, PHI_ABOVE)
    near /= sum_series(square, PHI_BELOW)
    near += PHI_ANCHOR
    near -= PHI_ANCHOR - 0.5  # rounds to the grid and adds ½
    near *= x
    return near
