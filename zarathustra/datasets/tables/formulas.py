"""Applies the rule against formula injection to whole Arrow tables."""

import pyarrow as pa
import pyarrow.compute as pc

from zarathustra.core.formatting.spreadsheets import (
    ESCAPED,
    HARMLESS,
    MAY_BE_UNSAFE,
    MAY_CHANGE,
    escape_cell,
    unescape_cell,
)


def escape_table(table: pa.Table) -> pa.Table:
    """Return a table whose column names and texts no spreadsheet runs as formulas."""
    return pa.table(list(map(_escape_column, table.columns)), names=list(map(escape_cell, table.column_names)))


def unescape_table(table: pa.Table) -> pa.Table:
    """Remove the apostrophes that `escape_table` adds."""
    columns = [
        pc.replace_substring_regex(column, ESCAPED, r"\1\2") if column.type == pa.string() else column
        for column in table.columns
    ]
    return pa.table(columns, names=list(map(unescape_cell, table.column_names)))


def looks_escaped(table: pa.Table) -> bool:
    """Return whether `unescape_table` would change a table."""
    texts = [pa.array(table.column_names), *(column for column in table.columns if column.type == pa.string())]
    return any(pc.any(pc.match_substring_regex(column, ESCAPED)).as_py() for column in texts)


def is_safe_in_spreadsheets(texts: pa.ChunkedArray) -> bool:
    """Return whether no text is an `is_unsafe_cell`."""
    return not _has_match(texts, MAY_BE_UNSAFE)


def _has_match(texts: pa.ChunkedArray, pattern: str) -> bool:
    """Return whether a text that is not harmless matches the pattern."""
    matches = texts.filter(pc.match_substring_regex(texts, pattern))
    return not pc.all(pc.match_substring_regex(matches, HARMLESS), min_count=0).as_py()


def _escape_column(column: pa.ChunkedArray) -> pa.Array | pa.ChunkedArray:
    if pa.types.is_dictionary(column.type):
        column = column.cast(column.type.value_type)
    if not (pa.types.is_string(column.type) or pa.types.is_large_string(column.type)):
        return column
    if not _has_match(column, MAY_CHANGE):
        return column
    return pa.array([text and escape_cell(text) for text in column.to_pylist()], column.type)
