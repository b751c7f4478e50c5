"""Finds the table in a CSV file or a worksheet: its header below any titles, and its end above totals and footnotes."""

import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate
from typing import Final

import numpy as np
import pyarrow.compute as pc

from zarathustra.core.cell_text import clean_text
from zarathustra.datasets.tables.cells import is_number
from zarathustra.datasets.tables.table import RawTable, Request, clean_names, fold_name, refuse

HEAD_ROWS: Final = 200  # rows that are searched for the header and the delimiter
MAX_FOOTER_ROWS: Final = 10
TOTALS: Final = frozenset({"total", "totals", "grand total", "sum", "average", "summe", "gesamt", "somme", "suma"})

Row = tuple[int, list[str]]  # line number and cells


def find_header(rows: Sequence[Row], needed: Sequence[str]) -> int:
    """Return the index of a table's header row: normally the first row in which more than half the cells are filled.

    A row that contains one of the column names in `needed` is preferred, if it has more filled cells than every row
    above it.
    """
    filled = [sum(map(bool, cells)) for _, cells in rows]
    width = sorted(filled)[len(filled) * 3 // 4] if rows else 0
    most_above = list(accumulate(filled, max, initial=0))
    for position, (_, cells) in enumerate(rows):
        if (
            filled[position] > most_above[position]
            and (filled[position] > 1 or len(cells) == 2 or width == 1)
            and count_matching_columns(cells, needed)
        ):
            return position
    return next((position for position, count in enumerate(filled) if 2 * count > width), 0)


def repair_header(rows: list[Row], request: Request) -> list[Row]:
    """Return a CSV file's first rows with the expected names, where NumPy or R has changed them."""
    if not request.names or len(rows) < 2:
        return rows
    (line, cells), *body = rows
    if cells[0] == "#" and len(cells) > len(body[0][1]):  # `numpy.savetxt` writes the header as a comment
        cells = cells[1:]
    aliases: dict[str, str] = {}
    for name in (name for name in request.names if name not in cells):
        for alias in {f"# {name}", f"#{name}", _spell_as_in_r(name)}:
            aliases[alias] = alias if alias in aliases else name
    cells = [cell if cell in request.names else aliases.get(cell, cell) for cell in cells]
    folded, key = list(map(fold_name, cells)), fold_name(request.needed[0])
    if key in folded and all(len(row) == len(cells) + 1 for _, row in body) and any(row[-1] for _, row in body):
        shifted = sum(row[folded.index(key) + 1] in request.ids for _, row in body)
        cells = ["", *cells] if 2 * shifted > len(body) else cells  # `write.table` has no header for its row names
    return [(line, cells), *body]


def _spell_as_in_r(name: str) -> str:
    return ("" if re.match(r"[^\W\d_]|\.(?!\d)", name) else "X") + re.sub(r"\W", ".", name)


def count_matching_columns(cells: Sequence[str], needed: Sequence[str]) -> int:
    """Return how many of the needed column names a row has."""
    return len({fold_name(cell) for cell in cells} & {fold_name(name) for name in needed})


def parse_header(row: Row, needed: Sequence[str]) -> list[str]:
    """Return the column names. Raises Invalid(BAD_DATA) if the row is data, because the table has no header."""
    line, cells = row
    is_counting = list(cells) == [str(number) for number in range(len(cells))]  # as pandas names columns by default
    if all(is_number(cell) for cell in cells if cell) and not (is_counting and count_matching_columns(cells, needed)):
        raise refuse(f"line {line} holds numbers: write the columns' names above them")
    return clean_names(cells)


def select_data(raw: RawTable, request: Request) -> RawTable:
    """Return the requested columns. For training, also drop repeated headers, footers and unnamed empty columns."""
    raw = _remove_non_data(raw, request.ids) if request.is_training else raw
    names, columns = raw.cells.column_names, raw.cells.columns
    unused = [one for one, name in enumerate(names) if name == f"column {one + 1}" and not columns[one].drop_null()]
    selected = [
        one
        for one in request.select(names)
        if one not in unused or count_matching_columns([names[one]], request.needed)
    ]
    return replace(raw, cells=raw.cells.select(selected))


def _remove_non_data(raw: RawTable, ids: frozenset[str]) -> RawTable:
    """Leave out repeated headers, and totals and footnotes below the last row."""
    is_header = np.ones(len(raw.lines), bool)
    for name, column in zip(raw.cells.column_names, raw.cells.columns, strict=True):
        if is_header.any():
            is_header &= column.type == "string" and pc.equal(column, name).fill_null(False).to_numpy()
    raw = raw.keep(~is_header, {"repeated header": f"{is_header.sum()} rows left out"})
    end = len(raw.lines)
    while end > max(1, len(raw.lines) - MAX_FOOTER_ROWS) and _is_footer(raw, end - 1, ids):
        end -= 1
    lines = ", ".join(map(str, raw.lines[end:]))
    return raw.keep(np.arange(len(raw.lines)) < end, {"below the rows": f"totals or notes left out: line {lines}"})


def _is_footer(raw: RawTable, row: int, ids: frozenset[str]) -> bool:
    """Return whether a row is a footer: it starts with "Total" or is a lone remark, and that text is unique."""
    filled = [column for column in raw.cells.columns if column[row].is_valid]
    if not filled or filled[0].type != "string":
        return False
    text = clean_text(filled[0][row].as_py())
    is_remark = len(filled) == 1 and raw.cells.num_columns > 2 and not is_number(text)
    if text in ids or (not is_remark and text.lower().rstrip(":") not in TOTALS):
        return False
    return bool(pc.sum(pc.equal(filled[0], filled[0][row])).as_py() == 1)
