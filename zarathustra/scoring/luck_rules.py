"""The rules of `evaluator/14`, which keep a competition from paying for lucky variations of its baseline.

Both models are first rescaled on the hidden rows, so that shifting or scaling the baseline gains nothing. On a split by
time, the gain that remains is certified, and must reach the competition's margin. Neighbouring rows err together there,
so no test of rows is valid.

Otherwise the step test asks whether the entry knows something that the baseline does not:

1. A small step from the baseline towards the entry must lower the loss, by more than the luckiest of all registered
   entries would. The entry's own noise costs a small step nothing, so this sees real gains that a comparison of the
   scores cannot prove.
2. The entry's own loss must be lower too, at a level of 5 %.

A t-test trusts the variance that it sees. So it would pass a bet that usually wins a little and rarely loses much, such
as turning 99 % into 100 % on thirty rows. The step's variance is therefore at least what the baseline itself expects.

One sample with a huge gain would fail both tests, because it swells the variance as much as the sum. So each test also
passes if it does with the largest steps and gains capped.

Sums have a fixed order and nothing comes from libm, so every machine decides alike.
"""

from dataclasses import dataclass
from math import floor, sqrt
from typing import Final, Self

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.statistics.step_test import compute_threshold, count_entries
from zarathustra.core.types import Micro
from zarathustra.exact import elementwise
from zarathustra.exact.sums import sum_columns, sum_in_order
from zarathustra.formats.evaluators.holdout import LuckRule
from zarathustra.formats.metrics.losses import to_logits_and_labels
from zarathustra.scoring.metrics import Columns

Vector = NDArray[np.float64]

MAX_FITTING_STEPS: Final = 16  # of the rescaling of logits
CONVERGED: Final = 1e-3  # the largest change of a log probability in the last step
PRIOR_ROWS: Final = 0.5  # added to each class, so that the bias of an absent one stays finite
# Log probabilities are clipped here, or a few confident rows would decide a fit and the size of a step.
MIN_LOG_PROBABILITY: Final = -30.0
SAMPLES_PER_CAPPED: Final = 20


@dataclass(frozen=True, eq=False)
class PredictedRows:
    """A model's outputs on the hidden rows, with each row's target and weight.

    Rows with the same number in `samples` can err together, so the tests count them as one sample.
    """

    targets: Vector
    weights: Vector
    samples: Vector
    outputs: Columns

    @classmethod
    def from_table(cls, table: Columns) -> Self:
        return cls(table[:, 0], table[:, 1], table[:, 2], table[:, 3:])

    def to_table(self) -> Columns:
        """Return the rows as a worker sends them."""
        return np.column_stack([self.targets, self.weights, self.samples, self.outputs])

    def average(self, values: Vector) -> float:
        return sum_in_order(self.weights * values) / sum_in_order(self.weights)


@dataclass(frozen=True, eq=False)
class _Fit:
    """A model's predictions, as numbers or log probabilities, with each row's loss and that loss's falling slopes."""

    outputs: Columns
    losses: Vector
    slopes: Columns


@dataclass(frozen=True)
class Comparison:
    """The two tests' statistics in standard errors, and the rescaled gain as a share of the baseline's loss."""

    rule: LuckRule
    step: float
    paired: float
    rescaled_share: float

    def certify(self, gain: Micro, *, baseline_score: Micro, registered: int) -> Micro:
        """Return the gain that operators certify for an entry whose score is `gain` above the baseline's."""
        if not self.rule.has_step_test:
            return Micro(min(gain, max(0, floor(-baseline_score * self.rescaled_share))))
        knows_more = self.step >= compute_threshold(count_entries(registered))
        is_better = self.paired >= compute_threshold(1)
        return gain if knows_more and is_better else Micro(min(gain, 0))


def compare_rows(rule: LuckRule, baseline: PredictedRows, entry: PredictedRows) -> Comparison:
    """Compare two models' outputs on the same rows."""
    old, new = _rescale(rule, baseline), _rescale(rule, entry)
    step = new.outputs - old.outputs
    if rule.has_classes:
        probabilities = elementwise.exp(old.outputs)
        centered = step - sum_columns(probabilities * step)
        expected = sum_columns(probabilities * np.square(centered))[:, 0]
    else:
        expected = baseline.average(old.losses) * np.square(step[:, 0])
    return Comparison(
        rule,
        step=_test_gain(baseline, sum_columns(old.slopes * step)[:, 0], expected),
        paired=_test_gain(baseline, old.losses - new.losses, np.zeros_like(expected)),
        rescaled_share=_compute_share(rule, baseline, old, new),
    )


def compute_rescaling_share(rule: LuckRule, rows: PredictedRows) -> float:
    """Return the share of a model's loss that rescaling removes."""
    return _compute_share(rule, rows, _fit_unchanged(rule, rows), _rescale(rule, rows))


def _test_gain(rows: PredictedRows, terms: Vector, expected: Vector) -> float:
    """Return the weighted sum of the rows' terms in standard errors, given each term's `expected` variance."""
    samples = np.unique(rows.samples, return_inverse=True)[1]
    totals = np.bincount(samples, rows.weights * terms).astype(np.float64)  # adds row by row
    variances = np.bincount(samples, np.square(rows.weights) * expected).astype(np.float64)
    # The expected variances follow from the outputs, so shortening a step cannot select lucky targets.
    capped_variances = np.minimum(variances, _find_cap(variances))
    shortened = totals * np.sqrt(np.divide(capped_variances, variances, out=np.ones_like(totals), where=variances > 0))
    capped = np.minimum(shortened, _find_cap(np.abs(shortened)))
    return max(_standardize(totals, variances), _standardize(capped, capped_variances))


def _find_cap(sizes: Vector) -> float:
    return float(np.sort(sizes)[-1 - len(sizes) // SAMPLES_PER_CAPPED])


def _standardize(totals: Vector, min_variances: Vector) -> float:
    variance = max(sum_in_order(np.square(totals)), sum_in_order(min_variances))
    return sum_in_order(totals) / sqrt(variance) if variance else 0.0


def _compute_share(rule: LuckRule, baseline: PredictedRows, old: _Fit, new: _Fit) -> float:
    """Return the difference of two fits' scores, as a share of the baseline's score as it is."""
    scores = [baseline.average(fit.losses) for fit in (_fit_unchanged(rule, baseline), old, new)]
    whole, before, after = scores if rule.has_classes else map(sqrt, scores)
    return (before - after) / whole if whole > 0 else 0.0


def _fit_unchanged(rule: LuckRule, rows: PredictedRows) -> _Fit:
    if rule.has_classes:
        return _fit_classes(rows, _list_log_probabilities(rows))
    return _fit_numbers(rows, rows.outputs[:, 0])


def _rescale(rule: LuckRule, rows: PredictedRows) -> _Fit:
    return _rescale_logits(rows) if rule.has_classes else _rescale_numbers(rows)


def _rescale_numbers(rows: PredictedRows) -> _Fit:
    """Fit the targets by least squares, with a scale that is not negative."""
    level = rows.average(rows.targets)
    centered = rows.outputs[:, 0] - rows.average(rows.outputs[:, 0])
    variance = rows.average(np.square(centered))
    scale = max(0.0, rows.average(centered * (rows.targets - level)) / variance) if variance else 0.0
    return _fit_numbers(rows, level + scale * centered)


def _fit_numbers(rows: PredictedRows, predictions: Vector) -> _Fit:
    errors = rows.targets - predictions
    return _Fit(predictions[:, None], np.square(errors), errors[:, None])


def _rescale_logits(rows: PredictedRows) -> _Fit:
    """Fit a temperature and a bias for each class, in turns."""
    logits = _list_log_probabilities(rows)
    for _ in range(MAX_FITTING_STEPS):
        shifted = _normalize(logits + _find_biases(rows, logits))
        last, logits = logits, _normalize(shifted + _find_scaling(rows, shifted))
        if np.abs(logits - last).max() < CONVERGED:
            break
    return _fit_classes(rows, logits)


def _find_biases(rows: PredictedRows, logits: Columns) -> Vector:
    """Return the biases with which the classes are predicted about as often as they occur."""
    shares = rows.weights * (len(logits) / sum_in_order(rows.weights))
    observed = np.bincount(rows.targets.astype(np.int64), shares, minlength=logits.shape[1])
    predicted = np.cumsum(shares[:, None] * elementwise.exp(logits), axis=0)[-1]
    return elementwise.log((observed + PRIOR_ROWS) / (predicted + PRIOR_ROWS))


def _find_scaling(rows: PredictedRows, logits: Columns) -> Columns:
    """Return one Newton step for the temperature, which at most halves or doubles the logits.

    Each class's logits are scaled around their mean in the uncertain rows, which leaves the biases nearly right.
    """
    probabilities = elementwise.exp(logits)
    doubts = rows.weights[:, None] * probabilities * (1 - probabilities)
    totals = np.cumsum(doubts, axis=0)[-1]
    centers = np.cumsum(doubts * _center_rows(logits), axis=0)[-1] / np.where(totals > 0, totals, 1)
    direction = logits - centers
    spread = direction - sum_columns(probabilities * direction)
    slope = rows.average(spread[np.arange(len(logits)), rows.targets.astype(np.int64)])
    curvature = rows.average(sum_columns(probabilities * np.square(spread))[:, 0])
    change = min(max(slope / curvature, -0.5), 1.0) if curvature else 0.0
    return np.asarray(change * direction)


def _center_rows(logits: Columns) -> Columns:
    return np.asarray(logits - sum_columns(logits) / logits.shape[1])


def _fit_classes(rows: PredictedRows, logits: Columns) -> _Fit:
    is_label = np.arange(logits.shape[1]) == rows.targets[:, None]
    return _Fit(logits, -logits[is_label], is_label - elementwise.exp(logits))


def _list_log_probabilities(rows: PredictedRows) -> Columns:
    return _normalize(to_logits_and_labels(rows.outputs, rows.targets[:, None])[0])


def _normalize(logits: Columns) -> Columns:
    shifted = logits - logits.max(axis=1, keepdims=True)
    normalized: Columns = shifted - elementwise.log(sum_columns(elementwise.exp(shifted)))
    return np.maximum(normalized, MIN_LOG_PROBABILITY)
