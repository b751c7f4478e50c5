"""The starter script, the rows and the predictions of a competition on an owner's module."""

import numpy as np
import onnxruntime
import pytest
import torch
from safetensors.torch import load_file
from torch import nn

import zarathustra
from tests.kit.module_competitions import Classifier, build_rows, create, cross_entropy
from tests.kit.starter_scripts import run_starter_script
from zarathustra.formats.metadata import DatasetInfo
from zarathustra.kinds.previews.arrays import preview_module_rows
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.publishing.folders import load_project

CLASSES = ["red", "green", "blue"]
VALIDATION = build_rows(200, 2)


def likelihood(logits, label):
    return (-cross_entropy(logits, label)).exp()


def build_splits(change) -> dict:
    sizes = {"data": 300, "test": 1_000, "validation": 200}
    splits = {name: build_rows(size, seed) for seed, (name, size) in enumerate(sizes.items())}
    return {name: rows | change(rows) for name, rows in splits.items()}


def build_line(outputs: int) -> nn.Module:
    torch.manual_seed(0)
    return nn.Linear(6, outputs)


CASES = {
    "classes": dict,
    "own loss": lambda: {"loss": cross_entropy},
    "higher is better": lambda: {"loss": likelihood, "higher_is_better": True, "best": 1},
    "one logit": lambda: (
        build_splits(lambda rows: {"label": rows["label"] == 0}) | {"module": build_line(1), "metric": "auc"}
    ),
    "two numbers": lambda: (
        build_splits(lambda rows: {"label": rows["x"][:, :2]}) | {"module": build_line(2), "metric": "rmse"}
    ),
    "weights": lambda: build_splits(lambda rows: {"w": 1.0 + rows["label"]}) | {"weight": "w"},
}


@pytest.fixture(scope="module")
def colours(tmp_path_factory):
    folder = tmp_path_factory.mktemp("owner") / "colours"
    create(folder, validation=VALIDATION, classes=CLASSES, tokenizer="org/name")
    return folder


@pytest.mark.parametrize("case", CASES)
async def test_script_earns_a_proven_gain_on_the_hidden_rows(tmp_path, case):
    create(tmp_path / "project", **{"validation": VALIDATION, **CASES[case]()})
    project = load_project(tmp_path / "project")

    model = run_starter_script(tmp_path / "project", EPOCHS=15)

    [scores] = await score_test_set(project.artefacts, project.test_set, [model.read_bytes()])
    assert scores.gain_lower_bound > 0


def test_script_keeps_the_baseline_if_training_diverges(colours, capsys):
    model = run_starter_script(colours, LEARNING_RATE=1e30, EPOCHS=1)

    assert torch.equal(load_file(model)["weight"], Classifier().weight)
    assert "did not improve" in capsys.readouterr().out


def test_rows_are_the_owners_and_score_as_in_torch(colours):
    rows, module = zarathustra.ModuleRows(colours), Classifier()
    batch = rows[rows.validation]

    assert (rows.tokenizer, list(rows.classes), len(rows.training), rows.is_validation_new) == (
        "org/name",
        CLASSES,
        300,
        True,
    )
    np.testing.assert_array_equal(batch["x"], VALIDATION["x"])
    score = rows.score(lambda batch: module(batch["x"]), rows.validation)
    assert rows.measure.to_value(score) == pytest.approx(
        cross_entropy(module(batch["x"]), batch["label"]).mean().item(), abs=1e-5
    )


def test_masks_and_scalars_keep_their_type_and_shape(tmp_path):
    splits = build_splits(lambda rows: {"mask": rows["x"] > -1}) | {"validation": None}
    create(tmp_path / "project", **splits, call=lambda module, x, mask: module(x * mask), loss=cross_entropy)

    rows = zarathustra.ModuleRows(tmp_path / "project")

    found = {name: (values.dtype, values.shape) for name, values in rows[torch.tensor([5])].items()}
    assert found == {"x": (torch.float32, (1, 6)), "mask": (torch.bool, (1, 6)), "label": (torch.int64, (1,))}
    assert (len(rows.validation), rows.is_validation_new) == (30, False)


def test_predictions_and_onnx_equal_torch(colours, tmp_path):
    predictor, x = zarathustra.load_predictor(colours), VALIDATION["x"]
    logits = Classifier()(torch.tensor(x)).detach()
    np.savez(tmp_path / "new.npz", x=x, id=np.arange(200))

    found = predictor.predict(tmp_path / "new.npz", keep="id")

    assert list(found.values) == [CLASSES[number] for number in logits.argmax(1)]
    np.testing.assert_allclose(found.probabilities["blue"], logits.softmax(1)[:, 2], atol=1e-6)
    assert found.to_csv().startswith("id,label,probability_red,probability_green,probability_blue\n0,")
    np.testing.assert_allclose(
        onnxruntime.InferenceSession(predictor.to_onnx()).run(None, {"x": x})[0], logits, atol=1e-6
    )


@pytest.mark.parametrize(
    ("rows", "error"),
    [({"y": np.ones((2, 6))}, "no numeric column 'x'"), ({"x": np.ones((2, 2, 3))}, "must have the shape")],
)
def test_rows_that_do_not_fit_are_not_predicted(colours, rows, error):
    with pytest.raises(zarathustra.Invalid, match=error):
        zarathustra.load_predictor(colours).predict(rows)


def test_graph_that_ends_in_the_loss_is_not_passed_off_as_the_model(tmp_path):
    create(tmp_path / "project", loss=cross_entropy)
    predictor = zarathustra.load_predictor(tmp_path / "project")

    for use in (predictor.to_onnx, lambda: predictor.predict(VALIDATION)):
        with pytest.raises(zarathustra.Invalid, match="returns the owner's loss"):
            use()
    assert torch.equal(zarathustra.load_champion(Classifier(0), tmp_path / "project").weight, Classifier().weight)


def test_preview_draws_the_input_and_does_not_list_a_masks_pixels(colours):
    arrays = {"mask": np.ones((5, 1, 4, 4), np.uint8), "photo": np.ones((5, 3, 4, 4), np.uint8)}

    preview = preview_module_rows(arrays, load_project(colours).spec.evaluator, DatasetInfo(targets=("mask",)))

    assert (preview.figures["Colour"], preview.columns) == ("RGB", ())
