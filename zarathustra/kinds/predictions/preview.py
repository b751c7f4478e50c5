"""Previews the files of a competition on predictions: the owner's archive and the sample submission."""

from collections.abc import Sequence
from typing import Final

from zarathustra.core.decoding import decode_leniently
from zarathustra.datasets.tables.csv_file import split_head
from zarathustra.datasets.tables.table import Request
from zarathustra.formats.archives import list_archive, read_member
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.preprocessing import PredictionFiles
from zarathustra.formats.preprocessing.attachments import SAMPLE_SUBMISSION
from zarathustra.kinds.predictions.description import describe_columns
from zarathustra.kinds.previews.columns import shorten
from zarathustra.kinds.previews.parquet import MAX_COLUMNS, read_parquet_head
from zarathustra.kinds.previews.schema import Preview, TableHead
from zarathustra.kinds.previews.tokens import replace_unprintable

MAX_LISTED: Final = 50  # files
MAX_TABLES: Final = 6
HEAD_ROWS: Final = 5
HEAD_BYTES: Final = 256 * 1024
MAX_PARQUET_BYTES: Final = 32 * 1024 * 1024  # its index is at the end, so it has to be unpacked whole


def preview_prediction_files(setup: PredictionFiles, archive: bytes, sample: bytes, evaluator: Evaluator) -> Preview:
    """List the owner's files, and show the first rows of their tables. Raises Invalid if the archive is damaged."""
    listed = sorted(list_archive(archive), key=lambda one: (one[0].count("/"), one[0])) if archive else []
    tables = [(name, size) for name, size in listed if name.lower().endswith((".csv", ".tsv", ".parquet"))]
    heads = [_read_head(archive, name, size, setup.id_columns) for name, size in tables[:MAX_TABLES]]
    heads.append(_parse_csv(SAMPLE_SUBMISSION, sample[:HEAD_BYTES], setup.id_columns))
    figures = {"Files": f"{len(listed):,}"} if listed else {}
    return Preview(
        figures | {"Id column": shorten(", ".join(setup.id_columns)), "Target": shorten(", ".join(setup.target_names))},
        files=tuple(listed[:MAX_LISTED]),
        omitted_files=len(listed[MAX_LISTED:]),
        heads=tuple(head for head in heads if head.columns),
        entry_columns=describe_columns(setup, evaluator.goals[0].definition)[:1_000],
    )


def _read_head(archive: bytes, name: str, size: int, needed: Sequence[str]) -> TableHead:
    if not name.lower().endswith(".parquet"):
        return _parse_csv(name, read_member(archive, name, HEAD_BYTES), needed)
    names, rows = read_parquet_head(read_member(archive, name, size) if size <= MAX_PARQUET_BYTES else b"", HEAD_ROWS)
    return _build_head(name, [list(names), *rows])


def _parse_csv(name: str, start: bytes, needed: Sequence[str]) -> TableHead:
    _, rows = split_head(decode_leniently(start).encode(), Request(needed))
    return _build_head(name, [list(cells) for _, cells in rows[: HEAD_ROWS + 1]])


def _build_head(name: str, rows: list[list[object]]) -> TableHead:
    cells = [tuple(_format_cell(cell) for cell in row[:MAX_COLUMNS]) for row in rows if row]
    return TableHead(name, cells[0] if cells else (), tuple(cells[1:]))


def _format_cell(cell: object) -> str:
    return "" if cell is None else replace_unprintable(shorten(f"{cell:.7g}" if isinstance(cell, float) else str(cell)))
