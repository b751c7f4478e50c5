"""Tests that the Python evaluator of an open architecture gets what a model returns."""

from dataclasses import replace

import numpy as np
import pytest
from onnx import TensorProto, helper
from sklearn.linear_model import LogisticRegression

from tests.kit.scoring.artefacts import SEED
from zarathustra.authoring.templates.folders import create_project
from zarathustra.core.errors import Invalid
from zarathustra.formats.metadata import parse_metadata, restore_terms
from zarathustra.formats.model_file import read_model
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.soundness import validate_soundness
from zarathustra.sdk.projects.folder import load_artefacts
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.submissions.converting import _import_for_project

ROWS = np.float32([[-1, 0.5], [2, 1], [0, 3], [1, -2]])
EXPECTED = {"Sigmoid": 1 / (1 + np.exp(-ROWS)), "Softmax": np.exp(ROWS) / np.exp(ROWS).sum(axis=1, keepdims=True)}


def create(folder, op):
    x, y = ([helper.make_tensor_value_info(name, TensorProto.FLOAT, ["n", 2])] for name in "xy")
    graph = helper.make_graph([helper.make_node(op, ["x"], ["y"])], op, x, y)
    model = helper.make_model(graph, ir_version=8, opset_imports=[helper.make_opsetid("", 17)]).SerializeToString()
    create_project(folder, has_code=True, model=model)
    return load_artefacts(folder), model


def predict(files, model, note=None):
    architecture, findings = files.spec.architecture, []
    graph = build_graph(
        *read_model(architecture, _import_for_project(files, architecture, model, findings.append), b"")
    )
    assert [note in finding.message for finding in findings] == ([True] if note else [])
    return next(iter(graph.compute({"x": ROWS}).values()))


@pytest.mark.parametrize("op", EXPECTED)
def test_baseline_and_entry_keep_their_last_layer_in_a_new_project(tmp_path, op):
    files, model = create(tmp_path, op)
    for one in (files.parameters, model):
        np.testing.assert_allclose(predict(files, one), EXPECTED[op], atol=1e-6)


def test_classifier_returns_its_probabilities(tmp_path):
    model = LogisticRegression().fit(ROWS, [0, 1, 0, 1])
    np.testing.assert_allclose(predict(create(tmp_path, "Softmax")[0], model), model.predict_proba(ROWS), atol=1e-5)


async def test_check_requires_the_owner_to_declare_the_outputs(tmp_path):
    create(tmp_path, "Softmax")
    (tmp_path / "metadata.json").write_text('{"format": "metadata/1", "title": "Undeclared"}')
    project = load_project(tmp_path)
    job = ScoringJob(
        project.artefacts.architecture, project.artefacts.evaluator, project.artefacts.parameters, 32, SEED
    )
    with pytest.raises(Invalid, match='"rawOutputs": true for its probabilities, or false for logits'):
        await validate_soundness(None, job, {SEED: None}, project.artefacts.spec, project.terms)


def test_declared_logits_survive_a_change_of_the_metadata():
    published = parse_metadata(b'{"format": "metadata/1", "title": "Old", "rawOutputs": false}')
    restored = restore_terms(published, b'{"format": "metadata/1", "title": "New", "rawOutputs": true}')
    assert parse_metadata(restored).has_raw_outputs is False


def test_earlier_project_still_gets_logits_with_a_warning(tmp_path):
    files, model = create(tmp_path, "Softmax")
    files = replace(files, metadata=b'{"format": "metadata/1", "title": "Old"}')
    logits = predict(files, model, note="final sigmoid or softmax is undone")
    np.testing.assert_allclose(np.diff(logits), np.diff(ROWS), atol=1e-5)
