"""The baseline of a competition on sentences or photos: a linear model on features that need no pretrained model."""

import warnings
from collections.abc import Sequence
from typing import Any, Final, Protocol

import numpy as np
from sklearn.linear_model import LogisticRegression, Ridge

from zarathustra.converters.graph.arithmetic import affine, clip, elementwise, to_value
from zarathustra.converters.graph.builder import Value, declare_input, write_model
from zarathustra.datasets.features import Rows
from zarathustra.drafting.baselines.network_training import compute_loss, expand_to_all_classes, has_classes
from zarathustra.drafting.baselines.objectives import fit_constant, prepare_target
from zarathustra.drafting.baselines.problem import Problem, sample_rows
from zarathustra.drafting.baselines.validation import CONSTANT, LINEAR
from zarathustra.formats.metrics import Objective, get_metric
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import Array

MAX_ITERATIONS: Final = 100
MAX_LOGARITHM: Final = 80  # float32 holds the exponential of this


class Extractor(Protocol):
    """Computes features of a problem's rows, both for fitting and as a part of the model's graph."""

    remark: str
    max_rows: int  # for one fit
    strengths: Sequence[float]  # the inverse L2 penalties to try

    def compute(self, rows: Rows) -> Any:
        """Return a dense or sparse matrix, rows × features."""

    def build(self, x: Value, weight: Array, bias: Array) -> Value:
        """Return features · weightᵀ + bias for the model's input `x`."""


class LinearCandidates:
    """Fits logistic or ridge regression on an extractor's features. The penalty is chosen on the first fold."""

    names: Sequence[str] = (CONSTANT, LINEAR)
    eligible: Sequence[str] = (LINEAR, CONSTANT)  # the first of equally good models wins

    def __init__(self, problem: Problem, extractor: Extractor) -> None:
        self._problem, self._extractor, self._metric = problem, extractor, get_metric(problem.metric)
        self._strengths = extractor.strengths
        self.remark, self.max_validation_rows = extractor.remark, extractor.max_rows

    def predict(self, name: str, training: Rows, validation: Rows) -> Array:
        """Fit the model on the training rows, and return its outputs on the validation rows."""
        features, targets = self._extractor.compute(validation), self._prepare(validation)[0]
        fits = {strength: self._fit(training, strength) for strength in self._strengths}
        outputs = {strength: np.asarray(features @ weight.T + bias) for strength, (weight, bias) in fits.items()}
        best = min(outputs, key=lambda strength: compute_loss(outputs[strength], targets))
        self._strengths = (best,)
        is_logarithm = self._metric.objective is Objective.SQUARED_LOG_ERROR
        return np.expm1(outputs[best].clip(0, MAX_LOGARITHM)) if is_logarithm else outputs[best]

    def build_baseline(self, name: str, rows: Rows) -> bytes:
        """Fit a candidate on these rows, and return its model file. Raises Invalid if it exceeds the ceilings."""
        architecture = parse_open_architecture(self._problem.architecture)
        x = declare_input(architecture.inputs[0])
        if name == CONSTANT:
            y = to_value(fit_constant(self._problem), x)
        else:
            y = self._extractor.build(x, *self._fit(sample_rows(rows, self.max_validation_rows), self._strengths[0]))
            if self._metric.objective is Objective.SQUARED_LOG_ERROR:
                y = affine(elementwise("Exp", clip(y, 0, MAX_LOGARITHM)), shift=-1)
        content = write_model({architecture.outputs[0]: y})
        read_model(architecture, content)
        return content

    def _prepare(self, rows: Rows) -> tuple[Array, Array | None]:
        return prepare_target(self._metric, self._problem.targets[rows], None)

    def _fit(self, rows: Rows, strength: float) -> tuple[Array, Array]:
        """Return the weights, outputs × features, and the biases."""
        features, (targets, weights) = self._extractor.compute(rows), self._prepare(rows)
        with warnings.catch_warnings(action="ignore"):  # nearly converged is good enough
            if not has_classes(targets):
                ridge = Ridge(4 / strength).fit(features, targets.astype(np.float64), sample_weight=weights)
                return ridge.coef_[np.newaxis], np.array([ridge.intercept_])
            model = LogisticRegression(C=strength, max_iter=MAX_ITERATIONS).fit(
                features, targets, sample_weight=weights
            )
        return expand_to_all_classes(model.coef_, model.intercept_, model.classes_, self._problem.outputs)
