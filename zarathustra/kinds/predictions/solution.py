"""Reads an owner's solution file: the test rows' ids and labels, and which of them the leaderboard uses."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.sentences import join_names
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import Rows
from zarathustra.datasets.sources import load_cells
from zarathustra.datasets.tables.columns import parse_columns
from zarathustra.datasets.tables.decimal_marks import infer_decimal_mark
from zarathustra.datasets.tables.table import INDEX_COLUMNS, SPLIT_COLUMN, RawTable, find_column, fold_name, refuse
from zarathustra.formats.preprocessing import Array, Columns, is_present
from zarathustra.kinds.predictions.ids import IdIndex, read_ids, read_texts

USAGE: Final = "usage"  # the column's name on Kaggle
PRIVATE, PUBLIC, IGNORED = USAGES = ("private", "public", "ignored")
SPLIT_NAMES: Final = (SPLIT_COLUMN, "split", "subset", "set", "partition")  # these count only if their values fit
SYNONYMS: Final = {"test": PRIVATE, "leaderboard": PUBLIC, "train": IGNORED}


@dataclass(frozen=True)
class Solution:
    """The rows of a solution file, ordered by a hash of their id, so that their order says nothing about their labels.

    `positions` are the rows' places in the file, `raw`. `usage` is None if the file has no such column.
    `has_doubtful_commas` means that labels such as "1,659" were read as thousands, but could be decimals.
    """

    id_columns: tuple[str, ...]
    ids: Sequence[str]
    labels: Columns
    weights: Array | None
    usage: Array | None
    positions: Array
    raw: RawTable
    notes: Mapping[str, str]
    has_doubtful_commas: bool = False

    @cached_property
    def index(self) -> IdIndex:
        return IdIndex(self.ids)

    @property
    def used_rows(self) -> Rows:
        """The rows that are not marked as ignored."""
        return np.arange(len(self.ids)) if self.usage is None else np.flatnonzero(self.usage != IGNORED)


@dataclass(frozen=True)
class _Roles:
    """The columns of a solution file by their purpose, with the names that the file uses."""

    ids: tuple[str, ...]
    targets: Sequence[str]
    weight: str | None
    usage: str | None
    unused: Sequence[str]


def read_solution(
    source: Path | Any,
    *,
    id_columns: Sequence[str],
    targets: Sequence[str],
    weight: str | None,
    decimal: str | None,
    key: str | None = None,
    is_numeric: bool = False,
) -> Solution:
    """Read a solution file. Raises Invalid with the line of a problem.

    Without `targets`, every other column is one, except `key`, which has the rows' groups or times. With
    `is_numeric`, the targets are parsed even if the source has them as text.
    """
    needed = [*id_columns, *targets, *filter(None, [weight])]
    raw = source if isinstance(source, RawTable) else _load(source, needed)
    roles = _assign_roles(raw, id_columns=id_columns, targets=targets, weight=weight, key=key)
    ids = read_distinct_ids(raw, roles.ids)
    usage = _read_usage(raw, roles.usage) if roles.usage else None

    if is_numeric or len(roles.targets) > 1:
        raw = replace(raw, codes=raw.codes.difference(roles.targets))
    value_columns = [*roles.targets, *filter(None, [roles.weight])]
    table = parse_columns(
        replace(raw, cells=raw.cells.select(value_columns)),
        {roles.weight: "number"} if roles.weight else {},
        decimal=decimal,
        default=infer_decimal_mark(raw, [*roles.ids, key or ""]),
    )
    for name in value_columns:
        if name not in table.columns or table.columns[name].ndim > 1 or name in table.dates:
            raise refuse(f"the column {name!r} must hold one number or class in each row")
        _require_filled(raw, name, table.columns[name], usage)

    notes = dict(table.notes)
    if roles.unused:
        notes["unused in the solution"] = join_names(roles.unused)
    order = np.array(sorted(range(len(ids)), key=lambda row: sha256(ids[row].encode()).digest()))
    return Solution(
        id_columns=roles.ids,
        ids=[ids[row] for row in order],
        labels={name: table.columns[name][order] for name in roles.targets},
        weights=table.columns[roles.weight][order] if roles.weight else None,
        usage=None if usage is None else usage[order],
        positions=order,
        raw=raw,
        notes=notes,
        has_doubtful_commas=any(
            "," in cell.text and "%" not in cell.text and not cell.is_plain for cell in table.ambiguous.values()
        ),
    )


def _assign_roles(
    raw: RawTable, *, id_columns: Sequence[str], targets: Sequence[str], weight: str | None, key: str | None
) -> _Roles:
    """Find the named columns in the file, and infer the others. Raises Invalid if a column has two roles."""
    names = raw.cells.column_names
    ids = tuple(find_column(name, names) for name in id_columns)
    weight = find_column(weight, names) if weight else None
    usage = _find_usage_column(raw, [name for name in names if name not in (*targets, *ids, key)])
    keys = [name for name in names if key and fold_name(name) == fold_name(key) and name not in ids]
    non_targets = [*ids, *filter(None, [weight, usage]), *keys]
    targets = [find_column(name, names) for name in targets] or _list_targets(names, non_targets)
    assigned = [*non_targets, *targets]
    if len(set(assigned)) < len(assigned):
        why = "a column is named twice among the id, target, weight, group and time columns"
        raise Invalid(Reason.BAD_SETTING, why)
    unused = [name for name in names if name not in (*assigned, *INDEX_COLUMNS)]
    return _Roles(ids, targets, weight, usage, unused)


def _require_filled(raw: RawTable, name: str, values: Array, usage: Array | None) -> None:
    """Raise Invalid if a column is empty in a row that is not ignored."""
    is_gap = ~is_present(values)
    if usage is not None:
        is_gap &= usage != IGNORED
    if is_gap.any():
        raise refuse(f"line {raw.lines[is_gap.argmax()]}: {name!r} is empty. Fill it in, or remove the row")


def _load(source: Path | Any, needed: Sequence[str]) -> RawTable:
    try:
        return load_cells(source, needed)
    except Invalid as error:
        error.add_note(
            "The solution must be a table of ids and labels. Name its column of ids with `id_column` (--id)."
        )
        raise


def read_distinct_ids(raw: RawTable, names: Sequence[str]) -> list[str]:
    """Read a host's ids. Raises Invalid(BAD_DATA) with advice if one is empty or repeated."""
    try:
        return read_ids(raw, names)
    except Invalid as error:
        error.add_note(
            "If several columns identify a row together, list them all in `id_column` (--extra-id for each further "
            "one)."
        )
        raise


def _list_targets(names: Sequence[str], roles: Sequence[str]) -> list[str]:
    targets = [name for name in names if name not in (*roles, *INDEX_COLUMNS)]
    if not targets:
        raise refuse("the solution has no column with labels")
    return targets


def _find_usage_column(raw: RawTable, names: Sequence[str]) -> str | None:
    found = [name for name in names if fold_name(name) == USAGE]
    found += [name for name in names if fold_name(name) in SPLIT_NAMES and set(_list_usages(raw, name)) <= set(USAGES)]
    return found[0] if found else None


def _list_usages(raw: RawTable, name: str) -> list[str]:
    return [SYNONYMS.get(text, text) for text in map(str.casefold, read_texts(raw, name))]


def _read_usage(raw: RawTable, name: str) -> Array:
    usage = np.array(_list_usages(raw, name))
    if len(wrong := np.flatnonzero(~np.isin(usage, USAGES))):
        found = f"line {raw.lines[wrong[0]]}: {name!r} is {str(usage[wrong[0]])[:40]!r}"
        raise refuse(f"{found}, but must be Public, Private or Ignored")
    return usage
