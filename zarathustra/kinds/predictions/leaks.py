"""Looks for hidden labels in what an owner is about to publish: in the ids, the tables, and the files' paths."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Final

import numpy as np
import pyarrow.compute as pc

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.sentences import join_names
from zarathustra.datasets.features import Rows
from zarathustra.datasets.tables.arrow_types import convert_to_text
from zarathustra.datasets.tables.table import INDEX_COLUMNS, RawTable, sample_row_mask
from zarathustra.drafting.leakage import MAX_TARGETS, MAX_TERMS, find_formulas
from zarathustra.drafting.options import Options
from zarathustra.formats.preprocessing import Array, Columns, is_present
from zarathustra.kinds.predictions.ids import (
    has_columns,
    join_columns,
    mark_first_matches,
    parse_inputs,
    read_texts,
    sort_ids,
)
from zarathustra.kinds.predictions.public_tables import PublicTestTable, iter_tables, list_id_columns
from zarathustra.kinds.predictions.solution import Solution

MAX_JOINED_COLUMNS: Final = 16
MIN_ROWS: Final = 50
SAMPLE_ROWS: Final = 10_000  # on which a column is compared with the labels
MIN_TRAINING_SHARE: Final = 0.25  # a table with so many other rows needs its label column
BINS: Final = 20
MIN_EXPLAINED: Final = 0.05  # of the labels' variance, beyond chance, for an order to count as a leak
COPIED: Final = 0.98  # the share of the variance that a copy of the labels explains, whatever its coding or unit
IF_MEANT: Final = "If that is intended, name {} in `keep` (--keep)."


def find_leaks(
    solution: Solution,
    targets: Array,
    files: Mapping[str, Path],
    test: PublicTestTable | None,
    options: Options,
    *,
    has_classes: bool,
) -> list[str]:
    """Return a finding for each way in which public files reveal labels. `targets` has a row for each id, or NaN."""
    findings = _check_ids(solution, targets, "Replace them with random ones in all files", options)
    if _is_in_folder_names(solution, targets, list(files)):
        findings.append("The folder of each test file gives away its label. Move the test files into one folder.")
    for name, raw in iter_tables(files, solution):
        with suppress(Invalid):
            other = None if test and test.name == name else test
            findings += _check_table(name, raw, solution, targets, other, options, has_classes=has_classes)
    return findings


def find_leaks_in_split(
    solution: Solution, targets: Array, test: PublicTestTable, options: Options, *, has_classes: bool, has_own_ids: bool
) -> list[str]:
    """Return the findings for files that we made from one table. The host can change only that, and its options."""
    remedy = "Remove them with `drop` (--drop) and leave out `id_column` (--id), so that the rows get new ids"
    findings = _check_ids(solution, targets, remedy, options) if has_own_ids else []
    inputs = parse_inputs(test.raw, test.id_columns)
    leaks = _find_leaking_columns(inputs, targets[test.rows], options, has_classes=has_classes)
    return findings + [_describe_leak(columns, test.name, "with `drop` (--drop)") for columns in leaks]


def _check_ids(solution: Solution, targets: Array, remedy: str, options: Options) -> list[str]:
    """Return a finding if the ids predict the labels, unless they are the host's column of times or groups."""
    key = options.time or options.group
    if options.keeps(*solution.id_columns) or (key and has_columns(solution.id_columns, [key])):
        return []
    orders = sort_ids(solution.ids), sort_ids([text[::-1] + " " for text in solution.ids])
    if not any(_follows_order(targets[order]) for order in orders):
        return []
    return [
        f"The ids in {join_names(solution.id_columns)} predict the labels, and entrants see them. {remedy}. "
        "If that is intended, as with dates, name them in `keep` (--keep)."
    ]


def _count_labelled_rows(raw: RawTable, rows: Rows, solution: Solution, targets: Array) -> int:
    """Count the test rows in a table, if it has their labels in a label column. `rows` are its matches, or -1."""
    is_first = mark_first_matches(rows)
    others = [name for name in raw.cells.column_names if not has_columns(list(solution.labels), [name])]
    labels = parse_inputs(raw.keep(is_first, {}), others)
    return int(is_first.sum()) if any(_is_copy(one, targets[rows[is_first]]) for one in labels.values()) else 0


def _check_table(
    name: str,
    raw: RawTable,
    solution: Solution,
    targets: Array,
    test: PublicTestTable | None,
    options: Options,
    *,
    has_classes: bool,
) -> list[str]:
    warnings = []
    for number, (id_columns, rows) in enumerate(_list_alignments(raw, solution, test)):
        if len(np.unique(rows[rows >= 0])) < MIN_ROWS:
            continue
        is_training = "train" in name.lower() or (test is not None and (rows < 0).mean() > MIN_TRAINING_SHARE)
        if is_training and (count := _count_labelled_rows(raw, rows, solution, targets)):
            return [f"{count:,} test rows also occur in {name}, with their labels. Remove these rows from {name}."]
        is_first = mark_first_matches(rows)
        matched, known = raw.keep(is_first, {}), rows[is_first]
        columns = parse_inputs(matched, id_columns)
        if leaks := _find_leaking_columns(columns, targets[known], options, has_classes=has_classes):
            return [_describe_leak(one, name) for one in leaks]
        is_order_meant = options.time is not None or options.keeps(name)
        if (
            number == 0
            and not is_order_meant
            and _follows_order(targets[known])
            and not _is_sorted(known, solution.ids)
        ):
            advice = f"Shuffle them. For a time series, pass `time_column` (--time), or name {name} in `keep` (--keep)."
            warnings = [f"The order of the rows in {name} predicts their labels. {advice}"]
    return [_describe_leak([one], name) for one in _list_reordered_labels(raw, solution)][:1] or warnings


def _describe_leak(columns: Sequence[str], table: str, how: str = "before you publish") -> str:
    names = f"{join_names(columns, limit=MAX_TERMS)} of {table}"
    if len(columns) == 1:
        return f"The column {names} gives away the hidden labels. Remove it {how}. {IF_MEANT.format('it')}"
    return f"The columns {names} give away the hidden labels. Remove them {how}. {IF_MEANT.format('them')}"


def _list_alignments(
    raw: RawTable, solution: Solution, test: PublicTestTable | None
) -> Iterator[tuple[Sequence[str], Rows]]:
    """Yield the ways to match a table's rows with the solution's, surest first: by id, position or content."""
    for columns in list_id_columns(raw, solution):
        yield columns, solution.index.match(join_columns(raw, columns))
    if len(raw.lines) == len(solution.ids) and not has_columns(raw.cells.column_names, solution.id_columns):
        yield (), np.argsort(solution.positions)
    if test is not None:
        yield (), _join(raw, test)


def _join(raw: RawTable, test: PublicTestTable) -> Rows:
    """Return the solution's row for each row that equals exactly one test row in the columns of both tables, or -1."""
    shared = sorted(set(raw.cells.column_names) & set(test.raw.cells.column_names) - {*test.id_columns, *INDEX_COLUMNS})
    pairs = [[convert_to_text(one.cells[name]) for one in (raw, test.raw)] for name in shared[:MAX_JOINED_COLUMNS]]
    if not (pairs := [pair for pair in pairs if all(one is not None for one in pair)]):
        return np.full(len(raw.lines), -1)
    own, theirs = (pc.binary_join_element_wise(*one, "\t", null_handling="replace") for one in zip(*pairs, strict=True))
    counts = np.bincount(pc.index_in(theirs, theirs).to_numpy(), minlength=len(theirs))
    rows = np.append(np.where(counts == 1, test.rows, -1), -1)
    return np.asarray(rows[pc.index_in(own, theirs).fill_null(-1).to_numpy()])


def _list_reordered_labels(raw: RawTable, solution: Solution) -> Iterator[str]:
    """Yield the label columns that a table without the ids has too, with the same values in any order."""
    names = raw.cells.column_names
    if len(raw.lines) == len(solution.ids) and not has_columns(names, solution.id_columns):
        for name in solution.labels:
            if has_columns(names, [name]) and sorted(read_texts(raw, name)) == sorted(read_texts(solution.raw, name)):
                yield name


def _is_sorted(rows: Rows, ids: Sequence[str]) -> bool:
    """Return whether a table is sorted by id, in which case its order says no more than the ids do."""
    return bool((np.diff(np.argsort(sort_ids(ids))[rows]) >= 0).all())


def _find_leaking_columns(columns: Columns, labels: Array, options: Options, *, has_classes: bool) -> list[list[str]]:
    """Return the columns that are copies of a label, and each set of others from which one can be computed.

    Those that the host keeps on purpose are left out.
    """
    copies = [name for name, values in columns.items() if _is_copy(values, labels)]
    formulas: list[list[str]] = []
    for target in labels.T[:MAX_TARGETS]:
        named = set(copies).union(*formulas)
        others = {name: values for name, values in columns.items() if name not in named}
        formulas += find_formulas(others, target, has_classes=has_classes)
    unmeant_copies = [name for name in copies if not options.keeps(name)]
    return [names for names in (unmeant_copies, *formulas) if not options.keeps(*names)]


def _is_copy(values: Array, labels: Array) -> bool:
    known = np.flatnonzero(is_present(values))
    sample = known[sample_row_mask(len(known), SAMPLE_ROWS)]
    is_copy = _explain(values[sample], labels[sample]) >= COPIED
    return is_copy or (0 < len(known) < len(values) and _explain(1.0 * is_present(values), labels) >= COPIED)


def _is_in_folder_names(solution: Solution, targets: Array, names: Sequence[str]) -> bool:
    paths = list(map(PurePosixPath, names))
    rows = np.maximum(*(solution.index.match([getattr(path, part) for path in paths]) for part in ("name", "stem")))
    folders = np.array([path.parent.name for path in paths], object)
    return bool((rows >= 0).sum() >= MIN_ROWS and _explain(folders[rows >= 0], targets[rows[rows >= 0]]) >= COPIED)


def _follows_order(labels: Array) -> bool:
    bins = (np.arange(len(labels)) * BINS // len(labels)).astype(str).astype(object)
    return _explain(bins, labels) >= MIN_EXPLAINED + 20 / len(labels)  # chance rarely explains 20 rows' worth more


def _explain(values: Array, labels: Array) -> float:
    """Return the largest share of a label column's variance that the values explain, as categories or by their rank."""
    shares = [0.0]
    for column in labels.T:
        is_known = ~np.isnan(column)
        if is_known.sum() >= MIN_ROWS and np.ptp(column[is_known]) > 0:
            ranks = _rank(column[is_known])
            shares.append(_explain_by_category(values[is_known], ranks))
            if values.dtype != object and np.ptp(values[is_known]) > 0:
                shares.append(float(np.corrcoef(_rank(values[is_known]), ranks)[0, 1] ** 2))
    return max(shares)


def explain_by_group(groups: Array, labels: Array) -> float:
    """Return the largest share of the variance of a label column's ranks that the groups explain."""
    return max((_explain_by_category(groups, _rank(column)) for column in labels.T if np.ptp(column) > 0), default=0)


def _explain_by_category(values: Array, labels: Array) -> float:
    """Return the adjusted R² of predicting each category's mean; 0 if most values occur only once."""
    _, codes, sizes = np.unique(values, return_inverse=True, return_counts=True)
    if 2 * len(sizes) > len(labels):
        return 0.0
    errors = labels - (np.bincount(codes, labels) / sizes)[codes]
    return float(1 - np.square(errors).sum() / (len(labels) - len(sizes)) / labels.var(ddof=1))


def _rank(values: Array) -> Array:
    _, codes, sizes = np.unique(values, return_inverse=True, return_counts=True)
    return np.asarray((np.cumsum(sizes) - sizes / 2)[codes])
