"""Checks new rows against the training ranges of a table's numeric columns, to catch another unit or notation."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import numpy as np

from zarathustra.datasets.tables.table import Ambiguity, refuse
from zarathustra.formats.preprocessing import Array, Columns, NumberColumn, RawColumn, Tabular

MAX_FAR_SHARE: Final = 0.01  # fewer rows are just outliers
SAMPLE_ROWS: Final = 10_000


@dataclass(frozen=True)
class Range:
    """A column's lowest and highest training value, and the 5th, 50th and 95th percentile of its nonzero sizes."""

    low: float
    high: float
    sizes: tuple[float, ...]

    def __contains__(self, value: float) -> bool:
        return self.low <= value <= self.high

    def __str__(self) -> str:
        return f"{self.low:.6g} to {self.high:.6g}"

    def count_far(self, values: Array) -> int:
        """Count the values that are outside by more than the range's width, or below half of a positive range."""
        width = self.high - self.low or max(abs(self.high), 1)
        lowest = max(self.low - width, self.low / 2) if self.low > 0 else self.low - width
        return int(((values < lowest) | (values > self.high + width)).sum())


def measure_ranges(table: Tabular, inputs: Array | None) -> dict[str, Range]:
    """Return the ranges of the plain numeric columns. A raw table does not store them, so it needs its rows."""
    ranges = {}
    for at, column in enumerate(table.columns):
        if not isinstance(column, NumberColumn | RawColumn) or (column.index, column.date_order) != (None, None):
            continue
        if isinstance(column, NumberColumn):
            reach, size = column.limit * column.scale, abs(column.median) or column.scale
            ranges[column.name] = Range(column.mean - reach, column.mean + reach, (size / 10, size, size * 10))
        elif inputs is not None and inputs.shape[1:] == (len(table.columns),) and not column.categories:
            known = inputs[np.isfinite(inputs[:, at]), at]
            if len(sizes := np.abs(known[known != 0], dtype=np.float64)):
                usual = np.quantile(sizes[:: 1 + len(sizes) // SAMPLE_ROWS], [0.05, 0.5, 0.95]).tolist()
                ranges[column.name] = Range(float(known.min()), float(known.max()), tuple(usual))
    return ranges


def count_far(ranges: Mapping[str, Range], columns: Columns) -> Counter[str]:
    return Counter({name: one.count_far(columns[name]) for name, one in ranges.items()})


def describe_far(ranges: Mapping[str, Range], counts: Counter[str], rows: int) -> list[str]:
    return [
        f"{name}: {counts[name]} of {rows} rows are far outside the training range, {one}; check the unit"
        for name, one in ranges.items()
        if counts[name] > MAX_FAR_SHARE * rows
    ]


def check_notation(ranges: Mapping[str, Range], ambiguous: Mapping[str, Ambiguity]) -> list[str]:
    """Warn of numbers with two meanings, unless the training values decide. Raises Invalid if only the other fits."""
    warnings = []
    for name, cell in ambiguous.items():
        known, meanings = ranges.get(name), f"{cell.text!r} can mean {cell.value:.10g} or {cell.other:.10g}"
        advice = "Write plain numbers, with a decimal point and no percent sign or thousands separator"
        if known and cell.value not in known and cell.other in known and _is_other_closer(cell, known):
            raise refuse(f"{name}: {meanings}, and the training values were {known}. {advice}")
        is_other_usual = known is None or known.sizes[0] <= abs(cell.other) <= known.sizes[2]
        if (is_other_usual and not cell.is_plain) or (known and _is_other_closer(cell, known)):
            warnings.append(f"{name}: {meanings}, and was read as {cell.value:.10g}. {advice}")
    return warnings


def _is_other_closer(cell: Ambiguity, known: Range) -> bool:
    own, other = np.abs(np.log(np.abs([cell.value, cell.other]) / known.sizes[1]))
    return bool(other < own)
