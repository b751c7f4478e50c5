"""Tests that every metric equals scikit-learn's, also with row weights and several targets."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np
import pytest
from scipy import special, stats
from sklearn import metrics as sklearn

from tests.kit.scoring.metric_rows import ROWS, TABLE_METRICS, MetricRows, build_metric_rows
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import mean_score
from zarathustra.formats.evaluators.holdout import BLOCKS, split_blocks
from zarathustra.formats.metrics import METRICS
from zarathustra.scoring.rows import RowScorer


def compute_smape(y: Any, predicted: Any, sample_weight: Any) -> float:
    """scikit-learn has no SMAPE; this is the definition of the M4 competition."""
    errors = (2 * np.abs(y - predicted) / (np.abs(y) + np.abs(predicted))).mean(axis=1)
    return float(np.average(errors, weights=sample_weight))


def correlate(function: Callable[..., Any], y: Any, predicted: Any, sample_weight: Any) -> float:
    """SciPy has no weights, so rows are repeated. It has no value for a constant either."""
    repeats = 1 if sample_weight is None else np.rint(sample_weight / 0.7).astype(int)
    pairs = zip(y.repeat(repeats, axis=0).T, predicted.repeat(repeats, axis=0).T, strict=True)
    return float(np.mean([function(*pair).statistic if np.ptp(pair[1]) else 0 for pair in pairs]))


def compute_map_at_3(y: Any, scores: Any, sample_weight: Any) -> float:
    ranks = stats.rankdata(-scores, "max", axis=1)[np.arange(len(y)), y]
    return float(np.average((ranks <= 3) / ranks, weights=sample_weight))


ORACLES: dict[str, Callable[..., float]] = {
    "r2": sklearn.r2_score,
    "mse": sklearn.mean_squared_error,
    "rmse": sklearn.root_mean_squared_error,
    "mae": sklearn.mean_absolute_error,
    "rmsle": sklearn.root_mean_squared_log_error,
    "mape": sklearn.mean_absolute_percentage_error,
    "smape": compute_smape,
    "accuracy": sklearn.accuracy_score,
    "subset_accuracy": sklearn.accuracy_score,
    "balanced_accuracy": sklearn.balanced_accuracy_score,
    "f1": partial(sklearn.f1_score, average="macro"),
    "binary_f1": sklearn.f1_score,
    "quadratic_kappa": partial(sklearn.cohen_kappa_score, weights="quadratic"),
    "auroc": sklearn.roc_auc_score,
    "average_precision": sklearn.average_precision_score,
    "cross_entropy": sklearn.log_loss,
    "micro_f1": partial(sklearn.f1_score, average="micro"),
    "matthews": sklearn.matthews_corrcoef,
    "pearson": partial(correlate, stats.pearsonr),
    "spearman": partial(correlate, stats.spearmanr),
    "map@3": compute_map_at_3,
}


def compute_expected(rows: MetricRows, kept: Any = slice(None)) -> float:
    """Return scikit-learn's value of the metric, as a score."""
    metric, weights = rows.metric, None if rows.weights is None else rows.weights[kept]
    oracle, sign = partial(ORACLES[metric.name], sample_weight=weights), 1 if metric.is_higher_better else -1
    outputs, targets = rows.outputs[kept], rows.targets[kept]
    if metric.is_regression:
        return sign * oracle(targets, outputs)
    if metric.joins_targets and targets.shape[1] > 1:
        return oracle(targets, outputs > 0)
    if metric.needs_positive_class:
        oracle = partial(oracle, pos_label=rows.positive_class)
    values = []
    for labels, logits in zip(targets.T.astype(int), np.split(outputs, targets.shape[1], axis=1), strict=True):
        probabilities = special.softmax(np.hstack([0 * logits, logits]) if logits.shape[1] == 1 else logits, axis=1)
        scores = probabilities[:, rows.positive_class] if metric.is_binary else probabilities
        values.append(oracle(labels, probabilities.argmax(axis=1) if metric.uses_top_class else scores))
    return sign * float(np.mean(values))


def compute_score(rows: MetricRows) -> float:
    scorer = RowScorer(rows.metric, positive_class=rows.positive_class, target_count=rows.targets.shape[1])
    (score,) = scorer.score(scorer.measure(rows.outputs, rows.targets), rows.targets, rows.weights) or []
    return float(score)


@pytest.mark.parametrize("metric", TABLE_METRICS)
def test_score_equals_the_value_of_scikit_learn(metric: str) -> None:
    for seed in range(8):
        rows = build_metric_rows(metric, seed, has_weights=bool(seed & 2), target_count=3 if seed & 4 else 1)
        assert compute_score(rows) == pytest.approx(compute_expected(rows), abs=1e-11), seed
        assert mean_score(rows.compute_pseudo_values()) == pytest.approx(1e6 * compute_expected(rows), abs=0.51), seed


@pytest.mark.parametrize("metric", ["r2", "rmsle", "average_precision"])
def test_weighted_pseudo_values_leave_out_each_block_with_its_weights(metric: str) -> None:
    rows = build_metric_rows(metric, 1, has_weights=True, target_count=2)
    without = np.array([compute_expected(rows, np.delete(np.arange(ROWS), block)) for block in split_blocks(ROWS)])
    expected = compute_expected(rows) + (BLOCKS - 1) * (without.mean() - without)
    assert rows.compute_pseudo_values() == pytest.approx(1e6 * expected, abs=2)


@pytest.mark.parametrize("metric", TABLE_METRICS)
def test_constant_model_has_a_score(metric: str) -> None:
    rows = build_metric_rows(metric, 3, has_weights=True)
    constant = replace(rows, outputs=0 * rows.outputs)
    assert compute_score(constant) == pytest.approx(compute_expected(constant), abs=1e-11)


@pytest.mark.parametrize("metric", ["pearson", "spearman"])
def test_correlation_handles_ties_extreme_scales_and_constants(metric: str) -> None:
    rows = build_metric_rows(metric, 0, has_weights=True)
    rows = replace(rows, outputs=rows.outputs.round(), targets=rows.targets.round())
    for outputs in (1e300 * rows.outputs, 1e-300 * rows.outputs, rows.outputs + 1e15):
        assert compute_score(replace(rows, outputs=outputs)) == pytest.approx(compute_expected(rows), abs=1e-11)
    assert compute_score(replace(rows, outputs=0.1 + (rows.weights[:, None] == 0))) == 0


def test_negative_prediction_counts_as_zero_in_rmsle_and_two_zeros_are_no_error_in_smape() -> None:
    targets = np.array([[0.0], [3.0]])
    for metric, outputs in (("rmsle", [[-5.0], [3.0]]), ("smape", [[0.0], [3.0]])):
        assert compute_score(MetricRows(METRICS[metric], np.array(outputs), targets, None, 1)) == 0


@pytest.mark.parametrize(
    ("metric", "change", "message"),
    [
        ("mae", lambda rows: {"weights": -rows.weights}, "negative"),
        ("mae", lambda rows: {"weights": rows.weights * (np.arange(ROWS) < 9)}, "too few rows have a weight"),
        ("r2", lambda rows: {"targets": 0.1 + (rows.weights[:, None] == 0)}, "constant"),
        ("spearman", lambda rows: {"targets": 0.1 + (rows.weights[:, None] == 0)}, "constant"),
        ("rmsle", lambda rows: {"targets": -rows.targets}, "negative target"),
        ("auroc", lambda rows: {"weights": rows.targets[:, 0]}, "one class"),
        ("quadratic_kappa", lambda rows: {"targets": 0 * rows.targets}, "one class"),
        ("binary_f1", lambda rows: {"outputs": np.tile(rows.outputs, 3)}, "two classes"),
        ("mae", lambda rows: {"targets": np.tile(rows.targets, 2)}, "need 2 columns"),
    ],
)
def test_undefined_score_is_rejected_with_its_cause(metric: str, change: Any, message: str) -> None:
    rows = build_metric_rows(metric, 1, has_weights=True)
    with pytest.raises(Invalid, match=message):
        replace(rows, **change(rows)).compute_pseudo_values()
