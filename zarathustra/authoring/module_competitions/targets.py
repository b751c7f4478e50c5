"""Applies the rules that all competitions have for labels to a module's arrays."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import numpy as np

from zarathustra.authoring.module_competitions.label_layout import count_outputs
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import Arrays, ArraySet, count_rows, select_rows
from zarathustra.datasets.splits import Split
from zarathustra.drafting.baselines.problem import sample_rows
from zarathustra.drafting.labels import describe_rare_classes, is_one_hot, select_known_rows
from zarathustra.drafting.leakage import LOOKUP_ROWS, MAX_COLUMNS, MAX_FORMULAS, MAX_TARGETS, warn_about_leakage
from zarathustra.formats.evaluators.goals import Goal
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import Array

REMEDY: Final = "remove it from your rows and your module"


def select_labelled_rows(rows: ArraySet, target: str, gap: float, part: str, notes: dict[str, str]) -> ArraySet:
    """Leave out the rows whose target has only the value `gap`, or any NaN, and note how many. Raises Invalid."""
    is_known = mark_labelled_rows(rows.arrays[target], gap)
    if is_known.all():
        return rows
    if not is_known.any():
        raise Invalid(Reason.BAD_DATA, f"no {part} row has a label in {target!r}")
    return rows.select(select_known_rows(np.arange(len(is_known)), is_known, f"{target} ({part})", notes))


def mark_labelled_rows(target: Array, gap: float) -> Array:
    labels = target.reshape(len(target), -1)
    return np.asarray((labels != gap).any(axis=1) & np.isfinite(labels).all(axis=1))


def decode_one_hot(pipeline: Pipeline, parts: dict[str, ArraySet], option: str) -> dict[str, ArraySet]:
    """Replace a target that is one-hot in all parts with the numbers of its classes, if the metric is for classes."""
    metric, target, example = get_metric(option), pipeline.targets[0], select_rows(parts["test"].arrays, slice(2))
    if not metric.is_classification or metric.needs_positions or example[target].ndim != 2:
        return parts
    classes = example[target].shape[1]
    if not all(is_one_hot(rows.arrays[target], option) for rows in parts.values()):
        return parts
    if count_outputs(pipeline, example) != classes:  # each column is a token with logits of its own
        return parts
    numbers = {
        part: rows.arrays[target].argmax(axis=1).astype(np.min_scalar_type(classes)) for part, rows in parts.items()
    }
    return {part: replace(rows, arrays=rows.arrays | {target: numbers[part]}) for part, rows in parts.items()}


def list_numeric_targets(pipeline: Pipeline, goal: Goal, rows: Arrays) -> list[str]:
    """Return the targets that are no classes or tokens. For the owner's loss, their type decides."""
    if goal.definition.is_own_loss:
        return [name for name in pipeline.targets if rows[name].dtype.kind == "f"]
    return [*pipeline.targets] if goal.definition.is_regression else []


def describe_classes(goal: Goal, hidden: Array, names: Sequence[str], outputs: int) -> dict[str, str]:
    """Return the summary's line about the classes or tags that few hidden rows have."""
    if not goal.definition.is_classification or goal.positions:
        return {}
    labels = hidden.reshape(len(hidden), -1).astype(np.int64)
    is_tagged = goal.target_count > 1
    sizes = (labels == 1).sum(axis=0) if is_tagged else np.bincount(labels[:, 0], minlength=max(2, outputs))
    named = names if len(names) == len(sizes) else map(str, range(len(sizes)))
    return describe_rare_classes(dict(zip(named, sizes.tolist(), strict=True)))


def check_revealing_inputs(
    pipeline: Pipeline, goal: Goal, inputs: Sequence[str], public: Arrays, hidden: Arrays
) -> list[str]:
    """Warn of single numbers, or features of a short vector, from which a target can be looked up or computed."""
    samples = [select_rows(rows, sample_rows(np.arange(count_rows(rows)), LOOKUP_ROWS)) for rows in (public, hidden)]
    known, total = count_rows(samples[0]), sum(map(count_rows, samples))
    split, features = Split(np.arange(known), np.arange(known, total)), _to_columns(samples, inputs, MAX_COLUMNS)
    numeric, warnings = list_numeric_targets(pipeline, goal, hidden), []
    for name in pipeline.targets:
        if features and (targets := _to_columns(samples, [name], MAX_TARGETS)) and not goal.positions:
            found = warn_about_leakage(features, targets, split, has_classes=name not in numeric, remedy=REMEDY)
            warnings += found[:MAX_FORMULAS]
    return warnings


def _to_columns(parts: Sequence[Arrays], names: Sequence[str], max_size: int) -> Arrays:
    """Return the small arrays as a table's columns, with names such as `x[3]`."""
    columns: Arrays = {}
    for name in names:
        first = parts[0][name]
        if first.ndim <= 2 and first[0].size <= max_size:
            values = np.concatenate([rows[name].reshape(-1, first[0].size) for rows in parts]).T
            columns |= {name: values[0]} if len(values) == 1 else {f"{name}[{n}]": one for n, one in enumerate(values)}
    return columns
