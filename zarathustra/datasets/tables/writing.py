"""Encodes unparsed cells as a table file."""

import csv
import io

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import parquet

from zarathustra.datasets.tables.arrow_files import BATCH_ROWS
from zarathustra.datasets.tables.arrow_types import convert_to_text
from zarathustra.datasets.tables.formulas import escape_table


def encode_table(
    cells: pa.Table, *, is_typed: bool, encoding: str = "utf-8", decimal: str | None = None
) -> tuple[str, bytes]:
    """Return the suffix and the content of a CSV file, or of a Parquet file if the cells' types would be lost."""
    texts, content = [] if is_typed else list(map(convert_to_text, cells.columns)), io.BytesIO()
    if is_typed or any(one is None for one in texts):
        parquet.write_table(cells, content)
        return ".parquet", content.getvalue()
    for position, kind in enumerate(cells.schema.types):
        if decimal and pa.types.is_floating(kind):
            texts[position] = pc.replace_substring(texts[position], ".", decimal)
    escaped = escape_table(pa.table(texts, names=cells.column_names))
    with io.TextIOWrapper(content, encoding=encoding, newline="", write_through=True) as file:
        writer = csv.writer(file)
        writer.writerow(escaped.column_names)
        for start in range(0, len(escaped), BATCH_ROWS):
            batch = (column[start : start + BATCH_ROWS].to_pylist() for column in escaped.columns)
            writer.writerows(zip(*batch, strict=True))
        return ".csv", content.getvalue()
