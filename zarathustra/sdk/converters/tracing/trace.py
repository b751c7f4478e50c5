"""Traces a function of a pipeline, and checks the traced columns against those that it returns for real rows."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import product
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.core.errors import Invalid
from zarathustra.sdk.converters.columns import Columns, format_first_values
from zarathustra.sdk.converters.features import FILL, IGNORED, WIDEN, Feature, Frame
from zarathustra.sdk.converters.tracing import api  # noqa: F401  (registers the handlers)
from zarathustra.sdk.converters.tracing.blocks import Block, to_block
from zarathustra.sdk.converters.tracing.dates import DAY, get_parts, scale_unit
from zarathustra.sdk.converters.tracing.errors import SELECTING, locate_error, refuse, refuse_other_rows
from zarathustra.sdk.converters.tracing.proxy import call_traced
from zarathustra.sdk.converters.tracing.symbols import (
    TRACE,
    Absent,
    Choice,
    Moment,
    Number,
    Series,
    Symbol,
    is_numeric,
    is_wide,
    sample,
    start_trace,
    to_floats,
)

TOLERANCE: Final = 1e-4  # of a column's standard deviation
ROUNDING: Final = 1e-5  # of a number's own size
NEAR_JUMPS: Final = 0.03  # share of rows that rounding may move across a jump, such as that of floor or a comparison


@dataclass(frozen=True)
class Form:
    """The dtypes of the table that a function was written for. The default is that of train.parquet.

    `parses_days` means that it gets dates where `preprocessing/2` has fractional days.
    """

    text: str = "category"
    parses_days: bool = False


def trace_function(function: Callable[[Any], Any], name: str, frame: Frame, columns: Columns) -> Frame:
    """Return the columns that a row-wise function of a DataFrame or an array computes.

    Raises Invalid with the line of code that cannot be converted, or with the column that comes out differently.
    """
    columns.is_traced, was_exact, failures = True, columns.is_exact, []
    has_text = any(_is_text(feature, columns) for feature in frame.features)
    has_days = any(_is_fractional_days(feature, columns) for feature in frame.features)
    for text, parses_days in product(("category", "object")[: 1 + has_text], (False, True)[: 1 + has_days]):
        token, columns.is_exact = TRACE.set(start_trace(columns)), was_exact
        try:
            return _trace_in_form(function, frame, Form(text, parses_days))
        except Exception as error:  # noqa: BLE001  the user's function may raise anything
            failures.append(error)
        finally:
            TRACE.reset(token)
    clearest = next((one for one in failures if isinstance(one, Invalid)), failures[0])
    raise locate_error(clearest, name) from clearest


def _trace_in_form(function: Callable[[Any], Any], frame: Frame, form: Form) -> Frame:
    trace, names = TRACE.get(), frame.names
    columns, features = trace.columns, (frame if names else frame.widen()).features
    symbols = tuple(_to_symbol(feature, form) for feature in features)
    given = Block(symbols, tuple(names or range(len(symbols))), is_flat=frame.is_flat, is_array=not names)
    result = to_block(call_traced(function, given))
    is_sparse = False
    if len(columns.rows):
        real = _compare_with_real(function, given, result, is_sparse=frame.is_sparse)
        result, is_sparse = (
            replace(result, names=tuple(getattr(real, "columns", result.names))),
            hasattr(real, "toarray"),
        )
    columns.dtypes |= {index: columns.dtypes.get(index, form.text) for index in trace.read}
    parsed = [one for one in features if form.parses_days and _is_fractional_days(one, columns)]
    columns.dtypes |= {one.index: "datetime64[us]" for one in parsed}
    # An untouched column is left to the following steps, which know best how they saw it in training.
    untouched = {id(symbol): one for symbol, one in zip(symbols, features, strict=True) if one not in parsed}
    found = Frame(tuple(untouched.get(id(one)) or _to_feature(one) for one in result.symbols), is_sparse)
    return found.widen().rename(None) if result.is_array else found.rename([one or 0 for one in result.names])


def _is_text(feature: Feature, columns: Columns) -> bool:
    """Return whether a feature holds one of the project's categorical columns by name, and not by code."""
    is_unchanged = all(one is WIDEN or (one is FILL and isinstance(value, str)) for one, value in feature.steps)
    return bool(columns.names and columns.get_labels(feature) and is_unchanged)


def _is_fractional_days(feature: Feature, columns: Columns) -> bool:
    if not columns.described or not columns.is_input(feature) or feature.name is None or feature.index == IGNORED:
        return False
    return columns.described[feature.index].date_order is not None and not feature.is_date and not feature.steps


def _to_symbol(feature: Feature, form: Form) -> Symbol:
    columns = TRACE.get().columns
    if isinstance(feature.symbol, Symbol):
        return feature.symbol
    if feature.index == IGNORED:
        return Absent(feature.name)
    if feature.is_date:
        second = columns.dates[feature.index]
        return Moment(feature.value, 0.0 if second is None else Feature(columns.x, second).value)
    if form.parses_days and _is_fractional_days(feature, columns):
        columns.is_exact = False  # a second more or less, depending on how the days were converted
        return replace(scale_unit(feature.value, DAY), is_span=False)
    if not feature.is_discrete:
        return Number(feature, np.dtype(np.float64 if feature.is_wide else np.float32))
    if not _is_text(feature, columns):
        values = pd.Series(feature.tabulate())
        return Choice(feature.encode(feature.values), values, values.dtype)
    labels = columns.get_labels(feature)
    values = pd.Series(feature.transform(np.array([*labels, np.nan, np.nan], object)), dtype=object)
    if feature.name is not None and not feature.steps and columns.dtypes.get(feature.index, form.text) == "category":
        values = values.astype(pd.CategoricalDtype(labels))
    return Choice(replace(feature, steps=()), values, values.dtype)


def _to_feature(symbol: Symbol) -> Feature:
    match symbol:
        case Number(feature):
            return replace(feature, symbol=symbol)
        case Choice(key, values, dtype):
            categories = tuple(map(str, getattr(dtype, "categories", ())))
            encoded = key.encode(_list_entries(values, dtype))
            return replace(encoded, symbol=symbol, categories=categories, is_date=dtype.kind in "mM")
        case Moment():
            return Feature(get_parts(symbol)[0], 0, is_date=True, symbol=symbol)
        case Absent():
            return Feature(TRACE.get().columns.x, IGNORED)


def _list_entries(values: Series, dtype: Any) -> Any:
    if _holds_numbers(values):
        return to_floats(values).astype(np.float64 if is_wide(dtype) else np.float32)
    return np.array([np.nan if one is pd.NA else one for one in values], object)


def _holds_numbers(values: Series) -> bool:
    present = values.dropna().astype(object)
    return is_numeric(values.dtype) or all(isinstance(one, int | float | np.number | np.bool_) for one in present)


def _compare_with_real(function: Callable[[Any], Any], given: Block, result: Block, *, is_sparse: bool) -> Any:
    """Return the function's real result for the sample. Raises Invalid unless that has the traced columns."""
    rows = given.to_sample()
    real = function(_to_sparse(rows) if is_sparse else rows.copy())
    table = single = pd.DataFrame(real.toarray() if hasattr(real, "toarray") else real)
    if len(table) != len(rows):
        raise refuse_other_rows("leaving out rows", SELECTING)
    with suppress(Exception):  # a function need not work on a single row
        single = pd.DataFrame(function(rows[:1].copy()))
    if len(result.symbols) != table.shape[1] or (len(single) == 1 and not single.columns.equals(table.columns)):
        advice = "After `pd.get_dummies`, add `.reindex(columns=names, fill_value=False)` with a fixed list of names"
        raise refuse("the columns that it returns depend on the rows that it is given", advice)
    pairs = zip(result.symbols, table.items(), strict=True)
    if wrong := [name for symbol, (name, values) in pairs if not _is_close(symbol, values.reset_index(drop=True))]:
        why = f"it computes other values for {format_first_values(wrong)} than the converted model would"
        raise refuse(why, "They may depend on other rows or on chance, or need more than the seven digits of float32")
    return real


def _to_sparse(rows: Any) -> Any:
    from scipy.sparse import csr_matrix

    return csr_matrix(rows)


def _is_close(symbol: Symbol, expected: Series) -> bool:
    if isinstance(symbol, Absent):
        return True
    found = sample(symbol)
    if isinstance(symbol, Moment):
        found, expected = (pd.Series(pd.Index(one.tolist()).values) for one in (found, expected))  # naive, in UTC
    if _holds_numbers(found) and _holds_numbers(expected):
        x, y = to_floats(found), to_floats(expected)
        is_equal = np.isclose(x, y, rtol=ROUNDING, atol=TOLERANCE * np.std(y[np.isfinite(y)]) + 1e-11, equal_nan=True)
    else:
        is_equal = (found.astype(object) == expected.astype(object)) | (found.isna() & expected.isna())
    return bool(np.mean(~is_equal) <= (0 if TRACE.get().columns.is_exact else NEAR_JUMPS))
