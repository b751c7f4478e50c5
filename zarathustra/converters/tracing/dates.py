"""Arithmetic on dates and time spans. Days and seconds stay apart, so that both remain exact in float32."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import timedelta
from functools import partial, reduce
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    clip,
    divide,
    elementwise,
    fill_nan,
    greater,
    subtract,
    to_value,
    where,
)
from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.calendar import TYPICAL_DAYS, count_days, to_typical_day
from zarathustra.converters.graph.elementary import absolute, floor
from zarathustra.converters.tabular.features import Feature, compute_features
from zarathustra.converters.tracing.choices import (
    MAX_COMBINATIONS,
    build_choice,
    build_constant,
    limit_to,
    single_out,
    split,
    tabulate,
)
from zarathustra.converters.tracing.errors import refuse
from zarathustra.converters.tracing.symbols import (
    ORIGIN,
    TRACE,
    Choice,
    Moment,
    Number,
    Series,
    compute,
    list_occurring,
    note_read,
    present_dates,
    to_floats,
)
from zarathustra.formats.preprocessing import join_dates

DAY: Final = 86_400  # seconds
FLOAT32: Final = np.dtype(np.float32)
MARGIN_DAYS: Final = 18_262  # `list_days` adds fifty years on each side
FIELDS: Final = {
    "year": (1000, 9999),
    "month": (1, 12),
    "day": (1, 31),
    "hour": (0, 23),
    "minute": (0, 59),
    "second": (0, 59),
}


def to_moment(operand: Any, *, is_span: bool = False, zone: Any = None) -> Moment:
    """Convert a column or a constant. `is_span` and `zone` say how to read a string or a missing value."""
    if isinstance(operand, Moment):
        return operand
    if isinstance(operand, Number):
        raise refuse("a number is used as a date", 'Convert it, as in `pd.to_timedelta(x, unit="D")`')
    if isinstance(operand, Choice):
        note_read(operand)
        is_span = operand.dtype.kind == "m"
        parts = _split_seconds((pd.to_timedelta if is_span else pd.to_datetime)(operand.values))
        day, second = (compute_features([operand.key.encode(part)]) for part in parts)
        return Moment(
            day, second if np.nan_to_num(parts[1]).any() else 0.0, is_span, zone=getattr(operand.dtype, "tz", None)
        )
    if isinstance(operand, pd.offsets.BaseOffset):
        operand = pd.Timedelta(operand)
    if isinstance(operand, str) and not is_span:
        operand = pd.Timestamp(operand, tz=zone)
    if pd.isna(operand):
        return Moment(np.nan, 0.0, is_span)
    is_span = isinstance(operand, timedelta | np.timedelta64) or (is_span and isinstance(operand, str))
    days, seconds = _split_seconds(pd.Series([pd.Timedelta(operand) if is_span else pd.Timestamp(operand)]))
    return Moment(float(days[0]), float(seconds[0]), is_span)


def _split_seconds(values: Series) -> tuple[Array, Array]:
    naive = values.dt.tz_convert(None) if getattr(values.dtype, "tz", None) else values
    spans = naive.dt.as_unit("us") - (ORIGIN if naive.dtype.kind == "M" else np.timedelta64(0, "us"))
    return np.divmod(spans.dt.total_seconds().to_numpy(np.float64), DAY)


def _add(a: Value | float, b: Value | float, sign: int) -> Value | float:
    if isinstance(a, Value) or isinstance(b, Value):
        return add(a, b) if sign > 0 else subtract(a, b)
    return a + sign * b


def shift(a: Moment, b: Moment, sign: int) -> Moment:
    """Return a + b, or a - b if `sign` is -1."""
    is_span = a.is_span == b.is_span
    day, second = _add(a.day, b.day, sign), _add(a.second, b.second, sign)
    return Moment(day, second, is_span) if b.second == 0 else carry(Moment(day, second, is_span))


def carry(moment: Moment) -> Moment:
    """Move whole days from the seconds to the days."""
    if not isinstance(moment.second, Value):
        days, second = divmod(moment.second, DAY)
        return replace(moment, day=_add(moment.day, days, 1), second=second)
    extra = floor(divide(moment.second, DAY))
    return replace(moment, day=add(moment.day, extra), second=subtract(moment.second, affine(extra, DAY)))


def get_parts(moment: Moment) -> tuple[Value, Value]:
    """Return the days and the seconds as graph values."""
    like = TRACE.get().columns.x
    return to_value(moment.day, like).reshape((1,)), to_value(moment.second, like).reshape((1,))


def compute_sign(span: Moment) -> Number:
    """Return a number that has the sign of a time span."""
    day, second = get_parts(span)
    return Number(Feature(day if span.second == 0 else add(day, clip(second, 0, 0.5)), 0, has_same_bits=True), FLOAT32)


def count_units(span: Moment, unit: Moment, *, is_whole: bool = False) -> Value:
    """Return span / unit, or with `is_whole`, span // unit."""
    day, second = get_parts(span)
    if isinstance(unit.day, Value) or isinstance(unit.second, Value):
        ratio = divide(count_units(span, Moment(0.0, 1.0)), count_units(unit, Moment(0.0, 1.0)))
        return floor(ratio) if is_whole else ratio
    length = unit.day * DAY + unit.second
    if length % DAY == 0:
        ratio = divide(day if is_whole or span.second == 0 else add(day, divide(second, DAY)), length / DAY)
        return floor(ratio) if is_whole else ratio
    days, rest = affine(day, DAY / length), divide(second, length)
    if is_whole:
        return add(days, floor(rest)) if DAY % length == 0 else floor(add(days, rest))
    return add(days, rest)


def scale_unit(count: Value, seconds: float) -> Moment:
    """Return a number of units of this length as a time span, in whole seconds."""
    if seconds >= DAY:
        count, seconds = affine(count, seconds / DAY), DAY
    days = floor(divide(count, DAY / seconds))
    return carry(Moment(days, floor(affine(subtract(count, affine(days, DAY / seconds)), seconds)), is_span=True))


def choose(condition: Value, a: Moment, b: Moment) -> Moment:
    second = 0.0 if a.second == b.second == 0 else where(condition, a.second, b.second)
    return replace(a, day=where(condition, a.day, b.day), second=second)


def single_out_moments(moment: Moment, wanted: Iterable[Any]) -> Choice:
    """Return a date or span as a choice between these values, NaT, and values that stand for all others."""
    parse = pd.to_timedelta if moment.is_span else partial(pd.to_datetime, utc=True, format="mixed")
    starts = pd.Series([getattr(one, "start_time", one) for one in wanted], dtype=object)
    parts = _split_seconds(parse(starts, errors="coerce"))
    day, second = get_parts(moment)
    last = np.nan_to_num(parts[0]).max(initial=0)
    days = single_out(Number(Feature(day, 0), FLOAT32), parts[0].tolist(), other=last + 366)  # in another period, too
    other = min(set(range(len(starts) + 1)) - set(parts[1].tolist()))
    seconds = single_out(Number(Feature(fill_nan(second), 0), FLOAT32), parts[1].tolist(), other=other)
    return _join_parts(moment, days) if moment.second == 0 else _join_parts(moment, days, seconds)


def _join_parts(like: Moment, *parts: Choice) -> Choice:
    return tabulate(lambda *columns: present_dates(like, join_dates(*map(to_floats, columns))), *parts)


def split_days(moment: Moment, edges: Iterable[Any]) -> Choice:
    """Return a date or span as a choice between each of these edges, a value in each gap beside them, and NaT."""
    days, seconds = _split_seconds(pd.Series(edges))
    if seconds.any():
        raise refuse("the edges of these bins must be whole days", "Use comparisons and `np.select`")
    sides = split(compute_sign(moment), days)
    return _join_parts(moment, sides, tabulate(lambda day: day % 1 > 0, sides))


def list_days(moment: Moment) -> Choice:
    """Return a date without a time as a choice between the days around those of the project's rows, and warn."""
    number = Number(Feature(get_parts(moment)[0], 0), FLOAT32)
    days = list_occurring(number)
    if moment.second != 0 or moment.is_span or not days.max() - days.min() < MAX_COMBINATIONS:
        raise refuse("this needs a table of all dates, and there are too many", "Use `.dt.normalize()` or other parts")
    listed = np.arange(days.min() - MARGIN_DAYS, days.max() + MARGIN_DAYS)
    first, last = join_dates(listed[[0, -1]]).astype("datetime64[D]")
    return _join_parts(moment, limit_to(number, listed.tolist(), f"the dates from {first} to {last}"))


def list_typical_days(moment: Moment) -> Choice:
    """Return a choice between days that differ from a date only in the number of their year."""
    return _join_parts(Moment(0.0), build_choice(to_typical_day(get_parts(moment)[0]), TYPICAL_DAYS, FLOAT32))


def build_date(fields: Mapping[str, Any]) -> Moment:
    """Return the date that has these numeric columns or constants as its FIELDS. An impossible date is missing."""
    trace, values, faults = TRACE.get(), {}, []
    for name, given in fields.items():
        value = compute(given if isinstance(given, Number | Choice) else build_constant(given))[0]
        values[name] = value
        faults.append(greater(absolute(subtract(value, clip(elementwise("Round", value), *FIELDS[name]))), 0))
    trace.uncovered.append(is_absurd := reduce(add, faults))  # pandas may read month 101 as January of the next year
    day = count_days(values["year"], values["month"], values["day"])
    is_beyond = greater(day, count_days(values["year"], add(values["month"], 1), 0))
    date = Moment(where(add(is_absurd, is_beyond), np.nan, day))
    times = [
        affine(values[name], unit) for name, unit in (("hour", 3600), ("minute", 60), ("second", 1)) if name in values
    ]
    return carry(replace(date, second=reduce(add, times))) if times else date
