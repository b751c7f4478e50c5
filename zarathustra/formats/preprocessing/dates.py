"""Dates as model inputs: whole days since DATE_ORIGIN, and whole seconds since midnight. float32 holds both exactly."""

from collections.abc import Sequence
from typing import Final

import numpy as np

from zarathustra.formats.preprocessing.schema import DATE_ORIGIN, Array, RawColumn

DAY_SECONDS: Final = 86_400
ROUNDING: Final = 5e-4  # seconds; more than the error of a time that float64 holds as a fraction of a day
MAX_DAYS: Final = 2**22  # beyond the year 9999; a hostile data set could otherwise overflow a timestamp


def split_dates(days: Array) -> tuple[Array, Array]:
    """Split fractional days since DATE_ORIGIN into whole days and whole seconds since midnight. NaN stays NaN."""
    with np.errstate(invalid="ignore", over="ignore"):
        seconds = np.floor(days * DAY_SECONDS + ROUNDING)
        day = np.floor(seconds / DAY_SECONDS)
        return day, seconds - day * DAY_SECONDS


def join_dates(day: Array, second: Array | None = None) -> Array:
    """Convert the input elements of a date to `datetime64[us]`. It is NaT if either element is missing or absurd."""
    second = np.zeros(len(day)) if second is None else second
    is_known = (np.abs(day) <= MAX_DAYS) & (np.abs(second) <= DAY_SECONDS)
    days, seconds = (np.floor(np.where(is_known, one, 0)).astype(np.int64) for one in (day, second))
    moments = np.datetime64(DATE_ORIGIN, "us") + (days * DAY_SECONDS + seconds).astype("timedelta64[s]")
    return np.where(is_known, moments, np.datetime64("NaT", "us"))


def locate_dates(columns: Sequence[RawColumn]) -> dict[int, int | None]:
    """Map the position of each date's day to that of its second, or to None if the column has no times of day."""
    seconds = {position for position, column in enumerate(columns) if column.part == "second"}
    days = (position for position, column in enumerate(columns) if column.part == "day")
    return {position: position + 1 if position + 1 in seconds else None for position in days}
