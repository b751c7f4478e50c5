"""Infers the floating-point precision in which a tree model saw the project's float32 data during training.

A row often lies exactly on a split's threshold: XGBoost splits at data values, and other libraries at midpoints, which
later rows can hit. The branch that such a row takes depends on the last bit, so the conversion must read numbers as
training did.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array

DIGITS: Final = 6  # every decimal number of this length survives a round trip through float32
LARGEST: Final = np.finfo(np.float32).max

Reading = Callable[[Array], Array]


def read_as_float32(x: Array) -> Array:
    return x


def read_as_float64(x: Array) -> Array:
    return x.astype(np.float64)


def read_as_decimal(x: Array) -> Array:
    """Recover the float64 that a CSV file most likely held for a float32 value: 0.23, not 0.2300000042.

    If the original had too many digits to recover, this returns the largest float64 that rounds to the value, because
    XGBoost sends a row that is exactly on a threshold to the right.
    """
    wide, short = x.astype(np.float64), round_to_digits(x)
    with np.errstate(all="ignore"):
        largest = wide + 0.499 * (np.nextafter(x, np.float32(np.inf)) - wide)
        return np.where(wide == np.round(wide), wide, np.where(short.astype(np.float32) == x, short, largest))


def round_to_digits(x: Array) -> Array:
    """Round each number to DIGITS significant decimal digits."""
    wide = x.astype(np.float64)
    with np.errstate(all="ignore"):
        scale = 10.0 ** np.clip(DIGITS - 1 - np.floor(np.log10(np.abs(wide))), 0, 22)  # larger powers are inexact
        return np.asarray(np.round(wide * scale) / scale)


READINGS: Final[tuple[Reading, ...]] = (read_as_float32, read_as_float64, read_as_decimal)


@dataclass
class Evidence:
    """Statistics on a tree model's thresholds, used to infer the floating-point precision of its training data.

    `short` and `attained` have one count for each candidate precision in READINGS. `short` counts the thresholds that
    equal a decimal number with few digits at that precision.

    Some libraries split exactly at values of the training data, and `at_values` is the number of such thresholds.
    `attained` counts how many of those equal some float32 number read at that precision.
    """

    total: int = 0
    at_values: int = 0
    short: Array = field(default_factory=lambda: np.zeros(len(READINGS)))
    attained: Array = field(default_factory=lambda: np.zeros(len(READINGS)))

    def infer_precision(self, default: Reading = read_as_float64) -> Reading:
        if not self.total:  # by default, a model without trees is checked against its most precise predictions
            return default
        if self.short.max() > self.total / 4 or not self.at_values:
            return READINGS[self.short.argmax()]
        # The data has many digits. If it was float32, nearly every threshold is attained.
        return READINGS[self.attained.argmax()] if self.attained.max() >= 0.95 * self.at_values else read_as_decimal


def floor_to_float32(thresholds: Array) -> Array:
    """Return the largest finite float32 that does not exceed each threshold, or else the lowest one."""
    bounded = np.clip(thresholds, -LARGEST, LARGEST)
    nearest = bounded.astype(np.float32)
    return np.where(nearest > bounded, np.nextafter(nearest, -LARGEST), nearest)


def find_last(is_beyond: Callable[[Array], Array], count: int, *, near: Array | None = None) -> Array:
    """Return, for each of `count` monotone conditions, the largest float32 for which it is false. Uses bisection.

    A guess `near` saves most steps if it is right up to rounding.
    """
    top = int(LARGEST.view(np.int32))
    low, high = np.full(count, -top), np.full(count, top + 1)
    if near is not None:
        bits = np.clip(near, -LARGEST, LARGEST).astype(np.float32).view(np.int32).astype(np.int64)
        below, above = (np.clip(np.sign(bits) * (bits & 0x7FFFFFFF) + step, -top, top) for step in (-1, 1))
        low = np.where(is_beyond(_from_ordinal(below)), low, below)
        high = np.where(is_beyond(_from_ordinal(above)), above, high)
    while (high - low > 1).any():
        middle = (low + high) // 2
        beyond = is_beyond(_from_ordinal(middle))
        low, high = np.where(beyond, low, middle), np.where(beyond, middle, high)
    return _from_ordinal(low)


def _from_ordinal(ordinals: Array) -> Array:
    """Map integers to float32 numbers in ascending order, with 0 mapping to 0.0, for bisecting over all floats."""
    return np.asarray(np.copysign(np.abs(ordinals).astype(np.int32).view(np.float32), ordinals), np.float32)
