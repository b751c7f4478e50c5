"""The preview of a project's data, as the portal's worker process returns it."""

from dataclasses import dataclass
from typing import Final

TILE: Final = 96  # the width and height of a sample image, in pixels


@dataclass(frozen=True)
class Bar:
    """A bin of a histogram or a category, with its number of rows."""

    label: str
    count: int


@dataclass(frozen=True)
class Column:
    """Statistics of a column over all rows. `kind` is "number", "date" or "category".

    `missing` is the number of missing values, or None if they were filled in before the data was published. `cells`
    holds the column's values in the first few rows.
    """

    name: str
    kind: str
    is_target: bool
    rows: int
    missing: int | None
    bars: tuple[Bar, ...]
    statistics: dict[str, str]
    cells: tuple[str | None, ...]


@dataclass(frozen=True)
class TableHead:
    """The column names and first rows of one of the owner's tables."""

    name: str
    columns: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]


@dataclass(frozen=True)
class Preview:
    """The preview of a project's data that the portal's Data tab shows. Every part is optional and limited in size.

    `recipe` says how inputs and targets are generated or augmented. `source` is the owner's evaluation code, if it is
    written in Python. `sprite` is a PNG file with the sample images side by side, one for each of `captions`.
    """

    figures: dict[str, str]
    columns: tuple[Column, ...] = ()
    omitted_columns: int = 0
    sprite: bytes = b""
    captions: tuple[str, ...] = ()
    passages: tuple[str, ...] = ()
    recipe: tuple[tuple[str, str], ...] = ()
    source: str = ""
    tensors: tuple[tuple[str, str], ...] = ()
    data_bytes: int = 0
    table_name: str = ""  # the file that `Output.TABLE` produces; empty if the data set is not a table
    sentences: tuple[tuple[str, str], ...] = ()  # each with its label
    files: tuple[tuple[str, int], ...] = ()  # the paths and sizes in the owner's archive
    omitted_files: int = 0
    heads: tuple[TableHead, ...] = ()
    entry_columns: str = ""  # what a file of predictions must hold
