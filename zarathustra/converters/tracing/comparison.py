"""Checks traced columns against those that the user's code returns, on training rows and on generated rows."""

import warnings
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from textwrap import shorten
from typing import Any, Final, TypeAlias

import numpy as np
import pandas as pd

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.tabular.columns import BATCH_ROWS
from zarathustra.converters.tabular.new_rows import generate_rows, is_covered
from zarathustra.converters.tracing.blocks import Block
from zarathustra.converters.tracing.choices import MAX_WHOLE, apply_where_possible
from zarathustra.converters.tracing.errors import SELECTING, WrongColumn, refuse, refuse_other_rows
from zarathustra.converters.tracing.symbols import TRACE, Series, get_origin, holds_numbers, to_floats, use_rows
from zarathustra.formats.ops.open_ops import MAX_FLOAT32

TOLERANCE: Final = 1e-4  # of a column's spread
ROUNDING: Final = 1e-5  # of a number's own size
JUMP: Final = 1e-2  # of a column's spread: a larger difference is reported even if rounding explains it
MAX_JUMPS: Final = 0.03  # share of the training rows
NUDGES: Final = np.repeat([2e-7, 5e-7, 2e-6], 16)  # relative changes of the input that count as rounding
MAX_NUDGED_ROWS: Final = 256
CONTROL_ROWS: Final = 8
MAX_HALVINGS: Final = 24  # further calls of code that fails on some generated rows
CAUSES: Final = (
    "The code may depend on other rows, on chance or on a value's type, change an array through a view, or need more "
    "than the seven digits of float32"
)
CAST_INSIDE: Final = (
    "The model gets categoricals, as in train.parquet. If you fitted it on strings, start the function with "
    '`x = x.astype(dict.fromkeys(x.select_dtypes("category"), object))`'
)

Table: TypeAlias = Any  # a real DataFrame


class Comparison:
    """Compares the block `result`, which was traced from `given`, with what `function` returns for real values."""

    def __init__(self, function: Callable[[Any], Any], given: Block, result: Block) -> None:
        self._function, self._trace = function, TRACE.get()
        self.given, self._result = given.map(get_origin), result.map(get_origin)
        self._inferred = [a is not b for a, b in zip(given.symbols, self.given.symbols, strict=True)]
        rows = self._trace.runner.run(self._trace.columns.x)
        inputs = self.decode(rows)
        self.real = function(self._present(inputs))
        self.usual = _to_table(self.real)
        self._require_same_shape(inputs)
        self._spreads = [_measure_spread(values) for _, values in self.usual.items()]
        controls = np.union1d(np.linspace(0, len(rows) - 1, CONTROL_ROWS).astype(int), np.isnan(rows).argmax(axis=0))
        self._controls, self._control_results = rows[controls], _to_table(self.usual.iloc[controls])

    def _require_same_shape(self, inputs: Table) -> None:
        table = single = self.usual
        if len(table) != len(inputs):
            raise WrongColumn(refuse_other_rows("filtering", SELECTING).message, self.get_line(0))
        with suppress(Exception):  # a function need not work on a single row
            single = self.call(inputs[:1])
        if len(self._result.symbols) != table.shape[1] or (
            len(single) == 1 and not single.columns.equals(table.columns)
        ):
            advice = (
                "After `pd.get_dummies`, add `.reindex(columns=names, fill_value=False)` with a fixed list of names"
            )
            raise refuse("the columns that it returns depend on the rows that it is given", advice)

    def check_training_rows(self) -> None:
        """Raise Invalid unless rounding explains all differences. Warn if it moves some rows across a jump."""
        rows, expected = self._trace.runner.run(self._trace.columns.x), self.usual
        if len(rows) < len(every := self._trace.columns.rows):
            rows = np.concatenate([self._controls, every[:: 1 + len(every) // BATCH_ROWS]], dtype=np.float32)
            expected = self.call(self.decode(rows))
        found = self.compute(rows)
        self._require_explained(rows, found, expected, "a training row")
        for position, count in enumerate(self.find_differences(found, expected, JUMP).sum(axis=0)):
            why = (
                f"rounding to float32 changes {self.usual.columns[position]!r} on {count} of {len(rows)} training rows"
            )
            if count > MAX_JUMPS * len(rows):
                raise WrongColumn(f"{why}. Compute it on whole columns of float32", self.get_line(position))
            if count:
                self._trace.warnings.append(f"{self.get_line(position)}: {why}")

    def check_generated_rows(self) -> None:
        """Raise Invalid unless rounding explains all differences. Rows on which the code fails are left out."""
        trace = self._trace
        groups = generate_rows(trace.columns, [one for one in trace.constants if not isinstance(one, str)])
        rows, labels = np.concatenate(groups), np.repeat(np.arange(len(groups)), list(map(len, groups)))
        is_kept = is_covered(rows, trace.columns, trace.uncovered)
        kept, expected = self._call_where_possible(rows[is_kept], labels[is_kept])
        if len(rows := rows[is_kept][kept]):
            self._require_explained(rows, self.compute(rows), expected, "a row that the training set lacks")

    def find_dtype_dependence(self) -> list[str]:
        """Describe code that treats strings and categoricals differently, since no model records which it saw."""
        trace = self._trace
        if not trace.read:
            return []
        inputs = self.decode(trace.runner.run(trace.columns.x))
        with suppress(Exception):  # code that works with one dtype only was fitted with that one
            names = list(inputs.select_dtypes("category"))
            strings = inputs.astype(dict.fromkeys(names, object))
            ours, other = self.call(strings.astype(dict.fromkeys(names, "category"))), self.call(strings)
            for position in np.flatnonzero(self.find_differences(ours, other).any(axis=0)).tolist():
                if holds_numbers(other.iloc[:, position]) or not holds_numbers(ours.iloc[:, position]):
                    why = f"{ours.columns[position]!r} depends on whether texts are strings or categoricals"
                    return [f"{self.get_line(position)}: {why}. {CAST_INSIDE}"]
        return []

    def decode(self, rows: Array) -> Table:
        """Return the code's input for encoded rows, as a DataFrame."""
        with use_rows(rows):
            return replace(self.given, is_flat=False, is_array=False).to_sample()

    def compute(self, rows: Array) -> Table:
        """Return the traced columns for encoded rows."""
        with use_rows(rows):
            return replace(self._result, is_flat=False, is_array=False).to_sample()

    def call(self, inputs: Table) -> Table:
        return _to_table(self._function(self._present(inputs)))

    def get_line(self, position: int) -> str:
        return self._trace.lines.get(self._result.symbols[position], "")

    def _present(self, inputs: Table) -> Any:
        table = inputs.reset_index(drop=True).copy()
        for position in np.flatnonzero(self._inferred):
            table.isetitem(position, table.iloc[:, position].astype("category"))
        found = table.iloc[:, 0] if self.given.is_flat else table
        return found.to_numpy(copy=True) if self.given.is_array else found

    def _call_where_possible(self, rows: Array, labels: Array) -> tuple[Array, Table]:
        """Return the positions of the rows that the code accepts, and its results. Rows with one label fail alike.

        Each call starts with some training rows. If their results change, the batch has changed a dtype, as one NaN
        turns every "7" into "7.0". That counts as a failure, because the model was not fitted on such values.
        """
        count, inputs = len(self._controls), self.decode(np.concatenate([self._controls, rows]))

        def call(positions: Array) -> Table:
            with warnings.catch_warnings(), np.errstate(invalid="warn"):
                warnings.filterwarnings("error", "invalid value encountered in cast")  # its result is undefined
                table = self.call(inputs.take(np.append(np.arange(count), count + positions)))
            controls, usual = table[:count], self._control_results
            if not controls.equals(usual) and self.find_differences(controls, usual).any():
                raise ValueError("the results depend on the batch")
            return table[count:].set_axis(positions)

        is_new_gap = np.isnan(rows) & ~np.isnan(self._controls).any(axis=0)
        parts = _call_in_groups(call, [np.flatnonzero(labels == label) for label in np.unique(labels)], is_new_gap)
        table = pd.concat(parts or [self.usual[:0]]).sort_index()
        return table.index.to_numpy(int), table

    def find_differences(self, found: Table, expected: Table, tolerance: float = TOLERANCE) -> Array:
        """Return for each row and column whether two results differ."""
        columns = zip(found.items(), expected.items(), self._spreads, strict=True)
        equal = [_is_close(a, b, tolerance * spread) for (_, a), (_, b), spread in columns]
        return ~np.array(equal, bool).reshape(-1, len(found)).T

    def _require_explained(self, rows: Array, found: Table, expected: Table, kind: str) -> None:
        """Raise Invalid if a traced value differs, and no tiny change of the row makes the code's value move as far."""
        differs = self.find_differences(found, expected)
        if not len(wrong := np.flatnonzero(differs.any(axis=1))):
            return
        self._trace.columns.is_exact = False
        is_jump = self.find_differences(found, expected, JUMP).sum(axis=1) > 0
        wrong = wrong[np.argsort(~is_jump[wrong], kind="stable")[:MAX_NUDGED_ROWS]]
        owners = np.repeat(wrong, len(NUDGES))
        kept, nearby = self._call_where_possible(_nudge(rows[wrong], self._trace.columns.rows), np.zeros_like(owners))
        for row, position in ((wrong[at], column) for at, column in np.argwhere(differs[wrong])):
            ours, theirs = found.iloc[row, position], expected.iloc[row, position]
            if not _is_within_reach(ours, theirs, nearby.iloc[owners[kept] == row, position]):
                why = f"it computes other values for {self.usual.columns[position]!r} than the converted model would"
                example = f"{theirs} against {ours} on {kind} ({self._describe(rows[row])})"
                raise WrongColumn(f"{why}, such as {example}. {CAUSES}", self.get_line(position))

    def _describe(self, row: Array) -> str:
        cells = (f"{name}={values.iloc[0]!s}" for name, values in self.decode(row[None]).items())
        return shorten(", ".join(cells), 300)


def _call_in_groups(call: Callable[[Array], Table], groups: list[Array], is_new_gap: Array) -> list[Table]:
    """Call code on as many rows as it accepts, in few calls. `is_new_gap` marks NaN in columns that never have any."""
    groups = sorted(groups, key=lambda one: (is_new_gap[one].any(), len(one)))  # similar groups tend to fail together
    parts, failed = _bisect(call, groups)
    is_fatal = np.any([is_new_gap[one].all(axis=0) for one in failed], axis=0)
    rest = [one[~(is_new_gap[one] & is_fatal).any(axis=1)] for one in sorted(failed, key=len, reverse=True)]
    halves = [half for one in rest for half in np.array_split(one, 2)]
    return parts + apply_where_possible(call, halves, MAX_HALVINGS)[0]


def _bisect(
    call: Callable[[Array], Table], groups: list[Array], *, fails: bool = False
) -> tuple[list[Table], list[Array]]:
    """Return the results for the groups that the code accepts, and the others. `fails` means that some are expected."""
    if not fails or len(groups) == 1:
        with suppress(Exception):  # the user's function may raise anything
            return [call(np.concatenate(groups))], []
    if len(groups) <= 1:
        return [], groups
    parts, failed = _bisect(call, groups[: len(groups) // 2])
    more_parts, more_failed = _bisect(
        call, groups[len(groups) // 2 :], fails=not failed or 4 * len(failed) > len(groups)
    )
    return parts + more_parts, failed + more_failed


def _to_table(result: Any) -> Table:
    return pd.DataFrame(result.toarray() if hasattr(result, "toarray") else result).reset_index(drop=True)


def _measure_spread(values: Series) -> float:
    """Return a column's standard deviation without its outliers, such as those of a ratio."""
    x = to_floats(values) if holds_numbers(values) else np.zeros(1)
    x = x[np.isfinite(x)]
    return float(min(x.std(), np.ptp(np.quantile(x, [0.2, 0.8])) or 1)) if len(x) else 0.0


def _is_close(found: Series, expected: Series, tolerance: float) -> Array:
    if found.dtype == expected.dtype == "category" and found.array.equals(expected.array):  # the fast, usual case
        return np.ones(len(found), bool)
    if holds_numbers(found) and holds_numbers(expected):
        x, y = (to_floats(one).clip(-MAX_FLOAT32, MAX_FLOAT32) for one in (found, expected))
        margin = tolerance + ROUNDING * np.abs(y) + 1e-11
        return np.asarray((np.abs(x - y) <= margin) | (np.isnan(x) & np.isnan(y)))
    x, y = (one.astype(object).to_numpy(na_value=None) for one in (found, expected))
    return np.asarray(x == y)


def _nudge(rows: Array, training: Array) -> Array:
    """Return a copy of each row for each of the NUDGES. Counts, codes and dates stay, and 0 only changes its sign."""
    copies = np.repeat(rows, len(NUDGES), axis=0)
    changes = np.random.default_rng(0).uniform(-1, 1, copies.shape) * np.tile(NUDGES, len(rows))[:, None]
    is_whole = ~(training % 1 > 0).any(axis=0) & (copies % 1 == 0) & (np.abs(copies) < MAX_WHOLE)
    return np.where(is_whole, copies, copies * np.where(copies == 0, changes, 1 + changes)).astype(np.float32)


def _is_within_reach(found: Any, expected: Any, nearby: Series) -> bool:
    if _is_close(pd.Series([found] * len(nearby)), nearby, 0).any():
        return True
    if not holds_numbers(values := pd.Series([found, expected, *nearby])):
        return False
    distances = np.abs(to_floats(values) - to_floats(values)[1])
    return bool((distances[0] <= distances[2:]).any())
