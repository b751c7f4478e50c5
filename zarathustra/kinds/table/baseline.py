"""The scikit-learn baseline candidates for a tabular competition that accepts any architecture."""

import warnings
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from math import ceil
from typing import Any, Final

import numpy as np
from sklearn.compose import ColumnTransformer, TransformedTargetRegressor
from sklearn.frozen import FrozenEstimator
from sklearn.multioutput import MultiOutputRegressor
from sklearn.pipeline import make_pipeline
from threadpoolctl import threadpool_limits

from zarathustra.converters import import_model
from zarathustra.converters.graph.arithmetic import to_value
from zarathustra.converters.graph.builder import declare_input, write_model
from zarathustra.datasets.features import Rows
from zarathustra.drafting.baselines.network_training import THREADS, predict_outputs
from zarathustra.drafting.baselines.objectives import fit_constant, prepare_target
from zarathustra.drafting.baselines.problem import LARGE_TABLE, Problem
from zarathustra.drafting.baselines.validation import BOOSTED, CONSTANT, LINEAR, UNTUNED
from zarathustra.formats.metrics import Objective, get_metric
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import Array, RawColumn, RawPreprocessing
from zarathustra.kinds.table.calendar_columns import list_calendar_steps
from zarathustra.kinds.table.sklearn_models import find_best_round, fit_boosted_trees, fit_linear_pipeline
from zarathustra.system.threads import count_cores, run_in_background

# These limits keep `project init` to seconds for most tables, and to about two minutes for a million rows. A cell is
# one column of one row, for one tree of a boosting round.
VALIDATION_CELLS: Final = 4_000_000  # a larger table is compared on a sample
SMALL_WORK: Final = 1_000_000_000  # cells × rounds, for the first LARGE_TABLE rows
TOTAL_WORK: Final = 4_000_000_000  # for all rows
ROUNDS: Final = (30, 300)  # minimum and maximum number of boosting rounds
MAX_TREES: Final = 6_000  # each class has its own, so many classes get fewer rounds
MANY_CLASSES: Final = MAX_TREES // ROUNDS[1]
UNTUNED_ROUNDS: Final = 100
LAST_ROUNDS: Final = 0.95  # a best round beyond this share of all rounds suggests that more would help
SMALL_TREES: Final = {"max_leaf_nodes": 16, "min_samples_leaf": 10, "max_features": 0.5}  # these rarely overfit
LARGE_TREES: Final = {"max_leaf_nodes": 63, "min_samples_leaf": 20, "max_features": 0.7}


class TableCandidates:
    """Fits a linear model and boosted trees with calendar columns, one model for each target.

    The number of boosting rounds is chosen on the first fold.
    """

    remark = ""
    # Untuned boosting makes similar errors to a contributor's trees, so it shows how small a provable gain can be.
    names: Sequence[str] = (CONSTANT, LINEAR, UNTUNED, BOOSTED)
    eligible: Sequence[str] = (BOOSTED, UNTUNED, LINEAR, CONSTANT)  # the first of equally good models wins

    def __init__(self, problem: Problem, table: RawPreprocessing) -> None:
        self._problem, self._table, self._metric = problem, table, get_metric(problem.metric)
        self._targets = problem.targets.reshape(len(problem.targets), -1).T
        self._calendar, width = None, problem.inputs.shape[1]
        if steps := list_calendar_steps(table, is_one_hot=False):
            self._calendar = ColumnTransformer([("columns", "passthrough", list(range(width))), *steps])
            width = self._calendar.fit_transform(problem.inputs[:1]).shape[1]
        added = (RawColumn("calendar"),) * (width - len(table.columns))
        self._wide_table = replace(table, columns=table.columns + added)
        rows, cells = len(problem.targets), width * (1 if len(table.target.classes) == 2 else problem.outputs)
        self.max_validation_rows = max(LARGE_TABLE, VALIDATION_CELLS // cells)
        affordable = min(SMALL_WORK // (min(rows, LARGE_TABLE) * cells), TOTAL_WORK // (rows * cells))
        if (classes := len(table.target.classes)) > MANY_CLASSES:
            affordable, self.names = min(affordable, MAX_TREES // classes), (CONSTANT, LINEAR, BOOSTED)
        self._max_rounds = int(np.clip(affordable, *ROUNDS))
        self._rounds: list[int] = []  # for each target, once they are tuned
        self._needs_most_rounds = False
        self._final_trees: list[Any] = []  # for each target, on all rows and with all rounds, if trained ahead

    def predict(self, name: str, training: Rows, validation: Rows) -> Array:
        """Fit a candidate on the training rows, and return its outputs on the validation rows."""
        if name == BOOSTED and not self._rounds:
            with self._train_ahead() if self._needs_most_rounds else nullcontext():
                model = self._tune(training, validation)
        elif name == UNTUNED and self._can_train_ahead():
            model = self._fit_untuned(training, validation)
        else:
            model = self._fit(name, training)
        return predict_outputs(model, self._problem.inputs[validation], self._problem.outputs)

    def build_baseline(self, name: str, rows: Rows) -> bytes:
        """Fit a candidate on these rows, and return its model file. Raises Invalid if it cannot be converted."""
        architecture = parse_open_architecture(self._problem.architecture)
        if name == CONSTANT:
            constant = to_value(fit_constant(self._problem), declare_input(architecture.inputs[0]))
            return write_model({architecture.outputs[0]: constant})
        model = self._fit(name, rows)
        with warnings.catch_warnings(action="ignore", category=UserWarning):  # their advice is for a model's author
            inputs = self._problem.inputs
            return import_model(model, architecture, rows=inputs, preprocessing=self._table, report=lambda _: None)

    def _fit(self, name: str, rows: Rows) -> Any:
        columns = range(len(self._targets))
        if name == LINEAR:
            inputs, prepared = self._problem.inputs[rows], (self._prepare(column, rows) for column in columns)
            return self._combine([fit_linear_pipeline(self._table, inputs, y, weights=w) for y, w in prepared])
        if name == UNTUNED:
            return self._fit_untuned(rows)
        rounds = self._rounds or [self._max_rounds for _ in columns]  # no fold had two different targets
        if self._final_trees and len(rows) == len(self._problem.targets):
            return self._combine(list(map(self._keep_rounds, self._final_trees, rounds)))
        growth = max(1, len(rows) / self.max_validation_rows) ** 0.5  # more rows than in validation support more rounds
        tunings = [self._choose_tuning(min(self._max_rounds, ceil(growth * one))) for one in rounds]
        return self._combine([self._add_calendar(self._fit_trees(one, rows, tunings[one])) for one in columns])

    @contextmanager
    def _train_ahead(self) -> Iterator[None]:
        """Fit the boosted trees on all rows on a second core, while this block finds how many of them to keep."""
        rows, tuning = np.arange(len(self._problem.targets)), self._choose_tuning(self._max_rounds)

        def fit() -> list[Any]:
            with threadpool_limits(THREADS, "openmp"):  # each thread has its own limit
                return [self._fit_trees(column, rows, tuning) for column in range(len(self._targets))]

        with warnings.catch_warnings(action="ignore"):  # restores the global filters, which both threads change
            fitting = run_in_background(fit)
            yield
            self._final_trees = fitting.result()

    def _can_train_ahead(self) -> bool:
        # A small table's fits mostly hold the GIL, and a sampled table's validation ends long before its final fit.
        return count_cores() > 1 and LARGE_TABLE < len(self._problem.targets) <= self.max_validation_rows

    def _fit_untuned(self, training: Rows, validation: Rows | None = None) -> Any:
        """Fit untuned boosting. If it improves on `validation` up to its last rounds, the baseline will do so too."""
        rounds, columns = min(self._max_rounds, UNTUNED_ROUNDS), range(len(self._targets))
        models = [self._fit_trees(column, training, {"max_iter": rounds}) for column in columns]
        if validation is not None:
            best = (self._find_best_round(models[column], column, validation) for column in columns)
            self._needs_most_rounds = min(best) > LAST_ROUNDS * rounds
        return self._combine(list(map(self._add_calendar, models)))

    def _tune(self, training: Rows, validation: Rows) -> Any:
        """Fit boosted trees, and keep the rounds up to the best one on the validation rows."""
        models = []
        for column in range(len(self._targets)):
            trees = self._fit_trees(column, training, self._choose_tuning(self._max_rounds))
            self._rounds.append(self._find_best_round(trees, column, validation))
            models.append(self._keep_rounds(trees, self._rounds[-1]))
        return self._combine(models)

    def _find_best_round(self, trees: Any, column: int, validation: Rows) -> int:
        targets, weights = self._prepare(column, validation)
        return find_best_round(trees, self._widen(validation), targets, metric=self._problem.metric, weights=weights)

    def _keep_rounds(self, trees: Any, rounds: int) -> Any:
        del trees._predictors[rounds:]  # fitting again would give the same trees
        return self._add_calendar(trees)

    def _choose_tuning(self, rounds: int) -> dict[str, Any]:
        return {"max_iter": rounds, **(SMALL_TREES if len(self._problem.targets) <= LARGE_TABLE else LARGE_TREES)}

    def _fit_trees(self, column: int, rows: Rows, tuning: dict[str, Any]) -> Any:
        (targets, weights), metric = self._prepare(column, rows), self._problem.metric
        return fit_boosted_trees(self._wide_table, self._widen(rows), targets, metric=metric, weights=weights, **tuning)

    def _prepare(self, column: int, rows: Rows) -> tuple[Array, Array | None]:
        weights = self._problem.weights
        return prepare_target(self._metric, self._targets[column][rows], None if weights is None else weights[rows])

    def _widen(self, rows: Rows) -> Array:
        inputs = self._problem.inputs[rows]
        return inputs if self._calendar is None else np.asarray(self._calendar.transform(inputs))

    def _add_calendar(self, trees: Any) -> Any:
        return trees if self._calendar is None else make_pipeline(self._calendar, trees)

    def _combine(self, models: Sequence[Any]) -> Any:
        """Combine the fitted models of all targets into one, which predicts in the targets' own units."""
        sample = self._problem.inputs[:2]
        if self._metric.objective is Objective.SQUARED_LOG_ERROR:
            functions = {"func": np.log1p, "inverse_func": np.expm1}
            models = [
                TransformedTargetRegressor(FrozenEstimator(one), **functions).fit(sample, [0, 1]) for one in models
            ]
        if len(models) == 1:
            return models[0]
        combined = MultiOutputRegressor(models[0])
        combined.estimators_, combined.n_features_in_ = list(models), sample.shape[1]
        return combined
