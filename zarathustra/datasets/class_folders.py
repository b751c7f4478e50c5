"""Finds the files and the classes of a data set that has a subfolder for each class."""

import os
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

import numpy as np

from zarathustra.core.cell_text import clean_text
from zarathustra.datasets.tables.table import Table, refuse
from zarathustra.formats.preprocessing import Array

_SPLIT: Final = re.compile(
    r"(?i)(\w+[-_ ])?(train(ing)?|test(ing)?|val(id|idation)?|dev|eval)([-_ ]?(set|data|images))?"
)
SPLIT_FILE: Final = "zarathustra_split.csv"  # says which files are hidden, and is no part of the data
_SYSTEM_FILE: Final = re.compile(rf"(?i)\..*|__MACOSX|thumbs\.db|desktop\.ini|{re.escape(SPLIT_FILE)}")


def list_files(folder: Path) -> list[Path]:
    return sorted(iter_files(folder))


def iter_files(folder: Path, *, on_error: Callable[[OSError], None] | None = None) -> Iterator[Path]:
    """Yield the files below a folder, following links, without hidden ones and those that operating systems add."""
    for name, folders, names in os.walk(folder, onerror=on_error, followlinks=True):
        parent = Path(name)
        absolute = folder.resolve() / parent.relative_to(folder)  # the parent of ".." would be "."
        above = {one.resolve() for one in (absolute, *absolute.parents)}  # a link to one of these would be a loop
        folders[:] = [
            one for one in folders if not _SYSTEM_FILE.fullmatch(one) and (parent / one).resolve() not in above
        ]
        yield from (parent / one for one in names if not _SYSTEM_FILE.fullmatch(one))


def find_classes(folder: Path, paths: Sequence[Path]) -> tuple[dict[Path, str], dict[str, str]]:
    """Return each file's class: its first folder name, after skipping wrapper and split folders such as `train`."""
    folders = {path: path.parent.relative_to(folder).parts for path in paths}
    notes = {}
    while True:
        top = {parts[0] for parts in folders.values() if parts}
        splits = {name for name in top if _SPLIT.fullmatch(name)}
        nested = {parts[0] for parts in folders.values() if len(parts) > 1}
        if not (nested and len(top) == 1) and not (splits and nested <= splits and (nested or top == splits)):
            break
        if len(nested) > 1:
            _require_common_classes(folder, [parts for parts in folders.values() if len(parts) > 1])
        if len(top) > 1:
            notes["merged"] = f"the folders {', '.join(sorted(top))} are read as one data set"
        folders = {path: parts[1:] for path, parts in folders.items()}
    classes = {path: _clean_class_name(parts[0]) for path, parts in folders.items() if parts}
    if not classes:
        why = (
            "the folder needs a subfolder of images or .txt files for each class, such as train/cat/1.png; or name a "
            "table's file"
        )
        raise refuse(why, path=folder)
    if splits and nested & splits:
        raise refuse(f"{min(splits)!r} looks like a split, but stands beside other folders: name it alone", path=folder)
    if unlabelled := [path for path in paths if path not in classes]:
        notes["without class"] = describe_skipped(folder, unlabelled)
    if deeper := sorted({classes[path] for path, parts in folders.items() if len(parts) > 1}):
        notes["subfolders"] = f"files in deeper folders count for their class: {', '.join(deeper[:10])}"
    return classes, notes


def _require_common_classes(folder: Path, folders: Sequence[tuple[str, ...]]) -> None:
    """Reject train and test folders that have no class in common, such as `test/unknown` and `train/cat`."""
    splits = {split: {parts[1] for parts in folders if parts[0] == split} for split in {parts[0] for parts in folders}}
    if not set.intersection(*splits.values()):
        raise refuse(f"the folders {', '.join(sorted(splits))} have no class in common: name one of them", path=folder)


def _clean_class_name(name: str) -> str:
    """Return a folder's name as text. Bytes that are not UTF-8 are escaped, so that different names stay different."""
    return clean_text(os.fsencode(name).decode(errors="backslashreplace"))


def name_rows(table: Table, folder: Path, paths: Collection[Path]) -> Table:
    """Return a folder's table with the file of each row, and with `lines` that count the files from 1."""
    files = [_clean_class_name(path.relative_to(folder).as_posix()) for path in paths]
    return replace(table, files=files, lines=1 + np.arange(len(files)))


def list_empty_classes(others: Sequence[Path], classes: Mapping[Path, str]) -> set[str]:
    """Return the names of class folders that contain only files that are left out."""
    used = {path.parent for path in classes}
    parents = {folder.parent for folder in used}
    return {_clean_class_name(path.parent.name) for path in others if path.parent.parent in parents} - set(
        classes.values()
    )


def describe_skipped(folder: Path, paths: Sequence[Path]) -> str:
    shown = ", ".join(_clean_class_name(path.relative_to(folder).as_posix()) for path in paths[:3])
    return f"{len(paths)} files left out: {shown}{', …' if len(paths) > 3 else ''}"


def list_parents(folder: Path, names: Sequence[str]) -> Array:
    """Return the class of each file below a folder, which is the name of the folder that it is in."""
    return np.array([(folder / name).parent.name for name in names], object)
