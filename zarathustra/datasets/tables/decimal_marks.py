"""Finds the decimal mark of an unparsed table, and rewrites decimal commas as points."""

from collections.abc import Collection
from dataclasses import replace

import pyarrow as pa
import pyarrow.compute as pc

from zarathustra.core.errors import Invalid
from zarathustra.datasets.tables.cells import COMMA, POINT, find_decimal_mark, write_with_point
from zarathustra.datasets.tables.columns import list_marked_cells
from zarathustra.datasets.tables.table import RawTable


def infer_decimal_mark(raw: RawTable, skipped: Collection[str] = ()) -> str | None:
    """Return the decimal mark of a table's numeric columns, or None if they are ambiguous or disagree."""
    cells = (cell for name in raw.cells.column_names if name not in skipped for cell in list_marked_cells(raw, name))
    try:
        return find_decimal_mark(cells, raw.decimal)
    except Invalid:
        return None


def use_decimal_points(raw: RawTable, mark: str | None, skipped: Collection[str]) -> RawTable:
    """Return a table with points in place of decimal commas, which pandas and R would read as text.

    `mark` is the table's decimal mark, if the host has named it. The `skipped` columns are not numbers.
    """
    if (mark := mark or infer_decimal_mark(raw, skipped)) is None:
        note = (
            "unclear, so numbers are published as they are written. Set `decimal` (--decimal) to ',' to convert "
            "decimal commas"
        )
        return replace(raw, decimal=None, notes={**raw.notes, "decimal mark": note})
    if mark != COMMA:
        return replace(raw, decimal=mark)
    cells = raw.cells
    for position, name in enumerate(cells.column_names):
        if name not in skipped and list_marked_cells(raw, name):
            texts = cells[name].cast(pa.string())
            distinct = pc.unique(texts).drop_null()
            written = pa.array(map(write_with_point, distinct.to_pylist()), pa.string())
            cells = cells.set_column(position, name, pc.take(written, pc.index_in(texts, distinct)))
    return replace(raw, cells=cells, decimal=POINT, notes={**raw.notes, "decimal commas": "published as points"})
