"""Encoded training rows, and helpers that select and inspect the rows and columns of a table."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.datasets.tables.table import INDEX_COLUMNS, Table, find_column, refuse
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    Supervised,
    is_present,
    match_categories,
)

MAX_VALUES: Final = 32  # maximum categories in a one-hot column
ROW_NUMBERS: Final = frozenset({"id", "index", "row", "nr", "no", "number", *map(str.lower, INDEX_COLUMNS)})
SPREADSHEET_DAYS: Final = (32_874, 51_136)  # the years 1990 to 2039, as spreadsheets count days
HEADER_BYTES: Final = 4_096  # upper bound for a data set's header

Rows = NDArray[np.int64]  # row numbers


@dataclass(frozen=True)
class Features:
    """Encoded training rows. `inputs` is rows × features or tokens, or rows × channels × height × width.

    `targets` holds class indices or the encoded target. `notes` tell the owner what was done to the data.
    """

    inputs: Array
    targets: Array
    classes: Sequence[str]
    notes: Mapping[str, str]
    preprocessing: Supervised | None = None


@dataclass(frozen=True)
class EncodingOptions:
    """The options of `fit_features`, as a kind of data gets them."""

    counters: set[str]  # the columns that number the rows
    is_raw: bool
    time: str | None
    extra_bytes: int
    tokenizer: bytes


def find_labelled_rows(table: Table) -> Rows:
    """Return the rows that have a target. Raises Invalid(BAD_DATA) unless the target is one column that varies."""
    values = table.columns[table.target]
    if values.ndim > 1:
        raise refuse(f"the target {table.target!r} has several columns; it must have one", shape=values.shape)
    rows = np.flatnonzero(is_present(values))
    if not len(rows):
        raise refuse(f"the target {table.target!r} is missing in every row: there is nothing to learn")
    return rows


def is_classification(table: Table, *, forced: bool) -> bool:
    """Return whether the target holds classes: it is text, has two values, or labels images."""
    values = table.columns[table.target]
    if forced or values.dtype == object or any(column.ndim > 2 for column in table.columns.values()):
        return True
    return len(np.unique(values[is_present(values)])) == 2


def drop_columns(table: Table, names: Sequence[str]) -> Table:
    """Return the table without these columns. Raises Invalid(BAD_DATA) for the target or an unknown name."""
    dropped = {find_column(name, list(table.columns)) for name in names}
    if table.target in dropped:
        raise refuse(f"{table.target!r} is the target, so it cannot be dropped")
    return replace(table, columns={name: values for name, values in table.columns.items() if name not in dropped})


def take_rows(columns: Columns, rows: Rows) -> Columns:
    """Return these rows of each column."""
    return {name: values[rows] for name, values in columns.items()}


def is_row_number(name: str, values: Array) -> bool:
    """Return whether a column numbers the rows: it holds distinct integers, and is dense or named like an id."""
    if values.ndim > 1 or values.dtype == object or len(values) < 2 or not (values == np.rint(values)).all():
        return False
    may_be_dates = SPREADSHEET_DAYS[0] <= values.min() and values.max() < SPREADSHEET_DAYS[1]
    is_suspect = (np.ptp(values) <= 1.1 * len(values) and not may_be_dates) or name.lower() in ROW_NUMBERS
    return bool(is_suspect) and len(np.unique(values)) == len(values)


def is_mostly_unique(categories: Sequence[str], known: Array) -> bool:
    """Return whether most rows of a text column have a value of their own, as free text and ids do."""
    unique = (np.bincount(match_categories(categories, known)) == 1).sum() if len(categories) > MAX_VALUES else 0
    return bool(2 * unique > len(known))


def compute_mean_and_std(name: str, values: Array) -> tuple[float, float]:
    """Return the mean and the standard deviation, or 1 in place of a deviation of 0."""
    with np.errstate(over="ignore", invalid="ignore"):
        mean, deviation = float(values.mean()), float(values.std())
    if not np.isfinite(deviation):
        raise refuse(f"{name!r} has values too large to standardize, such as {np.abs(values).max():g}")
    return mean, deviation or 1.0


def format_count(count: int, noun: str = "row") -> str:
    """Format a count with its noun, such as "1 row" or "1,200 rows"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"
