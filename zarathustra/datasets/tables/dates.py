"""Parses dates and times in text cells. A cell must match completely."""

import re
from collections.abc import Sequence
from datetime import date
from functools import lru_cache
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from zarathustra.datasets.tables.table import Avoidable, Cell

EPOCH: Final = date(2000, 1, 1)
DAY: Final = 86_400  # seconds
YMD, DMY, MDY = "ymd", "dmy", "mdy"
_MONTH_NAMES: Final = "january february march april may june july august september october november december"
_MONTHS: Final = {
    spelling: str(number) for number, name in enumerate(_MONTH_NAMES.split(), start=1) for spelling in (name, name[:3])
} | {"sept": "9"}
_CLOCK: Final = r"([0-9]{1,3})(?::([0-5][0-9])(?::([0-5][0-9](?:[.,][0-9]+)?))?|(?= ?[ap]))(?: ?([ap])\.?m\.?)?"
_ZONE: Final = r" ?(?:z|utc|gmt)?(?:([-+])([01]?[0-9])(?::?([0-5][0-9]))?)?(?: utc)?"
_TIME: Final = re.compile(_CLOCK, re.IGNORECASE)
_MOMENT: Final = re.compile(rf"(.{{6,40}}?)(?:(?:t|,? (?:at )?){_CLOCK}{_ZONE})?")
_WEEKDAY: Final = re.compile(r"^(?:mon|tues?|wed(?:nes)?|thu(?:rs)?|fri|sat(?:ur)?|sun)(?:day)?\.?,? ")
_NUMERIC: Final = re.compile(r"([0-9]{1,4})([-/.]|\. )([0-9]{1,2})\2([0-9]{1,4})")
_DAY_OF_MONTH: Final = r"(?P<d>[0-9]{1,2})(?:st|nd|rd|th)?"
_SPELLED_OUT: Final = tuple(
    re.compile(pattern)
    for pattern in (
        rf"{_DAY_OF_MONTH}[-./ ]*(?P<m>[a-z]+)[-./, ]*(?P<y>[0-9]{{2}}|[0-9]{{4}})",
        rf"(?P<m>[a-z]+)[-./ ]+{_DAY_OF_MONTH}[-/, ]+(?P<y>[0-9]{{2}}|[0-9]{{4}})",
        r"(?P<m>[a-z]+)[-./, ]+(?P<y>[0-9]{4})",
        rf"(?P<y>[0-9]{{4}})[-./ ](?P<m>[a-z]+)(?:[-./ ]{_DAY_OF_MONTH})?",
        r"(?P<y>(?:19|20)[0-9]{2})[-/](?P<m>0[1-9]|1[0-2])",
        r"(?P<m>0?[1-9]|1[0-2])/(?P<y>(?:19|20)[0-9]{2})",
        r"(?P<y>(?:19|20)[0-9]{2})(?P<m>[0-9]{2})(?P<d>[0-9]{2})",
        r"(?P<y>[0-9]{4})年(?P<m>[0-9]{1,2})月(?P<d>[0-9]{1,2})日",
    )
)


class _DateFields(NamedTuple):
    """A date's three numbers as written, and the field orders, such as day-month-year, that its notation allows."""

    fields: tuple[int, int, int]
    orders: tuple[str, ...]


def is_date(text: str) -> bool:
    """Return whether a cell is an existing date, with or without a time, in any order of its fields."""
    found = _parse_date_and_time(text)
    return found is not None and any(_count_days(found[0], order) is not None for order in found[0].orders)


def parse_clock(text: str) -> float | None:
    """Return a time such as "14:05" or "2:05:30 PM" in seconds, or None."""
    found = _TIME.fullmatch(text)
    return None if found is None else _count_seconds(*found.groups())


def require_dates(name: str, cells: Sequence[Cell], default: str | None = None) -> tuple[NDArray[np.float64], str]:
    """Parse a column of dates as days since `EPOCH` in UTC, with NaN for empty cells. Also return the field order.

    The order, such as day-month-year, is the one that fits all cells. If several fit, `default` decides. Raises
    Invalid(BAD_DATA) with the line of a cell that is not a date or is ambiguous.
    """
    moments = [_parse_date_and_time(text) for _, text in cells]
    days: dict[_DateFields, Cell] = {}
    for cell, moment in zip(cells, moments, strict=True):
        if moment is not None:
            days.setdefault(moment[0], cell)
        elif cell[1]:
            raise _bad_date_error(name, cell, "is not a date")
    order = _find_field_order(name, days, default)
    counts = {day: _count_days(day, order) or 0 for day in days}
    return np.array([np.nan if one is None else counts[one[0]] + one[1] / DAY for one in moments], np.float64), order


def _find_field_order(name: str, days: dict[_DateFields, Cell], default: str | None) -> str:
    orders = [YMD, DMY, MDY]
    for day, cell in days.items():
        orders = [order for order in orders if _count_days(day, order) is not None]
        if not orders:
            raise _bad_date_error(name, cell, "is not a date in the order of the other cells")
    if default in orders:
        return default
    # Most dates like 15/03/24 also fit year/month/day. A first field that takes nearly all values up to 31 is the day.
    firsts, lasts = ({day.fields[end] for day in days if len(day.orders) > 1} for end in (0, 2))
    if orders == [YMD, DMY] and len(firsts) >= 28 > len(lasts):
        return DMY
    for day, cell in days.items():
        if len({_count_days(day, order) for order in orders}) > 1:
            raise _bad_date_error(name, cell, "has two meanings")
    return orders[0]


def _bad_date_error(name: str, cell: Cell, why: str) -> Exception:
    return Avoidable(
        f"line {cell[0]}: {cell[1][:40]!r} {why}: write dates as 2024-02-01",
        f", or leave {name!r} out with `drop` (--drop)",
    )


def _parse_date_and_time(text: str) -> tuple[_DateFields, float] | None:
    """Return a cell's date, and the seconds since that date began in UTC."""
    found = _MOMENT.fullmatch(text.lower())
    if found is None or (day := _parse_day(found[1])) is None:
        return None
    seconds = _count_seconds(*found.group(2, 3, 4, 5)) if found[2] else 0.0
    if seconds is None or seconds > DAY:
        return None
    offset = int(found[7] or 0) * 3600 + int(found[8] or 0) * 60
    return day, seconds + (offset if found[6] == "-" else -offset)


@lru_cache(maxsize=1 << 16)  # a million timestamps have only a few thousand dates
def _parse_day(text: str) -> _DateFields | None:
    text = _WEEKDAY.sub("", text)
    if found := _NUMERIC.fullmatch(text):
        orders = _list_field_orders(found[1], found[3], found[4], is_dotted="." in found[2])
        return _DateFields((int(found[1]), int(found[3]), int(found[4])), orders) if orders else None
    for pattern in _SPELLED_OUT:
        if (found := pattern.fullmatch(text)) and (month := _MONTHS.get(found["m"], found["m"])).isdigit():
            return _DateFields((int(found["y"]), int(month), int(found.groupdict().get("d") or 1)), (YMD,))
    return None


def _list_field_orders(first: str, middle: str, last: str, *, is_dotted: bool) -> tuple[str, ...]:
    """Return the field orders that the fields' lengths allow. A version number such as "1.2.30" allows none."""
    if len(first) > 2:
        return (YMD,) if len(first) == 4 and len(last) <= 2 else ()
    if len(last) == 4:
        return (DMY,) if is_dotted and int(middle) <= 12 else (DMY, MDY)
    if is_dotted:
        return (YMD, DMY) if len(first) == len(middle) == len(last) == 2 else ()
    return ((YMD,) if len(first) == 2 else ()) + (DMY, MDY) if len(last) == 2 else ()


def _count_days(day: _DateFields, order: str) -> int | None:
    """Convert a date to days since `EPOCH`, or None if it does not exist. `order` applies only if it is ambiguous."""
    order = day.orders[0] if len(day.orders) == 1 else order
    if order not in day.orders:
        return None
    year, month, day_of_month = (day.fields[order.index(letter)] for letter in YMD)
    if year < 100:
        year += 1900 if year > 68 else 2000  # as POSIX reads two digits
    try:
        return (date(year, month, day_of_month) - EPOCH).days
    except ValueError:
        return None


def _count_seconds(hours: str, minutes: str | None, seconds: str | None, half: str | None) -> float | None:
    hour = int(hours)
    if half:
        if hour > 12:
            return None
        hour = hour % 12 + (12 if half in "pP" else 0)
    return hour * 3600 + int(minutes or 0) * 60 + float((seconds or "0").replace(",", "."))
