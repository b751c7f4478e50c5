"""Calendar arithmetic on symbolic graph tensors: the year, month, weekday and other parts of a date.

A date arrives as whole days since 2000-01-01 and whole seconds since midnight. Every intermediate result is an integer
that float32 holds, so the parts are exact for the years 1 to 9999, with ops that every operator has.
"""

from collections.abc import Callable, Mapping
from typing import Final

import numpy as np

from zarathustra.converters.graph.arithmetic import add, affine, clip, elementwise, multiply, subtract
from zarathustra.converters.graph.builder import Value
from zarathustra.converters.graph.shaping import lookup

ERA_DAYS: Final = 146_097  # the calendar repeats after 400 years
CENTURY_DAYS: Final = 36_524
FOUR_YEARS_DAYS: Final = 1_461
FIRST_MARCH: Final = 60  # 2000-03-01
FIRST_WEEKDAY: Final = 5  # 2000-01-01 was a Saturday, and Monday is 0
TYPICAL_DAYS: Final = range(38_351, 48_578)  # the years 2105 to 2132, which have all 28 calendars

# A year that starts in March ends with the leap day, so its nth day is always the same day of the same month.
_DAYS: Final = np.arange("2003-03-01", "2004-03-01", dtype="datetime64[D]")
_MONTHS: Final = _DAYS.astype("datetime64[M]").astype(np.int64) % 12 + 1
_DAYS_OF_MONTH: Final = (_DAYS - _DAYS.astype("datetime64[M]")).astype(np.int64) + 1
_COMMON_DAYS_OF_YEAR: Final = (_DAYS - _DAYS.astype("datetime64[Y]")).astype(np.int64) + 1
_COMMON_MONTH_LENGTHS: Final = np.array([31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31])[_MONTHS - 1]
_LEAP_YEARS: Final = [year for year in range(0, 400, 4) if year not in (100, 200, 300)]


def extract_date_part(part: str, day: Value, second: Value | None = None) -> Value:
    """Return one of DATE_PARTS, as pandas' `.dt` computes it. Without `second`, the time is midnight."""
    # This is NaN if either element is missing, as in `join_dates`. A lookup would lose a NaN.
    zero = clip(day if second is None else add(day, second), 0, 0)
    if part in _CLOCK_PARTS:
        return zero if second is None else add(_CLOCK_PARTS[part](second), zero)
    return add(_CALENDAR_PARTS[part](day), zero)


def count_days(year: Value, month: Value, day: Value | float) -> Value:
    """Return the days since 2000-01-01 of a date. A month beyond 1 to 12 belongs to another year."""
    months = add(affine(year, 12, -2000 * 12), affine(month, shift=-3))  # since March 2000
    years = floor_divide(months, 12)
    leap_days = add(subtract(floor_divide(years, 4), floor_divide(years, 100)), floor_divide(years, 400))
    in_year = lookup(remainder(months, 12), np.arange(12), np.flatnonzero(_DAYS_OF_MONTH == 1))
    return add(add(affine(years, 365, FIRST_MARCH - 1), leap_days), add(in_year, day))


def to_typical_day(day: Value) -> Value:
    """Return the day among TYPICAL_DAYS that has the same calendar from the year before to the year after."""
    starts = (np.arange("1999", "2402", dtype="datetime64[Y]") - np.datetime64("2000-01-01")).astype(np.int64)
    calendars = [(starts[year + 1] % 7, *np.diff(starts[year : year + 4])) for year in range(400)]
    typical = {
        calendar: start
        for calendar, start in zip(calendars, starts[1:].tolist(), strict=False)
        if start in TYPICAL_DAYS
    }
    eves = lookup(remainder(_extract_year(day), 400), np.arange(400), [typical[one] - 1 for one in calendars])
    return add(eves, extract_date_part("day_of_year", day))


def floor_divide(x: Value, divisor: int) -> Value:
    """Return x // divisor. It is exact for whole numbers below 2^22 in size."""
    # The shift keeps every quotient at least 1 / (2 · divisor) away from a tie, which is more than the rounding error.
    return elementwise("Round", affine(affine(x, shift=(1 - divisor) / 2), 1 / divisor))


def remainder(x: Value, divisor: int) -> Value:
    """Return x % divisor. It is exact for whole numbers below 2^22 in size."""
    return subtract(x, affine(floor_divide(x, divisor), divisor))


def _split_march_year(day: Value) -> tuple[Value, Value]:
    """Return the year in which the latest 1 March fell, and the days since then."""
    days = affine(day, shift=-FIRST_MARCH)
    era, in_era = floor_divide(days, ERA_DAYS), remainder(days, ERA_DAYS)
    century = floor_divide(affine(in_era, 4, 3), ERA_DAYS)
    in_century = subtract(in_era, affine(century, CENTURY_DAYS))
    year = floor_divide(affine(in_century, 4, 3), FOUR_YEARS_DAYS)
    in_year = subtract(in_century, floor_divide(affine(year, FOUR_YEARS_DAYS), 4))
    return add(add(affine(era, 400, 2000), affine(century, 100)), year), in_year


def _look_up(day: Value, table: np.typing.ArrayLike) -> Value:
    """Return the entry of a table that has one for each day from 1 March to 29 February."""
    return lookup(_split_march_year(day)[1], np.arange(len(_DAYS)), table)


def _extract_year(day: Value) -> Value:
    return add(_split_march_year(day)[0], _look_up(day, _MONTHS <= 2))


def _is_leap_year(day: Value) -> Value:
    return lookup(remainder(_extract_year(day), 400), _LEAP_YEARS, np.ones(len(_LEAP_YEARS)))


def _extract_day_of_year(day: Value) -> Value:
    return add(_look_up(day, _COMMON_DAYS_OF_YEAR), multiply(_is_leap_year(day), _look_up(day, _MONTHS > 2)))


def _count_days_in_month(day: Value) -> Value:
    return add(_look_up(day, _COMMON_MONTH_LENGTHS), multiply(_is_leap_year(day), _look_up(day, _MONTHS == 2)))


def _extract_weekday(day: Value) -> Value:
    return remainder(affine(day, shift=FIRST_WEEKDAY), 7)


def _extract_iso_week(day: Value) -> Value:
    thursday = affine(subtract(day, _extract_weekday(day)), shift=3)  # a week belongs to the year of its Thursday
    return floor_divide(affine(_extract_day_of_year(thursday), shift=6), 7)


_CALENDAR_PARTS: Final[Mapping[str, Callable[[Value], Value]]] = {
    "year": _extract_year,
    "quarter": lambda day: _look_up(day, (_MONTHS + 2) // 3),
    "month": lambda day: _look_up(day, _MONTHS),
    "day": lambda day: _look_up(day, _DAYS_OF_MONTH),
    "day_of_week": _extract_weekday,
    "day_of_year": _extract_day_of_year,
    "week": _extract_iso_week,
    "days_in_month": _count_days_in_month,
    "is_leap_year": _is_leap_year,
}
_CLOCK_PARTS: Final[Mapping[str, Callable[[Value], Value]]] = {
    "hour": lambda second: floor_divide(second, 3_600),
    "minute": lambda second: remainder(floor_divide(second, 60), 60),
    "second": lambda second: remainder(second, 60),
}
DATE_PARTS: Final = (*_CALENDAR_PARTS, *_CLOCK_PARTS)
