"""The encoded rows of a competition, with everything that is not an input: targets, row weights and group numbers."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.data_file import DataFile
from zarathustra.datasets.features import HEADER_BYTES, Rows, format_count
from zarathustra.drafting.metric_choice import is_for_tags
from zarathustra.drafting.tensors import GROUP, INPUT, TARGET, WEIGHT, list_extra_columns
from zarathustra.files.arrays import encode_data_set
from zarathustra.formats.evaluators.numbers import MAX_BOUND
from zarathustra.formats.metrics import Metric, get_metric
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    Supervised,
    encode_target,
    is_present,
    is_unscaled,
    list_targets,
)

NOTABLE_ROUNDING: Final = 0.01  # of a target's standard deviation; less adds under 0.01 % to its variance
MAX_ROUNDING: Final = 0.25
RARE_ROWS: Final = 10  # a class with fewer hidden rows is reported
NAMED_CLASSES: Final = 8


@dataclass(frozen=True)
class Encoded:
    """Preprocessed inputs and targets, as a data set file stores them. `extras` has any weights and group numbers."""

    inputs: Array
    targets: Array
    extras: Mapping[str, Array] = field(default_factory=dict)

    @property
    def tensors(self) -> dict[str, Array]:
        return {INPUT: self.inputs, TARGET: self.targets, **self.extras}

    @property
    def weights(self) -> Array | None:
        return self.extras.get(WEIGHT)

    @property
    def row_bytes(self) -> int:
        return sum(values[:1].nbytes for values in self.tensors.values())

    @property
    def stored_rows(self) -> int:
        """The number of rows that `to_file` writes, which is less than all only for many photos."""
        return min(len(self.targets), (MAX_DATA_BYTES - HEADER_BYTES) // max(1, self.row_bytes))

    def to_file(self) -> DataFile:
        """Return the data set with the last rows that fit into one."""
        first = len(self.targets) - self.stored_rows
        return DataFile(encode_data_set({name: one[first:] for name, one in self.tensors.items()}), self.stored_rows)


def to_encoded(tensors: Mapping[str, Array]) -> Encoded:
    """Wrap the tensors of a competition's data set."""
    extras = {name: values for name, values in tensors.items() if name not in (INPUT, TARGET)}
    return Encoded(tensors[INPUT], tensors[TARGET], extras)


def attach_labels(inputs: Array, fitted: Supervised, columns: Columns, target: str) -> Encoded:
    """Combine encoded inputs with the targets, weights and group numbers of the same rows."""
    names = list_extra_columns(fitted)
    extras = {one: columns[name].astype(np.int32 if one == GROUP else np.float32) for one, name in names.items()}
    return Encoded(inputs, encode_targets(fitted, columns, target), extras)


def encode_targets(fitted: Supervised, columns: Columns, target: str) -> Array:
    """Encode the column `target`. If the project has several targets, the result has a column for each."""
    targets = [encode_target(fitted, columns[name]) for name in (target, *list_targets(fitted)[1:])]
    return targets[0] if len(targets) == 1 else np.column_stack(targets)


def select_complete_rows(
    columns: Columns, rows: Rows, *, other_targets: Sequence[str], weight: str | None, notes: dict[str, str]
) -> Rows:
    """Return the rows that also have all other targets and a weight, and note how many do not.

    Raises Invalid(BAD_DATA) unless these columns hold numbers, and the weights are valid.
    """
    for name in (*other_targets, *filter(None, [weight])):
        if columns[name].dtype == object or columns[name].ndim > 1:
            role = "`weight` (--weight)" if name == weight else "with several targets, each"
            raise Invalid(Reason.BAD_DATA, f"{role} must be a column of numbers, but {name!r} is not")
        rows = select_known_rows(rows, is_present(columns[name][rows]), name, notes)
    weights = np.ones(1) if weight is None or not len(rows) else columns[weight][rows]
    if weights.min() < 0 or not 1e-30 < weights.max() < 1e30:
        found = f"{weights.min():g} to {weights.max():g}"
        raise Invalid(Reason.BAD_DATA, f"weights must not be negative, all zero or huge, but {weight!r} has {found}")
    return rows


def select_known_rows(rows: Rows, is_known: Array, name: str, notes: dict[str, str]) -> Rows:
    """Return the rows that have a value in the column `name`, and note how many are left out."""
    if missing := int(np.count_nonzero(~is_known)):
        notes[f"without {name}"] = f"{format_count(missing)} left out"
    return rows[is_known]


def is_one_hot(labels: Array, metric: str | None) -> bool:
    """Return whether the labels' columns stand for one class in each row. A metric for tags overrules that."""
    if labels.shape[1] == 1 or (metric and is_for_tags(metric)):
        return False
    return bool(np.isin(labels, (0, 1)).all() and (labels.sum(axis=1) == 1).all())


def list_rare_classes(hidden_rows: Mapping[str, int]) -> str:
    """List the classes that too few hidden rows have, with those counts. The text is empty if there are none."""
    return abbreviate_classes([f"{name} ({rows})" for name, rows in hidden_rows.items() if rows < RARE_ROWS])


def abbreviate_classes(names: Sequence[str]) -> str:
    """List the first few classes or tags, and count the others."""
    others = f" and {len(names) - NAMED_CLASSES:,} more" if len(names) > NAMED_CLASSES else ""
    return ", ".join(names[:NAMED_CLASSES]) + others


def describe_absent_classes(names: Sequence[str], metric: Metric) -> str:
    """Return the start of a warning about classes that no hidden row has, but that the metric counts if predicted."""
    return (
        f"No hidden row has these classes: {abbreviate_classes(names)}. Each counts as 0 in {metric.label} once it is "
        "predicted, so a model that is no better can gain by never predicting them."
    )


def leave_out_absent_classes(
    evaluator: Mapping[str, Any], hidden: Encoded, classes: Sequence[str], notes: dict[str, str], *, is_open: bool
) -> tuple[dict[str, Any], list[Finding]]:
    """Return a table's or prediction file's evaluator, in which only the classes of hidden rows count.

    Macro F1 would otherwise count any other of the `classes` as 0 once it is predicted, so that never predicting it
    would pass for a gain. Operators take no list of classes beside an open architecture, so that gets an objection.
    """
    unlisted = {name: value for name, value in evaluator.items() if name != "labels"}
    if not get_metric(evaluator["metric"]).counts_absent_classes or hidden.targets.ndim > 1:
        return unlisted, []
    sizes = np.bincount(hidden.targets, hidden.weights, minlength=len(classes))
    if not (absent := [name for name, size in zip(classes, sizes, strict=False) if not size]):
        return unlisted, []
    if is_open:
        message = (
            f"No hidden row has these classes: {abbreviate_classes(absent)}. Macro F1 counts such a class as 0 once it "
            "is predicted, so never predicting it can pass for a gain."
        )
        remedy = "Remove the rows of these classes, hide some of them, or use `metric='log-loss'` (--metric log-loss)."
        return unlisted, [Finding(Rule.ABSENT_CLASS, message, remedy)]
    notes["not counted"] = f"{abbreviate_classes(absent)}, which no hidden row has as its label"
    return {**unlisted, "labels": np.flatnonzero(sizes).tolist()}, []


def describe_rare_classes(hidden_rows: Mapping[str, int]) -> dict[str, str]:
    """Return the summary's line about rare classes, if there are any."""
    rare = list_rare_classes(hidden_rows)
    return {"rare classes": f"too few hidden rows to judge {rare}"} if rare else {}


def number_groups(keys: Array, rows: Rows, *, first: int = 0) -> Array:
    """Return a column of anonymous group numbers, which count the groups in the order of `rows`.

    Each group's rows must be adjacent in `rows`.
    """
    numbers, ordered = np.zeros(len(keys), np.int64), keys[rows]
    # A fixed architecture's data set holds no larger value. Two groups may share a number without leaking.
    numbers[rows] = (first + np.append(0, np.cumsum(ordered[1:] != ordered[:-1]))) % int(MAX_BOUND)
    return numbers


def choose_group_name(columns: Columns) -> str:
    """Return a name for the column of group numbers that no other column has."""
    name, taken = GROUP, {one.casefold() for one in columns}
    while name in taken:
        name += "_"
    return name


def check_target_precision(fitted: Supervised, columns: Columns, target: str) -> list[Finding]:
    """Return a finding for each target that float32 blurs."""
    if not is_unscaled(fitted) or fitted.target.classes:  # any other target is standardized
        return []
    findings = []
    for name in (target, *list_targets(fitted)[1:]):
        values = columns[name]
        error, spread = np.sqrt(np.mean((values.astype(np.float32) - values) ** 2)), values.std()
        text = (
            f"Predictions are in float32, which rounds the target {name!r} by about {error:.2g}, while its standard "
            f"deviation is {spread:.3g}. Subtract an offset such as {np.floor(values.min()):.0f} from it."
        )
        if error > MAX_ROUNDING * spread > 0:
            findings.append(Finding(Rule.UNPREDICTABLE_TARGET, text))
        elif error > NOTABLE_ROUNDING * spread:
            findings.append(Finding(Rule.ROUNDED_TARGET, text))
    return findings
