"""Applies an elementwise operation to traced columns and constants of any kind."""

import operator
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial, reduce
from typing import Any, Final, cast

import numpy as np
import pandas as pd

from zarathustra.converters.graph.arithmetic import add, affine, clip, fill_nan, subtract
from zarathustra.converters.graph.builder import Value
from zarathustra.converters.graph.elementary import floor
from zarathustra.converters.tabular.columns import explain_unknown_columns
from zarathustra.converters.tracing import dates, offsets, texts
from zarathustra.converters.tracing.accuracy import compute_wave, round_exactly
from zarathustra.converters.tracing.choices import (
    MAX_COMBINATIONS,
    build_constant,
    count_combinations,
    list_ranges,
    require_precision,
    single_out,
    split,
    tabulate,
)
from zarathustra.converters.tracing.date_parts import compute_part, write_date
from zarathustra.converters.tracing.errors import refuse, refuse_call
from zarathustra.converters.tracing.numbers import GENERAL, INCREASING, add_step, convert_dtype
from zarathustra.converters.tracing.symbols import (
    Absent,
    Choice,
    Digits,
    Moment,
    Number,
    Symbol,
    Text,
    build_number,
    compute,
    get_origin,
    is_numeric,
    is_same,
    is_wide,
    list_occurring,
    note_constants,
    run,
    sample,
    to_floats,
    to_number,
)

MAX_NUMERIC_COMBINATIONS: Final = 4096  # arithmetic is cheaper than a larger table
NAT: Final = -(2.0**63)  # a missing date as an integer
COMPARISONS: Final = ("less", "less_equal", "greater", "greater_equal", "equal", "not_equal")
TESTS: Final = ("isna", "isnan", "isnat", "isinf", "isfinite", "logical_not")  # they tell only 0, NaN and ±inf apart
LOGIC: Final = ("logical_and", "logical_or", "logical_xor")
EXTREMES: Final = {"maximum": operator.lt, "fmax": operator.lt, "minimum": operator.gt, "fmin": operator.gt}

Real = Callable[..., Any]  # the operation on real Series and constants


def apply(name: str, real: Real, *operands: Any) -> Symbol:
    """Apply the operation that numpy calls `name`, or "where", "fillna" or "isna"."""
    require_present(*operands)
    note_constants(operands)
    result = _apply(name, real, tuple(map(get_origin, operands)))
    first = operands[name == "where"]
    stays_category = name in ("where", "fillna") and get_origin(first) is not first
    return to_categorical(result, pd.CategoricalDtype()) if stays_category else result


def _apply(name: str, real: Real, operands: Sequence[Any]) -> Symbol:
    if name == "add" and all(map(_is_text, operands)):
        return texts.join_texts(*operands)
    operands = tuple(_resolve_text(name, one, operands) if isinstance(one, Text) else one for one in operands)
    if not any(isinstance(one, Symbol) for one in operands):
        operands = (build_constant(operands[0]), *operands[1:])
    symbols = [one for one in operands if isinstance(one, Symbol)]

    def call(*columns: Any) -> Any:
        remaining = iter(columns)
        return real(*(next(remaining) if isinstance(one, Symbol) else one for one in operands))

    if len(choices := [one for one in symbols if isinstance(one, Choice)]) == len(symbols) and _fit_a_table(choices):
        return tabulate(call, *choices)
    if name in TESTS:
        return tabulate(call, to_choice(symbols[0], [] if name in TESTS[:3] else [0, -np.inf, np.inf]))
    if name in LOGIC:
        return tabulate(call, *(astype(one, np.dtype(bool)) for one in symbols))  # type: ignore[arg-type]
    expected = pd.Series(call(*map(sample, symbols)))
    if any(isinstance(one, Moment) or one.dtype.kind in "mM" for one in symbols) or expected.dtype.kind in "mM":  # type: ignore[union-attr]
        return match_dtype(_apply_to_dates(name, real, operands, expected), expected)
    return _wrap_around(_apply_to_numbers(name, real, operands, expected))


def _is_text(operand: Any) -> bool:
    if isinstance(operand, Choice):
        return bool(pd.api.types.infer_dtype(operand.values) == "string")
    return isinstance(operand, Text | str)


def _resolve_text(name: str, text: Text, operands: Sequence[Any]) -> Choice:
    if name in ("equal", "not_equal") and any(isinstance(one, str) for one in operands):
        return to_choice(text, operands)
    return texts.list_texts(text)


def _wrap_around(symbol: Symbol) -> Symbol:
    """Let a small or unsigned integer overflow as in numpy."""
    if not isinstance(symbol, Number) or not (
        symbol.dtype.kind == "u" or (symbol.dtype.kind == "i" and symbol.dtype.itemsize < 4)
    ):
        return symbol
    (value, has_same_bits), size = compute(symbol), 256.0**symbol.dtype.itemsize
    offset = 0.5 if symbol.dtype.kind == "i" else 0.0  # a signed type's range starts at minus half its size
    turns = floor(affine(value, 1 / size, offset))
    return build_number(subtract(value, affine(turns, size)), symbol.dtype, has_same_bits=has_same_bits)


def match_dtype(symbol: Symbol, expected: Any) -> Symbol:
    """Give a date the time zone and the unit that pandas gave its sample."""
    if not isinstance(symbol, Moment) or expected.dtype.kind not in "mM":
        return symbol
    return replace(symbol, zone=getattr(expected.dtype, "tz", None), unit=expected.dt.unit, is_object=False)


def require_present(*operands: Any) -> None:
    if absent := [one.name for one in operands if isinstance(one, Absent)]:
        raise explain_unknown_columns(absent)


def _fit_a_table(choices: Sequence[Choice]) -> bool:
    return count_combinations(choices) <= MAX_NUMERIC_COMBINATIONS or not all(is_numeric(one.dtype) for one in choices)


def _apply_to_numbers(name: str, real: Real, operands: Sequence[Any], expected: Any) -> Symbol:
    if name in ("equal", "not_equal"):
        constants = np.array([one for one in operands if pd.api.types.is_number(one)], np.float64)
        for number in (one for one in operands if isinstance(one, Number)):
            require_precision(number, constants)
    if name in COMPARISONS or name == "sign":
        return _compare(real, *operands)
    if name not in GENERAL and name not in INCREASING and name not in ("sin", "cos"):
        raise refuse_call(name)
    if any(isinstance(one, str) for one in operands):
        raise refuse("a column would hold both numbers and text", "Use `np.nan` or a number in place of the text")
    given = [one if isinstance(one, Symbol) else np.nan if pd.isna(one) else float(one) for one in operands]
    dtype = expected.dtype if is_numeric(expected.dtype) else np.dtype(np.float64)
    if (stepped := add_step(name, given, dtype)) is not None:
        return stepped
    if name in ("sin", "cos"):
        return build_number(compute_wave(given[0], is_cosine=name == "cos"), dtype, has_same_bits=False)  # type: ignore[arg-type]
    values, are_exact = zip(
        *(compute(one) if isinstance(one, Number | Choice) else (one, True) for one in given), strict=True
    )
    return build_result(GENERAL[name](*values), expected, are_operands_exact=all(are_exact))


def build_result(value: Value, expected: Any, *, are_operands_exact: bool = True) -> Number:
    """Return a computed number. `expected` is what pandas computes for the sample."""
    dtype = expected.dtype if is_numeric(expected.dtype) else np.dtype(np.float64)
    return build_number(value, dtype, has_same_bits=are_operands_exact and is_same(run(value), to_floats(expected)))


def _compare(real: Real, *operands: Any) -> Choice:
    """Apply a comparison, or a function of one number that only depends on its sign."""
    a, b = [to_number(one) if isinstance(one, Choice) else one for one in (*operands, 0.0)[:2]]
    if isinstance(a, Number) and isinstance(b, Number):
        x, y = to_number(a).feature, to_number(b).feature
        difference = subtract(clip(x.value), clip(y.value))  # so that infinity equals infinity
        return _compare(
            real, build_number(difference, np.dtype(np.float32), has_same_bits=x.has_same_bits and y.has_same_bits), 0.0
        )
    number = a if isinstance(a, Number) else cast("Number", b)
    constant: Any = b if number is a else a
    constant = np.nan if constant is None or isinstance(constant, str) else constant  # it equals no number
    is_rounded = not is_wide(number.dtype) and not isinstance(constant, np.float64)  # numpy's rule for Python's floats
    edge = float(np.float32(constant) if is_rounded else constant)
    sides = split(number, np.array([edge]))
    if len(operands) == 1:
        return tabulate(lambda x: real(x).astype(number.dtype, errors="ignore"), sides)
    return tabulate(lambda x: real(x, edge) if number is a else real(edge, x), sides)


def _apply_to_dates(name: str, real: Real, operands: Sequence[Any], expected: Any) -> Symbol:
    like = next((one for one in operands if isinstance(one, Moment)), Moment(0.0))
    convert = partial(dates.to_moment, is_span=like.is_span, zone=like.zone)
    if like.period:
        raise refuse("arithmetic on periods is not supported", "Use `.dt.start_time`, or `12 * year + month`")
    if offset := next(filter(offsets.is_calendar_offset, operands), None):
        return offsets.add_offset(convert(operands[operands[0] is offset]), offset if name == "add" else -offset)
    if name == "where":
        return dates.choose(compute(operands[0])[0], *map(convert, operands[1:]))
    if name in ("multiply", "divide") and expected.dtype.kind == "m":
        return _scale_span(name, operands)
    a, *others = map(convert, operands)
    if name in ("negative", "absolute"):
        negated = dates.shift(Moment(0.0, 0.0, is_span=True), a, -1)
        return negated if name == "negative" else apply("maximum", np.maximum, a, negated)
    return _apply_to_two_dates(name, real, a, *others, expected=expected)


def _apply_to_two_dates(name: str, real: Real, a: Moment, b: Moment, *, expected: Any) -> Symbol:
    if name in ("add", "subtract"):
        return dates.shift(a, b, 1 if name == "add" else -1)
    if name in COMPARISONS:
        return _compare(real, dates.compute_sign(dates.shift(a, b, -1)), 0.0)
    if name in ("divide", "floor_divide"):
        return build_result(dates.count_units(a, b, is_whole=name == "floor_divide"), expected)
    if name not in (*EXTREMES, "fillna"):
        raise refuse_call(name)
    takes_second = is_missing(b if name in ("maximum", "minimum") else a)
    if name in EXTREMES:
        is_beyond = _compare(EXTREMES[name], dates.compute_sign(dates.shift(a, b, -1)), 0.0)
        takes_second = tabulate(operator.or_, takes_second, is_beyond)
    return dates.choose(compute(takes_second)[0], b, a)


def _scale_span(name: str, operands: Sequence[Any]) -> Moment:
    """Multiply or divide a time span by a number."""
    is_first = isinstance(operands[0], Moment | pd.Timedelta | np.timedelta64) or name == "divide"
    span, factor = dates.to_moment(operands[not is_first]), operands[is_first]
    days = dates.count_units(span, Moment(1.0)) if isinstance(span.day, Value) else span.day + span.second / dates.DAY  # type: ignore[operator]
    count = GENERAL[name](days, compute(factor)[0] if isinstance(factor, Number | Choice) else factor)
    return dates.scale_unit(count, dates.DAY)


def is_missing(symbol: Symbol) -> Choice:
    return tabulate(pd.isna, to_choice(symbol, []))


def to_choice(symbol: Symbol, wanted: Iterable[Any]) -> Choice:
    """Return a column in a form in which `tabulate` tells at least these values and missing ones from all others."""
    require_present(symbol)
    symbol, wanted = get_origin(symbol), list(wanted)
    note_constants(wanted)
    if isinstance(symbol, Text):
        return texts.single_out_texts(symbol, wanted)
    if isinstance(symbol, Moment):
        return dates.single_out_moments(symbol, wanted)
    if isinstance(symbol, Number):
        return single_out(symbol, wanted)
    assert isinstance(symbol, Choice)  # noqa: S101
    return symbol


def list_values(symbol: Symbol) -> Choice:
    """Return a column in a form to which `tabulate` can apply any function. For numbers and dates, that is a range."""
    match symbol := get_origin(symbol):
        case Text():
            return texts.list_texts(symbol)
        case Moment():
            return dates.list_days(symbol)
        case Number():
            return list_ranges([symbol])[0]
    return to_choice(symbol, [])


def astype(symbol: Symbol, wanted: Any) -> Symbol:
    require_present(symbol)
    dtype = pd.api.types.pandas_dtype(wanted)
    if isinstance(dtype, pd.CategoricalDtype):
        return to_categorical(symbol, dtype)
    symbol = cast("Symbol", get_origin(symbol))
    match symbol:
        case Choice():
            return tabulate(lambda x: x.astype(wanted), symbol)
        case Moment() if dtype != np.dtype(object):
            return _cast_moment(symbol, dtype)
        case Number():
            return _cast_number(symbol, wanted)
        case Text() if dtype.kind not in "OU":
            return _parse_number(symbol, dtype)
    return symbol


def _cast_number(number: Number, wanted: Any) -> Symbol:
    dtype = pd.api.types.pandas_dtype(wanted)
    if dtype == np.dtype(object):  # Python's numbers
        return convert_dtype(number, np.dtype(np.float64 if number.dtype.kind == "f" else np.int64))
    if dtype.kind == "b":
        return tabulate(lambda x: x.astype(wanted), single_out(number, [0]))
    if dtype == np.float16:
        raise refuse("float16 is not supported", "Use float32")
    if dtype.kind in "mM":
        raise refuse("a number is cast to a date", "Use `pd.to_datetime` or `pd.to_timedelta` with a unit")
    if not is_numeric(dtype):
        return Text((Digits(number, lambda x: x.astype(wanted)),))
    if dtype.kind in "iu" and number.dtype.kind == "f":
        number = round_exactly(number, INCREASING["trunc"])
    return _wrap_around(convert_dtype(number, dtype))


def _parse_number(text: Text, dtype: Any) -> Symbol:
    if dtype.kind not in "fiu" or (groups := texts.list_digit_groups(text)) is None:
        return astype(texts.list_texts(text), dtype)
    terms = [apply("multiply", operator.mul, astype(part, float), place) for part, place in groups]
    return astype(reduce(partial(apply, "add", operator.add), terms), dtype)


def _cast_moment(moment: Moment, dtype: Any) -> Symbol:
    if dtype.kind in "mM" and isinstance(dtype, np.dtype) and np.datetime_data(dtype)[0] == "D":
        return replace(moment, second=0.0, is_object=False, unit="D")
    expected = sample(moment).astype(dtype)
    if dtype.kind in "mM":
        return match_dtype(moment, expected)
    if not is_numeric(dtype):
        return write_date(moment)
    if moment.period == "M":  # the months since 1970
        year, month = (compute(compute_part(part, moment))[0] for part in ("year", "month"))
        return build_result(fill_nan(add(affine(year, 12, -1970 * 12 - 1), month), NAT), expected)
    if moment.period:
        return astype(dates.list_days(moment), dtype)
    since = moment if moment.is_span else dates.shift(moment, dates.to_moment("1970-01-01"), -1)
    count = dates.count_units(since, Moment(0.0, pd.Timedelta(1, moment.unit).value / 1e9))
    return build_result(fill_nan(count, NAT), expected)


def to_categorical(symbol: Symbol, dtype: Any) -> Choice:
    """Cast a column to a pandas categorical. If `dtype` names no categories, it gets those of the project's rows."""
    require_present(symbol)
    if dtype.categories is not None:
        return tabulate(lambda x: _set_categories(x, dtype), to_choice(symbol, dtype.categories))
    if isinstance(symbol, Choice) and isinstance(symbol.dtype, pd.CategoricalDtype):
        return replace(tabulate(lambda x: x.astype("category"), symbol), origin=symbol.origin)
    if len(occurring := list_occurring(symbol)) > MAX_COMBINATIONS:
        raise refuse(f"a column with {len(occurring):,} different values is used as a category", "Use `pd.cut` first")
    inferred = pd.CategoricalDtype(pd.Categorical(occurring).categories, dtype.ordered)
    return replace(to_categorical(symbol, inferred), origin=symbol)


def _set_categories(values: Any, dtype: Any) -> Any:
    return pd.Categorical.from_codes(dtype.categories.get_indexer(values.astype(object)), dtype=dtype)
