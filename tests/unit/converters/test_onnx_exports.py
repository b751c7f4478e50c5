"""Tests that models from real ONNX exporters predict the same after import."""

import copy
import io
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from onnxruntime import InferenceSession
from sklearn.compose import make_column_transformer
from sklearn.ensemble import HistGradientBoostingClassifier, RandomForestClassifier
from sklearn.impute import SimpleImputer
from sklearn.linear_model import LogisticRegression, RidgeClassifier
from sklearn.neural_network import MLPClassifier
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler
from sklearn.svm import SVC
from torch import Tensor, nn

from tests.kit.graphs.cases import CASES, KINDS, build_architecture, draw
from tests.kit.graphs.corners import Case
from tests.kit.onnx_models import build_project, compute, predict
from tests.kit.sizes import slow_except
from zarathustra.converters import import_model
from zarathustra.converters.onnx import convert_onnx
from zarathustra.core.errors import Invalid
from zarathustra.formats.model_file import read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target
from zarathustra.kinds.export import export_network, export_pipeline

pytestmark = pytest.mark.filterwarnings("ignore")

RANDOM = np.random.default_rng(0)
CLASSES = ("mid", "low", "high")  # not in the sorted order that scikit-learn uses
COLUMNS = (RawColumn("area", ("north", "east", "south")), RawColumn("size"), RawColumn("age"))
TABLE = np.column_stack([RANDOM.integers(3, size=200), RANDOM.normal(50, 9, (200, 2))]).astype(np.float32)
CODES = np.digitize(TABLE[:, 1] + 9 * TABLE[:, 0], [55, 64])
TABLE[::7, 1] = np.nan
INPUTS = [Input("x", (3,), False)]


def prepare(model: Any) -> Any:
    numbers = make_pipeline(SimpleImputer(), StandardScaler())
    return make_pipeline(make_column_transformer((OneHotEncoder(), [0]), remainder=numbers), model)


def import_pipeline(model: Any, count: int) -> tuple[bytes, RawPreprocessing]:
    from skl2onnx import to_onnx

    model.fit(TABLE, np.array(CLASSES)[CODES % count])
    table = RawPreprocessing(COLUMNS, Target("price", CLASSES[:count]))
    return import_model(to_onnx(model, TABLE), build_project(INPUTS, (count,)), rows=TABLE, preprocessing=table), table


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize(
    "model",
    [
        prepare(LogisticRegression()),
        prepare(SVC(break_ties=True)),
        pytest.param(prepare(RidgeClassifier()), marks=pytest.mark.slow),
        pytest.param(prepare(MLPClassifier((8,), max_iter=20, random_state=0)), marks=pytest.mark.slow),
        pytest.param(prepare(SVC(probability=True, random_state=0)), marks=pytest.mark.slow),
        pytest.param(prepare(RandomForestClassifier(5, max_depth=4, random_state=0)), marks=pytest.mark.slow),
        pytest.param(make_pipeline(HistGradientBoostingClassifier(max_iter=5)), marks=pytest.mark.slow),
    ],
    ids=lambda model: type(model[-1]).__name__,
)
def test_imported_skl2onnx_pipeline_predicts_the_same_classes(model: Any, count: int, monkeypatch) -> None:
    from skl2onnx.common import tree_ensemble

    def add_node(*values: Any, nodes_missing_value_tracks_true: int = 0, **options: Any) -> None:
        """skl2onnx passes a bool for the leaves of histogram boosting, which onnx 1.22 on protobuf 7 rejects."""
        original(*values, nodes_missing_value_tracks_true=int(nodes_missing_value_tracks_true), **options)

    original = tree_ensemble.add_node
    monkeypatch.setattr(tree_ensemble, "add_node", add_node)
    content, _ = import_pipeline(model, count)

    found = np.array(CLASSES)[predict(content, build_project(INPUTS, (count,)), TABLE).argmax(axis=1)]
    has_probabilities = hasattr(model, "predict_proba")
    wanted = model.classes_[model.predict_proba(TABLE).argmax(axis=1)] if has_probabilities else model.predict(TABLE)
    assert (found == wanted).mean() >= 0.99


@pytest.mark.slow
def test_imported_catboost_export_predicts_the_same(tmp_path: Path) -> None:
    from catboost import CatBoostRegressor

    model = CatBoostRegressor(iterations=20, verbose=0, allow_writing_files=False).fit(TABLE, CODES)
    model.save_model(str(tmp_path / "model.onnx"), format="onnx")
    project = build_project(INPUTS)

    found = predict(import_model(tmp_path / "model.onnx", project, rows=TABLE), project, TABLE)

    np.testing.assert_allclose(found[:, 0], model.predict(TABLE), atol=1e-5)


# --- round trips ---


@pytest.mark.parametrize(
    "model", [prepare(LogisticRegression()), HistGradientBoostingClassifier(max_iter=5, categorical_features=[0])]
)
def test_exported_champion_runs_in_onnx_runtime_and_can_be_reimported(model: Any) -> None:
    project, table = build_project(INPUTS, (3,)), RawPreprocessing(COLUMNS, Target("price", CLASSES))
    content = import_model(model.fit(TABLE, CODES), project, rows=TABLE, preprocessing=table)
    champion, logits = read_model(project, content), predict(content, project, TABLE)
    network = export_network(*champion)

    np.testing.assert_allclose(InferenceSession(network).run(None, {"x": TABLE})[0], logits, atol=1e-4)
    # The pipeline takes strings and outputs probabilities.
    for exported in (network, export_pipeline(*champion, table)):
        again = predict(import_model(exported, project, rows=TABLE, preprocessing=table), project, TABLE)
        np.testing.assert_allclose(again - again[:, :1], logits - logits[:, :1], atol=1e-4)


@pytest.mark.parametrize("case", slow_except(CASES, *CASES[::5]), ids=str)
def test_exported_op_can_be_reimported(case: Case) -> None:
    graph = build_architecture(case)
    tensors, samples = draw(graph, KINDS["plain"], np.random.default_rng(1), 3)
    inputs = [
        Input(one.id, one.shape, one.is_integer, one.is_integer and graph.count_rows(one.id)) for one in graph.inputs
    ]
    batches = [samples[one.id] for one in inputs]

    conversion = convert_onnx(export_network(graph, tensors), build_project(inputs))

    (wanted,) = conversion.run(batches)
    np.testing.assert_allclose(compute(conversion.outputs[0], inputs, batches), wanted, atol=1e-4 * abs(wanted).max())


# --- torch ---


class Tabular(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.area = nn.Embedding(4, 5)
        self.head = nn.Sequential(nn.Linear(9, 8), nn.BatchNorm1d(8), nn.GELU(), nn.Dropout(), nn.Linear(8, 3))

    def forward(self, x: Tensor) -> Tensor:
        codes, numbers = torch.nan_to_num(x[:, 0], nan=3).long(), (x[:, 1:] - 50) / 9
        return self.head(torch.cat([self.area(codes), numbers.nan_to_num(), numbers.isnan().to(x.dtype)], 1))


class Recurrent(nn.Module):
    def __init__(self, kind: type[nn.LSTM | nn.GRU]) -> None:
        super().__init__()
        self.layers, self.head = kind(4, 6, 2, batch_first=True, bidirectional=True), nn.Linear(12, 3)

    def forward(self, x: Tensor) -> Tensor:
        return self.head(self.layers(x)[0][:, -1])


def build_module(name: str) -> tuple[nn.Module, np.ndarray]:
    torch.manual_seed(0)
    sequences, images = (torch.randn(16, *shape).numpy() for shape in ((6, 4), (2, 9, 9)))
    head = nn.Flatten(), nn.LazyLinear(3)
    modules = {
        "tabular": (Tabular(), np.where(np.arange(200)[:, None] % 9, TABLE, np.float32("nan"))),
        "lstm": (Recurrent(nn.LSTM), sequences),
        "gru": (Recurrent(nn.GRU), sequences),
        "transformer": (nn.Sequential(nn.TransformerEncoderLayer(4, 2, 8, batch_first=True), *head), sequences),
        "conv1d": (nn.Sequential(nn.Conv1d(6, 4, 2, padding="same"), nn.ELU(), nn.MaxPool1d(2), *head), sequences),
        "conv2d": (
            nn.Sequential(
                *(nn.Conv2d(2, 4, (1, 3), (1, 2)), nn.GroupNorm(2, 4), nn.PReLU(), nn.Upsample(scale_factor=2)),
                *(nn.Conv2d(4, 4, 3, padding=1, padding_mode="reflect"), nn.AvgPool2d(3, 2, ceil_mode=True), *head),
            ),
            images,
        ),
    }
    module, rows = modules[name]
    module(torch.from_numpy(rows))  # gives lazy layers their size, and BatchNorm its statistics
    return module, rows


def assert_imports(model: Any, module: nn.Module, rows: np.ndarray) -> None:
    project = build_project([Input("x", rows.shape[1:], False)], (3,))
    found = predict(import_model(model, project, rows=rows), project, rows)
    wanted = copy.deepcopy(module).float().eval()(torch.from_numpy(rows)).detach().numpy()
    np.testing.assert_allclose(found, wanted, atol=1e-5)


MODULES = ["tabular", "lstm", "gru", "transformer", "conv1d", "conv2d"]


@pytest.mark.parametrize("name", slow_except(MODULES, *MODULES[:2]))
@pytest.mark.parametrize("batch_size", [pytest.param(1, marks=pytest.mark.slow), 4])
@pytest.mark.parametrize("dynamo", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_imported_torch_export_matches_the_module(name: str, batch_size: int, dynamo: bool) -> None:
    module, rows = build_module(name)
    file, example = io.BytesIO(), (torch.from_numpy(rows[:batch_size]),)
    torch.onnx.export(module.eval(), example, file, dynamo=dynamo, external_data=False, verbose=False)

    assert_imports(file.getvalue(), module, rows)


@pytest.mark.slow
@pytest.mark.parametrize("name", MODULES)
def test_float64_module_in_training_mode_is_imported_without_being_modified(name: str) -> None:
    module, rows = build_module(name)
    before = copy.deepcopy(module.double().state_dict())

    assert_imports(module, module, rows)

    assert all(part.training for part in module.modules())
    torch.testing.assert_close(module.state_dict(), before, rtol=0, atol=0)


class Function(nn.Module):
    def __init__(self, function: Any) -> None:
        super().__init__()
        self.function = function

    def forward(self, x: Tensor) -> Tensor:
        return self.function(x)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("layer", "match"),
    [
        (Function(torch.tan), r"convert tan in `return self.function\(x\)` \(test_onnx_exports.py, .*=model\.1"),
        (Function(torch.digamma), "it calls digamma, which is not supported"),
        (Function(lambda x: (x, x.mean())), "`forward` returns 2 values, but the project needs 1"),
        (Function(lambda x: x - x.mean(0)), "differs from the original"),
        (Function(lambda x: x if x.sum() > 0 else -x), "torch cannot export.*depends on the data.*stopped in `.*x.sum"),
        (nn.Linear(5, 3), r"fails on inputs of shape \[\[1, 3\]\]"),
    ],
)
def test_invalid_module_is_rejected_with_the_cause(layer: nn.Module, match: str) -> None:
    with pytest.raises(Invalid, match=match):
        import_model(nn.Sequential(nn.Linear(3, 3), layer), build_project(INPUTS, (3,)))
