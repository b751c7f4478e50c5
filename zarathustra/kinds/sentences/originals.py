"""A competition's public sentences as a Parquet table."""

from io import BytesIO
from typing import Any

import pyarrow as pa
from pyarrow import parquet

from zarathustra.datasets.sources import load_rows
from zarathustra.datasets.tables.table import refuse
from zarathustra.formats.preprocessing import Array, Columns, SentencePreprocessing


def unpack_sentences(fitted: SentencePreprocessing, content: bytes) -> Columns:
    types: dict[str, Any] = {fitted.name: "text", fitted.target.name: "text" if fitted.target.classes else "number"}
    try:
        file = parquet.ParquetFile(pa.BufferReader(content), pre_buffer=False)  # an I/O thread can abort the exit
        return load_rows(file.read(use_threads=False), types)
    except pa.ArrowException as error:
        raise refuse("the project's table of sentences is damaged") from error


def pack_sentences(fitted: SentencePreprocessing, texts: Array, targets: Array) -> bytes:
    classes = fitted.target.exact_classes
    labels = pa.DictionaryArray.from_arrays(targets, classes) if classes else targets
    table = pa.table([pa.array(texts, pa.large_string()).fill_null(""), labels], [fitted.name, fitted.target.name])
    file = BytesIO()
    parquet.write_table(table, file, compression="zstd")
    return file.getvalue()
