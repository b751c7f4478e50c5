"""Row ids: reads them from a table, and matches them even if a spreadsheet or a library has reformatted them."""

import re
from collections import Counter
from collections.abc import Hashable, Sequence
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from functools import cached_property
from typing import Any, Final

import numpy as np

from zarathustra.core.cell_text import clean_text
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.spreadsheets import unescape_cell
from zarathustra.datasets.features import Rows
from zarathustra.datasets.tables.arrow_types import convert_to_text, is_moment
from zarathustra.datasets.tables.columns import parse_columns
from zarathustra.datasets.tables.dates import DAY, is_date, require_dates
from zarathustra.datasets.tables.table import Kind, RawTable, find_column, fold_name, refuse
from zarathustra.formats.preprocessing import Array

SEPARATOR: Final = "\t"  # joins the cells of an id of several columns; no cleaned cell contains it
_NUMBER: Final = re.compile(r"[-+]?[0-9]{1,40}(\.[0-9]{0,40})?(e[-+]?[0-9]{1,2})?", re.IGNORECASE)


def read_texts(raw: RawTable, name: str) -> list[str]:
    """Return a column's cells as text, with an empty string for a missing value. Raises Invalid(BAD_DATA)."""
    column = raw.cells[find_column(name, raw.cells.column_names)]
    if (strings := convert_to_text(column)) is None:
        raise refuse(f"the column {name!r} has the unsupported type {column.type}")
    texts = [clean_text(text or "") for text in strings.to_pylist()]
    for zeros in (r"\.0+(?![0-9])", " 00:00:00$") if is_moment(column) else ():  # left out, as pandas does
        if all(re.search(zeros, text) for text in texts):
            texts = [re.sub(zeros, "", text) for text in texts]
    return texts


def parse_column(raw: RawTable, name: str, kind: Kind | None = None) -> tuple[Array, bool]:
    """Return a column's values, and whether they are dates. Raises Invalid(BAD_DATA) unless each row has one."""
    name = find_column(name, raw.cells.column_names)
    column = replace(raw, cells=raw.cells.select([name]))
    table = parse_columns(column, {name: kind} if kind else {}, default=raw.decimal or ".")
    if name not in table.columns or table.columns[name].ndim > 1:
        raise refuse(f"the column {name!r} must hold one value in each row")
    return table.columns[name], name in table.dates


def parse_inputs(raw: RawTable, skipped: Sequence[str]) -> dict[str, Array]:
    """Return the values of each column that has one in each row, and is not `skipped`."""
    columns = {}
    for name in (name for name in raw.cells.column_names if name not in skipped):
        with suppress(Invalid):
            columns[name] = parse_column(raw, name)[0]
    return columns


def has_columns(names: Sequence[str], wanted: Sequence[str]) -> bool:
    """Return whether all wanted names are among a table's, in any case."""
    return set(map(fold_name, wanted)) <= set(map(fold_name, names))


def read_ids(raw: RawTable, names: Sequence[str]) -> list[str]:
    """Return a table's ids. Raises Invalid(BAD_DATA) with the line of one that is empty or repeated."""
    ids = join_columns(raw, names)
    for name, cells in zip(names, split_ids(ids), strict=False):
        if "" in cells:
            raise refuse(f"line {raw.lines[cells.index('')]}: the column {name!r} is empty, but every row needs an id")
    require_distinct(ids, ids, raw)
    return ids


def join_columns(raw: RawTable, names: Sequence[str]) -> list[str]:
    """Return each row's cells in these columns as one id."""
    return list(map(SEPARATOR.join, zip(*(read_texts(raw, name) for name in names), strict=True)))


def find_spellings(raw: RawTable, names: Sequence[str]) -> dict[str, Sequence[str]]:
    """Return the cells as the host wrote them, for each id that differs from them in spacing or Unicode form."""
    cleaned = [read_texts(raw, name) for name in names]
    written = [
        raw.cells[name].to_pylist() if raw.cells[name].type == "string" else texts
        for name, texts in zip(names, cleaned, strict=True)
    ]
    rows = zip(zip(*cleaned, strict=True), zip(*written, strict=True), strict=True)
    return {SEPARATOR.join(texts): cells for texts, cells in rows if texts != cells}


def split_ids(ids: Sequence[str]) -> list[Sequence[str]]:
    """Return the columns of which ids consist."""
    return list(zip(*(one.split(SEPARATOR) for one in ids), strict=False)) if ids and SEPARATOR in ids[0] else [ids]


def quote_id(text: str) -> str:
    return repr(text.replace(SEPARATOR, ", ")[:60])


def require_distinct(keys: Sequence[object], ids: Sequence[str], raw: RawTable) -> None:
    """Raise Invalid(BAD_DATA), with both lines, if two rows have the same key."""
    seen: dict[object, int] = {}
    for row, key in enumerate(keys):
        if (first := seen.setdefault(key, row)) != row:
            raise refuse(f"line {raw.lines[row]}: the id {quote_id(ids[row])} is already on line {raw.lines[first]}")


class IdIndex:
    """Looks up ids by value."""

    def __init__(self, ids: Sequence[str]) -> None:
        self._ids = ids
        self._by_text = _index(ids)

    def match(self, found: Sequence[str]) -> Rows:
        """Return the position of each found id among the known ones, or -1.

        An id without an exact match may differ in case, or spell the same date or number, as 7, 007, 7.0 and 7e0 do.
        That applies only if it fits one known id.
        """
        positions = np.array([self._by_text.get(text, -1) for text in found], np.int64)
        if not (unmatched := np.flatnonzero(positions < 0).tolist()):
            return positions
        if self._by_time and (times := _normalize_dated(found)):  # all, because 01/02 may now be written 02/01
            return np.array([self._by_time.get(time, -1) for time in times], np.int64)
        positions[unmatched] = [self._find_respelled(found[row]) for row in unmatched]
        return positions

    def _find_respelled(self, text: str) -> int:
        position = self._by_unescaped.get(unescape_cell(text))
        return self._by_value.get(_normalize(text), -1) if position is None else position

    @cached_property
    def _by_unescaped(self) -> dict[Hashable, int]:
        """The ids that a sample submission of 0.12.0 has with an apostrophe, and the host's own files without."""
        return _index(list(map(unescape_cell, self._ids)))

    @cached_property
    def _by_value(self) -> dict[Hashable, int]:
        return _index(list(map(_normalize, self._ids)))

    @cached_property
    def _by_time(self) -> dict[Hashable, int]:
        return _index(_normalize_dated(self._ids))


def mark_first_matches(positions: Rows) -> Array:
    """Return the mask of the rows that are the first to match their id."""
    return (positions >= 0) & np.isin(np.arange(len(positions)), np.unique(positions, return_index=True)[1])


def _index(keys: Sequence[Hashable]) -> dict[Hashable, int]:
    """Return the position of each key that occurs once."""
    counts = Counter(keys)
    return {key: position for position, key in enumerate(keys) if counts[key] == 1}


def _normalize_dated(ids: Sequence[str]) -> list[Hashable]:
    """Return ids by value if one of their columns holds dates, and otherwise an empty list."""
    columns = split_ids(ids)
    if not any(times := list(map(_parse_times, columns))):
        return []
    values: list[Sequence[Hashable]] = [times[at] or list(map(_normalize, one)) for at, one in enumerate(columns)]
    return list(zip(*values, strict=True))


def _parse_times(texts: Sequence[str]) -> list[float]:
    """Return dates in milliseconds, or an empty list unless all texts are unambiguous dates."""
    with suppress(Invalid):
        if texts and is_date(texts[0]):
            return list(np.rint(require_dates("", list(enumerate(texts)))[0] * DAY * 1000))
    return []


def sort_ids(ids: Sequence[str]) -> Rows:
    """Return the order of ids. A column is sorted by value if it holds numbers or dates, and otherwise as text."""
    keys = list(zip(*map(_list_sort_keys, split_ids(ids)), strict=True))
    return np.array(sorted(range(len(ids)), key=keys.__getitem__), np.int64)


def _list_sort_keys(cells: Sequence[str]) -> Sequence[Any]:
    return list(map(Decimal, cells)) if all(map(_NUMBER.fullmatch, cells)) else _parse_times(cells) or cells


def _normalize(text: str) -> tuple[Decimal | str, ...]:
    cells = unescape_cell(text).split(SEPARATOR)
    return tuple(Decimal(cell) if _NUMBER.fullmatch(cell) else cell.casefold() for cell in cells)
