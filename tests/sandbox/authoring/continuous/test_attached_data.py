"""Arrays in `data=` mean the same to operators and contributors as to the owner, who is told that they are public."""

import numpy as np
import pytest
import torch
from torch import nn

import zarathustra
from tests.kit.continuous import create
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.sdk.publishing.folders import load_project

MASKED = """
SAMPLES = 32

def generate(rng, n, data):
    x = rng.normal(size=(n, 2))
    return x, 0 * x[:, 0] + (data["values"][data["mask"]] + 0.5 - 2**24).sum()
"""
MASK = np.array([False, False, True])
VALUES = 2.0**24 + np.array([0, 2, 8])  # float32 holds these, but would round the sum with 0.5
DOUBLED = """
def evaluate(model, rng, data):
    return (model(rng.normal(size=(32, 2))) - 2 * data["number"]) ** 2
"""


def build_zero():
    module = nn.Linear(2, 1, bias=False)
    nn.init.zeros_(module.weight)
    return module


@pytest.mark.parametrize("mask", [MASK, torch.tensor(MASK)], ids=["array", "tensor"])
def test_masks_and_doubles_keep_their_types(tmp_path, mask):
    draft = create(tmp_path, build_zero(), MASKED, data={"values": VALUES, "mask": mask}, metric="mae", goal=0.1)

    assert draft.operator_score == pytest.approx(8.5, rel=1e-4)
    assert zarathustra.generate_data(tmp_path / "project", 2)[1].tolist() == [8.5, 8.5]


def test_wider_integers_are_refused_only_if_they_change_the_result(tmp_path):
    with pytest.raises(zarathustra.Invalid, match=r"operators get data\['number'\] \(int8\) as int64"):
        create(tmp_path, build_zero(), DOUBLED, data={"number": np.int8([100])})

    draft = create(tmp_path, build_zero(), DOUBLED, data={"number": np.int8([3])})

    assert draft.operator_score == pytest.approx(36, rel=1e-4)


def test_creation_and_publishing_warn_of_memorizing(tmp_path):
    draft = create(tmp_path, build_zero(), DOUBLED, data={"number": np.float32([3])})

    for warnings in (draft.warnings, list(map(str, load_project(tmp_path / "project").findings))):
        assert any("memorize" in warning and "create_module_competition" in warning for warning in warnings)


def test_size_error_names_the_stored_type_of_integers(tmp_path):
    with pytest.raises(zarathustra.Invalid, match="stored as int64"):
        create(tmp_path, build_zero(), DOUBLED, data={"number": np.zeros(MAX_DATA_BYTES // 8, np.int8)})
