"""Trains the default neural networks of `project init` with scikit-learn, so that torch is not needed.

A network is a list of (weight, bias) pairs with ReLU between them. Integer targets are classes, with one logit each.
"""

import warnings
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Final

import numpy as np
from sklearn.exceptions import ConvergenceWarning
from sklearn.linear_model import LogisticRegression, RidgeCV
from sklearn.neural_network import MLPClassifier, MLPRegressor

from zarathustra.formats.preprocessing import Array

BATCH_ROWS: Final = 128
THREADS: Final = 1  # the matrices are small, and on a busy machine more threads mostly spin waiting for each other
PATIENCE: Final = 8  # epochs without a better validation loss
AVERAGING: Final = 0.5  # the weight of earlier epochs in the running average, which removes Adam's noise
ABSENT_LOGIT: Final = -10.0  # for a class without training rows

Layers = list[tuple[Array, Array]]  # each weight is outputs × inputs


@dataclass(frozen=True)
class Training:
    """Options for training an MLP with Adam. `l2` is scikit-learn's `alpha`.

    With `early_stopping`, the last tenth of the rows is kept for validation, and the best epoch on it is returned.
    """

    epochs: int = 100
    l2: float = 1e-2
    learning_rate: float = 2e-3
    early_stopping: bool = True
    seed: int = 0


def to_named_tensors(names: Sequence[str], layers: Layers) -> dict[str, Array]:
    """Convert (weight, bias) pairs to float32 tensors named `<layer>.weight` and `<layer>.bias`."""
    return {
        f"{name}.{kind}": np.ascontiguousarray(values, np.float32)
        for name, layer in zip(names, layers, strict=True)
        for kind, values in zip(("weight", "bias"), layer, strict=True)
    }


def fit_mlp(inputs: Array, targets: Array, widths: Sequence[int], options: Training) -> Layers:
    """Train an MLP whose layers have these widths; the last one is the number of outputs."""
    cut = len(targets) - (max(1, len(targets) // 10) if options.early_stopping else 0)
    model = (MLPClassifier if has_classes(targets) else MLPRegressor)(
        hidden_layer_sizes=widths[:-1],
        alpha=options.l2,
        batch_size=min(BATCH_ROWS, cut),
        learning_rate_init=options.learning_rate,
        random_state=np.random.RandomState(options.seed),
    )
    classes = {"classes": np.arange(widths[-1])} if has_classes(targets) else {}
    average: Layers = []
    best, lowest, best_epoch = average, np.inf, 0
    for epoch in range(options.epochs):
        model.partial_fit(inputs[:cut], targets[:cut], **classes)
        layers = [(weight.T.copy(), bias.copy()) for weight, bias in zip(model.coefs_, model.intercepts_, strict=True)]
        average = _update_moving_average(average or layers, layers)
        candidate = [*average[:-1], expand_to_all_classes(*average[-1], np.arange(widths[-1]), widths[-1])]
        loss = compute_loss(run_layers(candidate, inputs[cut:]), targets[cut:]) if options.early_stopping else -epoch
        if loss < lowest:
            best, lowest, best_epoch = candidate, loss, epoch
        elif epoch - best_epoch >= PATIENCE:
            break
    return best


def fit_linear(inputs: Array, targets: Array, outputs: int) -> Layers:
    """Fit ridge or logistic regression, as a network of one layer."""
    if not has_classes(targets):
        ridge = RidgeCV(alphas=np.logspace(-1, 4, 11)).fit(inputs.astype(np.float64), targets)
        return [(ridge.coef_[np.newaxis], np.array([ridge.intercept_]))]
    with warnings.catch_warnings(action="ignore", category=ConvergenceWarning):  # nearly converged is good enough
        model = LogisticRegression().fit(inputs, targets)
    return [expand_to_all_classes(model.coef_, model.intercept_, model.classes_, outputs)]


def embed_linear(linear: Layers, widths: Sequence[int]) -> Layers:
    """Return an MLP of these widths that computes exactly the linear model, as z = ReLU(z) − ReLU(−z).

    The other units get random weights and no influence on the output, so that further training can use them.
    """
    ((weight, bias),) = linear
    random, outputs = np.random.default_rng(0), len(bias)
    sizes = pairwise([weight.shape[1], *widths])
    layers = [(random.normal(0, before**-0.5, (after, before)), np.zeros(after)) for before, after in sizes]
    layers[0][0][: 2 * outputs], layers[0][1][: 2 * outputs] = np.vstack([weight, -weight]), np.append(bias, -bias)
    for middle, _ in layers[1:-1]:
        middle[: 2 * outputs] = np.eye(2 * outputs, middle.shape[1])
    last = layers[-1][0]
    last[:] = np.eye(outputs, widths[-2]) - np.eye(outputs, widths[-2], k=outputs)
    return layers


def run_layers(layers: Layers, inputs: Array) -> Array:
    """Return a network's outputs, rows × outputs."""
    for weight, bias in layers[:-1]:
        inputs = np.maximum(inputs @ weight.T + bias, 0)
    return np.asarray(inputs @ layers[-1][0].T + layers[-1][1], np.float64)


def has_classes(targets: Array) -> bool:
    """Return whether the targets are class indices."""
    return targets.dtype.kind in "iu"


def _update_moving_average(average: Layers, layers: Layers) -> Layers:
    return [
        (AVERAGING * old[0] + (1 - AVERAGING) * new[0], AVERAGING * old[1] + (1 - AVERAGING) * new[1])
        for old, new in zip(average, layers, strict=True)
    ]


def expand_to_all_classes(weight: Array, bias: Array, classes: Array, outputs: int) -> tuple[Array, Array]:
    """Expand a scikit-learn classifier's output layer to one logit for each of the project's classes.

    scikit-learn uses a single logit for two classes, and has no logit for a class that was absent from training.
    """
    if len(bias) == outputs:
        return weight, bias
    weights, biases = np.zeros((outputs, weight.shape[1]), weight.dtype), np.full(outputs, ABSENT_LOGIT, bias.dtype)
    biases[classes] = 0
    weights[classes[-len(bias) :]], biases[classes[-len(bias) :]] = weight, bias
    return weights, biases


def compute_loss(outputs: Array, targets: Array) -> float:
    """Return the cross entropy for class indices, and the mean squared error for numbers."""
    if not has_classes(targets):
        return float(np.square(outputs[:, 0] - targets).mean())
    return float((np.logaddexp.reduce(outputs, axis=1) - outputs[np.arange(len(targets)), targets]).mean())


def predict_outputs(model: Any, inputs: Array, outputs: int) -> Array:
    """Return a model's values, or a logit for each of the project's classes: rows × outputs."""
    if not hasattr(model, "classes_"):
        return np.asarray(model.predict(inputs)).reshape(len(inputs), -1)
    logits = np.full((len(inputs), outputs), ABSENT_LOGIT)
    logits[:, model.classes_] = np.log(model.predict_proba(inputs).clip(1e-12))
    return logits
