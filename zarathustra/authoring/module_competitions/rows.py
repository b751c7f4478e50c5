"""Reads the owner's training, validation and test rows, and decides which test rows count."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.authoring.module_competitions.leaks import find_ignored_inputs
from zarathustra.authoring.module_competitions.metric_keys import choose_gap_values
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.authoring.module_competitions.rounds import History, compare_earlier_rounds
from zarathustra.authoring.module_competitions.sizes import choose_limit
from zarathustra.authoring.module_competitions.sources import get_dataset
from zarathustra.authoring.module_competitions.splitting import Selection, select_test_rows
from zarathustra.authoring.module_competitions.targets import decode_one_hot, mark_labelled_rows, select_labelled_rows
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import (
    NO_LIMIT,
    Arrays,
    ArraySet,
    RowSubset,
    SizeLimit,
    concatenate_rows,
    count_fitting_rows,
    count_row_bytes,
    count_rows,
    count_source_rows,
    open_rows,
    read_array_set,
    read_first_row,
    require_same_columns,
    select_rows,
)
from zarathustra.drafting.labels import is_one_hot
from zarathustra.drafting.options import Options
from zarathustra.drafting.row_identity import RepeatFinder
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.preprocessing import Array

EXAMPLE_ROWS: Final = 8
MAX_PART_ROWS: Final = 250_000  # of a sample or a hosted file; each row's digest takes more memory than a tiny row
NEEDLESS_ARGUMENT: Final = (
    "The module seems to ignore the column {}, but cannot run without it, so it becomes public. To avoid that, remove "
    "the argument, and `drop` the column."
)


@dataclass(frozen=True)
class Training:
    """The training rows that have been read. With `hosted_at`, they are the first ones of `source`."""

    rows: ArraySet
    source: RowSubset | None = None


@dataclass(frozen=True)
class Unread:
    """The training rows to host, and a published row as it was read, whose columns they must have."""

    source: RowSubset
    template: ArraySet


@dataclass(frozen=True)
class Rows:
    """The rows to publish, which end in the validation rows, and all test rows in the owner's order.

    `released` has the inputs of earlier rounds. `hosted` are the files that have been written from the `unread` rows,
    and `hosted_labels` has each label that only they contain.
    """

    public: Arrays
    validation_rows: int
    test: Arrays
    chosen: Selection
    repeats: RepeatFinder
    released: Mapping[str, Iterable[Arrays]]
    notes: Mapping[str, str]
    findings: Sequence[Finding]
    unread: Unread | None = None
    hosted: Sequence[Path] = ()
    hosted_labels: Sequence[Arrays] = ()

    @property
    def example(self) -> Arrays:
        """A few of the chosen test rows."""
        return select_rows(self.test, self.chosen.positions[:EXAMPLE_ROWS])

    def list_labels(self, names: Sequence[str]) -> list[Arrays]:
        """Return parts with these columns that have every label of the rows that count."""
        chosen = {name: self.test[name][self.chosen.positions] for name in names}
        return [self.public, chosen, *self.hosted_labels]


def read_training_rows(data: Any, module_options: ModuleOptions, options: Options) -> Training:
    """Read all training rows, or with `hosted_at` a random sample that fills the published file. Raises Invalid."""
    gaps = choose_gap_values(module_options, options)

    def read(rows: Any) -> ArraySet:
        limit = choose_limit("training", get_dataset(data), module_options, options)
        return read_array_set(rows, "training", dropped=options.dropped, group=options.group, gaps=gaps, limit=limit)

    other_parts = _list_other_parts(module_options)
    sizes = {part: _count_given_rows(rows, part, module_options, options) for part, rows in other_parts.items()}
    if module_options.hosted_at is None:
        return Training(read(data))
    source = open_rows(data, "training")
    order = np.random.default_rng(0).permutation(count_source_rows(source))
    count = _count_sample_rows([read(RowSubset(source, order[:BLOCKS])).arrays], sizes.get("validation", 0))
    if count >= len(order):
        order.sort()
    return Training(read(RowSubset(source, order[:count])), RowSubset(source, order))


def _list_other_parts(module_options: ModuleOptions) -> dict[str, Any]:
    parts = {"test": module_options.test, "validation": module_options.validation}
    return {part: rows for part, rows in parts.items() if rows is not None}


def _count_given_rows(data: Any, part: str, module_options: ModuleOptions, options: Options) -> int:
    """Return a part's length. Raises Invalid(BAD_DATA) if its first row shows that it is too large."""
    source = open_rows(data, part)
    count = count_source_rows(source)
    gaps = choose_gap_values(module_options, options)
    if first := read_first_row(source, dropped=[*options.dropped, options.group], gaps=gaps):
        choose_limit(part, get_dataset(data), module_options, options).fit(first, count, part)
    return count


def _count_sample_rows(parts: Sequence[Arrays], validation_rows: int) -> int:
    """Return how many training rows fit beside the validation rows, in types that hold the values of all parts."""
    row_bytes = count_row_bytes(concatenate_rows([select_rows(rows, slice(1)) for rows in parts]))
    room = count_fitting_rows(row_bytes) - validation_rows
    return min(max(room, BLOCKS), MAX_PART_ROWS)


def prepare_rows(
    pipeline: Pipeline, training: Training, module_options: ModuleOptions, options: Options, history: History | None
) -> Rows:
    """Read the other parts of the data, and choose the test rows that are new. Raises Invalid(BAD_DATA)."""
    notes: dict[str, str] = {}
    parts, unread = _read_parts(training, module_options, options)
    parts = _prepare_labels(pipeline, parts, module_options, options, notes)
    test = parts.pop("test")
    if (count := count_rows(parts["training"].arrays)) < BLOCKS:
        raise Invalid(Reason.BAD_DATA, f"the training data needs at least {BLOCKS} rows, but has {count}: add rows")
    public, both = concatenate_rows([rows.arrays for rows in parts.values()]), "training and validation"
    limit = choose_limit(both, get_dataset(module_options.validation), module_options, options)
    public = limit.fit(public, count_rows(public), both)

    ignored = find_ignored_inputs(pipeline, public)
    inputs = [name for name in pipeline.inputs if name not in ignored] or pipeline.inputs  # an id would hide a repeat
    findings = [Finding(Rule.UNUSED_INPUT, NEEDLESS_ARGUMENT.format(name)) for name in ignored]
    repeats = RepeatFinder(test, parts["validation"].arrays if "validation" in parts else None, inputs)
    repeats.add_training_rows(parts["training"])
    released: Mapping[str, Iterable[Arrays]] = {}
    if history is not None:
        released, unchecked = compare_earlier_rounds(history, test.arrays, repeats)
        findings += unchecked
    chosen, validation_rows = select_test_rows(repeats, options), count_rows(public) - count
    return Rows(public, validation_rows, test.arrays, chosen, repeats, released, notes, findings, unread)


def _read_parts(
    training: Training, module_options: ModuleOptions, options: Options
) -> tuple[dict[str, ArraySet], Unread | None]:
    """Return the rows of each part, and the training rows that the published file has no room for."""
    parts = {"training": training.rows}
    for part, data in reversed(_list_other_parts(module_options).items()):
        limit = choose_limit(part, get_dataset(data), module_options, options)
        parts[part] = _read_like(training.rows, data, part, limit, module_options, options)
        _require_same_kinds(training.rows.arrays, parts[part].arrays, f"{part} rows", module_options, options)
    if training.source is None:
        return parts, None
    # The sample was sized by its first rows, and later ones may need wider types.
    published = [rows.arrays for part, rows in parts.items() if part != "test"]
    count = min(_count_sample_rows(published, sum(map(count_rows, published[1:]))), count_rows(published[0]))
    parts["training"] = training.rows.select(slice(count))
    rest = RowSubset(training.source.source, np.sort(training.source.numbers[count:]))
    return parts, Unread(rest, training.rows.select(np.arange(1))) if len(rest) else None


def _prepare_labels(
    pipeline: Pipeline,
    parts: dict[str, ArraySet],
    module_options: ModuleOptions,
    options: Options,
    notes: dict[str, str],
) -> dict[str, ArraySet]:
    """Return the labelled rows of each part, with one number for a class."""
    target = pipeline.targets[0]
    gap = choose_gap_values(module_options, options).get(target)
    if gap is None:  # the owner's loss gets the targets as they are
        return parts
    labelled = {part: select_labelled_rows(rows, target, gap, part, notes) for part, rows in parts.items()}
    return decode_one_hot(pipeline, labelled, str(options.metric))


def read_hosted_rows(
    unread: Unread, numbers: slice, public: Arrays, target: str, module_options: ModuleOptions, options: Options
) -> ArraySet:
    """Read some of the rows to host, and prepare them as the `public` ones were. Those without a label are left out."""
    subset, template = replace(unread.source, numbers=unread.source.numbers[numbers]), unread.template.arrays
    rows = _read_like(unread.template, subset, "later training", NO_LIMIT, module_options, options)
    rows = replace(rows, arrays={name: _match_kind(values, template[name]) for name, values in rows.arrays.items()})
    _require_same_kinds(template, rows.arrays, "later training rows", module_options, options)
    if (gap := choose_gap_values(module_options, options).get(target)) is None:
        return rows
    is_labelled = mark_labelled_rows(rows.arrays[target], gap)
    rows = rows if is_labelled.all() else rows.select(is_labelled)
    labels = rows.arrays[target]
    if labels.ndim == public[target].ndim:
        return rows
    if not is_one_hot(labels, options.metric):
        raise Invalid(Reason.BAD_DATA, f"{target!r} is one-hot in most training rows, but not in all")
    return replace(rows, arrays=rows.arrays | {target: labels.argmax(axis=1).astype(public[target].dtype)})


def _match_kind(values: Array, expected: Array) -> Array:
    """Return floats or integers as expected, if no value changes. A list of numbers can be whole in one part only."""
    if {values.dtype.kind, expected.dtype.kind} not in ({"f", "i"}, {"f", "u"}):
        return values
    if expected.dtype.kind == "f":
        return values.astype(np.float32)
    return values.astype(np.int32) if (values % 1 == 0).all() else values


def _read_like(
    training: ArraySet, data: object, part: str, limit: SizeLimit, module_options: ModuleOptions, options: Options
) -> ArraySet:
    """Read rows that must have the training rows' columns."""
    gaps = choose_gap_values(module_options, options)
    found = read_array_set(data, part, dropped=training.skipped, group=options.group, gaps=gaps, limit=limit)
    require_same_columns(training.arrays, found.arrays, f"{part} rows")
    return ArraySet({name: found.arrays[name] for name in training.arrays}, groups=found.groups)


def _require_same_kinds(
    training: Arrays, found: Arrays, subject: str, module_options: ModuleOptions, options: Options
) -> None:
    labels = choose_gap_values(module_options, options)  # one missing label turns a column of integers into floats
    for name, values in training.items():
        if name not in labels and (kind := _describe_kind(found[name])) != _describe_kind(values):
            why = f"{name!r} has {_describe_kind(values)} in the training rows, but {kind} in the {subject}"
            raise Invalid(Reason.BAD_DATA, f"{why}: prepare both in the same way")


def _describe_kind(values: Array) -> str:
    return {"b": "booleans", "f": "floats"}.get(values.dtype.kind, "integers")
