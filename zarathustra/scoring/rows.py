"""Computes a metric on all rows of a test set, and with blocks of them left out, with row weights and several targets.

Sums are correctly rounded or have a fixed order, so every machine computes the same scores.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact.sums import sum_in_order
from zarathustra.formats.evaluators.goals import Goal
from zarathustra.formats.metrics import Metric
from zarathustra.formats.metrics.statistics import Predictions, Statistic
from zarathustra.scoring.metrics import Columns, compute_variances, validate_shapes
from zarathustra.scoring.next_token import compute_sequence_losses

MAX_SUMMABLE_LOSS: Final = 1e300  # sums of larger losses could overflow


@dataclass(frozen=True)
class RowScorer:
    """A metric with its options. Its methods raise Invalid if the shapes do not fit or the metric is undefined.

    With a `target_count` above 1, each column of the outputs belongs to one column of the targets, as its value or as
    the logit of its second class. The score is then the mean of the columns' scores, unless the metric joins them.
    """

    metric: Metric
    unit: float = 1.0  # each loss is multiplied by this
    positive_class: int = 1
    target_count: int = 1

    @classmethod
    def of(cls, goal: Goal) -> "RowScorer":
        return cls(goal.definition, goal.unit, goal.positive_class, goal.target_count)

    def measure(self, outputs: Columns, targets: Columns) -> Columns:
        """Return what `score` needs of some rows: their losses, or their outputs if the metric has no losses."""
        if self.metric.is_language_model:
            return self.unit * compute_sequence_losses(outputs, targets, clips=False)
        if self.target_count == 1:
            validate_shapes(self.metric.name, outputs, targets)
        elif not outputs.shape == targets.shape == (len(targets), self.target_count):
            why = f"target and output need {self.target_count} columns"
            raise Invalid(Reason.BAD_SHAPE, why, target=targets.shape, output=outputs.shape)
        if self.metric.loss is None:
            return outputs
        cells = len(targets) * self.target_count
        with np.errstate(over="ignore"):
            losses = self.metric.loss(outputs.reshape(cells, -1), targets.reshape(cells, -1))
            return (losses if self.metric.divides_by_variance else self.unit * losses).reshape(len(targets), -1)

    def score(
        self, measured: Columns, targets: Columns, weights: Columns | None, blocks: Sequence[slice] = ()
    ) -> list[Fraction] | None:
        """Return the score on all rows, followed by the score without each block, or None if a loss is too large.

        `blocks` must be empty, or cover every row exactly once. `targets` is read only if the metric compares rows.
        """
        if weights is not None:
            _validate_weights(weights, blocks)
        measured, by_target = measured.reshape(len(measured), -1), []
        statistic = self.metric.statistic
        if self.metric.joins_targets and statistic is not None:
            return self._score_outputs(statistic, _Rows(measured, targets, weights, blocks))
        if self.metric.joins_targets:
            return self._score_losses(_Rows(measured.max(axis=1, keepdims=True), targets, weights, blocks))
        for column in range(self.target_count):
            columns = slice(None) if self.target_count == 1 else slice(column, column + 1)
            rows = _Rows(measured[:, columns], targets[:, columns], weights, blocks)
            scores = self._score_losses(rows) if statistic is None else self._score_outputs(statistic, rows)
            if scores is None:
                return None
            by_target.append(scores)
        return [sum(scores, Fraction(0)) / self.target_count for scores in zip(*by_target, strict=True)]

    def _score_outputs(self, statistic: Statistic, rows: "_Rows") -> list[Fraction]:
        kept = (rows.omit(block) for block in rows.omitted)
        predictions = (Predictions.of(one.measured, one.targets, one.weights, self.positive_class) for one in kept)
        return [Fraction(statistic(one)) for one in predictions]

    def _score_losses(self, rows: "_Rows") -> list[Fraction] | None:
        weights = np.ones(len(rows.measured)) if rows.weights is None else rows.weights
        with np.errstate(over="ignore", invalid="ignore"):
            losses = rows.measured[:, 0] * weights
        if not (np.abs(losses) <= MAX_SUMMABLE_LOSS).all():
            return None
        means = [loss / weight for loss, weight in zip(rows.add_up(losses), rows.add_up(weights), strict=True)]
        if self.metric.divides_by_variance:
            variances = (rows.omit(block).compute_variance() for block in rows.omitted)
            means = [mean / variance for mean, variance in zip(means, variances, strict=True)]
        return [self.metric.score_mean_loss(mean) for mean in means]


@dataclass(frozen=True, eq=False)
class _Rows:
    """The losses or outputs of one target on all rows, and the blocks of rows to leave out in turn."""

    measured: Columns
    targets: Columns
    weights: Columns | None
    blocks: Sequence[slice] = ()

    @property
    def omitted(self) -> list[slice]:
        return [slice(0, 0), *self.blocks]

    def omit(self, block: slice) -> "_Rows":
        weights = None if self.weights is None else np.delete(self.weights, block)
        return _Rows(np.delete(self.measured, block, axis=0), np.delete(self.targets, block, axis=0), weights)

    def add_up(self, values: Columns) -> list[Fraction]:
        """Return the sum of all values, followed by their sum without each block."""
        parts = [Fraction(math.fsum(values[block].tolist())) for block in self.blocks or [slice(None)]]
        total = sum(parts, Fraction(0))
        return [total, *(total - part for part in parts[: len(self.blocks)])]

    def compute_variance(self) -> Fraction:
        """Return the targets' variance, which is the MSE of predicting each column's mean."""
        if self.weights is None:
            return compute_variances(self.targets, 1)[0]
        targets, weights = self.targets[self.weights > 0], self.weights[self.weights > 0]
        shares = weights / sum_in_order(weights)
        with np.errstate(over="ignore"):
            squares = (np.square(column - sum_in_order(shares * column)) for column in targets.T)
            variance = sum_in_order(np.array([sum_in_order(shares * one) for one in squares])) / targets.shape[1]
        if (targets == targets[0]).all() or not 0 < variance < math.inf:
            raise Invalid(Reason.BAD_SCORE, "r2 of a constant or unbounded target is undefined")
        return Fraction(variance)


def _validate_weights(weights: Columns, blocks: Sequence[slice]) -> None:
    if not (np.isfinite(weights) & (weights >= 0)).all():
        raise Invalid(Reason.BAD_SCORE, "a weight is negative or not finite")
    counted = np.count_nonzero(weights)
    if counted == max((np.count_nonzero(weights[block]) for block in blocks), default=0):
        raise Invalid(Reason.BAD_SCORE, "too few rows have a weight above 0")
