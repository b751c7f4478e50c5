"""Weighted correlation coefficients, from sums in a fixed order and operations that IEEE 754 rounds exactly."""

from math import frexp, sqrt

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact.sums import sum_in_order
from zarathustra.formats.metrics.losses import Columns
from zarathustra.formats.metrics.statistics import Predictions


def compute_pearson(rows: Predictions) -> float:
    """Return Pearson's correlation of predictions and targets. That of a constant prediction is 0."""
    return _correlate(*_select_counted_rows(rows))


def compute_spearman(rows: Predictions) -> float:
    """Return the correlation of the ranks. Equal values share their mean rank."""
    outputs, targets, weights = _select_counted_rows(rows)
    return _correlate(_rank(outputs, weights), _rank(targets, weights), weights)


def compute_matthews(rows: Predictions) -> float:
    """Return Matthews' correlation, for any number of classes. It is 0 if only one is predicted or present."""
    actual, predicted, hits = rows.count_classes()
    accuracy = sum_in_order(hits) / sum_in_order(actual)
    actual, predicted = actual / sum_in_order(actual), predicted / sum_in_order(predicted)
    variances = (sum_in_order(shares * (1 - shares)) for shares in (actual, predicted))
    return _normalize(accuracy - sum_in_order(actual * predicted), *variances)


def _select_counted_rows(rows: Predictions) -> tuple[Columns, Columns, Columns]:
    if rows.targets.shape[1] != 1:
        raise Invalid(Reason.BAD_SHAPE, "a correlation compares one column at a time: set `targets`")
    counts = rows.weights > 0
    return rows.outputs[counts, 0], rows.targets[counts, 0], rows.weights[counts]


def _rank(values: Columns, weights: Columns) -> Columns:
    positions = np.unique(values, return_inverse=True)[1]
    sizes = np.bincount(positions, weights)
    return np.asarray((np.cumsum(sizes) - sizes / 2)[positions], np.float64)


def _correlate(outputs: Columns, targets: Columns, weights: Columns) -> float:
    if (targets == targets[0]).all():
        raise Invalid(Reason.BAD_SCORE, "the correlation with a constant target is undefined")
    shares = weights / sum_in_order(weights)
    x, y = _center(outputs, shares), _center(targets, shares)
    return _normalize(sum_in_order(shares * x * y), sum_in_order(shares * x * x), sum_in_order(shares * y * y))


def _center(values: Columns, shares: Columns) -> Columns:
    scaled = np.ldexp(values, -frexp(np.abs(values).max())[1])  # so that no square overflows
    shifted: Columns = scaled - scaled[0]  # so that a constant becomes exactly zero
    return shifted - sum_in_order(shares * shifted)


def _normalize(covariance: float, variance: float, other_variance: float) -> float:
    scale = sqrt(variance) * sqrt(other_variance)
    return max(-1.0, min(1.0, covariance / scale)) if scale > 0 else 0.0
