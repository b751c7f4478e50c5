"""The rules that tables and prediction files have for labels apply to a module's rows too."""

import numpy as np
import pytest
import torch
from safetensors.numpy import load

from tests.kit.module_competitions import build_rows, create, cross_entropy
from zarathustra import check_project
from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import select_rows
from zarathustra.drafting import leakage

TRAIN, TEST = build_rows(300, 0), build_rows(1000, 1)
BINARY = {"metric": "auc", "call": lambda model, x: model(x)[:, 0]}


def with_columns(**functions):
    parts = {"data": TRAIN, "test": TEST}
    return {part: rows | {name: compute(rows) for name, compute in functions.items()} for part, rows in parts.items()}


def test_one_hot_labels_are_classes_unless_the_metric_is_for_tags(tmp_path):
    one_hot = with_columns(label=lambda rows: np.eye(3)[rows["label"]])
    decoded, plain = create(tmp_path / "a", **one_hot, metric="f1"), create(tmp_path / "b", metric="f1")
    assert (decoded.artefacts.data, decoded.artefacts.evaluator) == (plain.artefacts.data, plain.artefacts.evaluator)
    np.testing.assert_equal(load(decoded.test_set)["label"], load(plain.test_set)["label"])
    assert load(create(tmp_path / "c", **one_hot, metric="auc").test_set)["label"].shape == (750, 3)


@pytest.mark.parametrize(("metric", "gap"), [("auc", -100), ("auc", None), ("rmse", np.nan)])
def test_rows_without_a_label_are_left_out_and_counted(tmp_path, metric, gap):
    rows = with_columns(label=lambda rows: (rows["label"] == 0) * (1 if metric == "auc" else -100))
    labels = rows["test"]["label"].tolist()
    rows["test"] = rows["test"] | {"label": [*labels[:700], *[gap] * 300]}
    draft = create(tmp_path / "p", **rows, **BINARY | {"metric": metric})
    assert draft.notes["without label (test)"] == "300 rows left out"
    assert sorted(load(draft.test_set)["label"]) == sorted(labels[:700])


def test_rare_classes_are_named(tmp_path):
    test = select_rows(TEST, np.append(np.flatnonzero(TEST["label"] != 1), np.flatnonzero(TEST["label"] == 1)[:4]))
    draft = create(tmp_path / "p", test=test, classes=["cat", "lynx", "dog"])
    assert draft.notes["rare classes"] == "too few hidden rows to judge lynx (4)"


def test_training_rows_that_are_sorted_by_label_can_be_published(tmp_path):
    rows = build_rows(1500, 2)
    train = select_rows(rows | {"label": rows["label"] == 0}, np.argsort(rows["label"] == 0))
    test, validation = TEST | {"label": TEST["label"] == 0}, TRAIN | {"label": TRAIN["label"] == 0}
    draft = create(tmp_path / "p", data=train, test=test, validation=validation, **BINARY)
    assert check_project(tmp_path / "p").warnings == []
    assert sorted(load(draft.artefacts.data)["x"][-300:].tolist()) == sorted(TRAIN["x"].tolist())


def test_metric_that_is_undefined_on_the_training_rows_is_refused_at_creation(tmp_path):
    train, test = TRAIN | {"label": 0 * TRAIN["label"]}, TEST | {"label": TEST["label"] % 2}
    with pytest.raises(Invalid, match="300 training rows, where the metric is undefined for one class"):
        create(tmp_path / "p", data=train, test=test, **BINARY)
    assert not (tmp_path / "p").exists()


@pytest.mark.parametrize("options", [{}, {"loss": cross_entropy}])
def test_input_from_which_the_class_can_be_looked_up_gets_a_warning(tmp_path, options):
    rows = with_columns(code=lambda rows: np.array([7, 2, 5])[rows["label"]])
    draft = create(tmp_path / "p", **rows, **options, call=lambda model, x, code: model(x + code[:, None] / 99))
    assert draft.warnings[0].startswith("The target 'label' follows almost exactly from 'code'")


def test_formula_for_the_target_is_found_without_scikit_learn(tmp_path, monkeypatch):
    monkeypatch.setattr(leakage, "find_spec", lambda _: None)
    rows = with_columns(label=lambda rows: rows["x"][:, 0] - 2 * rows["x"][:, 4])
    draft = create(tmp_path / "p", **rows, **BINARY | {"metric": "rmse"})
    assert "follows almost exactly from 'x[0]' and 'x[4]'" in draft.warnings[0]


def test_spellings_of_a_group_stay_together(tmp_path):
    patients = np.arange(1000) % 100
    names = [f"{'pP'[row // 500]}{number}" for row, number in enumerate(patients)]
    train = TRAIN | {"patient": ["P7"] * 300}
    with pytest.raises(Invalid, match="1 groups have both training and test rows"):
        create(tmp_path / "p", data=train, test=TEST | {"patient": names}, group="patient")
    draft = create(tmp_path / "p", data=TRAIN, test=TEST | {"patient": names}, group="patient")
    by_row = dict(zip(map(bytes, TEST["x"]), patients, strict=True))
    assert len({by_row[bytes(row)] for row in load(draft.test_set)["x"]}) == 75
    assert draft.warnings == []


def test_informative_module_that_loses_to_a_constant_gets_a_warning(tmp_path):
    draft = create(tmp_path / "p", call=lambda model, x: model(x) + torch.tensor([6.0, 0, 0]))
    assert draft.warnings[0].startswith("Your module is not clearly better than a constant")
