"""Tests that `OpenFolder.save` prints a model's training score, and stops one that is useless or misread."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from onnx import TensorProto, helper, numpy_helper
from scipy.special import expit
from sklearn.compose import TransformedTargetRegressor
from sklearn.linear_model import LogisticRegression, Ridge
from sklearn.metrics import root_mean_squared_error
from sklearn.tree import DecisionTreeRegressor
from xgboost import XGBRegressor

from tests.kit.onnx_models import build_project, predict
from tests.kit.table_competitions import create
from zarathustra import OpenFolder
from zarathustra.converters import import_model
from zarathustra.core.errors import Invalid
from zarathustra.formats.nodes import Input

pytestmark = pytest.mark.filterwarnings("ignore")
RANDOM = np.random.default_rng(0)
CALLS, PLAN = RANDOM.normal(size=1000).round(3), RANDOM.choice(["basic", "pro", None], 1000)
RISK = CALLS + RANDOM.normal(0, 0.3, 1000)
TABLES = {
    "price": ({"calls": CALLS, "y": 50 * np.exp(RISK / 3)}, {"metric": "rmse"}),
    "churn": ({"calls": CALLS, "y": np.where(RISK > 0.5, "churn", "stay")}, {"metric": "log-loss"}),
    "size": ({"calls": CALLS, "y": np.array(["s", "m", "l"])[np.digitize(RISK, [-0.5, 0.5])]}, {"metric": "accuracy"}),
    "plan": ({"calls": CALLS, "plan": PLAN, "y": RISK - 5 * pd.isna(PLAN) + (PLAN == "pro")}, {"metric": "mae"}),
    "two": ({"calls": CALLS, "y": RISK, "z": -RISK}, {"metric": "rmse", "other_targets": ["z"]}),
}
Entry = tuple[OpenFolder, pd.DataFrame, Any, Path]


@pytest.fixture(scope="module")
def pull(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Entry]:
    folders: dict[str, Path] = {}

    def pull_project(name: str) -> Entry:
        if name not in folders:
            columns, options = TABLES[name]
            folders[name] = create(tmp_path_factory.mktemp(name), pd.DataFrame(columns), **options).folder
        rows = pd.read_parquet(folders[name] / "train.parquet")
        return OpenFolder(folders[name]), rows, rows.pop("y"), folders[name]

    return pull_project


def build_network(*nodes: Any, **weights: Any) -> Any:
    x, y = (helper.make_tensor_value_info(name, TensorProto.FLOAT, ["rows", 1]) for name in "xy")
    stored = [numpy_helper.from_array(np.float32([[value]]), name) for name, value in weights.items()]
    graph = helper.make_graph(
        [helper.make_node(op, list(given), [out]) for op, given, out in nodes], "g", [x], [y], stored
    )
    return helper.make_model(graph, opset_imports=[helper.make_opsetid("", 17)], ir_version=8)


def test_save_prints_the_training_score_beside_the_baseline_and_a_constant(pull: Any, capsys: Any) -> None:
    project, rows, y, _ = pull("price")
    model = TransformedTargetRegressor(Ridge(), func=np.log1p, inverse_func=np.expm1).fit(rows, y)
    project.save(model)
    pattern = rf"RMSE (.*) on {len(rows)} training rows \(baseline (.*), constant (.*)\)\n"
    printed = re.fullmatch(pattern, capsys.readouterr().err).groups()
    expected = [root_mean_squared_error(y, one.predict(rows)) for one in (model, Ridge().fit(rows, y))]
    assert list(map(float, printed)) == pytest.approx([*expected, y.std(ddof=0)], rel=2e-3)


@pytest.mark.parametrize(
    "name, build, message",
    [
        ("price", lambda x, y: Ridge().fit(x, np.log1p(y)), "log1p of the target.*TransformedTargetRegressor"),
        ("price", lambda x, y: Ridge().fit(x, (y - y.mean()) / y.std()), "standardized target"),
        ("price", lambda x, y: Ridge().fit(-x, y), "no better than a constant"),
        ("price", lambda x, y: DecisionTreeRegressor(min_samples_leaf=999).fit(x, y), "no better than a constant"),
        ("churn", lambda x, y: LogisticRegression().fit(x, y == "churn"), "'churn' and 'stay' were swapped"),
        ("size", lambda x, y: LogisticRegression().fit(x, y.map({"s": 0, "m": 1, "l": 2})), "'s' meant 'l'"),
        ("two", lambda x, y: Ridge().fit(x[["calls"]], np.c_[x.z, y]), "another order.*'y', 'z'"),
        (
            "churn",
            lambda *_: build_network(
                ("Mul", "xw", "a"), ("Tanh", "a", "t"), ("Add", "to", "s"), ("Mul", "sh", "y"), w=-2, o=1, h=0.5
            ),
            "probabilities, but they are taken for logits",
        ),
    ],
    ids=range(8),
)
def test_useless_or_misread_model_is_stopped_with_its_cause(pull: Any, name: str, build: Any, message: str) -> None:
    project, rows, y, folder = pull(name)
    with pytest.raises(Invalid, match=f"(?s){message}.*--accept"):
        project.save(build(rows, y), "stopped")
    assert not (folder / "stopped").exists()


def test_model_that_expects_minus_one_for_a_missing_category_is_stopped(pull: Any) -> None:
    project, _, y, _ = pull("plan")
    x = np.nan_to_num(project.inputs["x"], nan=-1)
    model = XGBRegressor(n_estimators=9, n_jobs=1).fit(x, y)
    with pytest.raises(Invalid, match="a missing category were -1"):
        project.save(import_model(model, build_project([Input("x", (2,), False)])))


def test_force_saves_a_stopped_model_and_still_names_its_problem(pull: Any) -> None:
    project, rows, y, _ = pull("churn")
    with pytest.warns(UserWarning, match=r"would reach log loss.*\[misread-model\]"):
        assert project.save(LogisticRegression().fit(rows, y == "churn"), force=True).exists()


@pytest.mark.parametrize("name", ["churn", "size"])
def test_weak_or_reweighted_classifier_passes(pull: Any, name: str) -> None:
    project, rows, y, _ = pull(name)
    for options in ({"C": 0.01}, {"class_weight": "balanced"}):
        project.save(LogisticRegression(**options).fit(rows, y))


def test_mean_of_two_sigmoids_is_taken_for_a_probability() -> None:
    nodes = [("Mul", "xv", "a"), ("Sigmoid", "a", "p"), ("Sigmoid", "x", "q"), ("Add", "pq", "s"), ("Div", "sn", "y")]
    project = build_project([Input("x", (1,), False)])
    logits = predict(import_model(build_network(*nodes, v=3, n=2), project, outputs="logits"), project, CALLS)[:, 0]
    np.testing.assert_allclose(expit(logits), (expit(3 * CALLS) + expit(CALLS)) / 2, atol=1e-6)
