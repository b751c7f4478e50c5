"""Metrics for a label at each position of a row, such as each token or pixel.

Each row is reduced to a few totals, and a score is a function of their sums. The jackknife therefore leaves out whole
rows, and no step holds more than one batch of logits. `bincount` adds in a fixed order, so all machines agree.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.metrics.losses import Columns, Labels, compute_cross_entropies
from zarathustra.formats.metrics.statistics import select_present_classes

NO_LABEL: Final = -100  # as in torch and transformers
OUTSIDE: Final = "O"
BEGIN, INSIDE, END, SINGLE = PREFIXES = ("B", "I", "E", "S")


@dataclass(frozen=True)
class Positions:
    """The layout of a row's logits. One logit stands for two classes. `entity_tags` names the classes for entity F1."""

    logits: int  # of each position
    is_class_axis_first: bool
    entity_tags: tuple[str, ...] = ()

    @property
    def classes(self) -> int:
        return max(2, self.logits)

    def find_label_shape(self, output_shape: tuple[int, ...]) -> tuple[int, ...]:
        """Return the shape of a row's labels, in which torch's cross entropy, or the binary one, takes them."""
        if self.logits == 1:
            return output_shape
        axes = [axis for axis, size in enumerate(output_shape) if size > 1]
        class_axis = axes[0 if self.is_class_axis_first else -1] if axes else 0
        if output_shape[class_axis : class_axis + 1] != (self.logits,):
            return (-1,)
        return output_shape[:class_axis] + output_shape[class_axis + 1 :]

    def arrange(self, outputs: Columns) -> Columns:
        """Return rows × columns as rows × positions × logits. Raises Invalid(BAD_SHAPE) if they do not divide."""
        if outputs.shape[1] % self.logits:
            raise Invalid(Reason.BAD_SHAPE, f"each position needs {self.logits} logits", output=outputs.shape)
        if self.is_class_axis_first:
            return outputs.reshape(len(outputs), self.logits, -1).swapaxes(1, 2)
        return outputs.reshape(len(outputs), -1, self.logits)

    def predict_classes(self, outputs: Columns) -> Labels:
        """Return each position's top class, as rows × positions. The first class wins a tie."""
        classes = outputs > 0 if self.logits == 1 else self.arrange(outputs).argmax(axis=2)
        return classes.astype(np.int64)

    def to_classes(self, values: Columns) -> Labels:
        """Return labels or predicted classes as integers. Raises Invalid(BAD_SCORE) if one is no class."""
        if not ((values >= 0) & (values < self.classes) & (values == np.floor(values))).all():
            raise Invalid(Reason.BAD_SCORE, "a position's value is not a class of the output", classes=self.classes)
        return values.astype(np.int64)

    @cached_property
    def entity_types(self) -> Labels:
        """The number of each class's entity type, which `B-PER` shares with `I-PER`."""
        numbers: dict[str, int] = {}
        return np.array([numbers.setdefault(tag[2:], len(numbers)) for tag in self.entity_tags], np.int64)

    @cached_property
    def entity_prefixes(self) -> Labels:
        return np.array([ord(tag[0]) for tag in self.entity_tags], np.int64)


@dataclass(frozen=True, eq=False)
class LabelledPositions:
    """The positions of a batch that have a label, in order. `predicted` has their top classes, or else their logits."""

    layout: Positions
    row_count: int
    rows: Labels
    labels: Labels
    predicted: NDArray[Any]

    def sum_by_row(self, values: Columns | None = None) -> Columns:
        """Return each row's sum of one value for each position, or by default its number of positions."""
        return np.bincount(self.rows, values, self.row_count).astype(np.float64).reshape(-1, 1)

    def sum_by_class(self, classes: Labels, values: Columns | None = None) -> Columns:
        """Return those sums separately for each class, as rows × classes."""
        width = self.layout.classes
        sums = np.bincount(self.rows * width + classes, values, self.row_count * width)
        return sums.astype(np.float64).reshape(-1, width)


@dataclass(frozen=True)
class Tally:
    """A metric as the totals of each row, and the score of their sums. The first total depends only on the labels."""

    count: Callable[[LabelledPositions], list[Columns]]
    score: Callable[[Columns], float]  # of the sums, as totals × classes
    totals: int
    is_per_class: bool = False

    def count_columns(self, layout: Positions) -> int:
        return self.totals * layout.classes if self.is_per_class else self.totals

    def score_sums(self, sums: Columns, listed: Sequence[int] | None = None) -> float:
        """Return the score. Raises Invalid(BAD_SCORE) if it is undefined, which never depends on the model.

        If classes are `listed`, only those of them count that some position has.
        """
        totals = sums.reshape(self.totals, -1)
        if listed is not None:
            totals = totals[:, select_present_classes(totals[0], listed)]
        if not totals[0].any():
            raise Invalid(Reason.BAD_SCORE, "the metric is undefined, because too few rows have a label or an entity")
        return self.score(totals)


def is_entity_tag(name: object) -> bool:
    """Return whether a class name is a tag of the schemes IOB and IOBES, such as O, B-PER or I."""
    return isinstance(name, str) and (name == OUTSIDE or name.partition("-")[0] in PREFIXES)


def _count_hits(batch: LabelledPositions) -> list[Columns]:
    return [batch.sum_by_row(), batch.sum_by_row(batch.predicted == batch.labels)]


def _count_log_likelihood(batch: LabelledPositions) -> list[Columns]:
    losses = compute_cross_entropies(batch.predicted, batch.labels[:, None].astype(np.float64))
    return [batch.sum_by_row(), batch.sum_by_row(-losses)]


def _count_classes(batch: LabelledPositions) -> list[Columns]:
    actual, predicted = batch.labels, batch.predicted
    return [batch.sum_by_class(actual), batch.sum_by_class(predicted), batch.sum_by_class(actual, predicted == actual)]


def _count_entities(batch: LabelledPositions) -> list[Columns]:
    actual, predicted = _mark_entities(batch, batch.labels), _mark_entities(batch, batch.predicted)
    is_hit = (actual > 0) & (actual == predicted)
    return [batch.sum_by_row(marks.astype(np.float64)) for marks in (actual > 0, predicted > 0, is_hit)]


def _mark_entities(batch: LabelledPositions, classes: Labels) -> Labels:
    """Return a code of its end and type at each entity's start, and 0 elsewhere. As in seqeval, `I-` can start one."""
    prefixes, types = batch.layout.entity_prefixes[classes], batch.layout.entity_types[classes]
    is_open = (prefixes == ord(BEGIN)) | (prefixes == ord(INSIDE))
    may_continue = (prefixes == ord(INSIDE)) | (prefixes == ord(END))
    continues = np.zeros(len(classes) + 1, bool)  # whether a position belongs to the entity of the one before it
    continues[1:-1] = is_open[:-1] & may_continue[1:] & (np.diff(types) == 0) & (np.diff(batch.rows) == 0)
    is_in_entity = prefixes != ord(OUTSIDE)
    starts, ends = np.flatnonzero(is_in_entity & ~continues[:-1]), np.flatnonzero(is_in_entity & ~continues[1:])
    codes = np.zeros(len(classes), np.int64)
    codes[starts] = (ends + 1) * batch.layout.classes + types[starts]
    return codes


def _score_mean(totals: Columns) -> float:
    (count,), (total,) = totals.tolist()
    return float(total / count)


def _score_f1(totals: Columns) -> float:
    actual, predicted, hits = totals
    return _average_ratios(2 * hits, actual + predicted)


def _score_iou(totals: Columns) -> float:
    actual, predicted, hits = totals
    return _average_ratios(hits, actual + predicted - hits)


def _average_ratios(hits: Columns, sizes: Columns) -> float:
    """Return the mean over the classes that are present or predicted, as scikit-learn does."""
    ratios = hits[sizes > 0] / sizes[sizes > 0]
    return math.fsum(ratios.tolist()) / len(ratios)


ACCURACY: Final = Tally(_count_hits, _score_mean, 2)
LOG_LOSS: Final = Tally(_count_log_likelihood, _score_mean, 2)
MACRO_F1: Final = Tally(_count_classes, _score_f1, 3, is_per_class=True)
MEAN_IOU: Final = Tally(_count_classes, _score_iou, 3, is_per_class=True)
ENTITY_F1: Final = Tally(_count_entities, _score_f1, 3)
