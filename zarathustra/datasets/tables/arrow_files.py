"""Reads sources that declare their column types: Parquet, Feather, numpy's archives, and tables in memory."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from io import BytesIO
from itertools import accumulate
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote

import numpy as np
import pyarrow as pa
from pyarrow import parquet

from zarathustra.datasets.tables import feather_process
from zarathustra.datasets.tables.arrow_types import build_column, convert_to_text, flatten_columns, has_mixed_types
from zarathustra.datasets.tables.cells import POINT
from zarathustra.datasets.tables.decoded_sizes import (
    SHORTEN,
    count_decoded_bytes,
    count_file_bytes,
    count_name_bytes,
    require_small_batches,
)
from zarathustra.datasets.tables.ipc_sizes import iter_batch_sizes
from zarathustra.datasets.tables.reader_scripts import run_reader
from zarathustra.datasets.tables.table import (
    MAX_CELLS,
    RawTable,
    Request,
    clean_names,
    fold_name,
    refuse,
    sample_row_mask,
)
from zarathustra.files.memory import CELL_BYTES, ROW_BYTES, require_allowance
from zarathustra.files.npz import read_npz

PARQUET_ENDINGS: Final = frozenset({".parquet", ".parq", ".pq"})
BATCH_ROWS: Final = 1 << 14
HIVE_NULL: Final = "__HIVE_DEFAULT_PARTITION__"
# This attribute marks a Parquet file that we wrote in place of a CSV file, and lists its columns of codes. pandas keeps
# it when a user edits the file.
PANDAS_ATTRIBUTES, UNTYPED = b"PANDAS_ATTRS", "zarathustra_untyped"
FEWER_ROWS: Final = "If that is right, save fewer rows, or save it as CSV"


def list_parquet_parts(folder: Path) -> list[Path]:
    """Return the Parquet files in and below a folder, without the hidden and temporary ones of Spark."""
    found = (path for path in folder.rglob("*") if path.suffix.lower() in PARQUET_ENDINGS and path.is_file())
    return sorted(path for path in found if not any(part[0] in "._" for part in path.relative_to(folder).parts))


def count_parquet_bytes(path: Path) -> int:
    """Return the size of a Parquet file, or of those in a folder."""
    return sum(count_file_bytes(part) for part, _ in _list_partitioned_files(path))


def read_parquet(source: Path | bytes, request: Request, file_bytes: int) -> RawTable:
    """Read a Parquet file or a folder of them.

    A large table is sampled batch by batch, so it need not fit in memory.
    """
    parts = _list_partitioned_files(source)
    footers = (_open_parquet(part).metadata for part, _ in parts)
    total = sum(footer.row_group(group).num_rows for footer in footers for group in range(footer.num_row_groups))
    if not total:
        raise refuse("the table has no rows")
    require_allowance(total * 2 * CELL_BYTES, file_bytes, FEWER_ROWS)  # sampling shuffles and copies the rows' numbers
    batches: list[RawTable] = []
    rows = kept_bytes = 0
    for table in _read_batches(parts, file_bytes):
        raw = read_arrow(table, request)
        if not batches:
            mask = sample_row_mask(total, int(MAX_CELLS / _count_cells(raw.cells)) if request.is_training else total)
        elif set(raw.cells.column_names) != set(batches[0].cells.column_names):
            raise refuse("the Parquet files in the folder have different columns: name one file")
        batches.append(replace(raw, lines=raw.lines + rows).keep(mask[rows : rows + len(table)], {}))
        rows += len(table)
        kept_bytes += _count_kept_bytes(batches[-1], request)
        require_allowance(kept_bytes, file_bytes, FEWER_ROWS)
    cells = pa.concat_tables([batch.cells for batch in batches], promote_options="permissive")
    notes = {"parts": f"{len(parts)} Parquet files joined"} if len(parts) > 1 else {}
    notes |= {"sampled": f"{len(cells)} of {total} rows, at random"} if len(cells) < total else {}
    lines = np.concatenate([one.lines for one in batches])
    return replace(batches[0], cells=cells, lines=lines, notes={**batches[0].notes, **notes})


def _count_kept_bytes(batch: RawTable, request: Request) -> int:
    """Return the memory of a batch. Rows for prediction are not sampled, and each cell becomes a float64."""
    parsed_bytes = 0 if request.is_training else len(batch.lines) * batch.cells.num_columns * CELL_BYTES
    return int(max(batch.cells.nbytes, parsed_bytes) + 2 * batch.lines.nbytes)


def iter_parquet(path: Path) -> Iterator[pa.Table]:
    """Yield the rows of a Parquet file or a folder of them in batches."""
    return _read_batches(_list_partitioned_files(path), count_parquet_bytes(path))


def _list_partitioned_files(source: Path | bytes) -> list[tuple[Path | bytes, dict[str, str]]]:
    """Return each Parquet file with its Hive partition columns, taken from folders named `column=value`."""
    if isinstance(source, bytes) or not source.is_dir():
        return [(source, {})]
    folders = {path: path.parent.relative_to(source).as_posix() for path in list_parquet_parts(source)}
    return [
        (path, {unquote(name): unquote(value) for name, value in re.findall("([^/=]+)=([^/]*)", folder)})
        for path, folder in folders.items()
    ]


def _open_parquet(part: Path | bytes) -> parquet.ParquetFile:
    source = pa.BufferReader(part) if isinstance(part, bytes) else part
    return parquet.ParquetFile(source, coerce_int96_timestamp_unit="ms", pre_buffer=False)  # "ns" ends in the year 2262


def _read_batches(parts: Sequence[tuple[Path | bytes, Mapping[str, str]]], file_bytes: int) -> Iterator[pa.Table]:
    for part, partition in parts:
        require_small_batches(part, BATCH_ROWS, file_bytes)
        file = _open_parquet(part)
        for group in range(file.num_row_groups):
            for batch in file.iter_batches(BATCH_ROWS, row_groups=[group], use_threads=False):
                table = pa.table(batch).replace_schema_metadata(file.schema_arrow.metadata)
                for name, value in partition.items():
                    if name not in table.column_names:
                        cell = pa.scalar(None if value == HIVE_NULL else value, pa.string())
                        table = table.append_column(name, pa.repeat(cell, len(table)))
                yield table


def _count_cells(table: pa.Table) -> float:
    """Estimate the values in a row. A list or a long text counts as one value for every eight bytes."""
    return float(max(table.num_columns, table.nbytes / 8 / max(1, len(table))))


def read_feather(content: bytes, request: Request, file_bytes: int) -> RawTable:
    """Read a Feather file or an Arrow IPC stream."""
    table = _read_ipc(_convert_first_version(content) if content.startswith(b"FEA1") else content, file_bytes)
    table.validate(full=True)  # Arrow trusts the offsets in a file, and would crash on damaged ones
    chunks = (chunk for column in table.columns for chunk in column.chunks)
    name_bytes = sum(count_name_bytes(field) for field in table.schema)
    require_allowance(name_bytes + len(table) * ROW_BYTES + sum(map(count_decoded_bytes, chunks)), file_bytes, SHORTEN)
    return read_arrow(table, request)


def _convert_first_version(content: bytes) -> bytes:
    if (reader := run_reader(feather_process, content)).returncode:
        raise refuse("cannot read the Feather file: it is damaged", cause=reader.stderr.decode(errors="replace")[-100:])
    return reader.stdout


def _read_ipc(content: bytes, file_bytes: int) -> pa.Table:
    for needed_bytes in accumulate(iter_batch_sizes(content)):
        require_allowance(needed_bytes, file_bytes)
    return (pa.ipc.open_stream if content.startswith(b"\xff") else pa.ipc.open_file)(content).read_all()


def read_npz_table(content: bytes, request: Request, file_bytes: int) -> RawTable:
    """Read a NumPy `.npz` archive as a table. Each array is a column, with the rows along its first axis."""

    def select(names: list[str]) -> list[str]:
        return [names[position] for position in request.select(clean_names(names))]

    arrays = read_npz(BytesIO(content), file_bytes, select=select)
    rows = max((len(values) for values in arrays.values() if values.ndim), default=0)
    texts = sum(values.size for values in arrays.values() if values.dtype.kind in "SU")
    require_allowance(rows * ROW_BYTES + texts * CELL_BYTES, file_bytes)
    return replace(read_mapping(arrays, replace(request, dropped=())), is_typed=True)


def read_mapping(columns: Any, request: Request) -> RawTable:
    """Read a mapping of names to columns, or a pandas DataFrame. Its index never becomes a feature by default."""
    if hasattr(columns, "index") and hasattr(columns, "reset_index"):
        levels = [name for name in columns.index.names if name is not None and name not in columns.columns]
        needed = set(map(fold_name, request.needed))
        levels = [name for name in levels if not request.is_training or fold_name(str(name)) in needed]
        columns = columns.reset_index(levels) if levels else columns
    items = [(str(name), values) for name, values in columns.items()]
    if not request.is_training:
        items = [items[position] for position in request.select(clean_names([name for name, _ in items]))]
    for name, values in items:
        if isinstance(values, str | bytes) or not hasattr(values, "__len__") or getattr(values, "ndim", 1) == 0:
            raise refuse(f"the column {name!r} is a single value: give a list with one value for each row")
    if len({len(values) for _, values in items}) > 1:
        lengths = ", ".join(f"{name} has {len(values)}" for name, values in items[:20])
        raise refuse(f"the columns have different numbers of rows: {lengths}")
    table = pa.table([build_column(name, values) for name, values in items], names=[name for name, _ in items])
    raw = read_arrow(table, request)
    texts = raw.declared_texts - list_mixed_columns(table, [values for _, values in items])
    return replace(raw, is_typed=False, declared_texts=texts)


def list_mixed_columns(table: pa.Table, originals: Sequence[Any]) -> set[str]:
    """Return the columns that are strings only because `build_column` found several types in the original values."""
    columns = zip(clean_names(table.column_names), table.schema.types, originals, strict=True)
    return {name for name, kind, values in columns if kind == pa.string() and has_mixed_types(values)}


def read_arrow(table: pa.Table, request: Request) -> RawTable:
    """Select the requested columns of an Arrow table. The index of pandas is left out unless it is needed."""
    columns = list(flatten_columns(table.column_names, table.columns))
    names = clean_names([name for name, _ in columns])
    index = _list_index_columns(table.schema) - {fold_name(name) for name in request.needed}
    selected = request.select(names)
    kept = [position for position in selected if fold_name(names[position]) not in index]
    left_out = [names[position] for position in selected if fold_name(names[position]) in index]
    cells = pa.table([columns[position][1] for position in kept], names=[names[position] for position in kept])
    notes = {"index of pandas, so left out": ", ".join(left_out)} if left_out else {}
    lines = np.arange(1, len(table) + 1)
    if (codes := _read_codes(table.schema)) is None:
        texts = frozenset(field.name for field in cells.schema if field.type == pa.string())
        return RawTable(cells, lines, notes, is_typed=True, declared_texts=texts)
    # As text, the booleans of a target keep their names.
    as_in_csv = [convert_to_text(one) if one.type == pa.bool_() else one for one in cells.columns]
    return RawTable(pa.table(as_in_csv, names=cells.column_names), lines, notes, decimal=POINT, codes=codes)


def _read_codes(schema: pa.Schema) -> frozenset[str] | None:
    """Return the columns of codes of a Parquet file that stands for a CSV file, or None for any other table."""
    try:
        return frozenset(json.loads(schema.metadata[PANDAS_ATTRIBUTES])[UNTYPED])
    except (TypeError, KeyError, ValueError, RecursionError):
        return None


def _list_index_columns(schema: pa.Schema) -> set[str]:
    try:
        declared = list(json.loads(schema.metadata[b"pandas"])["index_columns"])
    except (TypeError, KeyError, ValueError):
        declared = []
    unnamed = [name for name in schema.names if name.startswith("__index_level_")]  # other tools drop the metadata
    return {fold_name(name) for name in declared + unnamed if isinstance(name, str)}
