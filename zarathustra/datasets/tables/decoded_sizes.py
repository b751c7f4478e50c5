"""Measures how much memory Arrow and Parquet data would take once decoded, without decoding it.

Both formats can store a value once and repeat it for free, so a few kilobytes can hold gigabytes of text.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyarrow import parquet, types

from zarathustra.files.memory import CELL_BYTES, COLUMN_BYTES, compute_allowance, require_allowance

SHORTEN: Final = "If that is right, shorten its longest values, or save it as CSV"
TEXT: Final = "BYTE_ARRAY"
SHARED_PREFIXES: Final = "DELTA_BYTE_ARRAY"  # Arrow cannot read this encoding as a dictionary


def count_decoded_bytes(array: pa.Array) -> int:
    """Return about the size of an array once its dictionaries, runs and views are written out."""
    kind = array.type
    if isinstance(kind, pa.BaseExtensionType):
        return count_decoded_bytes(array.storage)
    if types.is_dictionary(kind):
        indices, counts = pc.value_counts(array.indices.drop_null()).flatten()
        return int(_measure_values(array.dictionary)[indices.to_numpy()] @ counts.to_numpy())
    if types.is_list_view(kind) or types.is_large_list_view(kind):  # its lists can overlap
        return int(_measure_values(array.values).max(initial=1) * (pc.sum(array.sizes).as_py() or 0))
    if types.is_run_end_encoded(kind):
        return int(_measure_values(array.values) @ np.diff(array.run_ends.to_numpy(), prepend=0))
    if types.is_struct(kind):
        return sum(map(count_decoded_bytes, array.flatten()))
    if hasattr(array, "values"):  # a list or a map
        return count_decoded_bytes(array.values)
    return int(_measure_values(array).sum()) if _is_view(kind) else int(array.nbytes)


def count_name_bytes(field: pa.Field, prefix_length: int = 0) -> int:
    """Return the size of a field's columns without their values. Each field of a struct repeats the struct's name."""
    length = prefix_length + len(field.name)
    if not types.is_struct(field.type):
        return length + COLUMN_BYTES
    return sum(count_name_bytes(child, length + 1) for child in field.type)


def _is_view(kind: pa.DataType) -> bool:
    return bool(types.is_string_view(kind) or types.is_binary_view(kind))


def _measure_values(values: pa.Array) -> NDArray[Any]:
    """Return each value's size. Values other than texts and bytes count as their mean."""
    kind = values.type
    if _is_view(kind) and len(values):  # each view is four integers, of which the first is the length
        lengths = np.frombuffer(values.buffers()[1], np.uint32)[::4][values.offset :][: len(values)]
        return np.asarray(lengths * values.is_valid().to_numpy(zero_copy_only=False), np.float64)
    if kind in (pa.string(), pa.large_string(), pa.binary(), pa.large_binary()):
        return np.asarray(pc.binary_length(values).fill_null(0), np.float64)
    return np.full(len(values), count_decoded_bytes(values) / len(values)) if len(values) else np.zeros(0)


def count_file_bytes(file: Path | bytes) -> int:
    return len(file) if isinstance(file, bytes) else file.stat().st_size


def require_small_batches(part: Path | bytes, batch_rows: int, file_bytes: int) -> None:
    """Raise Invalid(OVERSIZE) if `batch_rows` adjacent rows of a Parquet file take more memory than its size allows."""
    source = pa.BufferReader(part) if isinstance(part, bytes) else part
    footer = parquet.read_metadata(source)
    columns = range(footer.num_columns)
    texts = [column for column in columns if footer.schema.column(column).physical_type == TEXT]
    file = parquet.ParquetFile(source, metadata=footer, pre_buffer=False, read_dictionary=texts)
    plain = parquet.ParquetFile(source, metadata=footer, pre_buffer=False)
    rows = needed = 0
    for group in range(footer.num_row_groups):
        if not (group_rows := footer.row_group(group).num_rows):
            continue
        chunks = [footer.row_group(group).column(column) for column in columns]
        require_allowance(sum(chunk.total_uncompressed_size for chunk in chunks), file_bytes, SHORTEN)
        batch = min(batch_rows, group_rows)
        harmless = compute_allowance(file_bytes) * batch // batch_rows // len(columns)
        for column, chunk in enumerate(chunks):
            width = max(CELL_BYTES, footer.schema.column(column).length)
            needed += width * chunk.num_values * batch // group_rows
        require_allowance(needed, file_bytes, SHORTEN)
        for column in texts:
            chunk = chunks[column]
            most_values = batch if chunk.num_values == group_rows else chunk.num_values  # one list may have them all
            if most_values * chunk.total_uncompressed_size <= harmless:
                continue
            if SHARED_PREFIXES in chunk.encodings:
                step = min(batch, max(1, compute_allowance(file_bytes) // 8 // chunk.total_uncompressed_size))
                needed += _measure_largest_batch(_read_column(plain, group, column, step), batch, file_bytes)
            elif chunk.has_dictionary_page and most_values * _find_longest_text(file, group, column) > harmless:
                needed += _measure_largest_batch(_read_column(file, group, column, batch), batch, file_bytes)
            require_allowance(needed, file_bytes, SHORTEN)
        if (rows := rows + group_rows) >= batch_rows:
            rows = needed = 0


def _read_column(file: parquet.ParquetFile, group: int, column: int, rows: int) -> Iterator[pa.Array]:
    batches = file.reader.iter_batches(rows, [group], column_indices=[column], use_threads=False)
    return (batch.column(0) for batch in batches)


def _find_longest_text(file: parquet.ParquetFile, group: int, column: int) -> float:
    """Return the size of the longest value in a column's dictionary, or infinity if its first row does not show it."""
    first = next(_read_column(file, group, column, 1), None)
    while first is not None and not types.is_dictionary(first.type):
        first = first.field(0) if types.is_struct(first.type) else getattr(first, "values", None)
    return np.inf if first is None or not len(first.dictionary) else float(_measure_values(first.dictionary).max())


def _measure_largest_batch(parts: Iterator[pa.Array], batch_rows: int, file_bytes: int) -> int:
    """Return the largest decoded size of `batch_rows` rows. Raises Invalid(OVERSIZE) as soon as it is too large."""
    largest = rows = size = 0
    for part in parts:
        size += count_decoded_bytes(part)
        require_allowance(size, file_bytes, SHORTEN)
        largest = max(largest, size)
        if (rows := rows + len(part)) >= batch_rows:
            rows = size = 0
    return largest
