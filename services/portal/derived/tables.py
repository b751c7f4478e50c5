"""Converts a table's training rows or its released test set to a file that spreadsheets and pandas can open."""

from io import BytesIO

import pyarrow as pa
from pyarrow import compute, csv, parquet

from zarathustra.kinds.table.files import CSV, FORMULA, write_table


def write_csv(data: bytes, preprocessing: bytes) -> bytes:
    """Return the rows of a data file as CSV. Raises Invalid if they are not a table."""
    ((name, content),) = write_table(data, preprocessing).items()
    if name == CSV:
        return content
    # `read_table` and pre-buffering use I/O threads. One that frees a Python buffer at the exit aborts the process.
    rows = parquet.ParquetFile(BytesIO(content), pre_buffer=False).read(use_threads=False)
    columns = [_escape_formulas(one) if pa.types.is_dictionary(one.type) else one for one in rows.columns]
    file = BytesIO()
    csv.write_csv(pa.table(columns, names=_escape_formulas(pa.array(rows.column_names)).to_pylist()), file)
    return file.getvalue()


def _escape_formulas(labels: pa.Array | pa.ChunkedArray) -> pa.Array | pa.ChunkedArray:
    """Keep a spreadsheet from running a label as a formula. Labels come from the project's owner."""
    return compute.replace_substring_regex(labels.cast(pa.string()), f"^({FORMULA.pattern})", r"'\1")
