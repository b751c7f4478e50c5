"""Reads a large CSV or Parquet table for prediction a batch at a time, so that it need not fit in memory."""

import re
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import BinaryIO, Final

from zarathustra.core.decoding import NotUnicodeError, count_line_breaks
from zarathustra.datasets.sources import is_image_folder, is_parquet, parse_content
from zarathustra.datasets.tables.arrow_files import iter_parquet, read_arrow
from zarathustra.datasets.tables.table import RawTable, Request

BATCH_BYTES: Final = 1 << 22
_HEADER: Final = re.compile(rb"(?=.*[,;\t|])[^\0-\x08\r\n{\[][^\0-\x08\r\n]*\r?\n")

ReadBatch = Callable[[Request], RawTable]


class NeedsWholeTable(Exception):  # noqa: N818  (the user never sees it)
    """A table cannot be read in batches, or its batches might not give the same values as the whole table."""


def iter_batches(path: Path, batch_bytes: int = BATCH_BYTES) -> Iterator[ReadBatch]:
    """Yield a function for each batch that splits it into cells.

    Both steps can raise NeedsWholeTable, and splitting raises NotUnicodeError with the line in the whole file.
    """
    if is_parquet(path) and not is_image_folder(path):
        yield from (partial(read_arrow, table) for table in iter_parquet(path))
        return
    if not path.is_file() or path.stat().st_size <= batch_bytes:  # a pipe cannot be read a second time
        raise NeedsWholeTable
    with path.open("rb") as file:
        if not _HEADER.fullmatch(header := file.readline(batch_bytes)):
            raise NeedsWholeTable
        while rows := _read_rows(file, batch_bytes):
            if re.search(rb"[^\r\n]", rows):
                yield partial(_split_rows, header + rows, path, file.tell() - len(rows))


def _read_rows(file: BinaryIO, size: int) -> bytearray:
    """Read about `size` bytes, up to a line break that is outside of quotes."""
    rows = bytearray(file.read(size))
    quotes = rows.count(b'"') if b'"' in rows else 0  # searching is much faster than counting
    while (quotes % 2 or not rows.endswith(b"\n")) and (line := file.readline(size)):
        rows += line
        quotes += line.count(b'"')
        if len(rows) > 2 * size:
            raise NeedsWholeTable
    return rows


def _split_rows(content: bytes, path: Path, offset: int, request: Request) -> RawTable:
    """Split the header and the rows that start at `offset` in the file."""
    try:
        raw = parse_content(content, request, path)
    except NotUnicodeError as error:
        # Reading the table whole would find the line too, but not if the file is too large for that.
        skipped_lines = _count_lines(path, offset) - 1
        raise NotUnicodeError(error.line + skipped_lines, error.encoding) from None
    if raw.notes.keys() - {"short rows"}:  # the reader has guessed, such as a title row, which must hold for all rows
        raise NeedsWholeTable
    return raw


def _count_lines(path: Path, end: int) -> int:
    """Count the lines before a byte offset at which a line starts."""
    count = 0
    with path.open("rb") as file:
        while file.tell() < end and (block := file.read(min(BATCH_BYTES, end - file.tell() - 1)) + file.readline()):
            count += count_line_breaks(block)
    return count
