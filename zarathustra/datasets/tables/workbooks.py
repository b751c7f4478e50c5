"""Reads Excel and OpenDocument workbooks with python-calamine."""

import csv
import pickle
import re
from collections.abc import Sequence
from io import StringIO
from typing import Any, Final

import numpy as np
import pyarrow as pa

from zarathustra.core.cell_text import clean_text
from zarathustra.datasets.tables import workbook_process
from zarathustra.datasets.tables.arrow_files import list_mixed_columns
from zarathustra.datasets.tables.arrow_types import build_column, format_value
from zarathustra.datasets.tables.layout import (
    HEAD_ROWS,
    Row,
    count_matching_columns,
    find_header,
    parse_header,
    select_data,
)
from zarathustra.datasets.tables.reader_scripts import run_reader
from zarathustra.datasets.tables.table import RawTable, Request, import_optional, refuse
from zarathustra.files.memory import build_expansion_error, compute_allowance

Rows = Sequence[tuple[int, list[Any]]]  # row numbers and typed values

WORKBOOK_FACTOR: Final = 2  # a cell is held twice while it is read: by calamine, and as a Python object
OUT_OF_MEMORY: Final = re.compile(rb"MemoryError|memory allocation of")  # as Python and Rust report it
STRAY_CELL: Final = (
    "The usual cause is a stray cell far below or to the right of the table. "
    "Press Ctrl+End in each sheet to find it, and delete its row and column, or copy the table into a new file"
)


def read_workbook(content: bytes, request: Request, file_bytes: int) -> RawTable:
    """Read the first visible sheet that has the needed columns. Raises Invalid(BAD_DATA)."""
    sheets = _read_sheets(content, file_bytes)
    if not sheets:
        raise refuse("the workbook has no visible sheet with data")
    heads = {name: _format_head(rows) for name, rows in sheets.items()}
    starts = {name: find_header(head, request.needed) for name, head in heads.items()}
    chosen = max(sheets, key=lambda name: count_matching_columns(heads[name][starts[name]][1], request.needed))
    start = starts[chosen]
    names = parse_header(heads[chosen][start], request.needed)
    rows = sheets[chosen][start + 1 :]
    if not rows:
        raise refuse("the table has no rows below the names of its columns", sheet=chosen)
    notes = {"above the names": f"{start} rows left out"} if start else {}
    if others := [repr(name) for name in sheets if name != chosen]:
        notes["sheet"] = f"{chosen!r} was read; left out: {', '.join(others)}"
    if not request.is_training:  # an empty row between others is a row of missing values
        known = dict(rows)
        rows = [(line, known.get(line, [""] * len(names))) for line in range(rows[0][0], rows[-1][0] + 1)]
    columns = [[values[position] for _, values in rows] for position in range(len(names))]
    cells = pa.table(list(map(build_column, names, columns)), names=names)
    texts = frozenset(field.name for field in cells.schema if field.type == pa.string())
    texts -= list_mixed_columns(cells, columns)
    return select_data(RawTable(cells, np.array([line for line, _ in rows]), notes, declared_texts=texts), request)


def convert_first_sheet(content: bytes) -> tuple[str, list[str]]:
    """Return the first visible sheet as CSV, with each row on the line of its number, and the other sheets' names."""
    sheets, text = _read_sheets(content, len(content)), StringIO()
    rows = dict(next(iter(sheets.values()), ()))
    for line in range(1, max(rows, default=0) + 1):
        csv.writer(text).writerow(" ".join(format_value(value).split()) for value in rows.get(line, ()))
    return text.getvalue(), list(sheets)[1:]


def _read_sheets(content: bytes, file_bytes: int) -> dict[str, Rows]:
    """Return the rows that are not empty, for each visible sheet that has some."""
    import_optional("python_calamine", "Excel and OpenDocument workbooks")
    allowance = WORKBOOK_FACTOR * compute_allowance(file_bytes)
    reader = run_reader(workbook_process, content, str(allowance))  # our own script, so its pickle is trusted
    if reader.returncode and OUT_OF_MEMORY.search(reader.stderr):
        raise build_expansion_error(allowance, STRAY_CELL)
    sheets = reader.stderr.decode(errors="replace") if reader.returncode else pickle.loads(reader.stdout)  # noqa: S301
    if isinstance(sheets, str):
        why = "the file is not a readable Excel or OpenDocument workbook: remove its password, or save it as CSV"
        raise refuse(why, cause=sheets[-100:])
    return {name: rows for name, rows in sheets.items() if rows}


def _format_head(rows: Rows) -> list[Row]:
    return [(line, [clean_text(format_value(value)) for value in values]) for line, values in rows[:HEAD_ROWS]]
