"""Fits the preprocessing of a table, images or sentences on the training rows, and encodes those rows.

For a fixed architecture, numeric columns are standardized, with the median for missing values, and categorical columns
are one-hot encoded. An open architecture gets a raw table: numbers and missing values are kept, categories become
integer codes, and dates become whole days and seconds. Columns that cannot generalize are left out: constants, row
numbers, and text with too many distinct values. It also gets images as bytes, and sentences as token ids.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from math import ceil, prod
from typing import Final, cast

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.categories import (
    compare_spellings,
    describe_rounding,
    is_identifier,
    list_categories,
    list_input_categories,
)
from zarathustra.datasets.sentences import fit_sentences
from zarathustra.datasets.sources import Table
from zarathustra.datasets.tables.table import INDEX_COLUMNS, find_column
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import (
    DATE_ORIGIN,
    Array,
    CategoryColumn,
    Column,
    Columns,
    ImagePreprocessing,
    NumberColumn,
    RawColumn,
    RawPreprocessing,
    SentencePreprocessing,
    Supervised,
    TablePreprocessing,
    Target,
    apply_preprocessing,
    encode_target,
    is_present,
    list_features,
    list_labels,
    match_categories,
    split_dates,
)
from zarathustra.formats.preprocessing.dates import DAY_SECONDS, ROUNDING

MAX_VALUES: Final = 32  # maximum categories in a one-hot column
MAX_FREQUENT: Final = 100  # categories that are kept of a column with more than MAX_VALUES
MIN_FREQUENCY: Final = 5  # minimum rows for a category to be kept
MAX_CLASSES: Final = 1_000
MAX_SHOWN: Final = 12  # classes listed in a description
MIN_LIMIT: Final = 5  # standard deviations at which values are clipped, unless training rows go further
UNCLIPPED: Final = 0.999  # the share of a competition's training values that the limit must cover
PROBE_ROWS: Final = 10_000  # enough to estimate how many features a large table will have
ROW_NUMBERS: Final = frozenset({"id", "index", "row", "nr", "no", "number", *map(str.lower, INDEX_COLUMNS)})
SPREADSHEET_DAYS: Final = (32_874, 51_136)  # the years 1990 to 2039, as spreadsheets count days
HEADER_BYTES: Final = 4_096  # upper bound for a data set's header
CHANNELS: Final = (1, 3, 4)  # supported numbers of image channels
SMALL_RANGE: Final = 16  # bytes up to this are counts or masks, not 8-bit pixels

Rows = NDArray[np.int64]  # row numbers


@dataclass(frozen=True)
class Features:
    """Encoded training rows. `inputs` is rows × features or tokens, or rows × channels × height × width.

    `targets` holds class indices or the encoded target. `meanings` describe each column's encoding, and `notes`
    tell the owner what was done to the data.
    """

    inputs: Array
    targets: Array
    classes: Sequence[str]
    meanings: Mapping[str, str]
    notes: Mapping[str, str]
    preprocessing: Supervised | None = None


@dataclass(frozen=True)
class _EncodingOptions:
    counters: set[str]  # the columns that number the rows
    is_competition: bool
    is_raw: bool
    time: str | None
    extra_bytes: int
    tokenizer: bytes


def build_features(table: Table, *, has_classes: bool = False, dropped: Sequence[str] = ()) -> Features:
    """Encode all labelled rows, shuffled. `has_classes`: treat a numeric target as class labels.

    Raises Invalid(BAD_DATA) if nothing can be learned from the table.
    """
    rows = np.random.default_rng(0).permutation(find_labelled_rows(table))  # a table may be sorted by its target
    return fit_features(drop_columns(table, dropped), rows, has_classes=is_classification(table, forced=has_classes))


def find_labelled_rows(table: Table) -> Rows:
    """Return the rows that have a target. Raises Invalid(BAD_DATA) unless the target is one column that varies."""
    values = table.columns[table.target]
    if values.ndim > 1:
        raise _bad_data_error(f"the target {table.target!r} has several columns; it must have one", shape=values.shape)
    rows = np.flatnonzero(is_present(values))
    if not len(rows):
        raise _bad_data_error(f"the target {table.target!r} is missing in every row: there is nothing to learn")
    return rows


def is_classification(table: Table, *, forced: bool) -> bool:
    """Return whether the target holds classes: it is text, has two values, or labels images."""
    values = table.columns[table.target]
    if forced or values.dtype == object or any(column.ndim > 2 for column in table.columns.values()):
        return True
    return len(np.unique(values[is_present(values)])) == 2


def drop_columns(table: Table, names: Sequence[str]) -> Table:
    """Return the table without these columns. Raises Invalid(BAD_DATA) for the target or an unknown name."""
    dropped = {find_column(name, list(table.columns)) for name in names}
    if table.target in dropped:
        raise _bad_data_error(f"{table.target!r} is the target, so it cannot be dropped")
    return replace(table, columns={name: values for name, values in table.columns.items() if name not in dropped})


def fit_features(
    table: Table,
    rows: Rows,
    *,
    has_classes: bool,
    is_competition: bool = False,
    is_raw: bool = False,
    time: str | None = None,
    extra_bytes: int = 0,
    tokenizer: bytes = b"",
) -> Features:
    """Fit the preprocessing on the given rows only, and encode them. If they exceed the size limit, the last are used.

    For a competition, a column with many categories keeps its frequent ones, and extreme inputs are clipped: one typo
    in a hidden row could otherwise decide the score. With `is_raw`, columns are not scaled, imputed or one-hot encoded,
    because submitted models do their own preprocessing. `time` names the column by which the rows are split, and
    `extra_bytes` is what the data set stores for a row besides its inputs and its target. Sentences are encoded with
    `tokenizer`, or with one that is trained on the rows. Raw images are all kept, however many they are.

    Raises Invalid(BAD_DATA) if nothing can be learned from the rows.
    """
    notes = dict(table.notes)
    if unlabelled := int((~is_present(table.columns[table.target])).sum()):
        notes["without target"] = f"{format_count(unlabelled)} left out"
    meaningful = {table.target, time, *table.dates}
    counters = {
        name for name, values in table.columns.items() if name not in meaningful and is_row_number(name, values)
    }
    rules = _EncodingOptions(counters, is_competition, is_raw, time, extra_bytes, tokenizer)
    kept = rows
    if len(rows) > 2 * PROBE_ROWS:  # sample first: fitting and encoding a million wide rows would take gigabytes
        kept = rows[-_count_max_rows(table, rows[-PROBE_ROWS:], rules) :]
    columns = take_rows(table.columns, kept)
    target = _fit_target(table.target, columns[table.target], has_classes=has_classes)
    fitted = _fit_inputs(table, columns, target, rules=rules, notes=notes)
    if columns[table.target].dtype == object:
        for topic, text in compare_spellings(target.name, columns[table.target], target.classes).items():
            notes[topic] = f"{text}, {notes[topic]}" if topic in notes else text
    most = _count_rows_within_size_limit(fitted, extra_bytes)
    if min(most, len(kept)) < len(rows):
        notes["too large"] = f"using {min(most, len(kept)):,} of {len(rows):,} rows, the most that a data set can hold"
    columns = {name: values[-most:] for name, values in columns.items()}
    inputs, targets = apply_preprocessing(fitted, columns), encode_target(fitted, columns[table.target])
    return Features(inputs, targets, list(target.classes), _describe_columns(fitted), notes, fitted)


def take_rows(columns: Columns, rows: Rows) -> Columns:
    """Return these rows of each column."""
    return {name: values[rows] for name, values in columns.items()}


def _count_max_rows(table: Table, probe: Rows, rules: _EncodingOptions) -> int:
    """Estimate from a sample how many rows fit into a data set."""
    try:
        fitted = _fit_inputs(table, take_rows(table.columns, probe), Target(""), rules=rules, notes={})
    except Invalid:  # the columns may vary in other rows only
        return len(table.columns[table.target])
    return _count_rows_within_size_limit(fitted, rules.extra_bytes)


def _count_rows_within_size_limit(fitted: Supervised, extra_bytes: int) -> int:
    if isinstance(fitted, ImagePreprocessing):
        if fitted.is_raw:  # the baseline and the contributors get all, and only the operators' copy is a sample
            return MAX_DATA_BYTES
        inputs = 2 * prod(fitted.shape)
    else:
        inputs = 8 * fitted.length if isinstance(fitted, SentencePreprocessing) else 4 * len(list_features(fitted))
    return max(1, (MAX_DATA_BYTES - HEADER_BYTES) // (inputs + extra_bytes + (8 if fitted.target.classes else 4)))


def is_row_number(name: str, values: Array) -> bool:
    """Return whether a column numbers the rows: it holds distinct integers, and is dense or named like an id."""
    if values.ndim > 1 or values.dtype == object or len(values) < 2 or not (values == np.rint(values)).all():
        return False
    may_be_dates = SPREADSHEET_DAYS[0] <= values.min() and values.max() < SPREADSHEET_DAYS[1]
    is_suspect = (np.ptp(values) <= 1.1 * len(values) and not may_be_dates) or name.lower() in ROW_NUMBERS
    return bool(is_suspect) and len(np.unique(values)) == len(values)


def _fit_inputs(
    table: Table, columns: Columns, target: Target, *, rules: _EncodingOptions, notes: dict[str, str]
) -> Supervised:
    _validate_names(list(columns))
    inputs = {name: values for name, values in columns.items() if name != table.target}
    if any(values.ndim > 2 for values in inputs.values()):
        return _fit_images(inputs, target, is_raw=rules.is_raw)
    if table.text is not None and rules.is_raw:
        unscaled = Target(target.name, target.classes)
        return fit_sentences(clean_text(table.text), inputs[table.text], unscaled, rules.tokenizer, notes)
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
        has_text = any("(text with" in remark for remark in remarks["left out"])
        advice = ". To learn from sentences, host a competition with --holdout, in which any model can enter"
        raise _bad_data_error("no column is left to learn from" + advice * has_text, **notes)
    if rules.is_raw:
        raw = cast(tuple[RawColumn, ...], tuple(fitted))
        return RawPreprocessing(raw, Target(target.name, target.classes), table.decimal)
    return TablePreprocessing(cast(tuple[NumberColumn | CategoryColumn, ...], tuple(fitted)), target, table.decimal)


def _validate_names(names: Sequence[str]) -> None:
    name, count = Counter(map(clean_text, names)).most_common(1)[0]
    if count > 1:
        raise _bad_data_error(
            f"two columns are named {name!r} once white space and control characters are removed: rename one"
        )


def _fit_any_column(
    name: str, values: Array, date_order: str | None, rules: _EncodingOptions
) -> Sequence[Column] | str:
    """Return the input elements of a column, or the reason for leaving it out."""
    if date_order is None:
        return _fit_raw_column(name, values, rules) if rules.is_raw else _fit_column(name, values, rules)
    if not _varies(values, counts_missing=rules.is_raw):
        return "constant"
    if not rules.is_raw:
        return [replace(_fit_number(name, values, rules), date_order=date_order)]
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


def _fit_raw_column(name: str, values: Array, rules: _EncodingOptions) -> Sequence[RawColumn] | str:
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
    if len(categories) + (len(known) < len(values)) < 2:
        return "constant"
    if is_mostly_unique(categories, known):
        return f"text with {len(categories):,} distinct values"
    return [RawColumn(name, categories)]


def is_mostly_unique(categories: Sequence[str], known: Array) -> bool:
    """Return whether most rows of a text column have a value of their own, as free text and ids do."""
    unique = (np.bincount(match_categories(categories, known)) == 1).sum() if len(categories) > MAX_VALUES else 0
    return bool(2 * unique > len(known))


def _fit_column(name: str, values: Array, rules: _EncodingOptions) -> Sequence[NumberColumn | CategoryColumn] | str:
    """Return the encoding of a column, or the reason for leaving it out."""
    if values.ndim > 1:
        return [replace(_fit_number(name, values[:, index], rules), index=index) for index in range(values.shape[1])]
    if values.dtype != object:
        return [_fit_number(name, values, rules)] if _varies(values, counts_missing=False) else "constant"
    known = values[is_present(values)]
    categories = list_input_categories(known)
    if len(categories) > MAX_VALUES and rules.is_competition:
        sizes = np.bincount(match_categories(categories, known))
        frequent = [one for one in np.argsort(-sizes, kind="stable")[:MAX_FREQUENT] if sizes[one] >= MIN_FREQUENCY]
        if 2 * sizes[frequent].sum() >= len(known):  # otherwise it is free text or an id
            return [CategoryColumn(name, tuple(categories[one] for one in sorted(frequent)))]
    if not 2 <= len(categories) <= MAX_VALUES:
        return "constant" if len(categories) < 2 else f"text with {len(categories):,} distinct values"
    if len(categories) == 2 and len(known) == len(values):
        return [CategoryColumn(name, categories[1:], reference=categories[0])]
    return [CategoryColumn(name, categories)]


def _fit_number(name: str, values: Array, rules: _EncodingOptions) -> NumberColumn:
    values = values.astype(np.float64, copy=False)
    is_known = np.isfinite(values)
    median = float(np.median(values[is_known])) if is_known.any() else 0.0
    filled = np.where(is_known, values, median)
    mean, scale = _compute_mean_and_std(name, filled)
    reach = np.quantile(np.abs(filled - mean), UNCLIPPED if rules.is_competition else 1)
    return NumberColumn(name, median, mean, scale, float(max(MIN_LIMIT, ceil(reach / scale))))


def _compute_mean_and_std(name: str, values: Array) -> tuple[float, float]:
    """Return the mean and the standard deviation, or 1 in place of a deviation of 0."""
    with np.errstate(over="ignore", invalid="ignore"):
        mean, deviation = float(values.mean()), float(values.std())
    if not np.isfinite(deviation):
        raise _bad_data_error(f"{name!r} has values too large to standardize, such as {np.abs(values).max():g}")
    return mean, deviation or 1.0


def _fit_images(inputs: Columns, target: Target, *, is_raw: bool) -> ImagePreprocessing:
    name = next(name for name, values in inputs.items() if values.ndim > 2)
    if others := [other for other in inputs if other != name]:
        raise _bad_data_error(
            f"{name!r} holds images, which cannot be combined with other inputs: --drop those", others=others
        )
    values = inputs[name]
    if values.ndim > 4 or values.dtype.kind not in "fiub" or not np.isfinite([values.min(), values.max()]).all():
        raise _bad_data_error(
            "images must be finite numbers, rows × height × width with optional channels", shape=values.shape
        )
    first, second, third = values.shape[1:] if values.ndim == 4 else (1, *values.shape[1:])
    channels_last = first not in CHANNELS and third in CHANNELS
    shape = (third, first, second) if channels_last else (first, second, third)
    low, high = float(values.min()), float(values.max())
    if values.dtype == np.uint8 and high > SMALL_RANGE:
        # New images may be darker or brighter than any training image.
        return ImagePreprocessing(clean_text(name), shape, 0.0, 255.0, channels_last, target, is_raw)
    return ImagePreprocessing(clean_text(name), shape, low, high if high > low else low + 1, channels_last, target)


def _fit_target(name: str, values: Array, *, has_classes: bool) -> Target:
    name = clean_text(name)
    classes = list_categories(values) if has_classes else ()
    if len(classes) == 1 or (not has_classes and values.min() == values.max()):
        raise _bad_data_error(f"the target {name!r} is the same in all training rows: there is nothing to learn")
    if len(classes) > MAX_CLASSES:
        raise _bad_data_error(
            f"the target {name!r} has {len(classes):,} distinct values: too many classes", limit=MAX_CLASSES
        )
    return Target(name, classes) if has_classes else Target(name, (), *_compute_mean_and_std(name, values))


def format_count(count: int, noun: str = "row") -> str:
    """Format a count with its noun, such as "1 row" or "1,200 rows"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def _describe_columns(fitted: Supervised) -> Mapping[str, str]:
    if isinstance(fitted, ImagePreprocessing):
        inputs = {fitted.name: "pixels from 0 to 255" if fitted.is_raw else "pixels scaled from 0 to 1"}
    elif isinstance(fitted, SentencePreprocessing):
        inputs = {fitted.name: f"{fitted.length} token ids"}
    else:
        inputs = {column.name: _describe_column(column) for column in fitted.columns}
    return {**inputs, fitted.target.name: _describe_target(fitted.target)}


def _describe_column(column: Column) -> str:
    if isinstance(column, RawColumn):
        return _describe_raw_column(column)
    if isinstance(column, CategoryColumn):
        return "one-hot for " + ", ".join(column.categories)
    if column.index is not None:
        return f"{column.index + 1} standardized numbers"  # the last position's description replaces the others
    value = "value" if column.date_order is None else f"days since {DATE_ORIGIN}"
    return f"({value} − {column.mean:.6g}) / {column.scale:.6g}"


def _describe_raw_column(column: RawColumn) -> str:
    if column.categories:
        return f"category ({len(column.categories):,})"
    if column.index is not None:
        return f"{column.index + 1} numbers"
    return "number" if column.date_order is None else "date and time" if column.part == "second" else "date"


def _describe_target(target: Target) -> str:
    if target == Target(target.name):
        return "number, in its own unit"
    if not target.classes:
        return f"(value − {target.mean:.6g}) / {target.scale:.6g}"
    shown = ", ".join(f"{number} = {name}" for number, name in enumerate(target.classes[:MAX_SHOWN]))
    return shown + (f", … {len(target.classes)} classes" if len(target.classes) > MAX_SHOWN else "")


def _bad_data_error(why: str, /, **details: object) -> Invalid:
    return Invalid(Reason.BAD_DATA, why, **details)
