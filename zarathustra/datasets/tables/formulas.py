"""Applies the rule against formula injection to whole Arrow tables."""

import pyarrow as pa
import pyarrow.compute as pc

from zarathustra.core.formatting.spreadsheets import ESCAPED, HARMLESS, MAY_CHANGE, escape_cell


def escape_table(table: pa.Table) -> pa.Table:
    """Return a table whose column names and texts no spreadsheet runs as formulas."""
    return pa.table(list(map(_escape_column, table.columns)), names=list(map(escape_cell, table.column_names)))


def unescape_table(table: pa.Table) -> pa.Table:
    """Remove the apostrophes that `escape_table` adds from a table of strings."""
    columns = [pc.replace_substring_regex(column, ESCAPED, r"\1\2") for column in table.columns]
    return pa.table(columns, names=table.column_names)


def _escape_column(column: pa.ChunkedArray) -> pa.Array | pa.ChunkedArray:
    if pa.types.is_dictionary(column.type):
        column = column.cast(column.type.value_type)
    if not (pa.types.is_string(column.type) or pa.types.is_large_string(column.type)):
        return column
    is_affected = pc.and_not(pc.match_substring_regex(column, MAY_CHANGE), pc.match_substring_regex(column, HARMLESS))
    if not pc.any(is_affected).as_py():
        return column
    return pa.array([text and escape_cell(text) for text in column.to_pylist()], column.type)
