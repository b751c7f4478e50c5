"""Checks that a built-in metric fits a module's outputs and labels, and writes it as the keys of an evaluator."""

from collections.abc import Sequence
from typing import Any, Final

import numpy as np

from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.pipeline import USUAL_TARGETS
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.drafting.metric_choice import TAG_METRICS, choose_scoring
from zarathustra.drafting.options import Options
from zarathustra.formats.evaluators.data_set import MAX_COLUMNS
from zarathustra.formats.evaluators.goals import FIRST, LAST, MAX_PANEL_TARGETS, MAX_TARGETS, Goal
from zarathustra.formats.metrics import METRICS, Metric, get_metric
from zarathustra.formats.metrics.positions import NO_LABEL, OUTSIDE, Positions, is_entity_tag
from zarathustra.formats.preprocessing import Array, Target

EACH_COLUMN: Final = "the mean of each column's {}, which also rewards predicting that a tag is absent"


def choose_gap_values(own: ModuleOptions, options: Options) -> dict[str, float]:
    """Return the columns that may hold a metric's labels, before any is read, with the value for a missing one."""
    if not options.metric:
        return {}
    gap = get_gap_value(own) if get_metric(options.metric).is_classification else np.nan
    return dict.fromkeys([options.target] if options.target else USUAL_TARGETS, gap)


def get_gap_value(own: ModuleOptions) -> int:
    return NO_LABEL if own.ignore_index is None else own.ignore_index


def describe_metric(
    name: str, labels: Array, width: int, layout: Positions | None, own: ModuleOptions, options: Options
) -> dict[str, Any]:
    """Return the evaluator's keys for a module with `width` outputs. Raises Invalid if the metric does not fit."""
    metric, flat = get_metric(str(options.metric)), labels.reshape(len(labels), -1)
    columns = flat.shape[1]
    if columns > MAX_COLUMNS:
        why = f"a metric takes up to {MAX_COLUMNS:,} values in each row, such as a mask of 256 × 256 pixels"
        raise Invalid(Reason.BAD_SHAPE, f"{why}, but {name!r} has {columns:,}: shrink or crop it, or pass a `loss`")
    if own.ignore_index is not None and (columns == 1 or not metric.is_classification):
        raise Invalid(Reason.BAD_SETTING, "`ignore_index` is for the classes of tokens or pixels, and for tags")
    if layout and not _fits_columns(layout, metric, columns, own):
        return _describe_positions(name, labels, layout, own, options)
    if columns != width and not (metric.is_classification and columns == 1):
        why = f"{metric.option} cannot compare {width:,} outputs with the {columns:,} values of {name!r} in each row"
        if metric.is_classification:
            why += f". Labels of the shape {list(labels.shape[1:])} need logits of that shape, with the classes as a "
            why += "further first or last axis. `call` can resize or cut them"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. For anything else, pass your own `loss`")
    return _describe_columns(name, flat, width, own, options)


def _fits_columns(layout: Positions, metric: Metric, columns: int, own: ModuleOptions) -> bool:
    """Return whether to score each position of a small binary mask as a tag, for a metric such as AUC that needs it."""
    if own.labels is not None:  # they name classes, and not columns
        return False
    return metric.tally is None and layout.logits == 1 and columns <= MAX_TARGETS


def _describe_columns(name: str, labels: Array, width: int, own: ModuleOptions, options: Options) -> dict[str, Any]:
    """Return the keys for one class, several tags, or numbers."""
    metric, names = get_metric(str(options.metric)), own.classes or ()
    classes, gaps = 0, {}
    if metric.is_classification and labels.shape[1] > 1:
        classes, gaps = 2, _describe_gaps(name, labels, 2, own)
    elif metric.is_classification:
        classes = max(2, width)
        _require_classes(
            name, np.unique(labels), classes, f"Renumber the classes, and give rows without a label {NO_LABEL}"
        )
        _require_class_names(names, classes)
    elif not metric.compares_rows:  # one mean over all values, as torch's losses compute it
        labels = labels.ravel()
    return _choose_scoring(name, labels, classes, own, options) | gaps


def _choose_scoring(name: str, labels: Array, classes: int, own: ModuleOptions, options: Options) -> dict[str, Any]:
    names = own.classes or ()
    positive = str(names.index(options.positive_class)) if options.positive_class in names else options.positive_class
    return choose_scoring(
        Target(name, tuple(map(str, range(classes)))),
        labels,
        metric=options.metric,
        positive_class=positive,
        weight=None,
        is_raw=True,
        max_targets=MAX_PANEL_TARGETS,
    )


def _describe_positions(
    name: str, labels: Array, layout: Positions, own: ModuleOptions, options: Options
) -> dict[str, Any]:
    metric = get_metric(str(options.metric))
    if metric.tally is None:
        offered = ", ".join(other.option for other in METRICS.values() if other.tally and not other.is_binary)
        why = f"{name!r} has a label for each token or pixel, which {metric.option} cannot score"
        raise Invalid(Reason.BAD_SETTING, f"{why}: use {offered}, or your own `loss`")
    if metric.is_binary and layout.classes > 2:
        why = f"{metric.option} is for two classes, but the module has {layout.classes:,} for each token or pixel"
        raise Invalid(Reason.BAD_SETTING, f"{why}: use f1, and name the classes that count, as in `labels=[1]`")
    gaps = _describe_gaps(name, labels, layout.classes, own)
    if layout.logits == 1 and labels[0].squeeze().ndim > 1:
        for axis in (1, labels.ndim - 1):
            _refuse_one_hot(name, labels, axis=axis)
    _require_class_names(own.classes or (), layout.classes)
    positions: dict[str, Any] = {"logits": layout.logits, "axis": FIRST if layout.is_class_axis_first else LAST}
    if metric.needs_entity_tags:
        positions["tags"] = _list_entity_tags(own)
    keys = _choose_scoring(name, labels.ravel(), 2, own, options) if metric.is_binary else {}
    return {**keys, "metric": metric.name, "positions": positions, **gaps}


def _list_entity_tags(own: ModuleOptions) -> list[str]:
    """Return the class names. An ignored class, such as that of padding, is no entity."""
    tags = [OUTSIDE if number == own.ignore_index else tag for number, tag in enumerate(own.classes or ())]
    others = [tag for tag in tags if not is_entity_tag(tag)]
    if others or not tags:
        found = (
            f"{others[0]!r} is no such tag" if others else "neither the data's features nor `config.id2label` has any"
        )
        why = "entity-f1 needs the classes' IOB or IOBES tags, as in `classes=['O', 'B-PER', 'I-PER']`"
        raise Invalid(Reason.BAD_SETTING, f"{why}, but {found}")
    return tags


def _describe_gaps(name: str, labels: Array, classes: int, own: ModuleOptions) -> dict[str, Any]:
    """Return the evaluator's keys for missing labels, if there are any. Raises Invalid for other stray values."""
    gap, values = get_gap_value(own), np.unique(labels).astype(np.float64)
    known = values[values != gap]
    if known.tolist() == [0, 255] and classes == 2:
        advice = "If 255 is the foreground, divide the masks by 255"
    else:
        advice = f"Renumber the classes, or name the value that means no label with `ignore_index`, now {gap}"
    _require_classes(name, known, classes, advice)
    if len(known) == len(values):
        return {}
    if len(known) < 2:
        why = f"{name!r} has fewer than two classes, because {gap} means no label"
        raise Invalid(Reason.BAD_DATA, f"{why}. If it is a class, such as a mask's foreground, give it the number 1")
    return {"ignore": gap}


def _require_classes(name: str, values: Array, classes: int, advice: str) -> None:
    if len(strays := np.setdiff1d(values, np.arange(classes))):
        why = f"{name!r} has the value {strays[0]:g}, but the module's outputs are for the classes 0 to {classes - 1}"
        raise Invalid(Reason.BAD_DATA, f"{why}. {advice}")


def _require_class_names(names: Sequence[str], classes: int) -> None:
    if names and len(names) != classes:
        raise Invalid(Reason.BAD_SETTING, f"there are {len(names)} class names, but the module has {classes} classes")


def _refuse_one_hot(name: str, labels: Array, *, axis: int) -> None:
    if labels.shape[axis] > 1 and (labels.sum(axis=axis) == 1).all():
        raise Invalid(Reason.BAD_DATA, f"{name!r} is one-hot: pass the numbers of the classes, with `argmax({axis})`")


def explain_metric(goal: Goal, count: int) -> str:
    """Return how the metric reads a row's `count` labels, for the summary. A single one needs no words."""
    metric = goal.definition
    skipped = "" if goal.ignored is None else f"; {goal.ignored} means no label"
    if layout := goal.positions:
        axes = "classes × positions" if layout.is_class_axis_first else "positions × classes"
        outputs = "one logit for each" if layout.logits == 1 else f"logits as {axes}"
        subject = f"{count:,} tokens or pixels in each row, with {layout.classes:,} classes"
        label = f"{metric.label} (Dice) for class {goal.positive_class}" if metric.is_binary else metric.label
        return f"{label} of {subject}; the module returns {outputs}{skipped}"
    if count == 1 or metric.is_own_loss:
        return ""
    if goal.target_count == 1:
        pooled = f"{metric.label} of all {count:,} values of each row together, as in torch"
        return f"{pooled}; scikit-learn would average the columns' roots" if metric.takes_root else pooled
    if metric.joins_targets:
        return f"{metric.label} of {count:,} tags{skipped}"
    columns = f"{len(goal.labels):,} of the {count:,}" if goal.labels else f"each of the {count:,}"
    return f"{metric.label} of {columns} columns, averaged{skipped}"


def require_inheritable_metric(last: Goal, layout: Positions | None, after: int | None) -> None:
    """Raise Invalid if the last round scored each tag or position in a way that no `metric` stands for."""
    metric = last.definition
    if not last.has_tags or metric.statistic is None:
        return
    if metric.option in TAG_METRICS:
        old = EACH_COLUMN.format(metric.label)
    elif layout and metric.tally:
        old = f"the {metric.label} of each token or pixel on its own, and not of all together"
    else:
        return
    advice = f"pass `metric` (--metric), such as {metric.option!r} for its usual meaning"
    raise Invalid(Reason.BAD_SETTING, f"competition {after} scored {old}. A new one cannot, so {advice}")


def compare_with_last_round(
    goal: Goal, last: Goal, layout: Positions | None, own: ModuleOptions, options: Options
) -> list[str]:
    """Warn if the last round scored each tag with a metric whose name means something else for tags."""
    option = last.definition.option
    if last.target_count == 1 or option not in TAG_METRICS or options.metric != option:
        return []
    if layout and last.definition.statistic is None:  # a mask's mean accuracy is that of its pixels
        return []
    old = EACH_COLUMN.format(last.definition.label)
    return [f"{option} is now as in scikit-learn. In competition {own.after} it was {old}, so the scores differ."]
