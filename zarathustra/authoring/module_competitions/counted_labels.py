"""Fixes which classes or tags count in a module's competition, from the owner's `labels` and the hidden rows."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import numpy as np

from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Refusal, Rule
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import Arrays, count_rows
from zarathustra.drafting.labels import RARE_ROWS, abbreviate_classes, describe_absent_classes, list_rare_classes
from zarathustra.formats.architecture import FLOAT32
from zarathustra.formats.evaluators.evaluator import Evaluator, parse_evaluator  # noqa: TID251  (no graph yet)
from zarathustra.formats.evaluators.goals import MAX_LISTED_LABELS, Goal
from zarathustra.formats.evaluators.holdout import split_blocks
from zarathustra.formats.metrics import METRICS
from zarathustra.formats.preprocessing import Array
from zarathustra.formats.strict_json import encode_document
from zarathustra.scoring.rows import RowScorer

PUBLIC_LIST: Final = "The list of those that count is public"
MAX_ROW_WEIGHT: Final = 0.05  # in the score; that of the rarer of two classes with RARE_ROWS rows


@dataclass(frozen=True)
class Counting:
    """An evaluator with its final `labels`, and what the summary says about them."""

    evaluator: Mapping[str, Any]
    notes: Mapping[str, str] = field(default_factory=dict)
    findings: Sequence[Finding] = ()


def parse_draft(evaluator: Mapping[str, Any]) -> Evaluator:
    """Parse the evaluator of a module that has no graph yet."""
    return parse_evaluator(encode_document(evaluator), FLOAT32)


def number_labels(labels: Sequence[int | str], names: Sequence[str]) -> tuple[int, ...]:
    """Return the numbers of the owner's `labels`, in ascending order. A text is a class's name, or else a number."""
    numbers: set[int] = set()
    for label in labels:
        if label in names:
            numbers.update(number for number, name in enumerate(names) if name == label)
        elif isinstance(label, int) or label.isdecimal():
            numbers.add(int(label))
        else:
            known = f"the names are {abbreviate_classes(names)}" if names else "pass its number, or name the `classes`"
            raise Invalid(Reason.BAD_SETTING, f"`labels` has {label!r}, which is no class or tag: {known}")
    return tuple(sorted(numbers))


def list_chosen_labels(evaluator: dict[str, Any], labels: Sequence[int | str] | None, width: int) -> dict[str, Any]:
    """Add the numbers that the owner chose to the evaluator, unless they are all. Raises Invalid if they do not fit."""
    if labels is None:
        return evaluator
    (goal,), numbers = parse_draft(evaluator).goals, [int(label) for label in labels]
    if not goal.takes_labels:
        if goal.definition.needs_positive_class and numbers == [goal.positive_class]:
            return evaluator
        *others, last = (metric.option for metric in METRICS.values() if metric.takes_labels)
        why = f"`labels` is for {', '.join(others)} and {last}, and for metrics that are averaged over tags"
        raise Invalid(Reason.BAD_SETTING, f"{why}, but not for {goal.definition.option}")
    count = goal.count_labels(width)
    if strays := [number for number in numbers if not 0 <= number < count]:
        kind = "tags" if goal.has_tags else "classes"
        raise Invalid(Reason.BAD_SETTING, f"`labels` has {strays[0]}, but the module has the {kind} 0 to {count - 1}")
    return evaluator if len(numbers) == count else _add_list(evaluator, numbers)


def _add_list(evaluator: Mapping[str, Any], labels: Sequence[int]) -> dict[str, Any]:
    return {**evaluator, "labels": list(labels)}


def read_labels(pipeline: Pipeline, rows: Arrays) -> tuple[Array, Array | None]:
    """Return a built-in metric's targets as rows × columns, and each row's weight if there are weights."""
    targets = rows[pipeline.targets[0]].reshape(count_rows(rows), -1).astype(np.float64)
    return targets, None if pipeline.weight is None else rows[pipeline.weight].ravel().astype(np.float64)


def list_defined_labels(goal: Goal, targets: Array, weights: Array | None, width: int) -> list[int]:
    """Return the goal's classes or tags for which these hidden rows define the metric.

    Raises Invalid if no tag is defined.
    """
    wanted = goal.labels or range(goal.count_labels(width))
    if goal.has_tags and not goal.definition.joins_targets:
        return list(RowScorer.of(goal).iter_counted_tags(targets, weights, split_blocks(len(targets))))
    if goal.definition.counts_absent_classes:
        rows = _count_rows_by_class(goal, targets, weights, width)
        return [number for number in wanted if rows[number]]
    return list(wanted)


def choose_labels(
    evaluator: Mapping[str, Any],
    targets: Array,
    weights: Array | None,
    *,
    width: int,
    names: Sequence[str],
    keeps_rare: bool,
) -> Counting:
    """Leave out the classes or tags for which the hidden rows do not define the metric, and the rare ones.

    With `keeps_rare`, rare ones count with a warning. Raises Invalid if one that would decide the score must count.
    """
    (goal,) = parse_draft(evaluator).goals
    if not goal.definition.is_classification:
        return Counting(evaluator)
    count = goal.count_labels(width)
    names = names if len(names) == count else [str(number) for number in range(count)]
    wanted, defined = goal.labels or range(count), list_defined_labels(goal, targets, weights, width)
    all_rows = _count_deciding_rows(goal, targets, weights, width)
    rows = {number: all_rows[number] for number in defined if all_rows.get(number)}
    rare = set() if keeps_rare else _choose_rare_labels(goal, rows)
    counted = [number for number in defined if number not in rare]
    counted_rows = {names[number]: size for number, size in rows.items() if number not in rare}
    findings = _check_rare_labels(goal, counted_rows, may_refuse=not keeps_rare)

    notes = {"labels": f"{abbreviate_classes([names[number] for number in counted])} count"} if goal.labels else {}
    if rare:
        listed = list_rare_classes({names[number]: rows[number] for number in sorted(rare)})
        notes["too rare"] = f"{listed} do not count, because luck would decide them. `labels` can list them"
    undefined = [names[number] for number in sorted({*wanted} - {*defined})]
    if not undefined:
        return Counting(_add_list(evaluator, counted) if rare else evaluator, notes, findings)
    if len(counted) > MAX_LISTED_LABELS:
        obstacle = f"They cannot be left out, because an evaluator lists at most {MAX_LISTED_LABELS:,} classes"
        warning = f"{describe_absent_classes(undefined, goal.definition)} {obstacle}. Add such rows, or merge classes."
        return Counting(evaluator, notes, [Finding(Rule.RARE_LABELS, warning), *findings])
    notes["not counted"] = _explain_undefined(goal, undefined)
    if goal.labels:
        findings.append(Finding(Rule.RARE_LABELS, f"These of your `labels` do not count: {notes['not counted']}."))
    return Counting(_add_list(evaluator, counted), notes, findings)


def _choose_rare_labels(goal: Goal, rows: Mapping[int, int]) -> set[int]:
    """Return the labels that too few hidden rows have, unless the score would mean something else without them."""
    rare = {number for number, size in rows.items() if size < RARE_ROWS}
    remaining, fewest = len(rows) - len(rare), 1 if goal.has_tags else 2
    return rare if goal.takes_labels and max(fewest, len(rare)) <= remaining <= MAX_LISTED_LABELS else set()


def _explain_undefined(goal: Goal, names: Sequence[str]) -> str:
    listed = abbreviate_classes(names)
    if goal.has_tags:
        return (
            f"{listed}, because too few hidden rows have their labels to define {goal.definition.label}. {PUBLIC_LIST}"
        )
    return f"{listed}, which no hidden row has as its label. {PUBLIC_LIST}, so the winner may never predict the others"


def _count_rows_by_class(goal: Goal, targets: Array, weights: Array | None, width: int) -> Array:
    """Return how many rows have each class, at any position. Rows with the weight 0 have none."""
    counted = targets if weights is None else targets[weights > 0]
    present = np.concatenate([np.unique(row) for row in counted]) if goal.positions else counted[:, 0]
    return np.bincount(present[present != goal.ignored].astype(np.int64), minlength=goal.count_labels(width))


def _count_tag_rows(goal: Goal, targets: Array, weights: Array | None) -> Array:
    """Return how many rows lack each tag, and how many have it, as 2 × tags."""
    counted = targets if weights is None else targets[weights > 0]
    is_known = counted != goal.ignored
    return np.array([np.count_nonzero(is_known & (counted == value), axis=0) for value in (0, 1)])


def _count_deciding_rows(goal: Goal, targets: Array, weights: Array | None, width: int) -> Mapping[int, int]:
    """Return how many rows the score of each class or tag rests on, if a rare one can decide the whole score."""
    metric = goal.definition
    if not (metric.averages_classes or metric.is_binary):
        return {}
    if goal.has_tags:
        rows = _count_tag_rows(goal, targets, weights)
        return dict(
            enumerate((rows[goal.positive_class] if metric.needs_positive_class else rows.min(axis=0)).tolist())
        )
    by_class = dict(enumerate(_count_rows_by_class(goal, targets, weights, width).tolist()))
    return {goal.positive_class: by_class[goal.positive_class]} if metric.needs_positive_class else by_class


def _check_rare_labels(goal: Goal, rows: Mapping[str, int], *, may_refuse: bool) -> list[Finding]:
    """Warn of labels whose few rows the jackknife cannot judge. With 2 or 3, about 2 % of equal models pass a proof.

    With `may_refuse`, raises Invalid(BAD_DATA) if a single row decides too much of the score.
    """
    if not (rare := list_rare_classes(rows)):
        return []
    subject = "have these tags, or lack them" if goal.has_tags else "have these classes"
    remedy = "choose the labels that count with `labels=`" if goal.takes_labels else "use log-loss"
    finding = (
        f"Fewer than {RARE_ROWS} hidden rows {subject}: {rare}. Each of these rows weighs heavily in "
        f"{goal.definition.label}, so luck can pass for a gain, and real gains are hard to prove. Add such rows, or "
        f"{remedy}"
    )
    heaviest_row = 1 / (len(rows) * min(rows.values()))
    if may_refuse and heaviest_row > MAX_ROW_WEIGHT:
        raise Refusal.of(Rule.DOMINANT_ROW, finding)
    return [Finding(Rule.RARE_LABELS, f"{finding}.")]


def build_muting_mask(goal: Goal, targets: Array, weights: Array | None, width: int) -> Array | None:
    """Return what to add to a row's logits, so that no absent or uncounted rare class is predicted, or else None."""
    by_tag = goal.has_tags
    rows = _count_tag_rows(goal, targets, weights) if by_tag else _count_rows_by_class(goal, targets, weights, width)
    is_muted = (rows == 0) & rows.any(axis=0)
    if goal.labels and not by_tag:
        is_muted |= (rows < RARE_ROWS) & ~np.isin(np.arange(len(rows)), goal.labels)
    mask = np.where(is_muted, -np.inf, 0.0)
    if not mask.any():
        return None
    layout = goal.positions
    if by_tag or (layout.logits if layout else width) == 1:  # one logit stands for the second class minus the first
        return np.asarray(mask[1] - mask[0])
    if layout is None:
        return mask
    return mask.repeat(targets.shape[1]) if layout.is_class_axis_first else np.tile(mask, targets.shape[1])
