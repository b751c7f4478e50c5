"""Reads sentences for a fitted preprocessing: from strings, a table, the lines of a file, or a folder of files."""

import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from zarathustra.datasets.class_folders import list_parents
from zarathustra.datasets.sources import Kind, is_image_folder, load_rows
from zarathustra.datasets.tables.cells import POINT
from zarathustra.datasets.tables.table import fold_name
from zarathustra.datasets.tokens import is_text_file
from zarathustra.formats.preprocessing import Columns, SentencePreprocessing
from zarathustra.kinds.sentences.files import load_lines, load_text_files, read_text_file

_FILE_NAME: Final = re.compile(r"(?i).*\.(csv|tsv|txt|jsonl?|parquet|feather|xlsx?|ods|gz|zip)")


def read_sentences(sentences: SentencePreprocessing, source: Any) -> tuple[Columns, Sequence[str]]:
    """Return the texts as the only column, and the names of their files if each has its own.

    A single string is a sentence, unless it names a file or ends like a table's name. Raises Invalid.
    """
    name = sentences.name
    if isinstance(source, str) and not os.path.exists(source) and not _FILE_NAME.fullmatch(source):
        source = [source]
    if isinstance(source, str | os.PathLike):
        source = Path(source)
        if is_image_folder(source):
            texts, files = load_text_files(source)
            return {name: texts}, files
        if is_text_file(source) and not _has_header(source, name):
            return {name: load_lines(source)}, ()
    elif isinstance(source, list | tuple) or len(getattr(source, "shape", ())) == 1:  # also an array or a Series
        source = {name: [None if text is None or text != text else str(text) for text in source]}  # noqa: PLR0124  (NaN)
    return load_rows(source, {name: "text"}), ()


def read_labelled_sentences(
    sentences: SentencePreprocessing, data: Path, types: Mapping[str, Kind], decimal: str | None
) -> Columns:
    """Read texts and their labels from a table, or from a folder with a subfolder for each class."""
    if not is_image_folder(data):
        return load_rows(data, {**types, sentences.name: "text"}, decimal=decimal or POINT)
    texts, names = load_text_files(data)
    return {sentences.name: texts, sentences.target.name: list_parents(data, names)}


def _has_header(path: Path, column: str) -> bool:
    """Return whether a .txt file is a table, as spreadsheets save one: its first line then names the column."""
    first = read_text_file(path).lstrip().splitlines()[:1]
    return any(fold_name(cell.strip('"')) == fold_name(column) for line in first for cell in line.split("\t"))
