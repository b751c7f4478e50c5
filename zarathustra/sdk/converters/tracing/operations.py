"""Applies an elementwise operation to traced columns and constants of any kind."""

import operator
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.sdk.converters.arithmetic import clip, subtract
from zarathustra.sdk.converters.builder import Value
from zarathustra.sdk.converters.columns import explain_unknown_columns
from zarathustra.sdk.converters.tracing import dates
from zarathustra.sdk.converters.tracing.choices import (
    build_constant,
    count_combinations,
    list_occurring,
    single_out,
    single_out_occurring,
    split,
    tabulate,
)
from zarathustra.sdk.converters.tracing.errors import refuse, refuse_call
from zarathustra.sdk.converters.tracing.numbers import GENERAL, INCREASING, add_step, convert_dtype
from zarathustra.sdk.converters.tracing.symbols import (
    Absent,
    Choice,
    Moment,
    Number,
    Symbol,
    build_number,
    compute,
    is_numeric,
    is_same,
    is_wide,
    run,
    sample,
    to_floats,
    to_number,
)

MAX_NUMERIC_COMBINATIONS: Final = 4096  # arithmetic is cheaper than a larger table
COMPARISONS: Final = ("less", "less_equal", "greater", "greater_equal", "equal", "not_equal")
TESTS: Final = ("isna", "isnan", "isnat", "isinf", "isfinite", "logical_not")  # they tell only 0, NaN and ±inf apart
LOGIC: Final = ("logical_and", "logical_or", "logical_xor")
EXTREMES: Final = {"maximum": operator.lt, "fmax": operator.lt, "minimum": operator.gt, "fmin": operator.gt}

Real = Callable[..., Any]  # the operation on real Series and constants


def apply(name: str, real: Real, *operands: Any) -> Symbol:
    """Apply the operation that numpy calls `name`, or "where", "fillna" or "isna"."""
    require_present(*operands)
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
        return _apply_to_dates(name, real, operands, expected)
    return _apply_to_numbers(name, real, operands, expected)


def require_present(*operands: Any) -> None:
    if absent := [one.name for one in operands if isinstance(one, Absent)]:
        raise explain_unknown_columns(absent)


def _fit_a_table(choices: Sequence[Choice]) -> bool:
    return count_combinations(choices) <= MAX_NUMERIC_COMBINATIONS or not all(is_numeric(one.dtype) for one in choices)


def _apply_to_numbers(name: str, real: Real, operands: Sequence[Any], expected: Any) -> Symbol:
    if name in COMPARISONS or name == "sign":
        return _compare(real, *operands)
    if name not in GENERAL and name not in INCREASING:
        raise refuse_call(name)
    if any(isinstance(one, str) for one in operands):
        raise refuse("a column would hold both numbers and text", "Use `np.nan` or a number in place of the text")
    given = [one if isinstance(one, Symbol) else np.nan if pd.isna(one) else float(one) for one in operands]
    dtype = expected.dtype if is_numeric(expected.dtype) else np.dtype(np.float64)
    if (stepped := add_step(name, given, dtype)) is not None:
        return stepped
    values, are_exact = zip(
        *(compute(one) if isinstance(one, Number | Choice) else (one, True) for one in given), strict=True
    )
    return build_result(GENERAL[name](*values), expected, are_operands_exact=all(are_exact))


def build_result(value: Value, expected: Any, *, are_operands_exact: bool = True) -> Number:
    """Return a computed number. `expected` is what pandas computes for the sample."""
    dtype = expected.dtype if is_numeric(expected.dtype) else np.dtype(np.float64)
    return build_number(value, dtype, is_exact=are_operands_exact and is_same(run(value), to_floats(expected)))


def _compare(real: Real, *operands: Any) -> Choice:
    """Apply a comparison, or a function of one number that only depends on its sign."""
    a, b = [to_number(one) if isinstance(one, Choice) else one for one in (*operands, 0.0)[:2]]
    if isinstance(a, Number) and isinstance(b, Number):
        x, y = to_number(a).feature, to_number(b).feature
        difference = subtract(clip(x.value), clip(y.value))  # so that infinity equals infinity
        return _compare(real, build_number(difference, np.dtype(np.float32), is_exact=x.is_exact and y.is_exact), 0.0)
    number = a if isinstance(a, Number) else b
    constant: Any = b if number is a else a
    is_rounded = not is_wide(number.dtype) and not isinstance(constant, np.float64)  # numpy's rule for Python's floats
    edge = float(np.float32(constant) if is_rounded else constant)
    sides = split(number, np.array([edge]))
    if len(operands) == 1:
        return tabulate(lambda x: real(x).astype(number.dtype, errors="ignore"), sides)
    return tabulate(lambda x: real(x, edge) if number is a else real(edge, x), sides)


def _apply_to_dates(name: str, real: Real, operands: Sequence[Any], expected: Any) -> Symbol:
    is_span = any(one.is_span for one in operands if isinstance(one, Moment))
    if name == "where":
        condition, *branches = operands
        return dates.choose(compute(condition)[0], *(dates.to_moment(one, is_span=is_span) for one in branches))
    if name in ("multiply", "divide") and expected.dtype.kind == "m":
        return _scale_span(name, operands)
    a, *others = (dates.to_moment(one, is_span=is_span) for one in operands)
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
    if isinstance(symbol, Moment):
        return dates.single_out_moments(symbol, wanted)
    if isinstance(symbol, Number):
        return single_out(symbol, wanted)
    assert isinstance(symbol, Choice)  # noqa: S101
    return symbol


def astype(symbol: Symbol, wanted: Any) -> Symbol:
    require_present(symbol)
    dtype = pd.api.types.pandas_dtype(wanted)
    if isinstance(dtype, pd.CategoricalDtype):
        return to_categorical(symbol, dtype)
    if isinstance(symbol, Choice):
        return tabulate(lambda x: x.astype(wanted), symbol)
    expected = sample(symbol).astype(wanted)
    if isinstance(symbol, Moment):
        return _cast_moment(symbol, expected)
    assert isinstance(symbol, Number)  # noqa: S101
    if dtype.kind == "b":
        return tabulate(lambda x: x.astype(wanted), single_out(symbol, [0]))
    if dtype.kind in "iu" and symbol.dtype.kind == "f":
        return convert_dtype(replace(symbol, feature=symbol.feature.then(INCREASING["trunc"])), dtype)
    if is_numeric(dtype):
        return convert_dtype(symbol, dtype)
    return tabulate(lambda x: x.astype(wanted), single_out_occurring(symbol))


def _cast_moment(moment: Moment, expected: Any) -> Symbol:
    if expected.dtype.kind in "mM" and np.datetime_data(getattr(expected.dtype, "base", expected.dtype))[0] != "D":
        return replace(moment, is_object=False)
    if not is_numeric(expected.dtype):
        raise refuse("a date is turned into text", "Compute on its parts instead, such as `.dt.year` and `.dt.month`")
    since = moment if moment.is_span else dates.shift(moment, dates.to_moment("1970-01-01"), -1)
    return build_result(dates.count_units(since, Moment(0.0, 1e-6)), expected)


def to_categorical(symbol: Symbol, dtype: Any) -> Choice:
    """Cast a column to a pandas categorical. If `dtype` names no categories, it gets those of the project's rows."""
    if dtype.categories is not None:
        choice = to_choice(symbol, dtype.categories)
        return replace(tabulate(lambda x: _set_categories(x, dtype), choice), is_sampled=False)
    if isinstance(symbol, Moment):
        raise refuse("a date is used as a category", "Use its parts instead, such as `.dt.month`")
    choice = single_out_occurring(symbol) if isinstance(symbol, Number) else to_choice(symbol, [])
    if isinstance(choice.dtype, pd.CategoricalDtype):
        return tabulate(lambda x: x.astype("category"), choice)
    inferred = pd.CategoricalDtype(list_occurring(choice).sort_values(), dtype.ordered)
    return replace(tabulate(lambda x: _set_categories(x, inferred), choice), is_sampled=True)


def _set_categories(values: Any, dtype: Any) -> Any:
    return pd.Categorical.from_codes(dtype.categories.get_indexer(values.astype(object)), dtype=dtype)
