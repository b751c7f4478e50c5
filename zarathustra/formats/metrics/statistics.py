"""Classification metrics that are computed over all rows at once, because they are no mean of losses.

Every sum has a fixed order (`bincount` and `cumsum` add row by row), so all machines get the same bits. A metric is
undefined only because of its labels and weights, never because of a model's outputs.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact.sums import sum_in_order
from zarathustra.formats.metrics.losses import Columns, Labels, to_logits_and_labels


@dataclass(frozen=True, eq=False)
class Predictions:
    """A model's outputs and their targets, as rows × columns, with each row's weight.

    A classifier's `logits` and `labels` raise Invalid(BAD_SCORE) if a target is not one of its classes. `listed` has
    the classes or tags that count, if the evaluator names them.
    """

    outputs: Columns
    targets: Columns
    weights: Columns
    positive_class: int
    listed: Sequence[int] | None = None

    @classmethod
    def of(
        cls,
        outputs: Columns,
        targets: Columns,
        weights: Columns | None = None,
        positive_class: int = 1,
        listed: Sequence[int] | None = None,
    ) -> "Predictions":
        return cls(outputs, targets, np.ones(len(targets)) if weights is None else weights, positive_class, listed)

    @property
    def logits(self) -> Columns:
        return self._logits_and_labels[0]

    @property
    def labels(self) -> Labels:
        return self._logits_and_labels[1]

    @cached_property
    def _logits_and_labels(self) -> tuple[Columns, Labels]:
        return to_logits_and_labels(self.outputs, self.targets)

    def count_classes(self) -> tuple[Columns, Columns, Columns]:
        """Return, for each class, the weight of the rows that have it, that are predicted to, and that are both."""
        predicted, classes = self.logits.argmax(axis=1), self.logits.shape[1]
        return (
            _add_by_index(self.labels, self.weights, classes),
            _add_by_index(predicted, self.weights, classes),
            _add_by_index(self.labels, self.weights * (predicted == self.labels), classes),
        )

    def count_by_rank(self) -> tuple[Columns, Columns]:
        """Return the weights of the positive and the negative rows at each distinct score, from the lowest score up."""
        self.require_two_classes()
        scores = self.logits[:, self.positive_class] - self.logits[:, 1 - self.positive_class]
        distinct, ranks = np.unique(scores, return_inverse=True)
        is_positive = self.labels == self.positive_class
        return (
            _add_by_index(ranks, self.weights * is_positive, len(distinct)),
            _add_by_index(ranks, self.weights * ~is_positive, len(distinct)),
        )

    def require_two_classes(self) -> None:
        """Raise Invalid unless the model has two classes, and both occur."""
        if self.logits.shape[1] != 2:
            raise Invalid(Reason.BAD_SHAPE, "the metric is for two classes", classes=self.logits.shape[1])
        self.require_several_classes()

    def require_several_classes(self) -> None:
        """Raise Invalid(BAD_SCORE) unless at least two classes occur."""
        if np.count_nonzero(_add_by_index(self.labels, self.weights, 0)) < 2:
            raise Invalid(Reason.BAD_SCORE, "the metric is undefined for one class")


Statistic = Callable[[Predictions], float]


def select_present_classes(actual: Columns, listed: Sequence[int]) -> Labels:
    """Return the listed classes that occur, given each class's weight. Raises Invalid(BAD_SCORE) if none does."""
    classes = np.array(listed, np.int64)
    present = classes[actual[classes] > 0]
    if not len(present):
        raise Invalid(Reason.BAD_SCORE, "the metric is undefined, because too few rows have a class that counts")
    return present


def compute_macro_f1(rows: Predictions) -> float:
    """Return the mean F1 score of the listed classes that are present, or else of all that are predicted or present."""
    actual, predicted, hits = rows.count_classes()
    sizes = actual + predicted
    counted = sizes > 0 if rows.listed is None else select_present_classes(actual, rows.listed)
    return _mean(2 * hits[counted] / sizes[counted])


def compute_micro_f1(rows: Predictions) -> float:
    """Return the F1 score of all tags' cells together, or of the listed ones. Of all classes, it is the accuracy."""
    if rows.targets.shape[1] == 1:
        return _compute_micro_f1_of_classes(rows)
    tags = slice(None) if rows.listed is None else list(rows.listed)
    outputs, targets = rows.outputs[:, tags], rows.targets[:, tags]
    weights = rows.weights.repeat(targets.shape[1])
    return compute_binary_f1(Predictions.of(outputs.reshape(-1, 1), targets.reshape(-1, 1), weights))


def _compute_micro_f1_of_classes(rows: Predictions) -> float:
    actual, predicted, hits = rows.count_classes()
    if rows.listed is None:
        return sum_in_order(hits) / sum_in_order(actual)
    select_present_classes(actual, rows.listed)  # without any, the outputs would decide whether there is a score
    counted = list(rows.listed)
    return 2 * sum_in_order(hits[counted]) / sum_in_order(actual[counted] + predicted[counted])


def compute_binary_f1(rows: Predictions) -> float:
    """Return the F1 score of the positive class."""
    rows.require_two_classes()
    return compute_tag_f1(rows)


def compute_tag_f1(rows: Predictions) -> float:
    """Return the same score even for one class. It is 0 if the positive class is neither present nor predicted."""
    actual, predicted, hits = (float(counts[rows.positive_class]) for counts in rows.count_classes())
    return 2 * hits / (actual + predicted) if hits else 0.0


def compute_balanced_accuracy(rows: Predictions) -> float:
    """Return the mean recall of all classes that are present."""
    actual, _, hits = rows.count_classes()
    return _mean(hits[actual > 0] / actual[actual > 0])


def compute_quadratic_kappa(rows: Predictions) -> float:
    """Return Cohen's kappa, in which a mistake costs the squared difference of the class numbers."""
    rows.require_several_classes()
    observed = sum_in_order(rows.weights * np.square(rows.logits.argmax(axis=1) - rows.labels))
    actual, predicted, _ = rows.count_classes()
    (mean, variance), (predicted_mean, predicted_variance) = _compute_moments(actual), _compute_moments(predicted)
    by_chance = variance + predicted_variance + (mean - predicted_mean) * (mean - predicted_mean)
    return 1 - observed / sum_in_order(actual) / by_chance


def compute_auroc(rows: Predictions) -> float:
    """Return the probability that a positive row ranks above a negative one, with ties counting half."""
    positives, negatives = rows.count_by_rank()
    twice_below = 2 * np.cumsum(negatives) - negatives
    return sum_in_order(positives * twice_below) / (2 * sum_in_order(positives) * sum_in_order(negatives))


def compute_average_precision(rows: Predictions) -> float:
    """Return the precision at each threshold, weighted by the recall that it adds, without interpolation."""
    positives, negatives = (counts[::-1] for counts in rows.count_by_rank())
    adds_recall = positives > 0
    precisions = np.cumsum(positives)[adds_recall] / np.cumsum(positives + negatives)[adds_recall]
    return sum_in_order(positives[adds_recall] * precisions) / sum_in_order(positives)


def _compute_moments(counts: Columns) -> tuple[float, float]:
    """Return the mean and the variance of the class number, given each class's weight."""
    numbers, shares = np.arange(len(counts)), counts / sum_in_order(counts)
    mean = sum_in_order(shares * numbers)
    return mean, sum_in_order(shares * np.square(numbers - mean))


def _add_by_index(indices: Labels, weights: Columns, length: int) -> Columns:
    return np.bincount(indices, weights, length).astype(np.float64, copy=False)


def _mean(values: Columns) -> float:
    return math.fsum(values.tolist()) / len(values)
