"""Tests the `evaluate` that is written for a metric's name against scikit-learn."""

from pathlib import Path

import numpy as np
import pytest
import torch
from scipy.special import expit, softmax
from sklearn import metrics
from torch import nn

from zarathustra.authoring.continuous.own_code import OwnFile, generate_arrays
from zarathustra.authoring.continuous.supervised import add_evaluate, check_pooled_outputs, find_metric
from zarathustra.authoring.continuous.torch_model import TorchModel
from zarathustra.core.errors import Invalid


def score(metric, target, *layers):
    """Return the metric as the written evaluator computes it, with the targets and outputs that it saw."""
    source = f"def generate(rng, n):\n    x = rng.normal(size=(n, 3))\n    return x, {target}"
    file, model = OwnFile(Path("data.py"), source), TorchModel(nn.Sequential(*layers), torch.zeros(1, 3))
    data = generate_arrays(file, 200)
    written = add_evaluate(file, model, data, find_metric(metric), 200)
    values = written.run_seeded(bytes(16), lambda names, rng: names["evaluate"](model, rng))
    return np.mean(values), data[1], model(data[0])


@pytest.mark.parametrize(
    ("metric", "target", "width", "last", "expected"),
    [
        ("mse", "x[:, 0]", 1, nn.Identity(), metrics.mean_squared_error),
        ("mae", "x", 3, nn.Identity(), metrics.mean_absolute_error),
        ("rmse", "x[:, :1]", 1, nn.Flatten(0), metrics.root_mean_squared_error),
        ("r2", "x[:, 0]", 1, nn.Identity(), metrics.r2_score),
        ("accuracy", "x[:, 0] > 0", 1, nn.Sigmoid(), lambda y, p: metrics.accuracy_score(y, p > 0.5)),
        ("accuracy", "x > 0", 3, nn.Identity(), lambda y, z: np.mean(y == (z > 0))),
        ("log-loss", "x[:, 0] > 0", 1, nn.Identity(), lambda y, z: metrics.log_loss(y, expit(z))),
        ("log-loss", "x.argmax(1)", 3, nn.Identity(), lambda y, z: metrics.log_loss(y, softmax(z, 1))),
        ("cross_entropy", "x.argmax(1)", 3, nn.Softmax(1), lambda y, p: -np.log(p[range(len(y)), y]).mean()),
        ("f1", "x.argmax(1)", 3, nn.LogSoftmax(1), lambda y, z: metrics.f1_score(y, z.argmax(1), average="macro")),
        ("auc", "x[:, 0] > 0", 1, nn.Sigmoid(), metrics.roc_auc_score),
    ],
)
def test_named_metric_has_its_usual_value(metric, target, width, last, expected):
    torch.manual_seed(0)
    found, targets, outputs = score(metric, target, nn.Linear(3, width), last)
    assert found == pytest.approx(expected(targets, outputs), abs=1e-6)


def test_f1_of_several_binary_outputs_pools_them_as_two_classes():
    found, targets, outputs = score("f1", "x > 1", nn.Linear(3, 3))

    assert found == pytest.approx(metrics.f1_score(targets.ravel(), outputs.ravel() > 0, average="macro"))


@pytest.mark.parametrize(
    ("metric", "target", "shape", "is_pooled"),
    [
        ("f1", "x > 1", (3,), True),
        ("f1", "x[:, 0] > 1", (1,), False),
        ("f1", "x.argmax(1)", (3,), False),
        ("f1", "1 * (x > 1)", (3, 2), False),
        ("accuracy", "x > 1", (3,), False),
        ("auc", "x > 1", (3,), False),
    ],
)
def test_only_f1_of_several_binary_outputs_gets_a_warning(metric, target, shape, is_pooled):
    source = f"def generate(rng, n):\n    x = rng.normal(size=(n, 3))\n    return x, {target}"
    model = TorchModel(nn.Sequential(nn.Linear(3, np.prod(shape)), nn.Unflatten(1, shape)), torch.zeros(1, 3))

    warnings = check_pooled_outputs(OwnFile(Path("data.py"), source), model, find_metric(metric))

    assert ["3 binary outputs" in warning.message for warning in warnings] == ([True] if is_pooled else [])


@pytest.mark.parametrize(
    ("metric", "target"), [("mse", "x[:, 0]"), ("accuracy", "x == x.max(1)[:, None]"), ("accuracy", "x.argmax(1) + 1")]
)
def test_target_that_does_not_fit_the_output_is_refused(metric, target):
    with pytest.raises(Invalid, match="cannot compare"):
        score(metric, target, nn.Linear(3, 3))
