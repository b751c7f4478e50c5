"""Trains a competition's baseline for a table or images, and compares it with reference models on validation folds.

For a tabular competition that accepts any architecture, the baseline is a scikit-learn model, converted to the
submission format. Otherwise the baseline has the project's fixed architecture. For images, the convolutions keep their
random initial weights and serve as a feature extractor.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from safetensors.numpy import load, save
from sklearn.decomposition import PCA
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor
from threadpoolctl import threadpool_limits

from zarathustra.formats.architecture import Architecture, parse_architecture
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import is_open_architecture, parse_open_architecture
from zarathustra.formats.preprocessing import Array, RawPreprocessing, Supervised
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.holdout import compute_lower_bound
from zarathustra.sdk.baselines.network_training import (
    THREADS,
    Layers,
    Training,
    embed_linear,
    fit_linear,
    fit_mlp,
    has_classes,
    run_layers,
    to_named_tensors,
)
from zarathustra.sdk.baselines.networks import INPUT, describe_network
from zarathustra.sdk.baselines.sklearn_models import (
    SMALL_TREES,
    find_best_round,
    fit_boosted_trees,
    fit_linear_pipeline,
    predict_outputs,
)
from zarathustra.sdk.baselines.validation import CONSTANT, Progress, PseudoValues, Validation, score_outputs
from zarathustra.sdk.converters import import_model
from zarathustra.sdk.datasets.features import Rows
from zarathustra.sdk.projects.defaults import build_random_parameters

LINEAR, BOOSTED, MLP, OWN = "linear model", "boosted trees", "MLP", "your model"
UNTUNED: Final = "untuned boosting"
REFERENCES: Final = (CONSTANT, LINEAR, BOOSTED)
OWN_REMARK: Final = "If your model was trained on these rows, its score is too good, and the estimates are too low."
# These limits keep `project init` to seconds.
MAX_ROWS: Final = 50_000
MLP_WORK: Final = 15_000_000_000  # rows × parameters × epochs
EPOCHS: Final = (5, 100)  # minimum and maximum
BOOSTING_WORK: Final = 1_000_000_000  # rows × columns × trees
ROUNDS: Final = (30, 300)  # minimum and maximum number of boosting rounds
UNTUNED_ROUNDS: Final = 100
MAX_BOOSTED_CLASSES: Final = 20  # each class has its own trees
MAX_BOOSTED_WIDTH: Final = 800  # features × trees of an iteration; wider data is reduced to COMPONENTS
COMPONENTS: Final = 32
IMAGE_BATCH: Final = 64

Folds = Sequence[tuple[Rows, Rows]]


@dataclass(frozen=True)
class Problem:
    """The public rows of a competition, its architecture and metric, and the folds on which models are compared."""

    architecture: bytes
    preprocessing: Supervised
    inputs: Array
    targets: Array
    metric: str
    folds: Folds

    @property
    def outputs(self) -> int:
        return len(self.preprocessing.target.classes) or 1

    @property
    def validation_rows(self) -> Rows:
        return np.concatenate([validation for _, validation in self.folds])

    def score(self, outputs: Array) -> PseudoValues:
        """Score a model's outputs on the validation rows."""
        targets, scale = self.targets[self.validation_rows], find_scale(self.architecture)
        return score_outputs(self.metric, outputs, targets, "validation rows", scale=scale)


def find_scale(architecture: bytes) -> float:
    """Return the number by which regression errors are divided before scoring.

    A project that accepts any architecture declares this scale with its output. For a fixed architecture it is 1.
    """
    return parse_open_architecture(architecture).output_specs[0].scale if is_open_architecture(architecture) else 1.0


def train_baseline(problem: Problem, *, is_linear: bool, progress: Progress) -> tuple[bytes, Validation]:
    """Train a competition's baseline on all public rows, and return it with every candidate's validation scores.

    For a table that accepts any architecture, the baseline is boosted trees, unless the linear model is provably
    better. Otherwise it is the MLP or the linear model, whichever validates better.
    """
    with threadpool_limits(THREADS):
        models = _choose_models(problem, progress)
        runs = _cross_validate(problem, models, REFERENCES if is_linear else models.candidates, progress)
        name = LINEAR if is_linear else models.choose_baseline(runs)
        progress(f"training the baseline ({name})")
        return models.build_baseline(name), Validation(len(problem.validation_rows), runs, name, models.remark)


def validate_references(problem: Problem, progress: Progress) -> Mapping[str, PseudoValues]:
    """Return the validation scores of the constant, linear and boosted models."""
    with threadpool_limits(THREADS):
        return _cross_validate(problem, _choose_models(problem, progress), REFERENCES, progress)


def validate_own_model(problem: Problem, model: bytes, progress: Progress) -> Validation:
    """Score the owner's own baseline and the constant, linear and boosted models on the validation rows."""
    references, rows = validate_references(problem, progress), problem.validation_rows
    progress(f"validating: {OWN}")
    graph = build_graph(*read_model(parse_open_architecture(problem.architecture), model))
    (outputs,) = graph.run({INPUT: problem.inputs[rows].astype(np.float64)}).values()
    return Validation(len(rows), {**references, OWN: problem.score(outputs)}, OWN, OWN_REMARK)


def _choose_models(problem: Problem, progress: Progress) -> "_SklearnCandidates | _NetworkCandidates":
    table = problem.preprocessing
    return (
        _SklearnCandidates(problem, table)
        if isinstance(table, RawPreprocessing)
        else _NetworkCandidates(problem, progress)
    )


def _cross_validate(
    problem: Problem, models: "_SklearnCandidates | _NetworkCandidates", names: Sequence[str], progress: Progress
) -> dict[str, PseudoValues]:
    constant = _fit_constant(problem.targets, problem.metric, problem.outputs)  # shared by all folds, so AUC is 0.5

    def predict(name: str, training: Rows, validation: Rows) -> Array:
        if name == CONSTANT or np.ptp(problem.targets[training]) == 0:
            return np.tile(constant, (len(validation), 1))
        return models.predict(name, training, validation)

    runs = {}
    for name in names:
        if name not in (BOOSTED, UNTUNED) or problem.outputs <= MAX_BOOSTED_CLASSES:
            progress(f"validating: {name}")
            outputs = [predict(name, training[-MAX_ROWS:], validation) for training, validation in problem.folds]
            runs[name] = problem.score(np.concatenate(outputs))
    return runs


class _SklearnCandidates:
    """The scikit-learn baseline candidates for a tabular competition that accepts any architecture.

    The number of boosting rounds is chosen on the first fold.
    """

    remark = ""
    # Untuned boosting makes similar errors to a contributor's trees, so it shows how small a provable gain can be.
    candidates: Sequence[str] = (CONSTANT, LINEAR, UNTUNED, BOOSTED)

    def __init__(self, problem: Problem, table: RawPreprocessing) -> None:
        self._problem, self._table = problem, table
        cells = problem.inputs[-MAX_ROWS:].size * (problem.outputs if problem.outputs > 2 else 1)
        self._rounds, self._is_tuned = int(np.clip(BOOSTING_WORK // cells, *ROUNDS)), False

    def predict(self, name: str, training: Rows, validation: Rows) -> Array:
        problem = self._problem
        if name == BOOSTED and not self._is_tuned:
            rows = problem.inputs[validation], problem.targets[validation]
            self._rounds = find_best_round(self._fit(name, training), *rows, metric=problem.metric)
            self._is_tuned = True
        return predict_outputs(self._fit(name, training), problem.inputs[validation], problem.outputs)

    def choose_baseline(self, runs: Mapping[str, PseudoValues]) -> str:
        return BOOSTED if BOOSTED in runs and compute_lower_bound(runs[BOOSTED], runs[LINEAR]) <= 0 else LINEAR

    def build_baseline(self, name: str) -> bytes:
        problem = self._problem
        rows = np.arange(len(problem.targets))[-MAX_ROWS:]
        if has_classes(problem.targets):
            rows = np.union1d(rows, np.unique(problem.targets, return_index=True)[1])  # a row of every class
        architecture, model = parse_open_architecture(problem.architecture), self._fit(name, rows)
        return import_model(model, architecture, rows=problem.inputs, preprocessing=self._table)

    def _fit(self, name: str, rows: Rows) -> Any:
        inputs, targets = self._problem.inputs[rows], self._problem.targets[rows]
        if name == LINEAR:
            return fit_linear_pipeline(self._table, inputs, targets)
        untuned = {"max_iter": min(self._rounds, UNTUNED_ROUNDS)}  # validated before the rounds are tuned
        tuning = untuned if name == UNTUNED else {"max_iter": self._rounds, **SMALL_TREES}
        return fit_boosted_trees(self._table, inputs, targets, metric=self._problem.metric, **tuning)


class _NetworkCandidates:
    """The baseline candidates for a competition with a fixed neural network, trained on flat feature vectors."""

    candidates: Sequence[str] = (*REFERENCES, MLP)

    def __init__(self, problem: Problem, progress: Progress) -> None:
        self._problem = problem
        classes = len(problem.preprocessing.target.classes)
        network = describe_network(problem.inputs.shape[1:], classes, is_competition=True)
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
        if name == BOOSTED:
            return _predict_boosted(self._problem, self._features, training, validation)
        return run_layers(self._fit_layers(name, training), self._features[validation])

    def choose_baseline(self, runs: Mapping[str, PseudoValues]) -> str:
        return MLP if sum(runs[MLP]) > sum(runs[LINEAR]) else LINEAR

    def build_baseline(self, name: str) -> bytes:
        layers = self._fit_layers(name, np.arange(len(self._features))[-MAX_ROWS:])
        (weight, bias), *rest = embed_linear(layers, self._widths) if name == LINEAR else layers
        first = (weight / self._scale, bias - weight @ self._mean / self._scale)  # undoes the features' scaling
        return bytes(save(self._tensors | to_named_tensors([node.id for node in self._head], [first, *rest])))

    def _fit_layers(self, name: str, rows: Rows) -> Layers:
        features, targets = self._features[rows], self._problem.targets[rows]
        if name == LINEAR:
            return fit_linear(features, targets, self._problem.outputs)
        parameters = np.dot([features.shape[1], *self._widths[:-1]], self._widths)
        epochs = int(np.clip(MLP_WORK // (len(rows) * parameters), *EPOCHS))
        return fit_mlp(features, targets, self._widths, Training(epochs=epochs))


def _fit_constant(targets: Array, metric: str, outputs: int) -> Array:
    if has_classes(targets):
        return np.log(np.bincount(targets, minlength=outputs).clip(0.5) / len(targets))
    return np.array([np.median(targets) if metric == "mae" else targets.mean()], np.float64)


def _predict_boosted(problem: Problem, features: Array, training: Rows, validation: Rows) -> Array:
    """Fit scikit-learn's gradient boosting with its defaults, and return its outputs on the validation rows."""
    inputs, targets, outputs = features[training], problem.targets[training], problem.outputs
    is_wide = inputs.shape[1] > COMPONENTS and inputs.shape[1] * (outputs if outputs > 2 else 1) > MAX_BOOSTED_WIDTH
    reduce = PCA(min(COMPONENTS, len(inputs)), random_state=0).fit(inputs).transform if is_wide else np.asarray
    if has_classes(targets):  # built-in early stopping makes a stratified split, which fails on a class with one row
        model = HistGradientBoostingClassifier(early_stopping=False, l2_regularization=1.0, random_state=0)
    else:
        loss = "absolute_error" if problem.metric == "mae" else "squared_error"
        model = HistGradientBoostingRegressor(loss=loss, random_state=0)
    return predict_outputs(model.fit(reduce(inputs), targets), reduce(features[validation]), outputs)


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
