"""Decodes the columns of a data set, and computes their statistics and histograms."""

from collections.abc import Callable, Sequence
from math import ceil, log10
from typing import Final

import numpy as np

from zarathustra.formats.preprocessing import (
    DATE_ORIGIN,
    Array,
    NumberColumn,
    Target,
)
from zarathustra.kinds.previews.schema import Bar, Column

SAMPLE_ROWS: Final = 10
BINS: Final = 20
TOP_CATEGORIES: Final = 4
TOP_CLASSES: Final = 10
MAX_LABEL: Final = 60  # characters
MAX_DAYS: Final = 700_000  # from DATE_ORIGIN; other dates have no four-digit year


def profile_target(target: Target, values: Array, *, is_approximate: bool) -> Column:
    """Return the target column, with class names or in its original unit."""
    if target.classes:
        return profile_categories(target.name, values, target.classes, is_target=True)
    if target != Target(target.name):
        values = unscale(values, target, is_approximate=is_approximate)
    return profile_numbers(target.name, values, is_target=True)


def profile_categories(name: str, codes: Array, labels: Sequence[str], *, is_target: bool = False) -> Column:
    """Return a categorical column. A code that is not an index of `labels` is a missing value."""
    is_known = np.isin(codes, np.arange(len(labels)))
    counts = np.bincount(codes[is_known].astype(np.int64), minlength=len(labels))
    top = np.argsort(-counts, kind="stable")[: TOP_CLASSES if is_target else TOP_CATEGORIES]
    bars = tuple(Bar(shorten(labels[code]), int(counts[code])) for code in top if counts[code])
    first = zip(codes[:SAMPLE_ROWS], is_known, strict=False)
    cells = tuple(shorten(labels[int(code)]) if is_label else None for code, is_label in first)
    statistics = {"Distinct": f"{np.count_nonzero(counts):,}"}
    return Column(shorten(name), "category", is_target, len(codes), int((~is_known).sum()), bars, statistics, cells)


def profile_numbers(
    name: str, values: Array, *, is_target: bool = False, is_date: bool = False, is_imputed: bool = False
) -> Column:
    """Return a column of numbers, or of dates in days since DATE_ORIGIN. A value that is not finite is missing."""
    values = values.astype(np.float64)
    known = values[np.isfinite(values)]
    write = _format_date if is_date else _format_number
    write_cell = _format_date if is_date else "{:.7g}".format
    cells = tuple(write_cell(one) if np.isfinite(one) else None for one in values[:SAMPLE_ROWS])
    bars: tuple[Bar, ...] = ()
    statistics = {}
    if known.size:
        low, median, high = np.quantile(known, (0, 0.5, 1))
        statistics = {"Min": write(low), "Median": write(median), "Max": write(high)}
        bars = _build_histogram(known, low, high, write)
    missing = None if is_imputed else len(values) - len(known)
    kind = "date" if is_date else "number"
    return Column(shorten(name), kind, is_target, len(values), missing, bars, statistics, cells)


def shorten(label: str) -> str:
    return label if len(label) <= MAX_LABEL else f"{label[: MAX_LABEL - 1]}…"


def _build_histogram(values: Array, low: float, high: float, write: Callable[[float], str]) -> tuple[Bar, ...]:
    """Return up to BINS bins of equal width. Integers get bins of whole numbers, so that no bin is empty by chance."""
    is_whole = bool((values == np.rint(values)).all())
    width = ceil((high - low + 1) / BINS) if is_whole else (high - low) / BINS or 1.0
    counts = np.bincount(np.minimum((values - low) // width, BINS - 1).astype(np.int64))
    gap = 1 if is_whole else 0  # a bin of integers ends one before the next bin starts
    spans = [(low + width * place, low + width * (place + 1) - gap) for place in range(len(counts))]
    labels = [" to ".join(dict.fromkeys(map(write, span))) for span in spans]
    return tuple(map(Bar, labels, counts.tolist()))


def unscale(values: Array, scaling: NumberColumn | Target, *, is_approximate: bool) -> Array:
    """Undo a standardization, and round away its error, so that 3 does not come back as 2.9999998."""
    error = 1e-5 * (abs(scaling.mean) + 4 * scaling.scale) if is_approximate else 2e-6 * scaling.scale
    return np.asarray(np.round(values.astype(np.float64) * scaling.scale + scaling.mean, -ceil(log10(error))) + 0.0)


def _format_number(value: float) -> str:
    if 1_000 <= abs(value) < 1e12:
        return f"{value:,.0f}" if abs(value) >= 10_000 else f"{value:.0f}"
    return f"{value:.4g}"


def _format_date(days: float) -> str:
    return str(np.datetime64(DATE_ORIGIN) + np.timedelta64(int(np.floor(np.clip(days, -MAX_DAYS, MAX_DAYS))), "D"))
