"""Generates ids for a table that has none. After a correction, an id means the same row as before, or is new."""

from hashlib import sha256
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.datasets.features import Rows
from zarathustra.datasets.tables.arrow_types import convert_to_text
from zarathustra.datasets.tables.table import RawTable, refuse
from zarathustra.drafting.split_column import ID_COLUMN
from zarathustra.kinds.predictions.ids import has_columns, parse_column, require_distinct

LATER_IDS: Final = range(10**8, 9 * 10**8)  # above any row count, and short enough that spreadsheets keep every digit
MAX_ID: Final = 10**9


def read_saved_ids(raw: RawTable) -> Rows:
    """Return the id that a split table has saved for each row, or 0. Raises Invalid(BAD_DATA) if one was edited."""
    if not has_columns(raw.cells.column_names, [ID_COLUMN]):
        return np.zeros(len(raw.lines), np.int64)
    try:
        values = np.nan_to_num(parse_column(raw, ID_COLUMN, "number")[0])
        if len(wrong := np.flatnonzero(values != values.round().clip(0, MAX_ID))):
            raise refuse(f"line {raw.lines[wrong[0]]}: {values[wrong[0]]:g} is not a generated id")
        ids = values.astype(np.int64)
        texts = list(map(str, ids[ids > 0]))
        require_distinct(texts, texts, raw.keep(ids > 0, {}))
    except Invalid as error:
        error.add_note(f"Do not edit the column {ID_COLUMN}, and leave it empty in new rows.")
        raise
    return np.asarray(ids)


def complete_ids(raw: RawTable, saved: Rows, rows: Rows, *, is_correction: bool) -> Rows:
    """Return the saved ids, with a new one for each of the `rows` that lacks one, in their order.

    A corrected table may have lost rows, or all of its ids, so the next free number could be in a student's file.
    Its new ids therefore start at a hash of the table.
    """
    ids, new = saved.copy(), rows[saved[rows] == 0]
    first = LATER_IDS[_hash_table(raw, new) % len(LATER_IDS)] if is_correction and len(new) else 1
    ids[new] = np.setdiff1d(first + np.arange(len(saved)), saved)[: len(new)]
    return ids


def _hash_table(raw: RawTable, rows: Rows) -> int:
    digest = sha256(rows.astype("<i8").tobytes())
    for texts in map(convert_to_text, raw.cells.columns):
        digest.update(b"" if texts is None else ascii(texts.to_pylist()).encode())
    return int.from_bytes(digest.digest())
