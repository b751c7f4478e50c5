"""Reads the columns that `predict` copies to its output, such as an id."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pyarrow.compute as pc

from zarathustra.core.errors import Invalid
from zarathustra.datasets.sources import load_cells
from zarathustra.datasets.tables.arrow_types import convert_to_text, is_moment
from zarathustra.datasets.tables.table import RawTable, find_column, refuse


def load_kept_cells(source: Any, names: Sequence[str]) -> RawTable:
    """Read only these columns of a table. Raises Invalid(BAD_DATA)."""
    if isinstance(source, Path) and source.is_fifo():
        raise refuse("cannot keep columns of a pipe, because the table is read twice: save it as a file")
    try:
        return load_cells(source, names, only_needed=True)
    except Invalid as error:
        raise refuse(
            f"cannot keep {', '.join(map(repr, names))}: the data must be a table with such columns"
        ) from error


def format_kept(raw: RawTable, names: Sequence[str], targets: Sequence[str]) -> dict[str, list[str]]:
    """Return columns as unparsed text, so that an id such as 007 stays as it is. Raises Invalid(BAD_DATA)."""
    kept = {}
    for name in (find_column(one, raw.cells.column_names) for one in names):
        if name in targets:
            raise refuse(f"cannot keep {name!r}, because it is named like the predictions")
        if (texts := convert_to_text(raw.cells[name])) is None:
            raise refuse(f"cannot keep {name!r}, which has the type {raw.cells[name].type}")
        if is_moment(raw.cells[name]):
            texts = pc.replace_substring_regex(texts, r"\.0+$", "")
        kept[name] = texts.fill_null("").to_pylist()
    return kept
