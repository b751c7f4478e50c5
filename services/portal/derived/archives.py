"""Previews the files of a competition on predictions: the owner's archive and the sample submission."""

import csv
from contextlib import suppress
from io import BytesIO, StringIO
from itertools import islice
from typing import Final

import pyarrow as pa
from pyarrow import parquet

from services.portal.derived.columns import shorten
from services.portal.derived.schema import Job, Preview, TableHead
from services.portal.derived.texts import replace_unprintable
from zarathustra.formats.archives import list_archive, read_member
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.preprocessing import PredictionFiles
from zarathustra.formats.preprocessing.attachments import SAMPLE_SUBMISSION
from zarathustra.kinds.predictions.description import describe_columns

MAX_LISTED: Final = 50  # files
MAX_TABLES: Final = 6
MAX_COLUMNS: Final = 50
HEAD_ROWS: Final = 5
HEAD_BYTES: Final = 256 * 1024
MAX_PARQUET_BYTES: Final = 32 * 1024 * 1024  # its index is at the end, so it has to be unpacked whole
DELIMITERS: Final = ",;\t|"


def preview_prediction_files(job: Job, setup: PredictionFiles, evaluator: Evaluator) -> Preview:
    """List the owner's files, and show the first rows of their tables. Raises Invalid if the archive is damaged."""
    listed = sorted(list_archive(job.attachment), key=lambda one: (one[0].count("/"), one[0])) if job.attachment else []
    tables = [(name, size) for name, size in listed if name.lower().endswith((".csv", ".tsv", ".parquet"))]
    heads = [_read_head(job.attachment, name, size) for name, size in tables[:MAX_TABLES]]
    heads.append(_parse_csv(SAMPLE_SUBMISSION, job.sample[:HEAD_BYTES]))
    figures = {"Files": f"{len(listed):,}"} if listed else {}
    return Preview(
        figures | {"Id column": shorten(setup.id_column), "Target": shorten(", ".join(setup.target_names))},
        files=tuple(listed[:MAX_LISTED]),
        omitted_files=len(listed[MAX_LISTED:]),
        heads=tuple(head for head in heads if head.columns),
        entry_columns=describe_columns(setup, evaluator.goals[0].definition)[:1_000],
    )


def read_parquet_head(content: bytes, count: int) -> tuple[list[str], list[list[object]]]:
    """Return the column names and the first rows of a Parquet file; nothing if it is malformed."""
    with suppress(pa.ArrowException, OSError, StopIteration, ValueError, OverflowError):
        file = parquet.ParquetFile(BytesIO(content))
        names = file.schema_arrow.names[:MAX_COLUMNS]
        batch = next(file.iter_batches(count, columns=names, use_threads=False))
        return batch.schema.names, [list(row) for row in zip(*(one.to_pylist() for one in batch.columns), strict=True)]
    return [], []


def _read_head(archive: bytes, name: str, size: int) -> TableHead:
    if not name.lower().endswith(".parquet"):
        return _parse_csv(name, read_member(archive, name, HEAD_BYTES))
    names, rows = read_parquet_head(read_member(archive, name, size) if size <= MAX_PARQUET_BYTES else b"", HEAD_ROWS)
    return _build_head(name, [list(names), *rows])


def _parse_csv(name: str, start: bytes) -> TableHead:
    is_utf16 = start.startswith((b"\xff\xfe", b"\xfe\xff"))
    text = start.decode("utf-16" if is_utf16 else "utf-8-sig", errors="replace")
    delimiter = max(DELIMITERS, key=text.partition("\n")[0].count)
    rows: list[list[object]] = []
    with suppress(csv.Error):
        for row in islice(csv.reader(StringIO(text, newline=""), delimiter=delimiter), HEAD_ROWS + 1):
            rows.append(list(row))
    return _build_head(name, rows)


def _build_head(name: str, rows: list[list[object]]) -> TableHead:
    cells = [tuple(_format_cell(cell) for cell in row[:MAX_COLUMNS]) for row in rows if row]
    return TableHead(name, cells[0] if cells else (), tuple(cells[1:]))


def _format_cell(cell: object) -> str:
    return "" if cell is None else replace_unprintable(shorten(f"{cell:.7g}" if isinstance(cell, float) else str(cell)))
