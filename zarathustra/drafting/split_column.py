"""The column that records a table's split, so that the host can correct the table without changing the split.

A new random split would hide rows whose labels entrants already have in the old training file.
"""

from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import numpy as np
import pyarrow as pa

from zarathustra.core.errors import Invalid
from zarathustra.datasets.features import Rows, format_count
from zarathustra.datasets.sources import read_cells
from zarathustra.datasets.splits import MAX_LEADERBOARD_OUTPUTS, MAX_LEADERBOARD_ROWS, MIN_LEADERBOARD_ROWS, Split
from zarathustra.datasets.tables.arrow_types import convert_to_text, convert_typed
from zarathustra.datasets.tables.table import Request, Table, fold_name, refuse
from zarathustra.datasets.tables.writing import encode_table
from zarathustra.drafting.options import ID, Options
from zarathustra.formats.preprocessing import Array, is_present

SPLIT_COLUMN: Final = "zarathustra_split"
SUBSETS: Final = ("train", "test", "leaderboard")
TRAIN, TEST, LEADERBOARD = range(len(SUBSETS))


def find_split_columns(names: Iterable[str]) -> list[str]:
    return [name for name in names if fold_name(name) == SPLIT_COLUMN]


def take_split_column(table: Table) -> Table:
    """Move a table's split column, if it has one, into `subsets`. Raises Invalid(BAD_DATA) for an unknown value."""
    if not (found := find_split_columns(table.columns)):
        return table
    values = table.columns[found[0]]
    subsets = np.full(len(values), TRAIN)
    for row in np.flatnonzero(is_present(values)):
        if (name := fold_name(str(values[row]))) not in SUBSETS:
            raise refuse(f"line {table.lines[row]}: {SPLIT_COLUMN} is {name[:30]!r}, and not {' or '.join(SUBSETS)}")
        subsets[row] = SUBSETS.index(name)
    return replace(table, columns={key: one for key, one in table.columns.items() if key not in found}, subsets=subsets)


def keep_split(
    rows: Rows, subsets: Array, keys: Array | None, options: Options, *, most: int, outputs: int = 1, seed: int = 0
) -> Split:
    """Split rows as `subsets` says. The other arguments are those of `split_rows`. Raises Invalid(BAD_DATA)."""
    rows, notes = np.random.default_rng(seed).permutation(rows), {"split": f"from the column {SPLIT_COLUMN}"}
    if keys is not None:
        if missing := np.count_nonzero(~is_present(keys[rows])):
            notes[f"without {options.group or options.time}"] = f"{format_count(int(missing))} left out"
        rows = _order_by_key(rows[is_present(keys[rows])], keys, is_time=bool(options.time))
    is_hidden = subsets[rows] == TEST
    hidden, others = rows[is_hidden], rows[~is_hidden]
    if not (least := options.min_hidden_rows) <= len(hidden) <= most:
        raise refuse(f"{SPLIT_COLUMN} marks {len(hidden):,} usable rows as test, but {least} to {most:,} are needed")
    if keys is not None and options.group and np.isin(keys[others], keys[hidden]).any():
        raise refuse(f"{SPLIT_COLUMN} marks only some rows of one {options.group} as test: mark whole groups")
    if keys is not None and options.time and (keys[others] > keys[hidden].min()).any():
        raise refuse(f"the rows that {SPLIT_COLUMN} marks as test are not the latest by {options.time}")
    marked = others[subsets[others] == LEADERBOARD]
    board = marked[-min(MAX_LEADERBOARD_ROWS, MAX_LEADERBOARD_OUTPUTS // outputs, len(hidden)) :]
    board = board if options.has_leaderboard and len(board) >= MIN_LEADERBOARD_ROWS else board[:0]
    if len(board) < len(marked):
        notes["split"] += f"; {format_count(len(marked) - len(board))} that the leaderboard cannot use left out"
    return Split(others[subsets[others] == TRAIN], hidden, notes, board)


def _order_by_key(shuffled: Rows, keys: Array, *, is_time: bool) -> Rows:
    """Sort rows by time, or else make each group's rows adjacent while the groups stay in random order."""
    _, firsts, ranks = np.unique(keys[shuffled], return_index=True, return_inverse=True)
    return shuffled[np.argsort(ranks if is_time else firsts[ranks], kind="stable")]


def encode_split_table(source: Path | Any, lines: Split, options: Options) -> tuple[str, bytes]:
    """Return the suffix and content of a copy of the host's table with a split column. `lines` are line numbers."""
    needed = [*filter(None, [options.target, options.group, options.time, options.weight]), *options.other_targets]
    needed += [name for name in options.id_columns if name != ID]
    try:
        raw = read_cells(source, Request(needed))
    except Invalid:  # a column was dropped because it cannot be read
        raw = read_cells(source, Request(needed, [name for name in options.dropped if name not in needed]))
    masks = [np.isin(raw.lines, one) for one in (lines.public, lines.hidden, lines.leaderboard)]
    cells = raw.cells.drop_columns(find_split_columns(raw.cells.column_names))
    if not raw.is_typed:
        cells = pa.table({name: _prepare_for_csv(name, cells[name], options) for name in cells.column_names})
    for name in options.dropped:  # the same --drop must work on the copy, which lacks an index or unreadable column
        if not any(_is_named(one, name) for one in (*cells.column_names, SPLIT_COLUMN)):
            cells = cells.append_column(name, pa.nulls(len(cells)))
    cells = cells.append_column(SPLIT_COLUMN, pa.array(np.select(masks, SUBSETS, "")))
    # Excel needs the byte order mark.
    return encode_table(cells, is_typed=raw.is_typed, encoding="utf-8-sig", decimal=options.decimal)


def _prepare_for_csv(name: str, column: pa.ChunkedArray, options: Options) -> pa.ChunkedArray:
    """Return a column whose text is parsed back to the same values. A nested column that is unused becomes empty."""
    if pa.types.is_duration(column.type) and not options.takes_predictions:
        column = pa.chunked_array([convert_typed(column)])  # seconds, as models get them
    if convert_to_text(column) is None:
        is_dropped = any(_is_named(name, one) for one in options.dropped)
        is_used = not is_dropped and (options.takes_predictions or convert_typed(column) is not None)
        return column if is_used else pa.chunked_array([pa.nulls(len(column))])
    return column


def _is_named(column: str, name: str) -> bool:
    """Return whether a column has this name, or is a field of a nested column that had it."""
    return fold_name(column) == fold_name(name) or column.startswith(f"{name}.")
