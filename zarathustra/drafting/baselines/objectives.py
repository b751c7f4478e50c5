"""Turns a metric's training objective into targets and row weights for a standard loss, and fits the best constant."""

from typing import Final, assert_never

import numpy as np

from zarathustra.drafting.baselines.problem import Problem
from zarathustra.formats.metrics import Metric, Objective, get_metric
from zarathustra.formats.metrics.losses import EPSILON
from zarathustra.formats.preprocessing import Array

MEDIAN_OBJECTIVES: Final = (Objective.ABSOLUTE_ERROR, Objective.RELATIVE_ERROR)
MIN_RELATIVE_TARGET: Final = 0.01  # of the mean size; SMAPE caps each row's loss, and allows a target of zero


def prepare_target(metric: Metric, target: Array, weights: Array | None) -> tuple[Array, Array | None]:
    """Return the values and the row weights (with mean 1) on which to fit a squared, absolute or log loss."""
    factors = None
    match objective := metric.objective:
        case Objective.SQUARED_LOG_ERROR:
            target = np.log1p(target.astype(np.float64))
        case Objective.RELATIVE_ERROR:
            sizes = np.abs(target.astype(np.float64))
            least = EPSILON if metric.needs_nonzero_target else MIN_RELATIVE_TARGET * sizes.mean() or 1
            factors = 1 / np.maximum(sizes, least)
        case Objective.BALANCED_LOG_LOSS:
            totals = np.bincount(target, weights)
            factors = 1 / np.where(totals > 0, totals, 1)[target]
        case (
            Objective.SQUARED_ERROR
            | Objective.ABSOLUTE_ERROR
            | Objective.LOG_LOSS
            | Objective.NEXT_TOKEN
            | Objective.OWN_LOSS
        ):
            pass
        case _:
            assert_never(objective)
    if factors is not None:
        weights = factors if weights is None else factors * weights
    return target, None if weights is None or not weights.any() else weights / weights.mean(dtype=np.float64)


def fit_constant(problem: Problem) -> Array:
    """Return the outputs of the best model that ignores its inputs."""
    metric = get_metric(problem.metric)
    if not problem.preprocessing.target.classes:
        columns = problem.targets.reshape(len(problem.targets), -1).T
        return np.array([fit_constant_value(metric, column, problem.weights) for column in columns])
    if metric.uses_top_class and problem.positive_class is not None:  # never predicting it would score an F1 of zero
        return np.asarray(np.eye(problem.outputs)[problem.positive_class])
    counts = np.bincount(*prepare_target(metric, problem.targets, problem.weights), problem.outputs)
    return np.asarray(np.log(counts.clip(0.5) / len(problem.targets)))


def fit_constant_value(metric: Metric, target: Array, weights: Array | None) -> float:
    """Return the number that predicts a numeric target best, by this metric."""
    values, weights = prepare_target(metric, target.astype(np.float64), weights)
    if metric.objective in MEDIAN_OBJECTIVES:
        return float(np.quantile(values, 0.5, weights=weights, method="inverted_cdf"))
    mean = np.average(values, weights=weights)
    return float(np.expm1(mean) if metric.objective is Objective.SQUARED_LOG_ERROR else mean)


def choose_loss(metric: str) -> str:
    """Return scikit-learn's name for the loss with which to fit a regression metric."""
    return "absolute_error" if get_metric(metric).objective in MEDIAN_OBJECTIVES else "squared_error"
