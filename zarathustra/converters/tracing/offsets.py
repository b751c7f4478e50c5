"""Adds pandas' calendar offsets to dates, such as `DateOffset(months=1)`, `MonthEnd` and `BDay`."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

import pandas as pd

from zarathustra.converters.graph.arithmetic import add, greater, where
from zarathustra.converters.graph.calendar import count_days, extract_date_part
from zarathustra.converters.tracing import dates, zones
from zarathustra.converters.tracing.choices import tabulate
from zarathustra.converters.tracing.errors import refuse_call
from zarathustra.converters.tracing.symbols import Moment, Series, compute

FIXED_UNITS: Final = {"weeks", "days", "hours", "minutes", "seconds"}


def is_calendar_offset(value: Any) -> bool:
    return isinstance(value, pd.offsets.BaseOffset) and not isinstance(value, pd.offsets.Tick)


def add_offset(moment: Moment, offset: Any) -> Moment:
    local = zones.to_local(moment)
    if isinstance(offset, pd.offsets.BusinessHour):
        raise refuse_call("BusinessHour")
    if type(offset) in (pd.DateOffset, pd.offsets.Day) and offset.kwds.keys() <= {"years", "months", *FIXED_UNITS}:
        units = {name: offset.n * count for name, count in (offset.kwds or {"days": 1}).items()}
        local = _add_months(local, 12 * units.pop("years", 0) + units.pop("months", 0))
        local = dates.shift(local, dates.to_moment(pd.Timedelta(**units or {"days": 0})), 1)
    else:
        has_holidays = bool(getattr(offset, "holidays", ())) or isinstance(offset, pd.offsets.Easter)
        local = move_days(local, lambda days: days + offset, needs_year=has_holidays or "year" in offset.kwds)
    return zones.localize(replace(local, second=0.0) if offset.normalize else local, moment.zone)


def _add_months(moment: Moment, months: int) -> Moment:
    if not months:
        return moment
    year, month, day = (extract_date_part(part, dates.get_parts(moment)[0]) for part in ("year", "month", "day"))
    moved, last = count_days(year, add(month, months), day), count_days(year, add(month, months + 1), 0)
    return replace(moment, day=where(greater(moved, last), last, moved))


def move_days(moment: Moment, move: Callable[[Series], Series], *, needs_year: bool = False) -> Moment:
    """Move dates as a function of a real Series moves their days. `needs_year` means that it reads the year."""
    days = dates.list_days(Moment(moment.day)) if needs_year else dates.list_typical_days(moment)
    distance = tabulate(lambda values: (move(values) - values).dt.days, days)
    if distance.values.abs().max() > 366 and not needs_year:  # beyond the years that a typical day stands for
        return move_days(moment, move, needs_year=True)
    return Moment(add(moment.day, compute(distance)[0]), moment.second)
