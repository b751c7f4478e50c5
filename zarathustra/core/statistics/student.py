"""Quantiles of Student's t distribution, with identical digits on every machine.

The code uses `decimal`, which specifies +, −, ×, ÷ and √ to the last digit, unlike a platform's math library.
"""

from decimal import ROUND_HALF_EVEN, Context, Decimal
from functools import lru_cache

PRECISION = 80  # digits; at the smallest level 1 − cdf loses up to 26 of them
# Every other context field is fixed too: a caller's precision or rounding must not change the result.
ARITHMETIC = Context(prec=PRECISION, rounding=ROUND_HALF_EVEN, Emin=-999_999, Emax=999_999, capitals=1, clamp=0)
PI = Decimal("3.14159265358979323846264338327950288419716939937510582097494459230781640628620899862803482534211706798")

BISECTIONS = 16
CHORDS = 6  # each secant step adds at least three digits, giving 25 correct digits where 15 are needed


@lru_cache(maxsize=256)
def compute_student_quantile(degrees: int, level: Decimal) -> Decimal:
    """Return t with P(T > t) = level < 1/2, rounded up, so that a lower bound is never too high.

    The caller must make `ARITHMETIC` the active `decimal` context.
    """
    low, high = Decimal(0), Decimal(1)
    while _compute_upper_tail(degrees, high) > level:
        low, high = high, high * 2
    for _ in range(BISECTIONS):
        middle = (low + high) / 2
        if _compute_upper_tail(degrees, middle) > level:
            low = middle
        else:
            high = middle

    # The tail is convex, so a chord from `low` meets the level at or above the quantile, and closer to it than `high`.
    low_tail, high_tail = (_compute_upper_tail(degrees, end) for end in (low, high))
    for _ in range(CHORDS):
        high = low + (high - low) * (low_tail - level) / (low_tail - high_tail)
        high_tail = _compute_upper_tail(degrees, high)
    return high


def _compute_upper_tail(degrees: int, t: Decimal) -> Decimal:
    """Return P(T > t) for t > 0 and integer degrees of freedom, as a finite sum without special functions."""
    square = t * t
    sine = t / (degrees + square).sqrt()
    cosine_squared = degrees / (degrees + square)
    if degrees % 2 == 0:
        return (1 - sine * _sum_powers(cosine_squared, degrees // 2, first=1)) / 2

    within = _compute_arctangent(t / Decimal(degrees).sqrt())
    if degrees > 1:
        within += sine * cosine_squared.sqrt() * _sum_powers(cosine_squared, (degrees - 1) // 2, first=2)
    return Decimal(1) / 2 - within / PI


def _sum_powers(base: Decimal, count: int, *, first: int) -> Decimal:
    """Sum the finite series in Student's t CDF: 1 + (f/(f+1))·b + (f(f+2)/((f+1)(f+3)))·b² + …

    The series has `count` terms, and f = `first`.
    """
    total = term = Decimal(1)
    for step in range(count - 1):
        numerator = first + 2 * step
        term = term * base * numerator / (numerator + 1)
        total += term
    return total


def _compute_arctangent(x: Decimal) -> Decimal:
    """Return atan of x ≥ 0: halve the angle until the series converges fast, then multiply back."""
    halvings = 0
    while x > Decimal("0.05"):
        x = x / (1 + (1 + x * x).sqrt())
        halvings += 1

    square, power, total, odd = x * x, x, x, 1
    while abs(power) > Decimal(10) ** -(PRECISION + 5):
        power, odd = -power * square, odd + 2
        total += power / odd
    return total * (1 << halvings)
