"""Recognizes dates that are written as numbers: 20240115, 202401151430, 20240115143005, and Unix times."""

import re
from typing import Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.datasets.tables.dates import DAY, EPOCH, YMD
from zarathustra.datasets.tables.table import refuse
from zarathustra.formats.preprocessing import UNIX

NO_DATE: Final = 0  # how databases write a missing date in such a column
USUAL_DAYS: Final = (-36_524, 36_525)  # the years 1900 to 2099
USUAL_UNIX_DAYS: Final = (-3_652, 14_610)  # the years 1990 to 2039
UNIX_ORIGIN: Final = np.datetime64(EPOCH, "s").astype(np.int64)
# Any large number could be a Unix time, so the column's name must suggest it.
_TIME_NAME: Final = re.compile(r"(?i)time|date|epoch|unix|(^|[_ ])(at|ts)$|(?-i:[a-z]At$)")

Numbers = NDArray[np.float64]


def find_numeric_dates(name: str, values: Numbers, *, is_time: bool) -> tuple[Numbers, str] | None:
    """Return a numeric column as days since `EPOCH` with its notation, or None unless all its values are dates.

    `is_time` means that the column is known to hold times.
    """
    known = values[~np.isnan(values) & (values != NO_DATE)]
    if not len(known) or known.min() < 1e7:
        return None
    days = _convert_digits(known)
    if not np.isnan(days).any() and USUAL_DAYS[0] <= np.median(days) < USUAL_DAYS[1]:
        return _convert_digits(values), YMD
    days = _convert_unix_times(known)
    if (is_time or _TIME_NAME.search(name)) and USUAL_UNIX_DAYS[0] <= days.min() <= days.max() < USUAL_UNIX_DAYS[1]:
        return _convert_unix_times(values), UNIX
    return None


def require_numeric_dates(name: str, values: Numbers, lines: NDArray[np.int64], order: str | None) -> Numbers:
    """Convert numbers to days since `EPOCH`, in the notation `order` that the column had in training.

    Raises Invalid(BAD_DATA) with the line of a number that is not a date.
    """
    days = _convert_unix_times(values) if order == UNIX else _convert_digits(values)
    if (is_wrong := np.isnan(days) & np.isfinite(values) & (values != NO_DATE)).any():
        row = int(is_wrong.argmax())
        raise refuse(
            f"line {lines[row]}: {name!r} must hold dates, but has {values[row]:.15g}: write dates as 2024-02-01"
        )
    return days


def _convert_digits(values: Numbers) -> Numbers:
    """Convert numbers of the form YYYYMMDD, YYYYMMDDhhmm or YYYYMMDDhhmmss to days. Any other number becomes NaN."""
    padding = np.select([(10 ** (n - 1) <= values) & (values < 10**n) for n in (8, 12, 14)], [10**6, 100, 1], 0)
    digits = np.where((padding > 0) & (values == np.rint(values)), values, 0).astype(np.int64) * padding
    month, day, hour, minute, second = (digits // 10**power % 100 for power in (8, 6, 4, 2, 0))
    months = ((digits // 10**10 - 1970) * 12 + month - 1).astype("datetime64[M]")
    dates = months.astype("datetime64[D]") + (day - 1).astype("timedelta64[D]")
    is_date = (month >= 1) & (month <= 12) & (dates.astype("datetime64[M]") == months)
    days = (dates - np.datetime64(EPOCH)).astype(np.int64) + (hour * 3_600 + minute * 60 + second) / DAY
    return np.where(is_date & (hour < 24) & (minute < 60) & (second < 60), days, np.nan)


def _convert_unix_times(values: Numbers) -> Numbers:
    """Convert Unix times to days. Their size tells whether they count seconds, milli-, micro- or nanoseconds."""
    per_second = np.select([np.abs(values) < limit for limit in (1e11, 1e14, 1e17)], [1, 1e3, 1e6], 1e9)
    return np.where(values == NO_DATE, np.nan, (values / per_second - UNIX_ORIGIN) / DAY)
