"""Converts a table's training rows or its released test set to a file that spreadsheets and pandas can open."""

from io import BytesIO

from pyarrow import csv, parquet

from zarathustra.datasets.tables.formulas import escape_table
from zarathustra.kinds.table.files import CSV, write_table


def write_csv(data: bytes, preprocessing: bytes) -> bytes:
    """Return the rows of a data file as CSV, escaped for spreadsheets. Raises Invalid if they are not a table."""
    ((name, content),) = write_table(data, preprocessing).items()
    if name == CSV:
        return content
    # `read_table` and pre-buffering use I/O threads. One that frees a Python buffer at the exit aborts the process.
    rows = parquet.ParquetFile(BytesIO(content), pre_buffer=False).read(use_threads=False)
    file = BytesIO()
    csv.write_csv(escape_table(rows), file)
    return file.getvalue()
