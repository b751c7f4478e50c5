"""Looks for hidden labels in what an owner is about to publish: in the ids, the tables, and the files' paths."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.formats.preprocessing import Array, is_present
from zarathustra.sdk.datasets.containers import TABLE_ENDINGS
from zarathustra.sdk.datasets.features import Rows
from zarathustra.sdk.datasets.sources import load_cells
from zarathustra.sdk.datasets.tables.columns import parse_columns
from zarathustra.sdk.datasets.tables.table import RawTable, fold_name
from zarathustra.sdk.predictions.ids import match_ids, read_texts, sort_ids
from zarathustra.sdk.predictions.solution import Solution

TABLES: Final = TABLE_ENDINGS | {".txt", ".npz", ".zip"}
MAX_TABLES: Final = 100  # the largest ones; a folder may hold a small table for each row
MIN_ROWS: Final = 50
BINS: Final = 20
MIN_EXPLAINED: Final = 0.05  # of the labels' variance, beyond chance, for an order to count as a leak
COPIED: Final = 0.98  # the share of the variance that a copy of the labels explains, whatever its coding or unit


def find_leaks(solution: Solution, targets: Array, files: Mapping[str, Path]) -> list[str]:
    """Return a warning for each way in which public files reveal labels. `targets` has a row for each id, or NaN."""
    warnings = []
    orders = sort_ids(solution.ids), sort_ids([text[::-1] + " " for text in solution.ids])
    if any(_follows_order(targets[order]) for order in orders):
        warnings.append(
            f"The ids in {solution.id_column!r} predict the labels, and contributors see them. Unless that is "
            "intended, as with dates, replace them with random ones in all files."
        )
    if _is_in_folder_names(solution, targets, list(files)):
        warnings.append("The folder of each test file gives away its label. Move the test files into one folder.")
    tables = [name for name in files if TABLES & set(PurePosixPath(name.lower()).suffixes)]
    for name in sorted(tables, key=lambda one: -files[one].stat().st_size)[:MAX_TABLES]:
        with suppress(Invalid):  # any file may be published, whether or not it is a table
            warnings += _check_table(name, load_cells(files[name], []), solution, targets)
    return warnings


def _check_table(name: str, raw: RawTable, solution: Solution, targets: Array) -> Iterator[str]:
    id_column = next((one for one in raw.cells.column_names if fold_name(one) == fold_name(solution.id_column)), None)
    if id_column is not None:
        rows = match_ids(solution.ids, read_texts(raw, id_column))
    elif len(raw.lines) == len(solution.ids):
        rows = np.argsort(solution.positions)
    else:
        return
    if (is_test := rows >= 0).sum() < MIN_ROWS:
        return
    raw, labels = raw.keep(is_test, {}), targets[rows[is_test]]
    if copies := [one for one in raw.cells.column_names if one != id_column and _is_copy(raw, one, labels)]:
        yield f"The column {copies[0]!r} of {name} gives away the hidden labels. Remove it before you publish."
    elif not _is_sorted(rows[is_test], solution.ids) and _follows_order(labels):
        yield f"The order of the rows in {name} predicts their labels. Shuffle them, unless they are a time series."


def _is_sorted(rows: Rows, ids: Sequence[str]) -> bool:
    """Return whether a table is sorted by id, in which case its order says no more than the ids do."""
    return bool((np.diff(np.argsort(sort_ids(ids))[rows]) >= 0).all())


def _is_copy(raw: RawTable, name: str, labels: Array) -> bool:
    with suppress(Invalid):
        column = RawTable(raw.cells.select([name]), raw.lines, is_typed=raw.is_typed)
        values = parse_columns(column, {}, default=raw.decimal or ".").columns.get(name)
        if values is not None and values.ndim == 1 and (is_known := is_present(values)).sum() >= MIN_ROWS:
            return _explain(values[is_known], labels[is_known]) >= COPIED
    return False


def _is_in_folder_names(solution: Solution, targets: Array, names: Sequence[str]) -> bool:
    paths = list(map(PurePosixPath, names))
    rows = np.maximum(*(match_ids(solution.ids, [getattr(path, part) for path in paths]) for part in ("name", "stem")))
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
