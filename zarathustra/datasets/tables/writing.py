"""Encodes unparsed cells as table files for programs, without changing a cell.

A table is written as CSV if that is both exact and safe to open in a spreadsheet, and otherwise as Parquet.
"""

import csv
import io
import json
from collections.abc import Collection
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import parquet

from zarathustra.datasets.tables.arrow_files import BATCH_ROWS, PANDAS_ATTRIBUTES, UNTYPED
from zarathustra.datasets.tables.arrow_types import convert_to_text
from zarathustra.datasets.tables.cells import COMMA, PANDAS_MISSING
from zarathustra.datasets.tables.formulas import is_safe_in_spreadsheets

# The first two leave out leading zeros and more digits than an int64 holds, because such a text is a code.
_INTEGER: Final = r"^(0|-?[1-9][0-9]{0,17})$"
_FLOAT: Final = r"(?i)^[-+]?(((0|[1-9][0-9]{0,17})(\.[0-9]*)?|\.[0-9]+)(e[-+]?[0-9]{1,2})?|inf)$"
_ANY_NUMBER: Final = r"(?i)^\s*[-+]?([0-9]+\.?[0-9]*|\.[0-9]+)(e[-+]?[0-9]+)?\s*$"
_BOOLEAN: Final = "^(True|False|TRUE|FALSE|true|false)$"


def fits_csv(cells: pa.Table) -> bool:
    """Return whether a CSV file can hold these cells as they are, and is safe to open in a spreadsheet."""
    others = (column for column in cells.columns if not pa.types.is_primitive(column.type))
    texts = [convert_to_text(column) for column in others]
    names = pa.chunked_array([cells.column_names], pa.string())
    return all(column is not None and is_safe_in_spreadsheets(column) for column in (names, *texts))


def is_misread_by_pandas(cells: pa.Table, keys: Collection[str]) -> bool:
    """Return whether `pandas.read_csv` would lose a text, as it does "None" or the zeros of "007"."""
    for column in infer_types(cells, keys).columns:
        if column.type == pa.string():
            has_markers = pc.any(pc.is_in(column, pa.array(PANDAS_MISSING))).as_py()
            if has_markers or _matches(column, _ANY_NUMBER):
                return True
    return False


def infer_types(
    cells: pa.Table, keys: Collection[str], decimal: str | None = None, *, codes: Collection[str] = ()
) -> pa.Table:
    """Convert the columns of numbers and booleans that a CSV file has as text, as `pandas.read_csv` would.

    The `keys` identify rows or groups, so they become numbers only if that keeps their spelling. The `codes` stay text.
    """
    columns = []
    for name, column in zip(cells.column_names, cells.columns, strict=True):
        if column.type != pa.string() or name in codes:
            columns.append(column)
        elif name in keys:
            is_exact = _matches(column, _INTEGER) and not column.null_count  # pandas would make floats for a gap
            columns.append(column.cast(pa.int64()) if is_exact else column)
        else:
            columns.append(_infer_type(column, decimal))
    return pa.table(columns, names=cells.column_names)


def _infer_type(column: pa.ChunkedArray, decimal: str | None) -> pa.ChunkedArray:
    values = pc.if_else(pc.is_in(column, pa.array(PANDAS_MISSING)), None, column)
    if _matches(values, _INTEGER):
        return values.cast(pa.int64())
    if _matches(values, _BOOLEAN):
        return values.cast(pa.bool_())
    has_floats = decimal != COMMA and _matches(values, _FLOAT)  # beside decimal commas, 1.234 is a thousand
    return values.cast(pa.float64()) if has_floats else column


def _matches(column: pa.ChunkedArray, pattern: str) -> bool:
    """Return whether a column has values, and all of them match."""
    return bool(pc.all(pc.match_substring_regex(column, pattern)).as_py())


def encode_parquet(cells: pa.Table, *, is_typed: bool, codes: Collection[str] = ()) -> bytes:
    """Return a Parquet file. Unless it `is_typed`, our readers parse all texts but the `codes` as in a CSV file."""
    if not is_typed:
        cells = cells.replace_schema_metadata({PANDAS_ATTRIBUTES: json.dumps({UNTYPED: sorted(codes)})})
    parquet.write_table(cells, content := io.BytesIO())
    return content.getvalue()


def encode_csv(cells: pa.Table, *, encoding: str = "utf-8", decimal: str | None = None) -> bytes:
    """Return a CSV file of a table that `fits_csv`, or that has been escaped."""
    texts = list(map(convert_to_text, cells.columns))
    for position, kind in enumerate(cells.schema.types):
        if decimal and pa.types.is_floating(kind):
            texts[position] = pc.replace_substring(texts[position], ".", decimal)
    table, content = pa.table(texts, names=cells.column_names), io.BytesIO()
    with io.TextIOWrapper(content, encoding=encoding, newline="", write_through=True) as file:
        writer = csv.writer(file)
        writer.writerow(table.column_names)
        for start in range(0, len(table), BATCH_ROWS):
            batch = (column[start : start + BATCH_ROWS].to_pylist() for column in table.columns)
            writer.writerows(zip(*batch, strict=True))
        return content.getvalue()
