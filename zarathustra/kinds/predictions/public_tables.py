"""Finds the test table and the training table among the files that an owner publishes."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Final

import numpy as np

from zarathustra.core.decoding import NotUnicodeError, decode_leniently
from zarathustra.core.errors import Invalid
from zarathustra.datasets.containers import TABLE_ENDINGS, read_unpacked
from zarathustra.datasets.features import Rows
from zarathustra.datasets.sources import HEAD_BYTES, MAX_TABLE_BYTES, load_cells, read_cells
from zarathustra.datasets.tables.csv_file import split_head
from zarathustra.datasets.tables.layout import count_matching_columns
from zarathustra.datasets.tables.table import INDEX_COLUMNS, RawTable, Request, find_column, fold_name, sample_row_mask
from zarathustra.drafting.row_identity import hash_inputs
from zarathustra.formats.preprocessing import Array
from zarathustra.kinds.predictions.ids import has_columns, join_columns, mark_first_matches, parse_inputs, read_texts
from zarathustra.kinds.predictions.solution import Solution
from zarathustra.kinds.sentences.recognition import is_free_text

TABLES: Final = TABLE_ENDINGS | {".txt", ".npz", ".zip"}
MAX_TABLES: Final = 100  # the largest ones; a folder may hold a small table for each row
MAX_ID_COLUMNS: Final = 3
SAMPLED_IDS: Final = 200  # that a sample of a table is expected to contain, if the table has all ids


@dataclass(frozen=True)
class PublicTestTable:
    """The published table of the test rows. `rows` has the solution's row for each of its own, or -1."""

    name: str
    raw: RawTable
    id_columns: Sequence[str]
    rows: Rows

    @property
    def order(self) -> Rows:
        """The solution's rows, in the order in which they first occur here."""
        return self.rows[mark_first_matches(self.rows)]


def hash_table_inputs(raw: RawTable, skipped: Sequence[str]) -> Array:
    """Return a hash of each row's other columns. Entrants get all texts, so only one that never repeats is an id."""
    inputs, rows = parse_inputs(raw, skipped), len(raw.lines)
    texts = {name: values for name, values in inputs.items() if values.dtype == object}
    meaningful = [name for name, values in texts.items() if len(set(values.tolist())) < rows or is_free_text(values)]
    return hash_inputs(inputs, rows, meaningful=meaningful)


def iter_tables(files: Mapping[str, Path], solution: Solution, *, first: str = "") -> Iterator[tuple[str, RawTable]]:
    """Load the largest tables one at a time, starting with those that are named `first` or have it in their path."""

    def rank(name: str) -> tuple[bool, bool, int]:
        stem = PurePosixPath(name.lower()).name.partition(".")[0]
        return stem != first, first not in name.lower(), -files[name].stat().st_size

    ids = frozenset(solution.ids)
    names = [name for name in files if TABLES & set(PurePosixPath(name.lower()).suffixes)]
    for name in sorted(names, key=rank)[:MAX_TABLES]:
        for needed in (solution.id_columns, ()):  # an index of pandas is read only if it is needed
            try:
                raw = read_cells(files[name], Request(needed, ids=ids))
            except Invalid as error:
                # Skipping a table would also skip the search for leaked labels.
                if isinstance(error.__cause__, NotUnicodeError) and _is_table(files[name], solution):
                    raise
                continue  # any file may be published, whether or not it is a table
            yield name, raw
            break


def _is_table(path: Path, solution: Solution) -> bool:
    """Return whether a text that is not Unicode is a table, by its name or by a column of the solution."""
    if TABLE_ENDINGS & {suffix.lower() for suffix in path.suffixes}:
        return True
    start = decode_leniently(read_unpacked(path, max_bytes=MAX_TABLE_BYTES)[:HEAD_BYTES])
    needed = [*solution.id_columns, *solution.labels]
    _, rows = split_head(start.encode(), Request(needed))
    return any(count_matching_columns(cells, needed) for _, cells in rows[:1])


def list_id_columns(raw: RawTable, solution: Solution) -> list[list[str]]:
    """Return the sets of columns that may hold the solution's ids, most likely first. A single one may be renamed."""
    names, wanted = raw.cells.column_names, solution.id_columns
    if len(wanted) > 1:
        return [[find_column(one, names) for one in wanted]] if has_columns(names, wanted) else []
    sample = raw.keep(sample_row_mask(len(raw.lines), SAMPLED_IDS * (1 + len(raw.lines) // len(solution.ids))), {})
    ranks, min_distinct = {}, min(len(raw.lines), len(solution.used_rows)) // 2
    for name in names:
        with suppress(Invalid):
            found = len(set(solution.index.match(read_texts(sample, name)).tolist()) - {-1})
            is_named = fold_name(name) == fold_name(wanted[0])
            if is_named or (found >= SAMPLED_IDS // 8 and len(raw.cells[name].unique()) >= min_distinct):
                ranks[name] = (is_named, name not in INDEX_COLUMNS, found)
    return [[name] for name in sorted(ranks, key=ranks.__getitem__, reverse=True)[:MAX_ID_COLUMNS]]


def find_test_table(files: Mapping[str, Path], solution: Solution, key: str | None) -> PublicTestTable | None:
    """Return the table that has all test ids and the fewest other rows. `key` is a column that the caller needs."""
    best = None
    for name, raw in iter_tables(files, solution, first="test"):
        for columns in list_id_columns(raw, solution):
            needed = [*columns, key] if key and has_columns(raw.cells.column_names, [key]) else columns
            whole = load_cells(files[name], needed, only_needed=True) if "sampled" in raw.notes else raw
            table = PublicTestTable(name, whole, columns, solution.index.match(join_columns(whole, columns)))
            if np.isin(solution.used_rows, table.rows).all() and not _is_training_table(table, solution):
                if len(table.rows) <= len(solution.ids):
                    return table
                best = table if best is None or len(table.rows) < len(best.rows) else best
    return best


def _is_training_table(table: PublicTestTable, solution: Solution) -> bool:
    """Return whether a table is named and labelled like training rows, whose ids may repeat those of the test rows."""
    return "train" in table.name.lower() and has_columns(table.raw.cells.column_names, list(solution.labels))


def find_training_table(files: Mapping[str, Path], solution: Solution, skipped: Sequence[str]) -> RawTable | None:
    """Return the largest table with the solution's label columns, preferring one that has "train" in its name."""
    others = {name: path for name, path in files.items() if name not in skipped and "submission" not in name.lower()}
    tables = (raw for _, raw in iter_tables(others, solution, first="train"))
    return next((raw for raw in tables if has_columns(raw.cells.column_names, list(solution.labels))), None)
