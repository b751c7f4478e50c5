"""Trains a competition's baseline for a table or images, and validates reference models beside it.

For images the convolutions keep their random initial weights, and the models are trained on what they compute.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from math import prod
from typing import Final

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from safetensors.numpy import load, save
from sklearn.decomposition import PCA
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor
from threadpoolctl import threadpool_limits

from zarathustra.formats.architecture import Architecture, parse_architecture
from zarathustra.formats.preprocessing import Array
from zarathustra.sdk.owning.drafts import CONSTANT, Progress, PseudoValues, Validation, score_outputs
from zarathustra.sdk.owning.initial import build_random_parameters
from zarathustra.sdk.tables.features import Rows
from zarathustra.sdk.tables.training import (
    ABSENT_LOGIT,
    THREADS,
    Layers,
    Training,
    embed_linear,
    fit_linear,
    fit_mlp,
    has_classes,
    name_layers,
    run_layers,
)

LINEAR, BOOSTED, MLP = "linear model", "boosted trees", "MLP"
# These limits keep `project init` to seconds.
MAX_ROWS: Final = 50_000
MLP_WORK: Final = 15_000_000_000  # rows × parameters × epochs
EPOCHS: Final = (5, 100)  # at least and at most
MAX_BOOSTED_CLASSES: Final = 20  # each class has its own trees
MAX_BOOSTED_WIDTH: Final = 800  # features × trees of an iteration; wider data is reduced to COMPONENTS
COMPONENTS: Final = 32
IMAGE_BATCH: Final = 64

Folds = Sequence[tuple[Rows, Rows]]


@dataclass(frozen=True)
class Problem:
    """The public rows of a competition, its architecture and metric, and the folds on which models are compared."""

    architecture: bytes
    inputs: Array
    targets: Array
    metric: str
    folds: Folds


def train_baseline(problem: Problem, *, is_linear: bool, progress: Progress) -> tuple[bytes, Validation]:
    """Return the baseline's parameters and all validation scores.

    The baseline is the MLP or the linear model, whichever validates better, trained again on all rows.
    """
    with threadpool_limits(THREADS):
        models = _Models(problem, progress)
        runs = models.validate((CONSTANT, LINEAR, BOOSTED) if is_linear else (CONSTANT, LINEAR, BOOSTED, MLP))
        name = MLP if not is_linear and sum(runs[MLP]) > sum(runs[LINEAR]) else LINEAR
        progress(f"training the baseline ({name})")
        rows = sum(len(validation) for _, validation in problem.folds)
        return models.build_parameters(name), Validation(rows, runs, name, models.remark)


def validate_references(problem: Problem, progress: Progress) -> Mapping[str, PseudoValues]:
    """Return the validation scores of the constant, linear and boosted models."""
    with threadpool_limits(THREADS):
        return _Models(problem, progress).validate((CONSTANT, LINEAR, BOOSTED))


class _Models:
    """The models that can be trained for one problem, on its flat features."""

    def __init__(self, problem: Problem, progress: Progress) -> None:
        self._problem, self._progress = problem, progress
        architecture = parse_architecture(problem.architecture)
        self._head = [node for node in architecture.nodes if node.op == "Linear"]
        self._widths = [node.cost.shape[-1] for node in self._head]
        self._outputs = prod(architecture.output_shapes[0])
        self._tensors = load(build_random_parameters(problem.architecture, seed=0, scale=2**0.5))
        self._features, self._mean, self._scale = problem.inputs, np.zeros(problem.inputs.shape[1]), 1.0
        self.remark = ""
        if problem.inputs.ndim > 2:
            progress("computing image features")
            self._features = _convolve(architecture, self._tensors, problem.inputs)
            self._mean = self._features.mean(axis=0)
            self._features -= self._mean
            self._scale = float(np.linalg.norm(self._features) / len(self._features) ** 0.5 / 8) or 1.0
            self._features /= self._scale
            self.remark = "All models use untrained convolutions as features, so a trained CNN may do much better."

    def validate(self, names: Sequence[str]) -> dict[str, PseudoValues]:
        folds = self._problem.folds
        targets = np.concatenate([self._problem.targets[validation] for _, validation in folds])
        runs = {}
        for name in names:
            if name != BOOSTED or self._outputs <= MAX_BOOSTED_CLASSES:
                self._progress(f"validating: {name}")
                outputs = [self._fit(name, training)(self._features[validation]) for training, validation in folds]
                runs[name] = score_outputs(self._problem.metric, np.concatenate(outputs), targets, "validation rows")
        return runs

    def build_parameters(self, name: str) -> bytes:
        layers = self._fit_layers(name, np.arange(len(self._features))[-MAX_ROWS:])
        (weight, bias), *rest = embed_linear(layers, self._widths) if name == LINEAR else layers
        first = (weight / self._scale, bias - weight @ self._mean / self._scale)  # undoes the features' scaling
        return bytes(save(self._tensors | name_layers([node.id for node in self._head], [first, *rest])))

    def _fit(self, name: str, rows: Rows) -> Callable[[Array], Array]:
        rows = rows[-MAX_ROWS:]
        targets = self._problem.targets
        if name == CONSTANT or np.ptp(targets[rows]) == 0:
            constant = _fit_constant(targets, self._problem.metric, self._outputs)  # one for all folds, so AUC is 0.5
            return lambda features: np.tile(constant, (len(features), 1))
        if name == BOOSTED:
            return _fit_boosted(self._features[rows], targets[rows], self._problem.metric, self._outputs)
        layers = self._fit_layers(name, rows)
        return lambda features: run_layers(layers, features)

    def _fit_layers(self, name: str, rows: Rows) -> Layers:
        features, targets = self._features[rows], self._problem.targets[rows]
        if name == LINEAR:
            return fit_linear(features, targets, self._outputs)
        parameters = np.dot([features.shape[1], *self._widths[:-1]], self._widths)
        epochs = int(np.clip(MLP_WORK // (len(rows) * parameters), *EPOCHS))
        return fit_mlp(features, targets, self._widths, Training(epochs=epochs))


def _fit_constant(targets: Array, metric: str, outputs: int) -> Array:
    if has_classes(targets):
        return np.log(np.bincount(targets, minlength=outputs).clip(0.5) / len(targets))
    return np.array([np.median(targets) if metric == "mae" else targets.mean()], np.float64)


def _fit_boosted(features: Array, targets: Array, metric: str, outputs: int) -> Callable[[Array], Array]:
    """Fit scikit-learn's gradient boosting with its defaults."""
    is_wide = features.shape[1] > COMPONENTS and features.shape[1] * (outputs if outputs > 2 else 1) > MAX_BOOSTED_WIDTH
    reduce = PCA(min(COMPONENTS, len(features)), random_state=0).fit(features).transform if is_wide else np.asarray
    if not has_classes(targets):
        loss = "absolute_error" if metric == "mae" else "squared_error"
        regressor = HistGradientBoostingRegressor(loss=loss, random_state=0).fit(reduce(features), targets)
        return lambda new: regressor.predict(reduce(new))[:, np.newaxis]
    # Its own early stopping makes a stratified split, which fails on a class with one row.
    classifier = HistGradientBoostingClassifier(early_stopping=False, l2_regularization=1.0, random_state=0)
    classifier.fit(reduce(features), targets)

    def predict(new: Array) -> Array:
        logits = np.full((len(new), outputs), ABSENT_LOGIT)
        logits[:, classifier.classes_] = np.log(classifier.predict_proba(reduce(new)).clip(1e-12))
        return logits

    return predict


def _convolve(architecture: Architecture, tensors: Mapping[str, Array], images: Array) -> Array:
    """Compute the layers of `start.describe_network` before Flatten. The exact engine would be ten times slower."""
    batches = []
    for first in range(0, len(images), IMAGE_BATCH):
        values = images[first : first + IMAGE_BATCH].astype(np.float32).transpose(0, 2, 3, 1)
        for node in architecture.nodes:
            if node.op == "Conv2d":
                windows = sliding_window_view(np.pad(values, ((0, 0), (1, 1), (1, 1), (0, 0))), (3, 3), axis=(1, 2))
                convolved = np.tensordot(windows, tensors[f"{node.id}.weight"], ((3, 4, 5), (1, 2, 3)))
                values = np.maximum(convolved, 0)
            elif node.op == "MaxPool2d":
                values = np.maximum(values[:, :-1:2], values[:, 1::2])
                values = np.maximum(values[:, :, :-1:2], values[:, :, 1::2])
        batches.append(values.transpose(0, 3, 1, 2).reshape(len(values), -1))
    return np.concatenate(batches)
