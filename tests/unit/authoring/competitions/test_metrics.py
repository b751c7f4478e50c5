"""Tests of each newer metric from `project init` to the score that operators certify for the starter script's model."""

import asyncio
import runpy
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from click.testing import CliRunner
from safetensors.numpy import load
from sklearn import metrics as sklearn

from tests.kit.sizes import slow_except
from zarathustra.cli.owner.init import init
from zarathustra.formats.measures import describe_evaluator
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.inference.loading import load_predictor
from zarathustra.sdk.projects.folder import INITIAL, load_artefacts, locate_test_set

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

ROWS = 1_200
STATES, GRADES = np.array(["fraud", "ok"]), np.array([2, 9, 10])

# The options of `project init`, and scikit-learn's value for encoded targets, predictions and weights.
CASES: dict[str, tuple[str, Callable[..., float]]] = {
    "binary-f1": (
        "--target state --positive-class fraud",
        lambda y, found, **weights: sklearn.f1_score(STATES[y], found.values, pos_label="fraud", **weights),
    ),
    "average-precision": (
        "--target state --positive-class fraud",
        lambda y, found, **weights: sklearn.average_precision_score(y == 0, found.probabilities["fraud"], **weights),
    ),
    "balanced-accuracy": (
        "--target state",
        lambda y, found, **weights: sklearn.balanced_accuracy_score(STATES[y], found.values, **weights),
    ),
    "quadratic-kappa": (
        "--target grade --classes",
        lambda y, found, **weights: sklearn.cohen_kappa_score(
            GRADES[y], found.values.astype(int), weights="quadratic", **weights
        ),
    ),
    "rmsle": (
        "--target sales --extra-target cost",
        lambda y, found, **weights: sklearn.root_mean_squared_log_error(y, found.values.clip(0), **weights),
    ),
    "mape": (
        "--target sales --extra-target cost",
        lambda y, found, **weights: sklearn.mean_absolute_percentage_error(y, found.values, **weights),
    ),
    "smape": (
        "--target sales",
        lambda y, found, sample_weight: np.average(
            2 * np.abs(y - found.values) / (y + np.abs(found.values)), weights=sample_weight
        ),
    ),
}


def write_table(path: Path, options: str) -> None:
    """Write the input `x`, the weight `w`, and the targets that the options name."""
    random = np.random.default_rng(0)
    x, noise = random.normal(size=(2, ROWS))
    targets = {
        "state": STATES[(x + noise < 1.2).astype(int)],
        "grade": GRADES[np.digitize(x + noise / 2, [-0.5, 1])],
        "sales": np.exp(5 + x + noise / 2),
        "cost": np.exp(2 - x + noise / 4),
    }
    named = {name: values for name, values in targets.items() if name in options.split()}
    pd.DataFrame({"x": x, "w": random.integers(1, 9, ROWS), **named}).to_csv(path, index=False)


@pytest.mark.parametrize("metric", slow_except(CASES, "binary-f1"))
def test_script_operators_and_scikit_learn_agree_on_the_score(metric: str, tmp_path: Path) -> None:
    (options, compute_expected), folder = CASES[metric], tmp_path / "project"
    write_table(tmp_path / "rows.csv", options)
    arguments = (
        f"{folder} --data {tmp_path}/rows.csv --metric {metric} --weight w --holdout 0.5 --deadline 9d {options}"
    )
    ended = CliRunner().invoke(init, [*arguments.split(), "--prize", "2 ETH"])
    assert ended.exit_code == 0, ended.output
    script: dict[str, Any] = runpy.run_path(str(folder / "train.py"))
    model, artefacts, test_set = (
        folder / "model.safetensors",
        load_artefacts(folder),
        locate_test_set(folder).read_bytes(),
    )
    measure = describe_evaluator(artefacts.evaluator, artefacts.preprocessing, artefacts.architecture)

    (folder / INITIAL).write_bytes(model.read_bytes())  # `predict` uses this file

    def score(rows: dict[str, Any]) -> float:
        found = load_predictor(folder).predict({"x": rows["x"][:, 0]})
        return compute_expected(rows["target"], found, sample_weight=rows["weight"])

    [scores] = asyncio.run(score_test_set(artefacts, test_set, [model.read_bytes()]))
    assert measure.to_value(scores.challenger_score) == pytest.approx(score(load(test_set)), abs=1e-5)
    assert scores.gain_lower_bound == scores.challenger_score - scores.champion_score

    shown = script["project"].score(model, slice(None))
    assert shown == measure.format_score(round(1e6 * score(load(artefacts.data)) / measure.factor))
