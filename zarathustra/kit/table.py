"""`train.csv`: a project's training rows, decoded back into named columns in their original units.

The rows keep the order of the data set. Preprocessing is lossy: a missing number comes back as its column's median, an
outlier as the value that it was clipped to, and numbers have about six significant digits.
"""

import re
from collections.abc import Sequence
from io import BytesIO
from math import ceil, log10
from typing import Final

import numpy as np
import pyarrow as pa
from pyarrow import csv

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.preprocessing import (
    DATE_ORIGIN,
    Array,
    CategoryColumn,
    NumberColumn,
    TablePreprocessing,
    list_features,
    parse_preprocessing,
)

TABLE: Final = "train.csv"
INPUT, TARGET = "x", "target"  # the tensors that `project init` writes
PRECISION: Final = 2e-6  # of a standardized value in float32, with a margin
MAX_LABEL_BYTES: Final = 2**30  # a hostile owner could repeat a huge category name in every row
# Spreadsheets would run such a label as a formula, and labels come from the owner.
FORMULA: Final = re.compile(r"[=+\-@].*[(|!]")


def write_table(data: bytes, preprocessing: bytes) -> bytes:
    """Return the training rows as CSV. Raises Invalid unless the files describe a table and agree with each other."""
    table, arrays = parse_preprocessing(preprocessing), read_arrays(data)
    if not isinstance(table, TablePreprocessing):
        raise Invalid(Reason.BAD_DATA, "the data set is not a table")
    inputs, targets = arrays.get(INPUT, np.empty(0)), arrays.get(TARGET, np.empty(0))
    _validate(table, inputs, targets)
    ends = np.cumsum([len(column.features) for column in table.columns])
    columns = list(map(_decode_column, table.columns, np.split(inputs, ends[:-1], axis=1)))
    names = [one.name if isinstance(one, CategoryColumn) else one.features[0] for one in table.columns]
    target = table.target
    if target.classes:
        columns.append(_decode_labels(targets.astype(np.int64), target.classes))
    else:
        columns.append(pa.array(_decode_numbers(targets, target.mean, target.scale)))
    file = BytesIO()
    csv.write_csv(pa.table(columns, names=list(map(_disarm, [*names, target.name]))), file)
    return file.getvalue()


def _validate(table: TablePreprocessing, inputs: Array, targets: Array) -> None:
    classes = table.target.classes
    if targets.ndim != 1 or inputs.shape != (len(targets), len(list_features(table))):
        raise Invalid(Reason.BAD_DATA, "the preprocessing file does not match the data set")
    if classes and not np.isin(targets, np.arange(len(classes))).all():
        raise Invalid(Reason.BAD_DATA, "a target is not one of the preprocessing file's classes")
    labels = [(*one.categories, one.reference or "") for one in table.columns if isinstance(one, CategoryColumn)]
    widest = sum(max((len(label.encode()) for label in group), default=0) for group in (*labels, classes))
    if widest * len(targets) > MAX_LABEL_BYTES:
        raise Invalid(Reason.OVERSIZE, "the table would be too large", limit=MAX_LABEL_BYTES)


def _decode_column(column: NumberColumn | CategoryColumn, features: Array) -> pa.Array:
    if isinstance(column, CategoryColumn):
        codes = np.where(features.any(axis=1), features.argmax(axis=1), len(column.categories))
        return _decode_labels(codes, (*column.categories, column.reference))
    values = _decode_numbers(features[:, 0], column.mean, column.scale)
    return pa.array(values if column.date_order is None else _format_dates(values))


def _decode_labels(codes: Array, labels: Sequence[str | None]) -> pa.Array:
    return pa.array([label and _disarm(label) for label in labels], pa.string()).take(codes)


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


def _disarm(label: str) -> str:
    return f"'{label}" if FORMULA.match(label) else label
