"""The kinds of traced column, and the state of the running trace.

Every symbol can be computed on a sample of the project's rows. pandas then repeats each operation on that sample, so
dtypes and errors are pandas' own, and it shows whether the graph has the same bits.
"""

from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from typing import Any, Final, TypeAlias

import numpy as np
import pandas as pd

from zarathustra.formats.preprocessing import DATE_ORIGIN, join_dates
from zarathustra.sdk.converters.builder import Array, Value
from zarathustra.sdk.converters.columns import Columns, find_codes
from zarathustra.sdk.converters.features import WIDEN, Feature, compute_features
from zarathustra.sdk.converters.running import Runner

SAMPLE_ROWS: Final = 1024
ORIGIN: Final = np.datetime64(DATE_ORIGIN, "us")

Series: TypeAlias = Any  # a real pandas Series


@dataclass(frozen=True, eq=False)
class Number:
    """A numeric column. Increasing functions stay steps of its feature, which trees fold into their thresholds."""

    feature: Feature
    dtype: Any


@dataclass(frozen=True, eq=False)
class Choice:
    """A column with few possible values, such as a category, a month or a condition. pandas itself computes on them.

    `values` has an entry for each of `key.keys`, one for any other number, and one for NaN. `dtype` is the column's
    dtype in the project's rows, which may not fit all entries. `is_sampled` means that only the values that occur in
    those rows are told apart.
    """

    key: Feature
    values: Series
    dtype: Any
    is_sampled: bool = False


@dataclass(frozen=True, eq=False)
class Moment:
    """A date as whole days since DATE_ORIGIN and seconds since midnight, or a time span in the same two parts.

    `day` is NaN if the value is missing. `is_object` marks the result of `.dt.date`.
    """

    day: Value | float
    second: Value | float = 0.0
    is_span: bool = False
    is_object: bool = False


@dataclass(frozen=True, eq=False)
class Absent:
    """A column of the training table that is not an input, such as the group. The code may drop or overwrite it."""

    name: Any


Symbol: TypeAlias = Number | Choice | Moment | Absent


@dataclass
class Trace:
    """The state of one attempt to trace a function.

    `read` collects the project's categorical columns and dates whose values or dtypes the function has looked at.
    """

    columns: Columns
    runner: Runner
    read: set[int] = field(default_factory=set)
    guarded: dict[tuple[Value, float], Value] = field(default_factory=dict)  # see `numbers.restrict_domain`


TRACE: Final[ContextVar[Trace]] = ContextVar("trace")


def start_trace(columns: Columns) -> Trace:
    """Choose the sample. It has a missing value in each column that has any, because that decides dtypes."""
    rows = columns.rows if len(columns.rows) else np.zeros((1, columns.x.size), np.float32)
    chosen = np.union1d(np.linspace(0, len(rows) - 1, SAMPLE_ROWS).astype(np.int64), np.isnan(rows).argmax(axis=0))
    return Trace(columns, Runner({columns.x.node.input_id: rows[chosen]}))


def run(value: Value | float) -> Array:
    """Return the first element of a value for each row of the sample."""
    trace = TRACE.get()
    if isinstance(value, Value):
        return trace.runner.run(value)[:, 0]
    return np.full(len(trace.runner.run(trace.columns.x)), value, np.float64)


def sample(symbol: Symbol) -> Series:
    """Return a column's values in the sample."""
    match symbol:
        case Number(feature, dtype):
            return cast(pd.Series(feature.transform(run(feature.value))), dtype)
        case Choice(key, values, dtype):
            return cast(values.take(locate(key, run(key.value))), dtype)
        case Moment(day, second, is_span, is_object):
            dates = join_dates(run(day), run(second))
            return pd.Series(dates).dt.date if is_object else pd.Series(dates - ORIGIN if is_span else dates)
        case Absent():
            return pd.Series(run(0.0))


def locate(key: Feature, x: Array) -> Array:
    """Return the position of each number's entry among the values of a `Choice`."""
    found = find_codes(x, key.keys.tolist())
    return np.where(np.isnan(x), len(key.keys) + 1, np.where(found < 0, len(key.keys), found))


def cast(values: Series, dtype: Any) -> Series:
    """Return values in a column's dtype, unless they have NaN and the dtype does not."""
    lacks_nan = isinstance(dtype, np.dtype) and dtype.kind in "iub"
    is_kept = values.dtype == dtype or (lacks_nan and values.isna().any())
    return (values if is_kept else values.astype(dtype)).reset_index(drop=True)


def is_numeric(dtype: Any) -> bool:
    return bool(dtype.kind in "fiub")


def is_wide(dtype: Any) -> bool:
    """Return whether a column of this dtype makes an array float64."""
    return not is_numeric(dtype) or np.result_type(getattr(dtype, "numpy_dtype", dtype), np.float32) == np.float64


def to_floats(values: Series) -> Array:
    return np.asarray(values.astype(object).where(values.notna(), np.nan), np.float64)


def is_same(found: Array, expected: Array) -> bool:
    """Return whether the graph computes these values bit for bit. Without real rows, that is unknown."""
    return len(TRACE.get().columns.rows) > 0 and np.array_equal(found, expected, equal_nan=True)


def has_exact_source(feature: Feature) -> bool:
    return feature.is_exact or TRACE.get().columns.is_input(feature)


def compute(symbol: Number | Choice) -> tuple[Value, bool]:
    """Return a column as a graph value, and whether that has the same bits as the real column."""
    if isinstance(symbol, Choice):
        note_read(symbol)
        table = to_floats(symbol.values)
        is_exact = np.array_equal(table.astype(np.float32), table, equal_nan=True)
        return compute_features([symbol.key.encode(table)]), is_exact
    feature = symbol.feature
    value = compute_features([feature])
    is_plain = all(function is WIDEN for function, _ in feature.steps)
    return value, has_exact_source(feature) and (is_plain or is_same(run(value), feature.transform(run(feature.value))))


def build_number(value: Value, dtype: Any, *, is_exact: bool) -> Number:
    TRACE.get().columns.is_exact &= is_exact
    feature = Feature(value, 0, is_exact=is_exact)
    return Number(feature.then(WIDEN) if is_wide(dtype) else feature, dtype)


def to_number(symbol: Number | Choice) -> Number:
    """Return a column as a number whose feature has no steps left that round."""
    value, is_exact = compute(symbol)
    return build_number(value, symbol.dtype, is_exact=is_exact)


def note_read(symbol: Choice) -> None:
    trace = TRACE.get()
    if trace.columns.get_labels(replace(symbol.key, is_encoded=False)) and not symbol.key.is_encoded:
        trace.read.add(symbol.key.index)
