"""Splits CSV files into cells, whatever their delimiter.

`pyarrow.csv` splits regular files. Python's `csv` takes over for the few that have rows of different lengths. Both let
an unclosed quote swallow the rows below it, so quotes are checked first.
"""

import csv
import io
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyarrow import csv as arrow_csv

from zarathustra.core.cell_text import clean_text
from zarathustra.core.decoding import convert_to_utf8, count_line_breaks
from zarathustra.datasets.tables.cells import MOST, POINT
from zarathustra.datasets.tables.formulas import is_safe_in_spreadsheets, looks_escaped, unescape_table
from zarathustra.datasets.tables.layout import (
    HEAD_ROWS,
    Row,
    count_matching_columns,
    find_header,
    parse_header,
    repair_header,
    select_data,
)
from zarathustra.datasets.tables.table import SPLIT_COLUMN, RawTable, Request, refuse
from zarathustra.files.memory import CELL_BYTES, COLUMN_BYTES, ROW_BYTES, UNPACK, require_allowance

DELIMITERS: Final = (",", ";", "\t", "|", " ")
BLOCK_BYTES: Final = 1 << 20
BATCH_ROWS: Final = 1 << 14
MAX_CELL_BYTES: Final = 1 << 30
TEXT_COPIES: Final = 8  # `csv` holds a cell with four bytes for each character, in a buffer that doubles
HEAD_EXPANSION: Final = 24  # the first rows become Python's strings, once for each delimiter
_FILLED_LINE: Final = re.compile(rb"[^\r\n]+")
_LINE_END: Final = re.compile(rb"\r\n|\r|\n")
_QUOTED_CELL: Final = re.compile(rb'(?<![^\t\r\n])"[^\t\r\n]*')  # in a tab-separated file
SHORT_ROWS: Final = "Its rows are much shorter than its header: remove the names of columns that have no values"


@dataclass(frozen=True)
class Sheet:
    """The start of a CSV file: its column names, its delimiter, and its first rows, including the header."""

    names: Sequence[str]
    rows: Sequence[Row]
    delimiter: str
    notes: Mapping[str, str]


def split_csv(content: bytes, request: Request, file_name: str, file_bytes: int) -> RawTable:
    """Return the requested columns as strings. Raises NotUnicodeError, or Invalid(BAD_DATA) with the line."""
    require_allowance(len(content) * TEXT_COPIES, file_bytes)
    content = convert_to_utf8(content)
    require_allowance(_measure_head(content), file_bytes)
    sheet = _find_sheet(content, request)
    _require_room(content, sheet, file_bytes)
    if sheet.delimiter == "\t" and _has_literal_quotes(content, len(sheet.names)):
        content = _QUOTED_CELL.sub(lambda cell: b'"%b"' % cell[0].replace(b'"', b'""'), content)
        sheet = replace(_find_sheet(content, request), notes={"quotes": "read as part of the text"})
    content = _check_quotes(content, sheet)
    raw = _split_with_arrow(content, sheet, request) or _split_with_python(content, sheet, request)
    if not len(raw.lines):
        raise refuse("the table has no rows below the names of its columns")
    if _is_escaped_split_table(raw.cells, file_name):
        notes = {**raw.notes, "apostrophes": "removed before =, +, - and @, because this is a split table"}
        raw = replace(raw, cells=unescape_table(raw.cells), notes=notes)
    # A file with commas between its cells rarely has them in its numbers too.
    raw = replace(raw, notes={**sheet.notes, **raw.notes}, decimal=POINT if sheet.delimiter == "," else None)
    return select_data(raw, request)


def _measure_head(content: bytes) -> int:
    """Return the memory of the first rows, in which the header is searched, and of the first line's columns."""
    ends = [line.end() for line in islice(_FILLED_LINE.finditer(content), HEAD_ROWS)] or [0]
    width = max(content.count(delimiter.encode(), 0, ends[0]) for delimiter in DELIMITERS if delimiter != " ")
    return max(ends[-1] * HEAD_EXPANSION, width * COLUMN_BYTES)


def _require_room(content: bytes, sheet: Sheet, file_bytes: int) -> None:
    """Raise Invalid(OVERSIZE) if the cells exceed the cap on memory. Each line can become a whole row."""
    width, lines = len(sheet.names), count_line_breaks(content)
    needed_bytes = 2 * len(content) + width * COLUMN_BYTES + lines * (ROW_BYTES + width * CELL_BYTES)
    has_short_rows = lines * width > len(content)
    require_allowance(needed_bytes, file_bytes, SHORT_ROWS if has_short_rows else UNPACK)


def _is_escaped_split_table(cells: pa.Table, file_name: str) -> bool:
    """Return whether this is a split table in which 0.12.0 put an apostrophe before each formula.

    Under another name, it may be the host's own table with a split column. It is that if some formula has none.
    """
    if SPLIT_COLUMN not in cells.column_names or not looks_escaped(cells):
        return False
    return ".split." in file_name or all(map(is_safe_in_spreadsheets, cells.columns))


def split_head(content: bytes, request: Request) -> tuple[str, list[Row]]:
    """Guess the delimiter of a CSV file in UTF-8, and return it with the first rows that are not blank."""
    csv.field_size_limit(max(csv.field_size_limit(), MAX_CELL_BYTES))
    declared = re.match(rb'(?i)"?sep=([ -~\t])"?[,;\t]*[\r\n]', content)  # Excel's way to name the delimiter
    skipped = 1 if declared else 0
    delimiters = [declared[1].decode()] if declared else DELIMITERS
    heads = {one: repair_header(_read_head(content, one, skipped), request) for one in delimiters}
    delimiter = max(heads, key=lambda one: _score_delimiter(heads[one], request.needed, is_last_resort=one == " "))
    return delimiter, heads[delimiter]


def _find_sheet(content: bytes, request: Request) -> Sheet:
    delimiter, rows = split_head(content, request)
    if not rows:
        raise refuse("the file is empty")
    start = find_header(rows, request.needed)
    notes = {"above the names": f"{start} rows left out"} if start else {}
    return Sheet(parse_header(rows[start], request.needed), rows[start:], delimiter, notes)


def _read_head(content: bytes, delimiter: str, skipped: int) -> list[Row]:
    rows = ((line, list(map(clean_text, cells))) for line, cells in _read_rows(content, delimiter, skipped))
    return list(islice((row for row in rows if any(row[1])), HEAD_ROWS))


def _score_delimiter(
    rows: Sequence[Row], needed: Sequence[str], *, is_last_resort: bool
) -> tuple[int, bool, float, int]:
    """Score a candidate CSV delimiter: by the required column names that it finds, then by how uniform the rows are."""
    if not rows:
        return 0, False, 0, 0
    start = find_header(rows, needed)
    header = rows[start][1]
    share = sum(len(cells) == len(header) for _, cells in rows[start:]) / len(rows)
    named = count_matching_columns(header, needed) if len(header) == 1 or not is_last_resort or share > MOST else 0
    return named, not is_last_resort and (len(header) > 1 or named > 0), share, len(header)


def _read_rows(content: bytes, delimiter: str, skipped: int) -> Iterator[Row]:
    """Yield the rows below the first `skipped` lines, each with the line where it ends."""
    lines: Iterator[str] = islice(io.TextIOWrapper(io.BytesIO(content), "utf-8", newline=""), skipped, None)
    if delimiter == " ":  # columns aligned with spaces
        lines = (line.strip() + "\n" for line in lines)
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=True)
    for cells in reader:
        yield reader.line_num + skipped, cells


def _has_literal_quotes(content: bytes, width: int) -> bool:
    """Return whether a tab-separated file is written without quoting, as data sets of sentences often are.

    Each of its lines is then a whole row, although a cell begins with a quote that the cell does not close.
    """
    if width < 2 or b'"' not in content:
        return False
    cells = (cell[0].rstrip() for cell in _QUOTED_CELL.finditer(content))
    if all(cell.count(b'"') % 2 == 0 for cell in cells):
        return False
    return all(line.count(b"\t") == width - 1 for line in content.splitlines() if line.strip())


def _check_quotes(content: bytes, sheet: Sheet) -> bytes:
    """Return the content without spaces before opening quotes. Raises Invalid(BAD_DATA) if a quote is not closed."""
    if b'"' not in content:
        return content
    delimiter = re.escape(sheet.delimiter.encode())
    if sheet.delimiter != " " and re.search(rb'%b +"' % delimiter, _cut_after_last_quote(content)):
        # Every quoted cell is matched whole, so that the spaces inside it stay.
        cell_start = rb"(?:(?<=%b) ++|(?<![^%b\r\n]))" % (delimiter, delimiter)
        content = re.sub(cell_start + rb'("[^"]*+(?:""[^"]*+)*+"?)', rb"\1", content)
    inside_cell = rb'(?<=[^%b\r\n])"' % delimiter  # as in: 5" disk
    whole_cell = rb'"[^"]*+(?:""[^"]*+)*+"(?= *(?:[%b\r\n]|\Z))' % delimiter
    first_words = rb'"[^"\r\n]*+(?:""[^"\r\n]*+)*+"'  # as in: "Jaws" review
    quoted = _cut_after_last_quote(content)
    valid = re.match(rb'(?:[^"]*+(?:%b|%b|%b))*+[^"]*+' % (inside_cell, whole_cell, first_words), quoted)
    if valid is not None and valid.end() < len(quoted):
        raise _unclosed_quote_error(len(_LINE_END.findall(content, 0, valid.end())) + 1)
    return content


def _cut_after_last_quote(content: bytes) -> bytes:
    """Return the lines up to the last one with a quote, which is often the header. Long texts are not copied."""
    end = content.find(b"\n", content.rfind(b'"'), BLOCK_BYTES)
    return content if end < 0 else content[:end]


def _unclosed_quote_error(line: int) -> Exception:
    return refuse(f'line {line}: a quote is not closed. Remove it, or write the cell as "a ""quoted"" word"')


def _split_with_arrow(content: bytes, sheet: Sheet, request: Request) -> RawTable | None:
    """Split a file whose rows are all as long as the header; return None for any other."""
    header_line = sheet.rows[0][0]
    header_end = next(islice(_LINE_END.finditer(content), header_line - 1, None), None)
    if header_end is None or sheet.delimiter == " ":
        return None
    end = len(content)
    while end > header_end.end() and content[end - 1] in b"\r\n\x1a":
        end -= 1
    body, is_quoted = pa.py_buffer(content)[header_end.end() : end], content.rfind(b'"') >= header_end.end()
    keys = [str(position) for position in range(len(sheet.names))]
    with suppress(pa.ArrowInvalid):
        cells = arrow_csv.read_csv(
            pa.BufferReader(body),
            arrow_csv.ReadOptions(column_names=keys, use_threads=False, block_size=4 * BLOCK_BYTES),
            arrow_csv.ParseOptions(delimiter=sheet.delimiter, newlines_in_values=is_quoted, ignore_empty_lines=False),
            arrow_csv.ConvertOptions(
                column_types=dict.fromkeys(keys, pa.string()), null_values=[""], strings_can_be_null=True
            ),
        ).rename_columns(list(sheet.names))
        lines = header_line + np.arange(1, len(cells) + 1)
        if is_quoted and content.count(b"\n", header_end.end(), end) >= len(cells):
            lines += np.cumsum(_count_line_breaks_in_cells(cells, lines, sheet.delimiter))
        is_blank = _find_blank_rows(cells)
        if request.is_training or not is_blank.any():  # Arrow cannot tell a blank line from a row of missing values
            return RawTable(cells, lines).keep(~is_blank, {})
    return None


def _split_with_python(content: bytes, sheet: Sheet, request: Request) -> RawTable:
    width = len(sheet.names)
    rows = _read_rows(content.rstrip(b"\r\n\x1a"), sheet.delimiter, sheet.rows[0][0])
    if width > 1:  # in a single column, a blank line is a missing value
        rows = (row for row in rows if len(row[1]) > 1 or any(map(clean_text, row[1])))
    lines, short, chunks = list[int](), list[int](), []
    while batch := list(islice(rows, BATCH_ROWS)):
        lines += [line for line, _ in batch]
        short += [line for line, cells in batch if len(cells) < width]
        columns = zip(*(_fit_row_to_header(row, width) for row in batch), strict=True)
        chunks.append([pa.array([cell or None for cell in column], pa.string()) for column in columns])
    arrays = [pa.chunked_array([chunk[position] for chunk in chunks], pa.string()) for position in range(width)]
    notes = {"short rows": f"{len(short)} filled with missing values, first on line {short[0]}"} if short else {}
    raw = RawTable(pa.table(arrays, names=list(sheet.names)), np.array(lines, np.int64), notes)
    _count_line_breaks_in_cells(raw.cells, sheet.rows[0][0] + np.arange(1, len(lines) + 1), sheet.delimiter)
    return raw.keep(~_find_blank_rows(raw.cells), {}) if request.is_training else raw


def _fit_row_to_header(row: Row, width: int) -> list[str]:
    line, cells = row
    if len(cells) != width and (breaks := sum(cell.count("\n") for cell in cells)):
        raise _unclosed_quote_error(line - breaks)
    if any(map(clean_text, cells[width:])):
        raise refuse(f"line {line} has {len(cells)} cells, but the header has {width}: is a delimiter not quoted?")
    return [*cells[:width], *[""] * (width - len(cells))]


def _find_blank_rows(cells: pa.Table) -> NDArray[np.bool_]:
    is_blank = np.ones(len(cells), bool)
    for column in cells.columns:
        if is_blank.any():
            is_blank &= column.is_null().to_numpy()
    return is_blank


def _count_line_breaks_in_cells(cells: pa.Table, lines: NDArray[np.int64], delimiter: str) -> NDArray[np.int64]:
    """Count the line breaks inside the quoted cells of each CSV row.

    Two stray quotes would silently merge the rows between them into one cell. Raises Invalid(BAD_DATA) if every
    multi-line cell of a column looks like such merged rows.
    """
    total = np.zeros(len(cells), np.int64)
    for position, column in enumerate(cells.columns):
        breaks = pc.count_substring(column, "\n").fill_null(0).to_numpy()
        if not breaks.any():
            continue
        shapes = ([line.count(delimiter) for line in cell.as_py().split("\n")] for cell in column.filter(breaks > 0))
        gaps = cells.num_columns - 1
        if gaps and all(one == [gaps - position, *[gaps] * (len(one) - 2), position] for one in shapes):
            raise _unclosed_quote_error(int(lines[np.argmax(breaks > 0)]))
        total += breaks
    return total
