"""Recognizes the kind of the training rows, fits its preprocessing on them, and encodes them."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.datasets.categories import build_target, compare_spellings, list_categories
from zarathustra.datasets.features import (
    HEADER_BYTES,
    EncodingOptions,
    Features,
    Rows,
    compute_mean_and_std,
    format_count,
    is_row_number,
    take_rows,
)
from zarathustra.datasets.tables.table import Table, refuse
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    Supervised,
    Target,
    apply_preprocessing,
    encode_target,
    is_present,
)
from zarathustra.kinds.registry import ROW_KINDS, get_kind

MAX_CLASSES: Final = 1_000
PROBE_ROWS: Final = 10_000  # enough to estimate how many features a large table will have


def fit_features(
    table: Table,
    rows: Rows,
    *,
    has_classes: bool,
    is_raw: bool = False,
    time: str | None = None,
    extra_bytes: int = 0,
    tokenizer: bytes = b"",
) -> Features:
    """Fit the preprocessing on the given rows only, and encode them. If they exceed the size limit, the last are used.

    A column with many categories keeps its frequent ones, and extreme inputs are clipped, because one typo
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
    rules = EncodingOptions(counters, is_raw, time, extra_bytes, tokenizer)
    kept = rows
    if len(rows) > 2 * PROBE_ROWS:  # sample first: fitting and encoding a million wide rows would take gigabytes
        kept = rows[-_count_max_rows(table, rows[-PROBE_ROWS:], rules) :]
    columns = take_rows(table.columns, kept)
    target = _fit_target(table.target, columns[table.target], table.spellings, has_classes=has_classes)
    fitted = _fit_inputs(table, columns, target, rules=rules, notes=notes)
    if columns[table.target].dtype == object:
        for topic, text in compare_spellings(target.name, columns[table.target], target.classes).items():
            notes[topic] = f"{text}, {notes[topic]}" if topic in notes else text
    most = _count_rows_within_size_limit(fitted, extra_bytes)
    if min(most, len(kept)) < len(rows):
        notes["too large"] = f"using {min(most, len(kept)):,} of {len(rows):,} rows, the most that a data set can hold"
    columns = {name: values[-most:] for name, values in columns.items()}
    inputs, targets = apply_preprocessing(fitted, columns), encode_target(fitted, columns[table.target])
    return Features(inputs, targets, list(target.classes), notes, fitted)


def _count_max_rows(table: Table, probe: Rows, rules: EncodingOptions) -> int:
    """Estimate from a sample how many rows fit into a data set."""
    try:
        fitted = _fit_inputs(table, take_rows(table.columns, probe), Target(""), rules=rules, notes={})
    except Invalid:  # the columns may vary in other rows only
        return len(table.columns[table.target])
    return _count_rows_within_size_limit(fitted, rules.extra_bytes)


def _count_rows_within_size_limit(fitted: Supervised, extra_bytes: int) -> int:
    if (inputs := get_kind(fitted).input_bytes) is None:
        return MAX_DATA_BYTES
    return max(1, (MAX_DATA_BYTES - HEADER_BYTES) // (inputs + extra_bytes + (8 if fitted.target.classes else 4)))


def _fit_inputs(
    table: Table, columns: Columns, target: Target, *, rules: EncodingOptions, notes: dict[str, str]
) -> Supervised:
    _validate_names(list(columns))
    inputs = {name: values for name, values in columns.items() if name != table.target}
    kind = next(one for one in ROW_KINDS if one.recognizes(table, is_raw=rules.is_raw))
    return kind.fit(table, inputs, target, rules, notes)


def _validate_names(names: Sequence[str]) -> None:
    name, count = Counter(map(clean_text, names)).most_common(1)[0]
    if count > 1:
        raise refuse(f"two columns are named {name!r} once white space and control characters are removed: rename one")


def _fit_target(name: str, values: Array, spellings: Mapping[str, str], *, has_classes: bool) -> Target:
    name = clean_text(name)
    classes = list_categories(values) if has_classes else ()
    if len(classes) == 1 or (not has_classes and values.min() == values.max()):
        raise refuse(f"the target {name!r} is the same in all training rows: there is nothing to learn")
    if len(classes) > MAX_CLASSES:
        raise refuse(f"the target {name!r} has {len(classes):,} distinct values: too many classes", limit=MAX_CLASSES)
    if has_classes:
        return build_target(name, classes, spellings)
    return Target(name, (), *compute_mean_and_std(name, values))
