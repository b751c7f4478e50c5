"""A project's training rows as a table with named columns, in the order of the data set.

A raw table becomes `train.parquet`, which holds exactly what models are given, with dates as timestamps. A standardized
one is decoded into `train.csv`, which is lossy: a missing number comes back as its column's median, an outlier as the
value that it was clipped to, and numbers have about six significant digits. It is `train.parquet` too if a
spreadsheet would run one of its names as a formula, or pandas would misread a category such as "007".

The columns are the inputs, then the group number and the weight if there are any, and then the targets.
"""

from collections.abc import Mapping, Sequence
from io import BytesIO
from itertools import chain
from math import ceil, log10
from typing import Any, Final

import numpy as np
import pyarrow as pa
from pyarrow import csv, parquet

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.spreadsheets import is_unsafe_cell
from zarathustra.core.reasons import Reason
from zarathustra.datasets.tables.writing import encode_parquet, is_misread_by_pandas
from zarathustra.drafting.tensors import INPUT, TARGET, list_extra_columns
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.preprocessing import (
    DATE_ORIGIN,
    MAX_BYTES,
    Array,
    CategoryColumn,
    NumberColumn,
    RawPreprocessing,
    TablePreprocessing,
    Tabular,
    join_dates,
    list_features,
    list_labels,
    list_targets,
    locate_dates,
    parse_preprocessing,
)

CSV, PARQUET = "train.csv", "train.parquet"
PRECISION: Final = 2e-6  # of a standardized value in float32, with a margin
MAX_LABEL_BYTES: Final = 2**30  # a hostile owner could repeat a huge category name in every row


def write_table(data: bytes, preprocessing: bytes) -> dict[str, bytes]:
    """Convert a project's training data to a Parquet or CSV file, and return it as {file name: content}.

    Raises Invalid if the data is not a table or does not match the preprocessing file.
    """
    table, arrays = parse_preprocessing(preprocessing), read_arrays(data)
    if not isinstance(table, Tabular):
        raise Invalid(Reason.BAD_DATA, "the data set is not a table")
    return write_rows(table, arrays)


def write_rows(table: Tabular, arrays: Mapping[str, Array]) -> dict[str, bytes]:
    """Do what `write_table` does, with parsed files."""
    if not matches_data_set(table, arrays):
        raise Invalid(Reason.BAD_DATA, "the preprocessing file does not match the data set")
    if table.target.classes and not np.isin(arrays[TARGET], np.arange(len(table.target.classes))).all():
        raise Invalid(Reason.BAD_DATA, "a target is not one of the preprocessing file's classes")
    if isinstance(table, RawPreprocessing):
        return {PARQUET: _write_parquet(table, arrays)}
    rows = _decode_rows(table, arrays)
    if choose_file_name(table) == PARQUET:
        return {PARQUET: encode_parquet(rows, is_typed=False, codes=_list_categories(table))}
    csv.write_csv(rows, file := BytesIO())
    return {CSV: file.getvalue()}


def choose_file_name(table: Tabular) -> str:
    """Return the name of the file with a table's training rows."""
    if isinstance(table, RawPreprocessing):
        return PARQUET
    categories = _list_categories(table).values()
    is_unsafe = any(map(is_unsafe_cell, chain(_list_names(table), *categories)))
    is_misread = any(is_misread_by_pandas(pa.table({"label": labels}), ()) for labels in categories)
    return PARQUET if is_unsafe or is_misread else CSV


def _list_categories(table: TablePreprocessing) -> dict[str, Sequence[str]]:
    """Return the categories or classes of each column that has some."""
    labels = {column.name: list_labels(column) for column in table.columns}
    labels[table.target.name] = table.target.exact_classes
    return {name: texts for name, texts in labels.items() if texts}


def matches_data_set(table: Tabular, arrays: Mapping[str, Array]) -> bool:
    """Return whether a data set has the tensors that a table's preprocessing file describes."""
    rows, count = arrays[INPUT].shape[:1] if INPUT in arrays else (0,), len(list_targets(table))
    shapes = {INPUT: (*rows, len(list_features(table))), TARGET: rows if count == 1 else (*rows, count)}
    shapes |= dict.fromkeys(list_extra_columns(table), rows)
    return all(name in arrays and arrays[name].shape == shape for name, shape in shapes.items())


def build_frame(table: RawPreprocessing, inputs: Array) -> Any:
    """Convert unscaled model inputs to a pandas DataFrame. Categorical columns list all categories, in code order."""
    return build_arrow_table(table, inputs).to_pandas()


def build_arrow_table(table: RawPreprocessing, inputs: Array) -> pa.Table:
    """Convert unscaled model inputs to an Arrow table. An unknown category code becomes a missing value."""
    dates, names, columns = locate_dates(table.columns), [], []
    for position, column in enumerate(table.columns):
        if column.part == "second":
            continue
        names.append(column.label)
        if position in dates:
            seconds = None if dates[position] is None else inputs[:, dates[position]]
            columns.append(pa.array(join_dates(inputs[:, position], seconds)))
        else:
            columns.append(_to_arrow(inputs[:, position], column.categories))
    return pa.table(columns, names=names)


def _to_arrow(values: Array, categories: Sequence[str]) -> pa.Array:
    if not categories:
        return pa.array(values.astype(np.float32), from_pandas=True)
    is_code = np.isin(values, np.arange(len(categories)))
    codes = pa.array(np.where(is_code, values, 0).astype(np.int32), mask=~is_code)
    return pa.DictionaryArray.from_arrays(codes, pa.array(categories, pa.string()))


def _write_parquet(table: RawPreprocessing, arrays: Mapping[str, Array]) -> bytes:
    rows, targets = build_arrow_table(table, arrays[INPUT]), list_targets(table)
    for tensor, name in list_extra_columns(table).items():
        rows = rows.append_column(name, pa.array(arrays[tensor]))
    for name, values in zip(targets, arrays[TARGET].reshape(len(rows), len(targets)).T, strict=True):
        rows = rows.append_column(name, _to_arrow(values, table.target.exact_classes))
    file = BytesIO()
    parquet.write_table(rows, file, dictionary_pagesize_limit=2 * MAX_BYTES)  # so that no row repeats a label
    return file.getvalue()


def _list_names(table: TablePreprocessing) -> list[str]:
    inputs = [one.name if isinstance(one, CategoryColumn) else one.features[0] for one in table.columns]
    return [*inputs, *list_extra_columns(table).values(), table.target.name]


def _decode_rows(table: TablePreprocessing, arrays: Mapping[str, Array]) -> pa.Table:
    inputs, targets = arrays[INPUT], arrays[TARGET]
    labels = [*map(list_labels, table.columns), table.target.exact_classes]
    if len(targets) * sum(max((len(label.encode()) for label in one), default=0) for one in labels) > MAX_LABEL_BYTES:
        raise Invalid(Reason.OVERSIZE, "the table would be too large", limit=MAX_LABEL_BYTES)
    ends = np.cumsum([len(column.features) for column in table.columns])
    columns = list(map(_decode_column, table.columns, np.split(inputs, ends[:-1], axis=1)))
    columns += [pa.array(arrays[tensor]) for tensor in list_extra_columns(table)]
    target = table.target
    if target.classes:
        columns.append(_decode_labels(targets.astype(np.int64), target.exact_classes))
    else:
        columns.append(pa.array(_decode_numbers(targets, target.mean, target.scale)))
    return pa.table(columns, names=_list_names(table))


def _decode_column(column: NumberColumn | CategoryColumn, features: Array) -> pa.Array:
    if isinstance(column, CategoryColumn):
        codes = np.where(features.any(axis=1), features.argmax(axis=1), len(column.categories))
        return _decode_labels(codes, (*column.categories, column.reference))
    values = _decode_numbers(features[:, 0], column.mean, column.scale)
    return pa.array(values if column.date_order is None else _format_dates(values))


def _decode_labels(codes: Array, labels: Sequence[str | None]) -> pa.Array:
    return pa.array(labels, pa.string()).take(codes)


def _decode_numbers(standardized: Array, mean: float, scale: float) -> Array:
    """Undo the standardization, and round away the noise of float32, so that 3 does not come back as 2.9999998."""
    decimals = -ceil(log10(scale) + log10(PRECISION))
    with np.errstate(all="ignore"):
        return np.asarray(np.round(standardized.astype(np.float64) * scale + mean, decimals) + 0.0)


def _format_dates(days: Array) -> Array:
    with np.errstate(all="ignore"):
        seconds = np.rint(days * 86_400).astype(np.int64)
    moments = np.datetime64(DATE_ORIGIN, "s") + seconds.astype("timedelta64[s]")
    return np.asarray(np.datetime_as_string(moments, "s" if (seconds % 86_400).any() else "D"))
