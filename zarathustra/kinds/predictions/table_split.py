"""Splits one labelled table into the public training and test files of a prediction competition, and its solution."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import Rows, format_count, is_classification
from zarathustra.datasets.sources import is_image_folder, read_cells
from zarathustra.datasets.splits import MAX_LEADERBOARD_ROWS, Split
from zarathustra.datasets.tables.arrow_types import convert_to_text
from zarathustra.datasets.tables.columns import parse_columns
from zarathustra.datasets.tables.decimal_marks import use_decimal_points
from zarathustra.datasets.tables.table import Kind, RawTable, find_column, fold_name, refuse, sample_row_mask
from zarathustra.datasets.tables.writing import encode_csv, encode_parquet, fits_csv, infer_types, is_misread_by_pandas
from zarathustra.drafting.column_roles import build_request
from zarathustra.drafting.options import ID, Options
from zarathustra.drafting.row_identity import hash_column
from zarathustra.drafting.split_column import (
    ID_COLUMN,
    find_split_column,
    keep_split,
    require_own_split,
    take_split_column,
)
from zarathustra.drafting.splitting import (
    describe_split,
    find_keys,
    leave_out_copies,
    require_training_rows,
    split_rows,
)
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import Array, is_present
from zarathustra.kinds.predictions.generated_ids import complete_ids, read_saved_ids
from zarathustra.kinds.predictions.ids import has_columns
from zarathustra.kinds.predictions.lookup import MAX_ROWS
from zarathustra.kinds.predictions.public_tables import hash_table_inputs
from zarathustra.kinds.predictions.solution import IGNORED, PRIVATE, PUBLIC, USAGE, read_distinct_ids

HASHED_ROWS: Final = 1_000


class TableSplit(NamedTuple):
    """The secret results of splitting a table. `lines` is None if the table already records its split and its ids."""

    solution: RawTable
    lines: Split | None
    has_own_ids: bool
    training: Path
    test: Path
    findings: list[Finding]


def split_table(source: Path | Any, folder: Path, options: Options) -> TableSplit:
    """Write the training and test files into a folder. Their cells are unchanged, except for decimal commas.

    A table without a column of ids gets one. Raises Invalid with the cause.
    """
    if options.target is None or (isinstance(source, Path) and is_image_folder(source)):
        why = (
            "`predictions=True` (--predictions) needs one table and its `target` (--target), or any files and a "
            "`solution` (--solution) with the hidden labels"
        )
        raise Invalid(Reason.BAD_SETTING, why)
    labels = [options.target, *options.other_targets, *filter(None, [options.weight])]
    keys = list(filter(None, [options.group or options.time]))
    needed = [*labels, *keys, *(name for name in options.id_columns if name != ID)]
    dropped = [name for name in options.dropped if not has_columns(keys, [name])]  # a dropped key still splits the rows
    raw = read_cells(source, build_request(needed, dropped, options))
    labels, keys = ([find_column(name, raw.cells.column_names) for name in names] for names in (labels, keys))
    own_ids, random = _find_own_ids(raw, options), _seed_generator(raw, labels[0])
    raw = use_decimal_points(raw, options.decimal, [*own_ids, *(keys if options.group else ())])
    marks = find_split_column({name: raw.cells[name] for name in raw.cells.column_names}, options)
    deciding = [*keys, *filter(None, [marks])]
    unpublished = keys if len(dropped) < len(options.dropped) else []
    skipped = keys if options.group else unpublished  # a copy of a row can be in another group
    inputs = hash_table_inputs(raw, [*labels, *own_ids, *skipped, ID_COLUMN, *filter(None, [marks])])
    split, targets = _split(raw, labels, deciding, inputs, random, options)
    scored, findings = leave_out_copies(split, inputs, hash_column(targets), options)
    cells, lines = _arrange_rows(raw, split, marks, has_own_ids=bool(own_ids))
    rows, count = _list_rows(split), len(split.public)
    ids = [find_column(name, cells.column_names) for name in options.id_columns]
    public, encode, suffix = _choose_format(
        replace(raw, cells=cells.drop_columns(unpublished)),
        [*ids, *(keys if options.group else ())],
        is_file=isinstance(source, Path),
    )
    training, test = folder / f"train{suffix}", folder / f"test{suffix}"
    training.write_bytes(encode(public[:count]))
    test.write_bytes(encode(public[count:].drop_columns(list(set(labels) & set(public.column_names)))))

    solution = cells[count:].select(list(dict.fromkeys([*ids, *labels, *keys])))
    # Copies stay in the test file, so that an entry's file is still valid after a correction.
    sides = [np.isin(rows[count:], side) for side in (scored.leaderboard, scored.hidden)]
    usage = pa.array(np.select(sides, [PUBLIC, PRIVATE], IGNORED))
    solution = solution.add_column(0, USAGE.upper() if USAGE in solution.column_names else USAGE, usage)
    test_rows = f"the rows that the column {marks!r} marks" if marks else describe_split(options)
    files = f"{training.name} with {format_count(count)}, and {test.name} with {test_rows}"
    notes = {"files": files, **scored.notes}
    if marks is None and has_columns(raw.cells.column_names, [ID_COLUMN]):
        notes["careful"] = "the split column is gone, so the earlier training file gives away most of the hidden labels"
    hidden = replace(raw, cells=solution, lines=raw.lines[rows[count:]], notes=notes)
    return TableSplit(hidden, lines, bool(own_ids), training, test, findings)


def _find_own_ids(raw: RawTable, options: Options) -> list[str]:
    """Return the host's columns of ids, if it has any. Raises Invalid(BAD_DATA) if they cannot be used."""
    names = raw.cells.column_names
    if options.id_columns == (ID,) and not has_columns(names, [ID]):
        return []
    if has_columns(names, [ID_COLUMN]):
        raise refuse(
            f"the rows already have ids in {ID_COLUMN}: leave out `id_column` (--id), and name any column {ID} in "
            "`drop` (--drop)"
        )
    read_distinct_ids(raw, options.id_columns)
    return [find_column(name, names) for name in options.id_columns]


def _list_rows(split: Split) -> Rows:
    return np.concatenate([split.public, split.leaderboard, split.hidden])


def _arrange_rows(
    raw: RawTable, split: Split, marks: str | None, *, has_own_ids: bool
) -> tuple[pa.Table, Split | None]:
    """Return the split's rows with their ids, and the `lines` of a TableSplit. `marks` names the split column."""
    rows, lines = _list_rows(split), split.renumber(raw.lines)
    ours = [name for name in raw.cells.column_names if name == marks or fold_name(name) == ID_COLUMN]
    cells = raw.cells.drop_columns(ours).take(rows)
    if has_own_ids:
        return cells, None if marks else lines
    saved = read_saved_ids(raw)
    ids = complete_ids(raw, saved, rows, is_correction=bool(ours))
    by_line = np.zeros(raw.lines.max() + 1, np.int64)
    by_line[raw.lines] = ids
    is_recorded = marks is not None and saved[rows].all()
    return cells.add_column(0, ID, pa.array(ids[rows])), None if is_recorded else replace(lines, ids=by_line)


def _split(
    raw: RawTable, labels: list[str], keys: list[str], inputs: Array, random: np.random.Generator, options: Options
) -> tuple[Split, Array]:
    """Split a table's rows, and also return their first target.

    `keys` are the columns that decide how: the group or time, and the split column. `inputs` has each row's hash.
    """
    kinds: dict[str, Kind] = dict.fromkeys(keys if options.group else (), "text")
    chosen = replace(raw, cells=raw.cells.select(list(dict.fromkeys([*labels, *keys]))))
    table = parse_columns(chosen, kinds, default=raw.decimal)
    table = take_split_column(replace(table, target=labels[0], lines=raw.lines, notes=raw.notes), options)
    if nested := [name for name in labels if name not in table.columns or table.columns[name].ndim > 1]:
        raise refuse(f"the column {nested[0]!r} must hold one number or class in each row")
    order = random.permutation(len(raw.lines))
    order = order[np.all([is_present(table.columns[name][order]) for name in labels], axis=0)]
    is_forced = options.has_classes or (options.metric is not None and get_metric(options.metric).is_classification)
    classes = None
    if is_classification(table, forced=is_forced):
        classes = np.unique(table.columns[table.target][order], return_inverse=True)[1]
    values = find_keys(table.columns, table.target, options)
    values = None if values is None else values[order]
    rows, most = np.arange(len(order)), MAX_ROWS - MAX_LEADERBOARD_ROWS
    if table.subsets is None:
        require_own_split(options)
        split = split_rows(rows, values, options, inputs=inputs[order], classes=classes, most=most)
    else:
        split = keep_split(rows, table.subsets[order], values, options, inputs=inputs[order], most=most)
    require_training_rows(split, options.minimums.training_rows)
    notes = {**table.notes, **split.notes}
    if unlabelled := len(raw.lines) - len(order):
        notes["without target"] = f"{format_count(unlabelled)} left out"
    parts = split.public, split.hidden, split.leaderboard
    # The order is published, and that of a split follows its groups or, near its end, its classes.
    public, hidden, board = (order[one if options.time else random.permutation(one)] for one in parts)
    return Split(public, hidden, notes, board), table.columns[table.target]


def _seed_generator(raw: RawTable, target: str) -> np.random.Generator:
    """Return a random generator that only the host can repeat, since the table may be sorted by its label."""
    sample = raw.cells.filter(sample_row_mask(len(raw.lines), HASHED_ROWS))
    texts = (convert_to_text(column) for column in (raw.cells[target], *sample.columns))
    digest = sha256(ascii([one.to_pylist() for one in texts if one is not None]).encode()).digest()
    return np.random.default_rng(int.from_bytes(digest))


def _choose_format(
    raw: RawTable, keys: list[str], *, is_file: bool
) -> tuple[pa.Table, Callable[[pa.Table], bytes], str]:
    """Return the cells, the encoder and the suffix with which pandas reads both public files as it does the source."""
    cells, as_parquet = raw.cells, partial(encode_parquet, is_typed=raw.is_typed, codes=raw.codes)
    if raw.is_typed:
        return cells, as_parquet, ".parquet"
    # pandas reads "007" and "None" in our CSV file as it does in the host's own.
    is_misread = bool(raw.codes) or (not is_file and is_misread_by_pandas(cells, keys))
    if fits_csv(cells) and not is_misread:
        return cells, encode_csv, ".csv"
    return infer_types(cells, keys, codes=raw.codes) if is_file else cells, as_parquet, ".parquet"
