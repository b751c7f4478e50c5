"""The kinds of traced column, and the state of the running trace.

Every symbol can be computed on a sample of the project's rows. pandas then repeats each operation on that sample, so
dtypes and errors are pandas' own, and it shows whether the graph has the same bits.
"""

import operator
from collections.abc import Callable, Hashable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from functools import reduce
from typing import Any, Final, Protocol, TypeAlias

import numpy as np
import pandas as pd

from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.running import Runner
from zarathustra.converters.outputs import Prediction
from zarathustra.converters.tabular.columns import BATCH_ROWS, Columns
from zarathustra.converters.tabular.features import WIDEN, Feature, Frame, compute_features
from zarathustra.formats.preprocessing import DATE_ORIGIN, join_dates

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
    dtype in the project's rows, which may not fit all entries. A categorical that took its categories from those rows
    has the `origin` that it was cast from, which also knows the values of other rows.
    """

    key: Feature
    values: Series
    dtype: Any
    origin: "Symbol | None" = None


@dataclass(frozen=True, eq=False)
class Moment:
    """A date as whole days since DATE_ORIGIN and seconds since midnight, or a time span in the same two parts.

    `day` is NaN if the value is missing. `is_object` marks the result of `.dt.date`. A date with a time `zone` has
    its parts in UTC. A date with a `period`, such as "M", is the start of a pandas Period. `unit` is that of the dtype.
    """

    day: Value | float
    second: Value | float = 0.0
    is_span: bool = False
    is_object: bool = False
    zone: Any = None
    period: str | None = None
    unit: str = "us"


@dataclass(frozen=True, eq=False)
class Digits:
    """A number within a text. `write` turns a Series of it into strings, whose length is `width` if that is fixed."""

    number: Number
    write: Callable[[Series], Series]
    width: int | None = None


@dataclass(frozen=True, eq=False)
class Text:
    """A text with too many possible values for a `Choice`, such as "2023-4", as the parts that it is joined from."""

    parts: tuple[Choice | Digits, ...]


@dataclass(frozen=True, eq=False)
class Absent:
    """A column of the training table that is not an input, such as the group. The code may drop or overwrite it."""

    name: Any


Symbol: TypeAlias = Number | Choice | Moment | Text | Absent


class Estimators(Protocol):
    """Converts the fitted objects that traced code calls. Their converters import the tracer, so it is given them."""

    def transform(self, step: Any, frame: Frame, columns: Columns) -> Frame:
        """Return a transformer's output columns."""

    def convert(self, model: Any, frame: Frame, columns: Columns) -> Prediction:
        """Return a model's prediction."""


@dataclass
class Trace:
    """The state of one attempt to trace a function.

    `read` collects the project's categorical columns and dates whose values or dtypes the function has looked at.
    `constants` are the numbers and lookup keys in its code, which make good test values, and `lines` describes the line
    that computed each symbol. The lists are added to those of `columns` if the attempt succeeds.
    """

    columns: Columns
    runner: Runner
    estimators: Estimators
    read: set[int] = field(default_factory=set)
    constants: set[float | str] = field(default_factory=set)
    lines: dict[Symbol, str] = field(default_factory=dict)
    operations: dict[Hashable, Any] = field(default_factory=dict)  # results that the paths of a function share
    loops: dict[int, Callable[[Any], Any]] = field(default_factory=dict)  # see `api.loops`
    warnings: list[str] = field(default_factory=list)
    losses: list[str] = field(default_factory=list)
    needs_categoricals: list[str] = field(default_factory=list)
    uncovered: list[Value] = field(default_factory=list)
    guarded: dict[tuple[Value, float], Value] = field(default_factory=dict)  # see `numbers.restrict_domain`


TRACE: Final[ContextVar[Trace]] = ContextVar("trace")


def start_trace(columns: Columns, estimators: Estimators) -> Trace:
    """Choose the sample. It has a missing value in each column that has any, because that decides dtypes."""
    rows = columns.rows if len(columns.rows) else np.zeros((1, columns.x.size), np.float32)
    chosen = np.union1d(np.linspace(0, len(rows) - 1, SAMPLE_ROWS).astype(np.int64), np.isnan(rows).argmax(axis=0))
    return Trace(columns, Runner({columns.x.node.input_id: rows[chosen]}), estimators)


@contextmanager
def use_rows(rows: Array) -> Iterator[None]:
    """Make these encoded rows the sample for a while."""
    trace = TRACE.get()
    token = TRACE.set(replace(trace, runner=Runner({trace.columns.x.node.input_id: rows})))
    try:
        yield
    finally:
        TRACE.reset(token)


def list_occurring(symbol: Symbol) -> Series:
    """Return the distinct values that a column has in all of the project's rows, without NaN."""
    rows, parts = TRACE.get().columns.rows, [sample(symbol)]
    for start in range(0, len(rows) if len(rows) > SAMPLE_ROWS else 0, BATCH_ROWS):
        with use_rows(rows[start : start + BATCH_ROWS]):
            parts.append(sample(symbol).drop_duplicates())
    return pd.concat(parts).dropna().drop_duplicates().reset_index(drop=True)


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
        case Moment(day, second):
            return present_dates(symbol, join_dates(run(day), run(second)))
        case Text(parts):
            return write_text(symbol, *(sample(get_source(part)) for part in parts))
        case Absent():
            return pd.Series(run(0.0))


def present_dates(like: Moment, dates: Array) -> Series:
    """Return naive dates in UTC as the kind of Series that a moment stands for."""
    values = pd.Series(dates - ORIGIN if like.is_span else dates)
    if like.period or like.is_object:
        return values.dt.to_period(like.period) if like.period else values.dt.date
    values = values.dt.as_unit(like.unit) if like.unit in ("s", "ms", "ns") else values
    return values if like.zone is None else values.dt.tz_localize("UTC").dt.tz_convert(like.zone)


def get_source(part: Choice | Digits) -> Choice | Number:
    return part.number if isinstance(part, Digits) else part


def write_text(text: Text, *sources: Series) -> Series:
    """Return the texts for these values of the parts' sources. A missing part makes the text missing."""
    pairs = zip(text.parts, sources, strict=True)
    parts = [(part.write(values) if isinstance(part, Digits) else values).astype("string") for part, values in pairs]
    return pd.Series(reduce(operator.add, parts).to_numpy(object, na_value=np.nan))


def get_origin(symbol: Any) -> Any:
    """Return a column as it was before `astype("category")` limited it to the values in the project's rows."""
    return symbol.origin or symbol if isinstance(symbol, Choice) else symbol


def locate(key: Feature, x: Array) -> Array:
    """Return the position of each number's entry among the values of a `Choice`."""
    order = np.argsort(key.keys, kind="stable")
    found = order[np.searchsorted(key.keys, x, sorter=order).clip(max=len(order) - 1)]
    return np.where(key.keys[found] == x, found, len(order) + np.isnan(x))


def cast(values: Series, dtype: Any) -> Series:
    """Return values in a column's dtype, unless it cannot hold them, as an integer cannot hold NaN or 0.5."""
    values = values.reset_index(drop=True)
    if values.dtype == dtype or (is_numeric(dtype) and not holds_numbers(values)):
        return values
    if isinstance(dtype, np.dtype) and dtype.kind in "iub" and ((x := to_floats(values)).astype(dtype) != x).any():
        return values
    return values.astype(dtype)


def is_numeric(dtype: Any) -> bool:
    return bool(dtype.kind in "fiub")


def is_wide(dtype: Any) -> bool:
    """Return whether a column of this dtype makes an array float64."""
    return not is_numeric(dtype) or np.result_type(getattr(dtype, "numpy_dtype", dtype), np.float32) == np.float64


def to_floats(values: Series) -> Array:
    if isinstance(values.dtype, np.dtype) and is_numeric(values.dtype):
        return np.asarray(values, np.float64)
    return np.asarray(values.astype(object).where(values.notna(), np.nan), np.float64)


def holds_numbers(values: Series) -> bool:
    return is_numeric(values.dtype) or all(
        isinstance(one, int | float | np.number | np.bool_) for one in values.dropna()
    )


def is_same(found: Array, expected: Array) -> bool:
    """Return whether the graph computes these values bit for bit. Without real rows, that is unknown."""
    return len(TRACE.get().columns.rows) > 0 and np.array_equal(found, expected, equal_nan=True)


def has_exact_source(feature: Feature) -> bool:
    return feature.has_same_bits or TRACE.get().columns.is_input(feature)


def compute(symbol: Number | Choice) -> tuple[Value, bool]:
    """Return a column as a graph value, and whether that has the same bits as the real column."""
    if isinstance(symbol, Choice):
        note_read(symbol)
        table = to_floats(symbol.values)
        has_same_bits = np.array_equal(table.astype(np.float32), table, equal_nan=True)
        return compute_features([symbol.key.encode(table)]), has_same_bits
    feature = symbol.feature
    value = compute_features([feature])
    is_plain = all(function is WIDEN for function, _ in feature.steps)
    return value, has_exact_source(feature) and (is_plain or is_same(run(value), feature.transform(run(feature.value))))


def build_number(value: Value, dtype: Any, *, has_same_bits: bool) -> Number:
    TRACE.get().columns.is_exact &= has_same_bits
    feature = Feature(value, 0, has_same_bits=has_same_bits)
    return Number(feature.then(WIDEN) if is_wide(dtype) else feature, dtype)


def to_number(symbol: Number | Choice) -> Number:
    """Return a column as a number whose feature has no steps left that round."""
    value, has_same_bits = compute(symbol)
    return build_number(value, symbol.dtype, has_same_bits=has_same_bits)


def note_read(symbol: Choice) -> None:
    trace = TRACE.get()
    if trace.columns.get_labels(replace(symbol.key, is_encoded=False)) and not symbol.key.is_encoded:
        trace.read.add(symbol.key.index)


def note_constants(values: Iterable[Any]) -> None:
    TRACE.get().constants.update(one for one in values if isinstance(one, str | int | float))
