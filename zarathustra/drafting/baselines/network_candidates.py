"""The baseline candidates for a competition with a fixed neural network.

For images, the convolutions keep their random initial weights and serve as a feature extractor.
"""

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from safetensors.numpy import load, save
from sklearn.decomposition import PCA
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor

from zarathustra.datasets.features import Rows
from zarathustra.drafting.baselines.network_training import (
    Layers,
    Training,
    embed_linear,
    fit_linear,
    fit_mlp,
    has_classes,
    predict_outputs,
    run_layers,
    to_named_tensors,
)
from zarathustra.drafting.baselines.networks import build_random_parameters, describe_network
from zarathustra.drafting.baselines.objectives import choose_loss, fit_constant, prepare_target
from zarathustra.drafting.baselines.problem import LARGE_TABLE, Problem
from zarathustra.drafting.baselines.validation import BOOSTED, CONSTANT, LINEAR, MLP, Progress
from zarathustra.formats.architecture import Architecture, parse_architecture
from zarathustra.formats.metrics import Objective, get_metric
from zarathustra.formats.preprocessing import Array

MLP_WORK: Final = 15_000_000_000  # rows × parameters × epochs
EPOCHS: Final = (5, 100)  # minimum and maximum
MAX_BOOSTED_WIDTH: Final = 800  # features × trees of an iteration; wider data is reduced to COMPONENTS
COMPONENTS: Final = 32
MAX_COMPARED_CLASSES: Final = 20  # each class has its own trees, which cannot become the baseline
IMAGE_BATCH: Final = 64


class NetworkCandidates:
    """Fits a linear model and an MLP on flat feature vectors, and boosted trees for comparison only."""

    names: Sequence[str] = (CONSTANT, LINEAR, BOOSTED, MLP)
    eligible: Sequence[str] = (LINEAR, MLP, CONSTANT)  # the first of equally good models wins
    max_validation_rows = LARGE_TABLE

    def __init__(self, problem: Problem, progress: Progress) -> None:
        self._problem = problem
        classes = len(problem.preprocessing.target.classes)
        if classes > MAX_COMPARED_CLASSES:
            self.names = (CONSTANT, LINEAR, MLP)
        network = describe_network(problem.inputs.shape[1:], classes)
        architecture = parse_architecture(network)
        self._head = [node for node in architecture.nodes if node.op == "Linear"]
        self._widths = [node.cost.shape[-1] for node in self._head]
        self._tensors = load(build_random_parameters(network, seed=0, scale=2**0.5))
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

    def predict(self, name: str, training: Rows, validation: Rows) -> Array:
        """Fit a candidate on the training rows, and return its outputs on the validation rows."""
        if name == BOOSTED:
            return _predict_boosted(self._problem, self._features, training, validation)
        return run_layers(self._fit_layers(name, training), self._features[validation])

    def build_baseline(self, name: str, rows: Rows) -> bytes:
        """Fit a candidate on these rows, and return its weights file."""
        layers = self._fit_layers(name, rows)
        (weight, bias), *rest = layers if name == MLP else embed_linear(layers, self._widths)
        first = (weight / self._scale, bias - weight @ self._mean / self._scale)  # undoes the features' scaling
        return bytes(save(self._tensors | to_named_tensors([node.id for node in self._head], [first, *rest])))

    def _fit_layers(self, name: str, rows: Rows) -> Layers:
        problem = self._problem
        if name == CONSTANT:
            return [(np.zeros((problem.outputs, self._features.shape[1])), fit_constant(problem))]
        *layers, (weight, bias) = self._fit_unweighted(name, rows)
        if get_metric(problem.metric).objective is Objective.BALANCED_LOG_LOSS:  # divide by the classes' frequencies
            bias = bias - np.log(np.bincount(problem.targets[rows], minlength=problem.outputs).clip(1))
        return [*layers, (weight, bias)]

    def _fit_unweighted(self, name: str, rows: Rows) -> Layers:
        features, targets = self._features[rows], self._problem.targets[rows]
        if name == LINEAR:
            return fit_linear(features, targets, self._problem.outputs)
        parameters = np.dot([features.shape[1], *self._widths[:-1]], self._widths)
        epochs = int(np.clip(MLP_WORK // (len(rows) * parameters), *EPOCHS))
        return fit_mlp(features, targets, self._widths, Training(epochs=epochs))


def _predict_boosted(problem: Problem, features: Array, training: Rows, validation: Rows) -> Array:
    """Fit scikit-learn's gradient boosting with its defaults, and return its outputs on the validation rows."""
    inputs, targets, outputs = features[training], problem.targets[training], problem.outputs
    is_wide = inputs.shape[1] > COMPONENTS and inputs.shape[1] * (outputs if outputs > 2 else 1) > MAX_BOOSTED_WIDTH
    reduce = PCA(min(COMPONENTS, len(inputs)), random_state=0).fit(inputs).transform if is_wide else np.asarray
    if has_classes(targets):  # built-in early stopping makes a stratified split, which fails on a class with one row
        model = HistGradientBoostingClassifier(early_stopping=False, l2_regularization=1.0, random_state=0)
    else:
        model = HistGradientBoostingRegressor(loss=choose_loss(problem.metric), random_state=0)
    _, weights = prepare_target(get_metric(problem.metric), targets, None)
    model.fit(reduce(inputs), targets, sample_weight=weights)
    return predict_outputs(model, reduce(features[validation]), outputs)


def _convolve(architecture: Architecture, tensors: Mapping[str, Array], images: Array) -> Array:
    """Compute image features with the default CNN's convolutions in NumPy, ten times as fast as the `exact` engine."""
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
