"""The accessor `.dt`, the methods of a Timestamp, and conversions to dates."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial, reduce
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.graph.arithmetic import add, affine, clip, divide, elementwise, greater, linear
from zarathustra.converters.graph.builder import Value
from zarathustra.converters.graph.calendar import DATE_PARTS, FIRST_WEEKDAY, floor_divide, remainder
from zarathustra.converters.graph.elementary import floor
from zarathustra.converters.graph.shaping import concatenate
from zarathustra.converters.tracing import dates, offsets, operations, texts, zones
from zarathustra.converters.tracing.api.elementwise import apply_operator, to_numeric
from zarathustra.converters.tracing.blocks import Block, broadcast, join_blocks, to_block
from zarathustra.converters.tracing.choices import build_choice, tabulate
from zarathustra.converters.tracing.date_parts import compute_part, format_date, name_part
from zarathustra.converters.tracing.errors import refuse
from zarathustra.converters.tracing.operations import build_result, require_present
from zarathustra.converters.tracing.proxy import traces, traces_property
from zarathustra.converters.tracing.symbols import (
    ORIGIN,
    TRACE,
    Choice,
    Moment,
    Number,
    Symbol,
    Text,
    build_number,
    compute,
    get_origin,
    sample,
)

PART_ALIASES: Final = {
    "weekday": "day_of_week",
    "dayofweek": "day_of_week",
    "dayofyear": "day_of_year",
    "weekofyear": "week",
    "daysinmonth": "days_in_month",
}
PERIOD_MONTHS: Final = {"month": 1, "quarter": 3, "year": 12}
ORDINAL: Final = 730_120  # of 2000-01-01
JULIAN_DAY: Final = 2_451_544.5


def _get_moment(x: Block) -> Moment:
    require_present(x.symbol)
    if not isinstance(x.symbol, Moment):
        _ = sample(x.symbol).dt  # pandas' own error, if the column has no dates
    return dates.to_moment(x.symbol)


def _get_local(x: Block) -> Moment:
    return zones.to_local(_get_moment(x))


def _set_local(x: Block, local: Moment) -> Block:
    return x.holding(zones.localize(local, _get_moment(x).zone), x.names[0])


def extract_part(part: str, x: Block) -> Block:
    found = compute_part(part, _get_local(x))
    is_int = x.is_cell and part != "is_leap_year"  # even if other rows are missing
    return x.holding(replace(found, dtype=np.dtype(np.int64)) if is_int else found, x.names[0])


for _name, _part in ({part: part for part in DATE_PARTS} | PART_ALIASES).items():
    traces_property(f"dt.{_name}")(partial(extract_part, _part))


def _is_at_boundary(months: int, is_end: bool, x: Block) -> Block:
    """Return whether a date is the first or last day of a period of so many months."""
    is_day = apply_operator("eq", extract_part("day", x), extract_part("days_in_month", x) if is_end else 1)
    month = apply_operator("mod", apply_operator("sub", extract_part("month", x), int(not is_end)), months)
    return apply_operator("and", is_day, apply_operator("eq", month, 0))


for _name, _months in PERIOD_MONTHS.items():
    traces_property(f"dt.is_{_name}_start")(partial(_is_at_boundary, _months, False))
    traces_property(f"dt.is_{_name}_end")(partial(_is_at_boundary, _months, True))


traces("dt.day_name")(lambda x: x.holding(name_part("day_of_week", _get_local(x), lambda real: real.day_name())))
traces("dt.month_name")(lambda x: x.holding(name_part("month", _get_local(x), lambda real: real.month_name())))
traces("dt.strftime")(lambda x, date_format: x.holding(format_date(_get_local(x), date_format), x.names[0]))
traces("dt.as_unit")(lambda x, unit: x.holding(replace(_get_moment(x), unit=unit), x.names[0]))
traces("dt.to_pydatetime")(lambda x: x)
traces("cell.isoweekday")(lambda x: apply_operator("add", extract_part("day_of_week", x), 1))
traces("cell.timetuple")(lambda x: replace(extract_part("day_of_year", x), names=("tm_yday",), is_flat=False))
traces_property("dt.tz")(lambda x: _get_moment(x).zone)


@traces("cell.toordinal")
def count_ordinal(x: Block) -> Block:
    days = add(dates.get_parts(_get_local(x))[0], ORDINAL)
    return x.holding(build_number(days, np.dtype(np.int64), has_same_bits=True))


@traces("dt.to_julian_date")
def count_julian_days(x: Block) -> Block:
    days = build_number(dates.count_units(_get_local(x), Moment(1.0)), np.dtype(np.float64), has_same_bits=False)
    return apply_operator("add", x.holding(days), JULIAN_DAY)


@traces("cell.replace")
def replace_fields(x: Block, **fields: Any) -> Block:
    kept = list(dates.FIELDS)[: 3 if _get_local(x).second == 0 else None]
    fields.pop("microsecond", None)
    return _set_local(
        x, dates.to_moment(build_timestamp(**{name: extract_part(name, x) for name in kept} | fields).symbol)
    )


@traces("dt.to_period")
def to_period(x: Block, freq: str) -> Block:
    example = pd.Period(ORIGIN, freq)
    if example.end_time.hour < 23:
        raise refuse("periods within a day are not supported", "Use `.dt.floor`")
    start = offsets.move_days(_get_local(x), lambda days: days.dt.to_period(freq).dt.start_time)
    return x.holding(Moment(start.day, period=example.freqstr), x.names[0])


@traces("dt.to_timestamp")
@traces_property("dt.start_time")
def get_period_start(x: Block) -> Block:
    return x.holding(Moment(_get_moment(x).day), x.names[0])


@traces_property("dt.end_time")
def get_period_end(x: Block) -> Block:
    start = _get_moment(x)
    end = offsets.move_days(start, lambda days: days.dt.to_period(start.period).dt.end_time)
    return x.holding(replace(end, second=dates.DAY - 1.0), x.names[0])


@traces_property("dt.time")
def extract_time(x: Block) -> Block:
    day, second = dates.get_parts(_get_local(x))
    seconds = build_choice(add(second, clip(day, 0, 0)), range(dates.DAY), np.dtype(np.float64))
    return x.holding(tabulate(lambda values: pd.to_datetime(values, unit="s").dt.time, seconds), x.names[0])


@traces("numpy.busday_count")
def count_business_days(begindates: Any, enddates: Any) -> Block:
    def count(*ends: Any) -> Symbol:
        first, last = (dates.get_parts(dates.to_moment(one))[0] for one in ends)
        days = add(concatenate([first, last]), add(greater(first, last), FIRST_WEEKDAY))  # numpy never counts `last`
        since_monday = add(affine(floor_divide(days, 7), 5), clip(remainder(days, 7), 0, 5))
        return build_number(linear(since_monday, [[-1, 1]]), np.dtype(np.int64), has_same_bits=True)

    return broadcast(count, begindates, enddates).to_array()


@traces("dt.isocalendar")
def extract_iso_calendar(x: Block) -> Block:
    weekday, moment = extract_part("day_of_week", x), replace(_get_local(x), second=0.0)
    thursday = dates.shift(moment, Moment(add(compute(compute_part("day_of_week", moment))[0], -3), is_span=True), -1)
    parts = [extract_part("year", x.holding(thursday)), extract_part("week", x), apply_operator("add", weekday, 1)]
    if x.is_cell:
        return replace(join_blocks(parts), names=("year", "week", "weekday"), is_array=True)
    typed = (replace(part.symbol, dtype=pd.UInt32Dtype()) for part in parts)
    return replace(join_blocks(parts), symbols=tuple(typed), names=("year", "week", "day"))


@traces_property("dt.days")
def extract_days(x: Block) -> Block:
    return x.holding(build_result(dates.get_parts(_get_moment(x))[0], sample(x.symbol).dt.days))


@traces_property("dt.seconds")
def extract_seconds(x: Block) -> Block:
    day, second = dates.get_parts(_get_moment(x))
    return x.holding(build_result(add(second, clip(day, 0, 0)), sample(x.symbol).dt.seconds))


@traces_property("dt.components")
def extract_components(x: Block) -> Block:
    parts = [extract_days(x), *(extract_part(part, x) for part in ("hour", "minute", "second"))]
    return replace(join_blocks(parts), names=("days", "hours", "minutes", "seconds"))


@traces("dt.total_seconds")
def count_seconds(x: Block) -> Block:
    value = dates.count_units(_get_moment(x), Moment(0.0, 1.0))
    return x.holding(build_result(value, sample(x.symbol).dt.total_seconds()))


@traces("cell.timestamp")
def count_unix_seconds(x: Block) -> Block:
    return count_seconds(x.holding(dates.shift(_get_moment(x), dates.to_moment("1970"), -1)))


@traces("dt.normalize")
def remove_time(x: Block) -> Block:
    return _set_local(x, replace(_get_local(x), second=0.0))


@traces_property("dt.date")
def extract_date(x: Block) -> Block:
    return x.holding(replace(_get_local(x), second=0.0, is_object=True), x.names[0])


def _round_time(method: str, x: Block, freq: Any) -> Block:
    length, moment = pd.tseries.frequencies.to_offset(freq).nanos / 1e9, _get_local(x)
    if method == "floor" and length == dates.DAY:
        return remove_time(x)
    if dates.DAY % length or (method == "round" and dates.DAY / length % 2):
        raise refuse(f"`{method}` is not supported with {freq!r}", 'Use `floor` with a part of a day, such as "15min"')
    second = dates.get_parts(moment)[1]
    quotient = ROUNDINGS[method](divide(second, length))
    return _set_local(x, dates.carry(replace(moment, second=affine(quotient, length))))


ROUNDINGS: Final[Mapping[str, Callable[[Value], Value]]] = {
    "floor": floor,
    "ceil": lambda x: affine(floor(affine(x, -1)), -1),
    "round": lambda x: elementwise("Round", x),
}
for _name in ROUNDINGS:
    traces(f"dt.{_name}")(partial(_round_time, _name))


@traces("dt.tz_localize")
def localize(x: Block, tz: Any, ambiguous: Any = "raise", nonexistent: Any = "raise") -> Block:
    return x.holding(zones.localize(_get_local(x), tz, ambiguous, nonexistent), x.names[0])


@traces("dt.tz_convert", "cell.astimezone")
def convert_zone(x: Block, tz: Any) -> Block:
    return x.holding(replace(_get_moment(x), zone=tz), x.names[0])


@traces("pandas.Timestamp", "datetime.datetime")
def build_timestamp(*values: Any, **fields: Any) -> Block:
    if len(values) == 1 and "month" not in fields:
        return to_datetime(values[0], **fields)
    fields |= zip(dates.FIELDS, values, strict=False)
    return broadcast(lambda *parts: dates.build_date(dict(zip(fields, parts, strict=True))), *fields.values())


traces("datetime.date")(lambda *values, **fields: extract_date(build_timestamp(*values, **fields)))


@traces("calendar.monthrange")
def describe_month(year: Any, month: Any) -> tuple[Block, Block]:
    first = build_timestamp(year, month, 1)
    return extract_part("day_of_week", first), extract_part("days_in_month", first)


@traces("pandas.Timedelta", "datetime.timedelta")
def build_span(**counts: Any) -> Block:
    return reduce(
        partial(apply_operator, "add"), (to_timedelta(to_block(count), unit) for unit, count in counts.items())
    )


@traces("pandas.to_datetime", "pandas.DatetimeIndex")
def to_datetime(arg: Any, *, unit: str | None = None, origin: Any = "unix", utc: bool = False, **options: Any) -> Block:
    if isinstance(arg, Mapping) or not arg.is_flat:
        columns = arg.items() if isinstance(arg, Mapping) else zip(arg.names, arg.list_columns(), strict=True)
        arg = build_timestamp(**{name.lower().removesuffix("s"): to_numeric(to_block(one)) for name, one in columns})
    found = _parse_dates(replace(arg, is_array=False), unit, origin, options)
    return convert_zone(found, "UTC") if utc else found


def _parse_dates(arg: Block, unit: str | None, origin: Any, options: Mapping[str, Any]) -> Block:
    symbol, parse = get_origin(arg.symbol), partial(pd.to_datetime, unit=unit, origin=origin, **options)
    if isinstance(symbol, Moment):
        return arg.holding(replace(symbol, is_object=False), arg.names[0])
    if isinstance(symbol, Text) and (parsed := texts.parse_date(symbol, parse(sample(symbol)))):
        return arg.holding(parsed, arg.names[0])
    if not isinstance(symbol, Number) or "format" in options:
        first = sample(symbol).dropna()[:1].tolist()  # pandas takes the format from the first text
        choice = tabulate(
            lambda x: parse(pd.Series([*first, *x]), errors="coerce")[len(first) :], operations.list_values(symbol)
        )
        return arg.holding(choice, arg.names[0])
    start = dates.to_moment("1970-01-01" if origin == "unix" else origin)
    return arg.holding(dates.shift(start, dates.to_moment(to_timedelta(arg, unit).symbol), 1), arg.names[0])


@traces("pandas.to_timedelta")
def to_timedelta(arg: Block, unit: str | None = None, errors: str = "raise") -> Block:
    arg, symbol = replace(arg, is_array=False), arg.symbol
    require_present(symbol)
    if isinstance(symbol, Choice | Text):
        return arg.holding(tabulate(partial(pd.to_timedelta, unit=unit, errors=errors), operations.list_values(symbol)))
    if not isinstance(symbol, Number):
        return arg
    if unit is None:
        raise refuse("a number is read as nanoseconds", 'Name its unit, as in `unit="D"`')
    numbers = sample(symbol).dropna()
    TRACE.get().columns.is_exact &= bool((numbers % 1 == 0).all())  # pandas keeps fractions of a second
    return arg.holding(dates.scale_unit(compute(symbol)[0], pd.Timedelta(1, unit).total_seconds()))
