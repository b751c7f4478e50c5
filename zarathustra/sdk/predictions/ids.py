"""Row ids: reads them from a table, and matches them even if a spreadsheet or a library has reformatted them."""

import re
from collections import Counter
from collections.abc import Sequence
from decimal import Decimal
from typing import Final

import numpy as np

from zarathustra.sdk.datasets.features import Rows
from zarathustra.sdk.datasets.tables.arrow_types import convert_to_text
from zarathustra.sdk.datasets.tables.table import RawTable, clean_text, find_column, refuse

_NUMBER: Final = re.compile(r"[-+]?[0-9]{1,40}(\.[0-9]{0,40})?(e[-+]?[0-9]{1,2})?", re.IGNORECASE)


def read_texts(raw: RawTable, name: str) -> list[str]:
    """Return a column's cells as text, with an empty string for a missing value. Raises Invalid(BAD_DATA)."""
    column = raw.cells[find_column(name, raw.cells.column_names)]
    if (strings := convert_to_text(column)) is None:
        raise refuse(f"the column {name!r} has the unsupported type {column.type}")
    return [clean_text(text or "") for text in strings.to_pylist()]


def read_ids(raw: RawTable, name: str) -> list[str]:
    """Return a table's ids. Raises Invalid(BAD_DATA) with the line of one that is empty or repeated."""
    ids = read_texts(raw, name)
    if "" in ids:
        raise refuse(f"line {raw.lines[ids.index('')]}: the column {name!r} is empty, but every row needs an id")
    require_distinct(ids, ids, raw)
    return ids


def require_distinct(keys: Sequence[object], ids: Sequence[str], raw: RawTable) -> None:
    """Raise Invalid(BAD_DATA), with both lines, if two rows have the same key."""
    seen: dict[object, int] = {}
    for row, key in enumerate(keys):
        if (first := seen.setdefault(key, row)) != row:
            raise refuse(f"line {raw.lines[row]}: the id {ids[row][:60]!r} is already on line {raw.lines[first]}")


def match_ids(known: Sequence[str], found: Sequence[str]) -> Rows:
    """Return the position of each found id among the known ones, or -1.

    An id without an exact match may differ in case, or spell the same number, as 7, 007, 7.0 and 7e0 do. That applies
    only if it fits one known id.
    """
    exact = {text: position for position, text in enumerate(known)}
    positions = np.array([exact.get(text, -1) for text in found], np.int64)
    if len(unmatched := np.flatnonzero(positions < 0)):
        keys = list(map(_normalize, known))
        counts = Counter(keys)
        loose = {key: position for position, key in enumerate(keys) if counts[key] == 1}
        positions[unmatched] = [loose.get(_normalize(found[row]), -1) for row in unmatched.tolist()]
    return positions


def sort_ids(ids: Sequence[str]) -> Rows:
    """Return the order of ids: by value if they are all numbers, and otherwise as text."""
    keys = list(map(Decimal, ids)) if all(map(_NUMBER.fullmatch, ids)) else ids
    return np.array(sorted(range(len(ids)), key=keys.__getitem__), np.int64)


def _normalize(text: str) -> Decimal | str:
    return Decimal(text) if _NUMBER.fullmatch(text) else text.casefold()
