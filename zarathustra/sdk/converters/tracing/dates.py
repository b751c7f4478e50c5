"""Arithmetic on dates and time spans. Days and seconds stay apart, so that both remain exact in float32."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import timedelta
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.sdk.converters.arithmetic import add, affine, clip, divide, fill_nan, subtract, to_value, where
from zarathustra.sdk.converters.builder import Array, Value
from zarathustra.sdk.converters.elementary import floor
from zarathustra.sdk.converters.features import Feature, compute_features
from zarathustra.sdk.converters.tracing.choices import single_out, tabulate
from zarathustra.sdk.converters.tracing.errors import refuse
from zarathustra.sdk.converters.tracing.symbols import ORIGIN, TRACE, Choice, Moment, Number, Series, note_read

DAY: Final = 86_400  # seconds
FLOAT32: Final = np.dtype(np.float32)


def to_moment(operand: Any, *, is_span: bool = False) -> Moment:
    """Convert a column or a constant. `is_span` says how to read a string or a missing value."""
    if isinstance(operand, Moment):
        return operand
    if isinstance(operand, Number):
        raise refuse("a number is used as a date", 'Convert it, as in `pd.to_timedelta(x, unit="D")`')
    if isinstance(operand, Choice):
        note_read(operand)
        is_span = operand.dtype.kind == "m"
        parts = _split_seconds((pd.to_timedelta if is_span else pd.to_datetime)(operand.values))
        day, second = (compute_features([operand.key.encode(part)]) for part in parts)
        return Moment(day, second if np.nan_to_num(parts[1]).any() else 0.0, is_span)
    if isinstance(operand, pd.offsets.BaseOffset):
        operand = _to_fixed_span(operand)
    if pd.isna(operand):
        return Moment(np.nan, 0.0, is_span)
    is_span = isinstance(operand, timedelta | np.timedelta64) or (is_span and isinstance(operand, str))
    days, seconds = _split_seconds(pd.Series([pd.Timedelta(operand) if is_span else pd.Timestamp(operand)]))
    return Moment(float(days[0]), float(seconds[0]), is_span)


def _to_fixed_span(offset: Any) -> Any:
    is_plain = type(offset) is pd.DateOffset and offset.kwds.keys() <= {"weeks", "days", "hours", "minutes", "seconds"}
    if not is_plain and not isinstance(offset, pd.offsets.Tick | pd.offsets.Day):
        raise refuse(f"the length of {offset!r} depends on the date", "Use a `pd.Timedelta`, or compute on `.dt.month`")
    return pd.Timestamp(ORIGIN) + offset - pd.Timestamp(ORIGIN)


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
    return Number(Feature(day if span.second == 0 else add(day, clip(second, 0, 0.5)), 0, is_exact=True), FLOAT32)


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
    parse = pd.to_timedelta if moment.is_span else pd.to_datetime
    parts = _split_seconds(parse(pd.Series(list(wanted), dtype=object), errors="coerce"))
    day, second = get_parts(moment)
    last = np.nan_to_num(parts[0]).max(initial=0)
    days = single_out(Number(Feature(day, 0), FLOAT32), parts[0].tolist(), other=last + 1)
    seconds = single_out(Number(Feature(fill_nan(second), 0), FLOAT32), parts[1].tolist(), other=0.5)

    def assemble(day: Series, second: Series | None = None) -> Series:
        total = day.astype(np.float64) * DAY + (0 if second is None else second.astype(np.float64))
        spans = pd.Series((total.to_numpy() * 1e6).astype("timedelta64[us]"))
        return spans if moment.is_span else (ORIGIN + spans).dt.date if moment.is_object else ORIGIN + spans

    return tabulate(assemble, days) if moment.second == 0 else tabulate(assemble, days, seconds)
