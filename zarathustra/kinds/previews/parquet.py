"""Reads the first rows of an untrusted Parquet file."""

from contextlib import suppress
from io import BytesIO
from typing import Final

import pyarrow as pa
from pyarrow import parquet

from zarathustra.core.errors import Invalid
from zarathustra.datasets.tables.decoded_sizes import require_small_batches

MAX_COLUMNS: Final = 50


def read_parquet_head(content: bytes, count: int) -> tuple[list[str], list[list[object]]]:
    """Return the column names and the first rows of a Parquet file; nothing if it is malformed or too large."""
    with suppress(pa.ArrowException, OSError, StopIteration, ValueError, OverflowError, Invalid):
        require_small_batches(content, count, len(content))
        file = parquet.ParquetFile(BytesIO(content), pre_buffer=False)  # an I/O thread can abort the exit
        names = file.schema_arrow.names[:MAX_COLUMNS]
        batch = next(file.iter_batches(count, columns=names, use_threads=False))
        return batch.schema.names, [list(row) for row in zip(*(one.to_pylist() for one in batch.columns), strict=True)]
    return [], []
