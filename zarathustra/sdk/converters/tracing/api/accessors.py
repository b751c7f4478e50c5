"""The accessors `.dt`, `.str` and `.cat`, and conversions to dates."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

import pandas as pd

from zarathustra.sdk.converters.arithmetic import add, affine, clip, divide, elementwise
from zarathustra.sdk.converters.builder import Value
from zarathustra.sdk.converters.calendar import DATE_PARTS, extract_date_part
from zarathustra.sdk.converters.elementary import floor
from zarathustra.sdk.converters.tracing import dates
from zarathustra.sdk.converters.tracing.api.cells import require_all_values
from zarathustra.sdk.converters.tracing.api.elementwise import apply_operator
from zarathustra.sdk.converters.tracing.blocks import Block, join_blocks
from zarathustra.sdk.converters.tracing.choices import build_choice, tabulate
from zarathustra.sdk.converters.tracing.errors import CODES, refuse, refuse_other_rows
from zarathustra.sdk.converters.tracing.operations import build_result, require_present
from zarathustra.sdk.converters.tracing.proxy import traces, traces_property
from zarathustra.sdk.converters.tracing.symbols import TRACE, Choice, Moment, Number, Series, compute, sample

PART_RANGES: Final = {
    "quarter": range(1, 5),
    "month": range(1, 13),
    "week": range(1, 54),
    "day_of_year": range(1, 367),
    "day": range(1, 32),
    "days_in_month": range(28, 32),
    "day_of_week": range(7),
    "is_leap_year": range(2),
    "hour": range(24),
    "minute": range(60),
    "second": range(60),
}
PART_ALIASES: Final = {
    "weekday": "day_of_week",
    "dayofweek": "day_of_week",
    "dayofyear": "day_of_year",
    "daysinmonth": "days_in_month",
}
PERIOD_MONTHS: Final = {"month": 1, "quarter": 3, "year": 12}
TEXT_METHODS: Final = (
    "__getitem__ capitalize casefold contains count endswith extract find fullmatch get isalnum isalpha isdigit "
    "islower isnumeric isupper len lower lstrip match partition removeprefix removesuffix replace rfind rsplit rstrip "
    "slice split startswith strip title upper zfill"
)
CATEGORY_METHODS: Final = (
    "add_categories as_ordered as_unordered remove_categories rename_categories reorder_categories set_categories"
)


def _get_moment(x: Block) -> Moment:
    require_present(x.symbol)
    _ = sample(x.symbol).dt  # pandas' own error, if the column has no dates
    return dates.to_moment(x.symbol)


def extract_part(part: str, x: Block) -> Block:
    moment = _get_moment(x)
    day, second = dates.get_parts(moment)
    value, real = extract_date_part(part, day, None if moment.second == 0 else second), sample(moment).dt
    expected = real.isocalendar().week if part == "week" else getattr(real, part)
    if part not in PART_RANGES:
        return x.holding(build_result(value, expected), x.names[0])
    choice = build_choice(value, PART_RANGES[part], expected.dtype)
    return x.holding(replace(choice, values=choice.values == 1) if part == "is_leap_year" else choice, x.names[0])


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


def _name_part(part: str, method: str, start: str, step: str, x: Block) -> Block:
    days = pd.Series(pd.date_range(start, periods=len(PART_RANGES[part]), freq=step), PART_RANGES[part])
    return x.holding(
        tabulate(lambda values: values.map(getattr(days.dt, method)()), _get_choice(extract_part(part, x)))
    )


traces("dt.day_name")(partial(_name_part, "day_of_week", "day_name", "2001-01-01", "D"))  # a Monday
traces("dt.month_name")(partial(_name_part, "month", "month_name", "2001-01-01", "MS"))


@traces("dt.isocalendar")
def extract_iso_calendar(x: Block) -> Block:
    weekday, moment = extract_part("day_of_week", x), replace(_get_moment(x), second=0.0)
    thursday = dates.shift(moment, Moment(add(compute(_get_choice(weekday))[0], -3), is_span=True), -1)
    parts = [extract_part("year", x.holding(thursday)), extract_part("week", x), apply_operator("add", weekday, 1)]
    typed = (replace(part.symbol, dtype=pd.UInt32Dtype()) for part in parts)
    return replace(join_blocks(parts), symbols=tuple(typed), names=("year", "week", "day"))


@traces_property("dt.days")
def extract_days(x: Block) -> Block:
    return x.holding(build_result(dates.get_parts(_get_moment(x))[0], sample(x.symbol).dt.days))


@traces_property("dt.seconds")
def extract_seconds(x: Block) -> Block:
    day, second = dates.get_parts(_get_moment(x))
    return x.holding(build_result(add(second, clip(day, 0, 0)), sample(x.symbol).dt.seconds))


@traces("dt.total_seconds")
def count_seconds(x: Block) -> Block:
    value = dates.count_units(_get_moment(x), Moment(0.0, 1.0))
    return x.holding(build_result(value, sample(x.symbol).dt.total_seconds()))


@traces("dt.normalize")
def remove_time(x: Block) -> Block:
    return x.holding(replace(_get_moment(x), second=0.0), x.names[0])


@traces_property("dt.date")
def extract_date(x: Block) -> Block:
    return x.holding(replace(_get_moment(x), second=0.0, is_object=True), x.names[0])


def _round_time(method: str, x: Block, freq: Any) -> Block:
    unit, moment = dates.to_moment(pd.tseries.frequencies.to_offset(freq)), _get_moment(x)
    length = unit.day * dates.DAY + unit.second  # type: ignore[operator]
    if dates.DAY % length or (method == "round" and dates.DAY / length % 2):
        raise refuse(f"`{method}` is not supported with {freq!r}", 'Use `floor` with a part of a day, such as "15min"')
    second = dates.get_parts(moment)[1]
    quotient = ROUNDINGS[method](divide(second, length))
    return x.holding(dates.carry(replace(moment, second=affine(quotient, length))), x.names[0])


ROUNDINGS: Final[Mapping[str, Callable[[Value], Value]]] = {
    "floor": floor,
    "ceil": lambda x: affine(floor(affine(x, -1)), -1),
    "round": lambda x: elementwise("Round", x),
}
for _name in ROUNDINGS:
    traces(f"dt.{_name}")(partial(_round_time, _name))


@traces("dt.tz_localize", "dt.tz_convert")
def set_time_zone(x: Block, tz: Any) -> Block:
    if str(tz) not in ("None", "UTC"):
        raise refuse(
            "time zones are not supported", "Dates are in UTC, so add the offset: `x + pd.Timedelta(hours=-6)`"
        )
    return x


@traces("pandas.to_datetime", "pandas.DatetimeIndex")
def to_datetime(
    arg: Block | Mapping[str, Block], *, unit: str | None = None, origin: Any = "unix", **options: Any
) -> Block:
    if not isinstance(arg, Block) or not arg.is_flat:
        raise refuse("a date is assembled from several columns", "Compute on those columns themselves")
    arg, symbol = replace(arg, is_array=False), arg.symbol
    if isinstance(symbol, Choice):
        return arg.map(lambda _: tabulate(partial(pd.to_datetime, unit=unit, origin=origin, **options), symbol))
    if isinstance(symbol, Moment):
        return arg.holding(replace(symbol, is_object=False), arg.names[0])
    start = dates.to_moment("1970-01-01" if origin == "unix" else origin)
    return arg.holding(dates.shift(start, dates.to_moment(to_timedelta(arg, unit).symbol), 1), arg.names[0])


@traces("pandas.to_timedelta")
def to_timedelta(arg: Block, unit: str | None = None, errors: str = "raise") -> Block:
    arg, symbol = replace(arg, is_array=False), arg.symbol
    require_present(symbol)
    if isinstance(symbol, Choice):
        return arg.holding(tabulate(partial(pd.to_timedelta, unit=unit, errors=errors), symbol))
    if not isinstance(symbol, Number):
        return arg
    if unit is None:
        raise refuse("a number is read as nanoseconds", 'Name its unit, as in `unit="D"`')
    numbers = sample(symbol).dropna()
    TRACE.get().columns.is_exact &= bool((numbers % 1 == 0).all())  # pandas keeps fractions of a second
    return arg.holding(dates.scale_unit(compute(symbol)[0], pd.Timedelta(1, unit).total_seconds()))


def _get_choice(x: Block) -> Choice:
    require_present(x.symbol)
    if not isinstance(x.symbol, Choice):
        raise refuse("a number or a date is used as text or as a category")
    return x.symbol


def _call_on_text(method: str, x: Block, *args: Any, **options: Any) -> Block:
    def real(values: Series) -> Any:
        return getattr(values.astype(object).str, method)(*args, **options)

    require_all_values(choice := _get_choice(x))
    if not isinstance(found := real(sample(choice)), pd.DataFrame):
        return x.holding(tabulate(real, choice), x.names[0])
    parts = [tabulate(lambda values, name=name: real(values)[name], choice) for name in found]
    return Block(tuple(parts), tuple(found))


def _call_on_categories(method: str, x: Block, *args: Any, **options: Any) -> Block:
    choice = tabulate(lambda values: getattr(values.cat, method)(*args, **options), _get_choice(x))
    return x.holding(replace(choice, is_sampled=False) if method == "set_categories" else choice, x.names[0])


for _name in TEXT_METHODS.split():
    traces(f"str.{_name}")(partial(_call_on_text, _name))
for _name in CATEGORY_METHODS.split():
    traces(f"cat.{_name}")(partial(_call_on_categories, _name))


@traces_property("cat.codes")
def get_codes(x: Block) -> Block:
    if (choice := _get_choice(x)).is_sampled:
        raise refuse_other_rows("numbering the values that occur", CODES)
    return x.holding(tabulate(lambda values: values.cat.codes, choice))


@traces_property("cat.categories")
def list_categories(x: Block) -> Any:
    if _get_choice(x).is_sampled:
        raise refuse_other_rows("listing the values that occur", CODES)
    return x.list_dtypes().iloc[0].categories


@traces("pandas.factorize")
def refuse_factorize(*_: Any, **__: Any) -> None:
    raise refuse_other_rows("`factorize`", CODES)
