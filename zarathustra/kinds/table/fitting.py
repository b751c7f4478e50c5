"""Fits the preprocessing of a table's columns.

For a fixed architecture, numeric columns are standardized, with the median for missing values, and categorical columns
are one-hot encoded. An open architecture gets a raw table: numbers and missing values are kept, categories become
integer codes, and dates become whole days and seconds. Columns that cannot generalize are left out: constants, row
numbers, and text with too many distinct values.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import ceil
from typing import Final, cast

import numpy as np

from zarathustra.datasets.categories import (
    compare_spellings,
    describe_rounding,
    is_identifier,
    list_categories,
    list_input_categories,
)
from zarathustra.datasets.features import (
    MAX_VALUES,
    EncodingOptions,
    compute_mean_and_std,
    format_count,
    is_mostly_unique,
)
from zarathustra.datasets.tables.table import Table, refuse
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import (
    Array,
    CategoryColumn,
    Column,
    Columns,
    NumberColumn,
    RawColumn,
    RawPreprocessing,
    TablePreprocessing,
    Tabular,
    Target,
    is_present,
    list_labels,
    match_categories,
    split_dates,
)
from zarathustra.formats.preprocessing.dates import DAY_SECONDS, ROUNDING

MAX_FREQUENT: Final = 100  # categories that are kept of a column with more than MAX_VALUES
MIN_FREQUENCY: Final = 5  # minimum rows for a category to be kept
MIN_LIMIT: Final = 5  # standard deviations at which values are clipped, unless training rows go further
UNCLIPPED: Final = 0.999  # the share of a competition's training values that the limit must cover


def fit_table(table: Table, inputs: Columns, target: Target, rules: EncodingOptions, notes: dict[str, str]) -> Tabular:
    """Choose each input column's encoding. Raises Invalid(BAD_DATA) if no column is usable."""
    fitted: list[Column] = []
    remarks: dict[str, list[str]] = defaultdict(list)
    for raw_name, values in inputs.items():
        name, order = clean_text(raw_name), table.dates.get(raw_name)
        found = "row numbers" if raw_name in rules.counters else _fit_any_column(name, values, order, rules)
        if isinstance(found, str):
            remarks["left out"].append(f"{name} ({found})")
            continue
        fitted += found
        for topic, text in _describe_changes(found[0], values).items():
            remarks[topic].append(text)
    notes |= {topic: ", ".join(texts) for topic, texts in remarks.items()}
    if not fitted:
        has_text = any(one.dtype == object and len(set(one[is_present(one)])) > 1 for one in inputs.values())
        advice = (
            ". To learn from sentences, host a competition with `holdout` (--holdout), in which any model can enter"
        )
        raise refuse("no column is left to learn from" + (advice if has_text else ""), **notes)
    if rules.is_raw:
        raw = cast(tuple[RawColumn, ...], tuple(fitted))
        return RawPreprocessing(raw, replace(target, mean=0.0, scale=1.0), table.decimal)
    return TablePreprocessing(cast(tuple[NumberColumn | CategoryColumn, ...], tuple(fitted)), target, table.decimal)


def _fit_any_column(name: str, values: Array, date_order: str | None, rules: EncodingOptions) -> Sequence[Column] | str:
    """Return the input elements of a column, or the reason for leaving it out."""
    if date_order is None:
        return _fit_raw_column(name, values, rules) if rules.is_raw else _fit_column(name, values)
    if not _varies(values, counts_missing=rules.is_raw):
        return "constant"
    if not rules.is_raw:
        return [replace(_fit_number(name, values), date_order=date_order)]
    day = RawColumn(name, date_order=date_order, part="day")
    return [day, replace(day, part="second")] if (split_dates(values)[1] > 0).any() else [day]


def _varies(numbers: Array, *, counts_missing: bool) -> bool:
    """Return whether a numeric column has two different values. With `counts_missing`, one of them may be missing."""
    known = numbers[is_present(numbers)]
    return len(known) > 0 and bool(known.min() < known.max() or (counts_missing and len(known) < len(numbers)))


def _describe_changes(column: Column, values: Array) -> Mapping[str, str]:
    """Return notes, by topic, on the values of a column that do not reach a model as they are."""
    name = column.name
    if values.dtype == object:
        return compare_spellings(name, values, list_labels(column))
    known = values[np.isfinite(values)]
    if not isinstance(column, RawColumn):
        missing = values.size - known.size
        return {f"filled {name}": f"{format_count(missing, 'missing value')} with the median"} if missing else {}
    if column.is_numeric:
        return {"too many digits for float32, so read as categories": name}
    if column.part:
        has_fractions = (np.abs(known * DAY_SECONDS - np.rint(known * DAY_SECONDS)) > ROUNDING).any()
        return {"rounded down to whole seconds": name} if has_fractions else {}
    return {"rounded to float32": text} if (text := describe_rounding(name, known)) else {}


def _fit_raw_column(name: str, values: Array, rules: EncodingOptions) -> Sequence[RawColumn] | str:
    """Describe a column for a table that is not standardized, or return the reason for leaving the column out.

    A column with one distinct value is kept if it also has missing values.
    """
    if values.ndim > 1:
        return [RawColumn(name, index=index) for index in range(values.shape[1])]
    known = values[is_present(values)]
    if values.dtype != object:
        if not _varies(values, counts_missing=True):
            return "constant"
        is_numeric = name != rules.time and is_identifier(known)
        return [RawColumn(name, list_categories(known) if is_numeric else (), is_numeric=is_numeric)]
    categories = list_input_categories(known)
    has_missing = len(known) < len(values)
    distinct_values = len(categories) + 1 if has_missing else len(categories)
    if distinct_values < 2:
        return "constant"
    if is_mostly_unique(categories, known):
        return f"text with {len(categories):,} distinct values"
    return [RawColumn(name, categories)]


def _fit_column(name: str, values: Array) -> Sequence[NumberColumn | CategoryColumn] | str:
    """Return the encoding of a column, or the reason for leaving it out."""
    if values.ndim > 1:
        return [replace(_fit_number(name, values[:, index]), index=index) for index in range(values.shape[1])]
    if values.dtype != object:
        return [_fit_number(name, values)] if _varies(values, counts_missing=False) else "constant"
    known = values[is_present(values)]
    categories = list_input_categories(known)
    if len(categories) > MAX_VALUES:
        sizes = np.bincount(match_categories(categories, known))
        frequent = [one for one in np.argsort(-sizes, kind="stable")[:MAX_FREQUENT] if sizes[one] >= MIN_FREQUENCY]
        if 2 * sizes[frequent].sum() >= len(known):  # otherwise it is free text or an id
            return [CategoryColumn(name, tuple(categories[one] for one in sorted(frequent)))]
    if not 2 <= len(categories) <= MAX_VALUES:
        return "constant" if len(categories) < 2 else f"text with {len(categories):,} distinct values"
    if len(categories) == 2 and len(known) == len(values):
        return [CategoryColumn(name, categories[1:], reference=categories[0])]
    return [CategoryColumn(name, categories)]


def _fit_number(name: str, values: Array) -> NumberColumn:
    values = values.astype(np.float64, copy=False)
    is_known = np.isfinite(values)
    median = float(np.median(values[is_known])) if is_known.any() else 0.0
    filled = np.where(is_known, values, median)
    mean, scale = compute_mean_and_std(name, filled)
    reach = np.quantile(np.abs(filled - mean), UNCLIPPED)
    return NumberColumn(name, median, mean, scale, float(max(MIN_LIMIT, ceil(reach / scale))))


def add_categories(column: RawColumn, values: Array) -> RawColumn:
    """Append a column's new categories. Existing ones keep their integer codes, which the previous winner relies on."""
    if not column.categories:
        return column
    new = values[is_present(values) & (match_categories(column.categories, values) < 0)]
    added = list_categories(new[new == np.rint(new)]) if column.is_numeric else list_input_categories(new)
    return replace(column, categories=column.categories + added)
