"""The column that records a table's split, so that the host can correct the table without changing the split.

A new random split would hide rows whose labels entrants already have in the old training file.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import numpy as np
import pyarrow as pa

from zarathustra.core.cell_text import clean_text
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.spreadsheets import escape_cell, unescape_cell
from zarathustra.core.reasons import Reason
from zarathustra.datasets.class_folders import SPLIT_FILE
from zarathustra.datasets.features import Rows, format_count
from zarathustra.datasets.sources import load_rows, read_cells
from zarathustra.datasets.splits import Split, count_max_leaderboard_rows
from zarathustra.datasets.tables.arrow_types import convert_to_text, convert_typed
from zarathustra.datasets.tables.decimal_marks import infer_decimal_mark
from zarathustra.datasets.tables.formulas import escape_table, looks_escaped
from zarathustra.datasets.tables.table import SPLIT_COLUMN, Table, fold_name, refuse
from zarathustra.datasets.tables.writing import encode_csv, encode_parquet, fits_csv, infer_types
from zarathustra.drafting.column_roles import build_request
from zarathustra.drafting.options import ID, Options
from zarathustra.drafting.row_identity import combine_hashes, number_equal_rows
from zarathustra.formats.preprocessing import Array, is_present

ID_COLUMN: Final = "zarathustra_id"  # the ids that were generated for files of predictions
FILE_COLUMN: Final = "file"  # in the split table of a folder
SUBSETS: Final = ("train", "test", "leaderboard")
TRAIN, TEST, LEADERBOARD = range(len(SUBSETS))
EXCEL_ENCODING: Final = "utf-8-sig"  # Excel needs the byte order mark
MAX_CHANGE: Final = 0.1  # of the rows, and of each side's size; more is another table, or another `holdout`


def find_split_column(columns: Mapping[str, Any], options: Options) -> str | None:
    """Return the name of the split column among parsed or Arrow columns. In a class, it may have been renamed."""
    roles = filter(None, [options.target, options.group, *options.other_targets, *options.dropped])
    taken = set(map(fold_name, roles))
    names = [name for name in columns if fold_name(name) not in taken]
    found = [name for name in names if fold_name(name) == SPLIT_COLUMN]
    if options.is_class and not found:
        found = [name for name in names if _holds_subsets(columns[name])]
    if len(found) > 1:
        raise refuse(f"both {found[0]!r} and {found[1]!r} mark the test rows: leave one out with `drop` (--drop)")
    return found[0] if found else None


def _holds_subsets(column: Array | pa.ChunkedArray) -> bool:
    if isinstance(column, np.ndarray):
        distinct = set(column) if column.dtype == object and column.ndim == 1 else set()
    else:
        distinct = set() if (texts := convert_to_text(column)) is None else set(texts.unique().to_pylist())
    if not all(fold_name(str(one or "")) in ("", *SUBSETS) for one in distinct):
        return False
    return {SUBSETS[TRAIN], SUBSETS[TEST]} <= {fold_name(one) for one in distinct if one}


def take_split_column(table: Table, options: Options) -> Table:
    """Move a table's split column, if it has one, into `subsets`. Raises Invalid(BAD_DATA) for an unknown value."""
    columns = {name: values for name, values in table.columns.items() if fold_name(name) != ID_COLUMN}
    if not len(table.lines) or (found := find_split_column(columns, options)) is None:
        return replace(table, columns=columns)
    values = columns.pop(found)
    subsets = np.full(len(values), TRAIN)
    for row in np.flatnonzero(is_present(values)):
        if (name := fold_name(str(values[row]))) not in SUBSETS:
            raise refuse(f"line {table.lines[row]}: {found} is {name[:30]!r}, and not {' or '.join(SUBSETS)}")
        subsets[row] = SUBSETS.index(name)
    notes = {**table.notes, "split column": f"{found} chooses the test rows, and is not published"}
    return replace(table, columns=columns, subsets=subsets, notes=notes)


def add_folder_split(table: Table, folder: Path) -> Table:
    """Add the split column to the rows of a folder that holds its split table. Unlisted files are for training."""
    if not (path := folder / SPLIT_FILE).is_file():
        return table
    saved = load_rows(path, {FILE_COLUMN: "text", SPLIT_COLUMN: "text"})
    marks = {
        _normalize_path(name or ""): mark for name, mark in zip(saved[FILE_COLUMN], saved[SPLIT_COLUMN], strict=True)
    }
    if unknown := {fold_name(mark) for mark in marks.values() if mark} - set(SUBSETS):
        raise refuse(f"{SPLIT_COLUMN} is {min(unknown)[:30]!r}, and not {' or '.join(SUBSETS)}", path=path)
    column = np.array([marks.get(_normalize_path(name)) for name in table.files], object)
    return replace(table, columns={**table.columns, SPLIT_COLUMN: column})


def _normalize_path(name: str) -> str:
    """Return a text that is equal for a file's path and for the cell that was written for it."""
    return unescape_cell(clean_text(escape_cell(name)))


def require_own_split(options: Options) -> None:
    """Refuse the host's own baseline for a prize if we choose the test rows, since it may have been trained on them."""
    if options.model is not None and not options.is_class:
        raise Invalid(
            Reason.BAD_SETTING,
            "with `model` (--model), you must choose the test rows: if your model has seen them, no honest entry can "
            "beat it. Create the competition once without it, train on the public rows, and create it again from the "
            f"saved table FOLDER.split.csv (for a folder of files, copy that into it as {SPLIT_FILE}). Or add a column "
            f"{SPLIT_COLUMN}, which is test or leaderboard in rows that your model has never seen",
        ).with_own_remedy()


def keep_split(
    rows: Rows,
    subsets: Array,
    keys: Array | None,
    options: Options,
    *,
    inputs: Array,
    most: int,
    outputs: int = 1,
    seed: int = 0,
) -> Split:
    """Split rows as `subsets` says. The other arguments are those of `split_rows`. Raises Invalid(BAD_DATA)."""
    rows, notes = np.random.default_rng(seed).permutation(rows), {}
    if keys is None:
        equal = number_equal_rows(combine_hashes([inputs, subsets.astype(np.uint64)], len(inputs)))  # on each side
        rows = order_by_key(rows, equal, is_time=False)
    else:
        if missing := np.count_nonzero(~is_present(keys[rows])):
            notes[f"without {options.group or options.time}"] = f"{format_count(int(missing))} left out"
        rows = order_by_key(rows[is_present(keys[rows])], keys, is_time=bool(options.time))
    is_hidden = subsets[rows] == TEST
    hidden, others = rows[is_hidden], rows[~is_hidden]
    if not (least := options.min_hidden_rows) <= len(hidden) <= most:
        why = f"the split column marks {len(hidden):,} usable rows as test, but {least} to {most:,} are needed"
        raise refuse(f"{why}: change the marks, or leave the column out with `drop` (--drop) for a new split")
    if keys is not None and options.group and np.isin(keys[others], keys[hidden]).any():
        raise refuse(f"the split column marks only some rows of one {options.group} as test: mark whole groups")
    if keys is not None and options.time and (keys[others] > keys[hidden].min()).any():
        raise refuse(f"the rows that the split column marks as test are not the latest by {options.time}")
    marked = others[subsets[others] == LEADERBOARD]
    board = marked[-min(count_max_leaderboard_rows(outputs), len(hidden)) :]
    board = board if options.has_leaderboard and len(board) >= options.minimums.leaderboard_rows else board[:0]
    if len(board) < len(marked):
        notes["unused"] = f"{format_count(len(marked) - len(board))} that the leaderboard cannot use left out"
    return Split(others[subsets[others] == TRAIN], hidden, notes, board)


def order_by_key(shuffled: Rows, keys: Array, *, is_time: bool) -> Rows:
    """Sort rows by time, or else make each group's rows adjacent while the groups stay in random order."""
    _, firsts, ranks = np.unique(keys[shuffled], return_index=True, return_inverse=True)
    return shuffled[np.argsort(ranks if is_time else firsts[ranks], kind="stable")]


def encode_folder_split(files: Sequence[str], lines: Split) -> tuple[str, bytes]:
    """Return the suffix and content of a table with the side of each file. `lines` count the files from 1."""
    cells = pa.table({FILE_COLUMN: files, SPLIT_COLUMN: _mark_lines(1 + np.arange(len(files)), lines)})
    return ".csv", encode_csv(escape_table(cells), encoding=EXCEL_ENCODING)


def _mark_lines(numbers: Rows, lines: Split) -> pa.Array:
    masks = [np.isin(numbers, side) for side in (lines.public, lines.hidden, lines.leaderboard)]
    return pa.array(np.select(masks, SUBSETS, ""))


def encode_split_table(source: Path | Any, lines: Split, options: Options) -> tuple[str, bytes]:
    """Return the suffix and content of a copy of the host's table with the split and any generated ids.

    `lines` are line numbers.
    """
    needed = [*filter(None, [options.target, options.group, options.time, options.weight]), *options.other_targets]
    needed += [name for name in options.id_columns if name != ID]
    try:
        raw = read_cells(source, build_request(needed, (), options))
    except Invalid:  # a column was dropped because it cannot be read
        dropped = [name for name in options.dropped if name not in needed]
        raw = read_cells(source, build_request(needed, dropped, options))
    names = raw.cells.column_names
    own = find_split_column({name: raw.cells[name] for name in names}, options)
    cells = raw.cells.drop_columns([one for one in names if one == own or fold_name(one) in (SPLIT_COLUMN, ID_COLUMN)])
    if not raw.is_typed:
        cells = pa.table({name: _prepare_for_csv(name, cells[name], options) for name in cells.column_names})
    for name in options.dropped:  # the same --drop must work on the copy, which lacks an index or unreadable column
        if not any(_is_named(one, name) for one in (*cells.column_names, SPLIT_COLUMN, ID_COLUMN)):
            cells = cells.append_column(name, pa.nulls(len(cells)))
    if lines.ids is not None:
        ids = np.append(lines.ids, 0).take(raw.lines, mode="clip")
        cells = cells.append_column(ID_COLUMN, pa.array(ids, mask=ids == 0))
    cells = cells.append_column(SPLIT_COLUMN, raw.cells[own] if own else _mark_lines(raw.lines, lines))
    decimal = options.decimal or infer_decimal_mark(raw, [*options.dropped, *options.id_columns, options.group or ""])
    if raw.is_typed:
        return ".parquet", encode_parquet(cells, is_typed=True)
    # A table that looks escaped would be read as a split table of 0.12.0.
    if fits_csv(cells) and not raw.codes and not looks_escaped(cells):
        return ".csv", encode_csv(cells, encoding=EXCEL_ENCODING, decimal=decimal)
    keys = [name for name in names if any(_is_named(name, key) for key in (*options.id_columns, options.group or ""))]
    return ".parquet", encode_parquet(
        infer_types(cells, keys, decimal, codes=raw.codes), is_typed=False, codes=raw.codes
    )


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


def carry_over_subsets(rows: Array, earlier_rows: Array, earlier_subsets: Array, wanted: Split) -> Array | None:
    """Return each row's earlier side. A new or changed row is for training, because it may have been public.

    The rows are hashes from `identify_rows`. Returns None if many rows differ, or if the sides would not have about the
    sizes of the `wanted` split.
    """
    _, own, earlier = np.intersect1d(rows, earlier_rows, return_indices=True)
    if len(own) < (1 - MAX_CHANGE) * max(len(rows), len(earlier_rows)):
        return None
    subsets = np.full(len(rows), TRAIN)
    subsets[own] = earlier_subsets[earlier]
    sizes = {TEST: len(wanted.hidden), LEADERBOARD: len(wanted.leaderboard)}
    fits = all(abs(np.count_nonzero(subsets == side) - size) <= MAX_CHANGE * size for side, size in sizes.items())
    return subsets if fits else None
