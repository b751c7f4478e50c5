"""Keeps a few isolated extreme targets, such as a price with an extra digit, away from the baseline.

Under a squared error, one such row distorts the fit and decides the validation, so an entrant would win by deleting it.
If the value is real, little is lost: so few rows teach a model nothing that holds for others.
"""

from dataclasses import replace
from typing import Final

import numpy as np

from zarathustra.datasets.features import format_count
from zarathustra.drafting.baselines.problem import Problem
from zarathustra.formats.metrics import Objective, get_metric
from zarathustra.formats.preprocessing import Array

MAX_EXTREMES: Final = 3  # for each target; more are a heavy tail
MIN_GAP: Final = 1.5  # times as far from the median as any other value
MIN_DEVIATIONS: Final = 8  # standard deviations of the other values
MIN_ROWS: Final = 100


def find_extreme_values(values: Array) -> Array:
    """Return a mask of the few values that lie far beyond all others."""
    distances = np.abs(values.astype(np.float64) - np.median(values))
    order = np.argsort(-distances)
    for count in range(MAX_EXTREMES, 0, -1):
        nearest, deviation = distances[order[count - 1]], values[order[count:]].std(dtype=np.float64)
        if nearest > MIN_GAP * distances[order[count]] and nearest > MIN_DEVIATIONS * deviation > 0:
            return np.asarray(distances >= nearest)
    return np.zeros(len(values), bool)


def leave_out_extreme_targets(problem: Problem, notes: dict[str, str]) -> Problem:
    """Return the problem without the rows that have an extreme target, and add a note that names the values."""
    target, columns = problem.preprocessing.target, problem.targets.reshape(len(problem.targets), -1)
    if target.classes or get_metric(problem.metric).objective is not Objective.SQUARED_ERROR or len(columns) < MIN_ROWS:
        return problem
    is_extreme = np.column_stack([find_extreme_values(column) for column in columns.T])
    is_kept: Array = np.count_nonzero(is_extreme, axis=1) == 0
    numbers = np.cumsum(is_kept) - 1
    folds = [(numbers[fit[is_kept[fit]]], numbers[held[is_kept[held]]]) for fit, held in problem.folds]
    if is_kept.all() or not all(len(rows) for fold in folds for rows in fold):
        return problem
    values = ", ".join(f"{value:.6g}" for value in columns[is_extreme] * target.scale + target.mean)
    rows = format_count(int(np.count_nonzero(~is_kept)), "public row")
    notes["extreme targets"] = f"the baseline ignores {rows} far from all others. Check for typos: {values}"
    weights = None if problem.weights is None else problem.weights[is_kept]
    inputs, targets = problem.inputs[is_kept], problem.targets[is_kept]
    return replace(problem, inputs=inputs, targets=targets, folds=folds, weights=weights)
