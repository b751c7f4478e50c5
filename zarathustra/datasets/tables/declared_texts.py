"""Decides which strings of a DataFrame, a JSON file or a workbook stay text, although a CSV reader would parse them.

Such a column holds codes, such as "007", and stays text. The exception is a quantity that only has the wrong type, as
pandas gives to prices such as "$5". As text, it would be dropped for its many distinct values.
"""

import re
from dataclasses import replace
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from zarathustra.core.cell_text import clean_text
from zarathustra.core.errors import Invalid
from zarathustra.datasets.tables.cells import POINT, is_missing
from zarathustra.datasets.tables.columns import MAX_LEVELS, has_booleans, infer_kind, parse_columns
from zarathustra.datasets.tables.numeric_dates import find_numeric_dates
from zarathustra.datasets.tables.table import Kind, RawTable, Request, fold_name
from zarathustra.formats.preprocessing import Array

_LEADING_ZERO: Final = r"^\s*0[0-9][^:]*$"  # but not a time of day, such as 09:30
_YEAR: Final = re.compile("[0-9]{4}")


def keep_declared_texts(raw: RawTable, request: Request) -> RawTable:
    """Return the table with its `codes`. The request's numeric columns are never among them."""
    if not request.is_training:  # the project has already decided each column's type
        return raw
    numeric = set(map(fold_name, request.numeric))
    strings = [field.name for field in raw.cells.schema if field.type == pa.string()]
    candidates = [name for name in strings if fold_name(name) not in numeric]
    declared = [name for name in candidates if name in raw.declared_texts]
    found = {name for name in declared if _holds_codes(name, raw.cells[name], request)}
    return replace(raw, codes=raw.codes.intersection(candidates) | found)


def _holds_codes(name: str, column: pa.ChunkedArray, request: Request) -> bool:
    """Return whether a column must stay text, but would not in a CSV file."""
    if column.null_count == len(column):
        return False
    kind = infer_kind(name, column, is_typed=False, notes={})
    if kind == "text":
        return has_booleans(column)
    if fold_name(name) in map(fold_name, request.classes):
        return True
    distinct = pc.unique(column).drop_null()
    if kind == "number":
        return len(distinct) <= MAX_LEVELS or not _is_quantity(name, distinct)
    if len(distinct) > MAX_LEVELS:
        return False
    is_label = fold_name(name) in map(fold_name, request.needed)  # a target, an id or a group
    # An input stays a date, because a model cannot extrapolate from categories. A version such as 1.2.10 is none.
    has_years = all(_YEAR.search(text) or is_missing(clean_text(text)) for text in distinct.to_pylist())
    return is_label or not has_years or _has_repeats(_parse(name, distinct, "date"))


def _is_quantity(name: str, distinct: pa.Array) -> bool:
    """Return whether texts lose nothing as numbers, and do not look like postcodes."""
    if pc.any(pc.match_substring_regex(distinct, _LEADING_ZERO)).as_py():
        return False
    values = _parse(name, distinct, "number")
    if _has_repeats(values):
        return False
    is_digits = pc.all(pc.ascii_is_decimal(distinct)).as_py()
    has_fixed_width = is_digits and len(pc.unique(pc.binary_length(distinct))) == 1
    return not has_fixed_width or find_numeric_dates(name, values, is_time=False) is not None


def _parse(name: str, distinct: pa.Array, kind: Kind) -> Array:
    """Parse texts, or return no values if one is malformed. Parsing the whole table then reports its line."""
    cells = RawTable(pa.table({name: distinct}), np.arange(len(distinct)))
    try:
        return parse_columns(cells, {name: kind}, default=POINT).columns[name]
    except Invalid:
        return np.empty(0)


def _has_repeats(values: Array) -> bool:
    known = values[~np.isnan(values)]
    return len(np.unique(known)) < len(known)
