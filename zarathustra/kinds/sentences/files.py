"""Loads sentences from text files: a file for each row, or a line for each row."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import numpy as np

from zarathustra.core.cell_text import clean_text
from zarathustra.core.decoding import NotUnicodeError, decode_leniently, decode_unicode
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.datasets.class_folders import describe_skipped, find_classes, list_empty_classes, list_files, name_rows
from zarathustra.datasets.containers import read_unpacked
from zarathustra.datasets.tables.table import Table, explain_encoding_error, refuse
from zarathustra.formats.preprocessing import TEXT, Array
from zarathustra.kinds.images.files import IMAGE_ENDINGS

ENDING: Final = ".txt"
HEAD_BYTES: Final = 1 << 16  # from which other formats are recognized


def is_text_folder(folder: Path) -> bool:
    """Return whether a folder holds text files and not images. Images often come with a caption file each."""
    endings = [path.suffix.lower() for path in list_files(folder)]
    return endings.count(ENDING) > 2 * sum(ending in IMAGE_ENDINGS for ending in endings)


def load_text_table(folder: Path) -> Table:
    """Read a folder with a subfolder of .txt files for each class, as the columns "text" and "class"."""
    files = list_files(folder)
    classes, notes = find_classes(folder, [path for path in files if path.suffix.lower() == ENDING])
    if others := [path for path in files if path.suffix.lower() != ENDING]:
        notes["not .txt"] = describe_skipped(folder, others)
    texts = {path: read_text_file(path) for path in classes}
    if blank := [path for path, text in texts.items() if not text.strip()]:
        notes["empty"] = describe_skipped(folder, blank)
    kept = [path for path, text in texts.items() if text.strip()]
    if not kept:
        raise refuse("all text files are empty", path=folder)
    names = [classes[path] for path in kept]
    if empty := {*classes.values(), *list_empty_classes(others, classes)} - set(names):
        notes["classes without texts"] = ", ".join(sorted(empty))
    columns = {TEXT: _to_column([texts[path] for path in kept]), "class": np.array(names, object)}
    return name_rows(Table(columns, "class", notes, text=TEXT), folder, kept)


def load_text_files(folder: Path) -> tuple[Array, list[str]]:
    """Read all .txt files below a folder for prediction, and return their texts and their names."""
    paths = [path for path in list_files(folder) if path.suffix.lower() == ENDING]
    if not paths:
        raise refuse(f"found no {ENDING} files", path=folder)
    names = [path.relative_to(folder).as_posix() for path in paths]
    return _to_column([read_text_file(path) for path in paths]), names


def load_lines(path: Path) -> Array:
    """Read a text file with a sentence on each line. Only blank lines at the end are left out."""
    text = read_text_file(path).rstrip()
    return _to_column(re.split(r"\r\n?|\n", text) if text else [])


def read_text_file(path: Path) -> str:
    """Read a plain text, compressed or not. Raises Invalid(BAD_DATA) for any other file."""
    raw = read_unpacked(path, max_bytes=MAX_DATA_BYTES)
    start = decode_leniently(raw[:HEAD_BYTES])
    if 100 * start.count("\0") > len(start) or start.startswith(("%PDF", "{\\rtf")):
        raise refuse("this is not a plain text file: save it as UTF-8 text", path=path)
    try:
        return decode_unicode(raw)
    except NotUnicodeError as error:
        raise explain_encoding_error(error, path) from error


def _to_column(texts: Sequence[str]) -> Array:
    """Normalize texts as the table readers normalize their cells, so that a sentence has one form in any file."""
    return np.array([clean_text(text) or None for text in texts], object)
