"""Per-row losses, in arithmetic that gives the same bits on every machine.

`outputs` is rows × columns. For regression, `targets` has the same shape, and a row's loss is the mean over its
columns. For classification, `targets` holds one class number per row and the outputs are logits: one column per class,
or a single column for the second of two classes.
"""

from collections.abc import Callable
from typing import Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact import elementwise
from zarathustra.exact.sums import sum_columns

Columns = NDArray[np.float64]
Labels = NDArray[np.int64]
Loss = Callable[[Columns, Columns], Columns]  # of outputs and targets

EPSILON: Final = 2.0**-52  # the smallest denominator of a percentage error, as in scikit-learn


def compute_squared_errors(outputs: Columns, targets: Columns) -> Columns:
    return mean_columns(np.square(outputs - targets))


def compute_absolute_errors(outputs: Columns, targets: Columns) -> Columns:
    return mean_columns(np.abs(outputs - targets))


def compute_differences(outputs: Columns, targets: Columns) -> Columns:
    """Return by how much each row's only output exceeds its target. Unlike an error, this can be negative."""
    if outputs.shape[1] != 1:
        raise Invalid(Reason.BAD_SHAPE, "the metric mean needs one output for each row", output=outputs.shape)
    return outputs[:, 0] - targets[:, 0]


def compute_squared_log_errors(outputs: Columns, targets: Columns) -> Columns:
    """Return the squared errors of log(1 + value). A negative prediction counts as 0."""
    if (targets < 0).any():
        raise Invalid(Reason.BAD_SCORE, "the logarithmic error of a negative target is undefined")
    return compute_squared_errors(elementwise.log(1 + np.maximum(outputs, 0)), elementwise.log(1 + targets))


def compute_percentage_errors(outputs: Columns, targets: Columns) -> Columns:
    """Return |error| / |target|, as a fraction."""
    return mean_columns(np.abs(outputs - targets) / np.maximum(np.abs(targets), EPSILON))


def compute_symmetric_percentage_errors(outputs: Columns, targets: Columns) -> Columns:
    """Return 2 · |error| / (|prediction| + |target|), which is 0 if both are 0."""
    sizes = np.abs(outputs) + np.abs(targets)
    return mean_columns(2 * np.abs(outputs - targets) / np.where(sizes == 0, 1, sizes))


def compute_zero_one_losses(outputs: Columns, targets: Columns) -> Columns:
    logits, labels = to_logits_and_labels(outputs, targets)
    mistakes: Columns = (logits.argmax(axis=1) != labels).astype(np.float64)
    return mistakes


def compute_rank_losses(outputs: Columns, targets: Columns, *, top_k: int) -> Columns:
    """Return 1 − 1 / rank of the true class, or 1 if that is beyond `top_k`. Tied classes all get their last rank."""
    logits, labels = to_logits_and_labels(outputs, targets)
    ranks = (logits >= logits[np.arange(labels.size), labels, np.newaxis]).sum(axis=1)
    return np.where(ranks <= top_k, 1 - 1 / ranks, 1.0)


def compute_cross_entropies(
    outputs: Columns,
    targets: Columns,
    exp: Callable[[Columns], Columns] = elementwise.exp,
    log: Callable[[Columns], Columns] = elementwise.log,
) -> Columns:
    logits, labels = to_logits_and_labels(outputs, targets)
    shifted = logits - logits.max(axis=1, keepdims=True)
    totals = sum_columns(exp(shifted))[:, 0]
    losses: Columns = log(totals) - shifted[np.arange(labels.size), labels]
    return losses


def mean_columns(values: Columns) -> Columns:
    """Return the mean of each row."""
    means: Columns = sum_columns(values)[:, 0] / values.shape[1]
    return means


def to_logits_and_labels(outputs: Columns, targets: Columns) -> tuple[Columns, Labels]:
    """Return logits with one column per class, and labels that are indices of these columns."""
    logits = np.hstack([np.zeros_like(outputs), outputs]) if outputs.shape[1] == 1 else outputs
    labels = targets[:, 0].astype(np.int64)
    if not ((labels == targets[:, 0]) & (labels >= 0) & (labels < logits.shape[1])).all():
        raise Invalid(Reason.BAD_SCORE, "target is not a class of the output", classes=logits.shape[1])
    return logits, labels
