"""Test sets beyond 64 MiB, 16-bit columns, and the refusal of rows that do not fit."""

import json
import re
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from safetensors.numpy import load, save
from torch import nn
from torch.utils.data import Subset

import zarathustra
from tests.kit.module_competitions import build_rows, create, cross_entropy
from zarathustra.authoring.module_competitions import budget, division
from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import SizeLimit, narrow_types
from zarathustra.formats.release_key import embed_private_key, generate_key_pair
from zarathustra.sdk.projects.folder import locate_test_set
from zarathustra.sdk.publishing.folders import load_project

MEAN, STD = [0.485, 0.456, 0.406], [0.229, 0.224, 0.225]


class Photos:
    """Claims to have so many photos, but fails if any but the first is read."""

    def __init__(self, count, *, is_normalized=False):
        self.count, self.is_normalized = count, is_normalized
        self.transform = SimpleNamespace(transforms=[object(), SimpleNamespace(mean=MEAN, std=STD)])

    def __len__(self):
        return self.count

    def __getitem__(self, row):
        assert row == 0
        pixels = torch.full((3, 224, 224), 7, dtype=torch.uint8)
        return normalize(pixels) if self.is_normalized else pixels, 0


def normalize(pixels):
    return (pixels / 255 - torch.tensor(MEAN)[:, None, None]) / torch.tensor(STD)[:, None, None]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"test": Photos(2_229)}, "256 MiB allows 1,783, or 2,228 with the leaderboard's rows"),
        ({"test": Photos(1_784), "loss": cross_entropy}, r"256 MiB allows 1,783\. "),
        ({"data": Photos(10**6)}, r"64 MiB allows 445\. Pass `hosted_at`"),
        ({"validation": Photos(414), "hosted_at": "https://a.example"}, "allows 413 beside 32 training rows"),
    ],
)
def test_too_many_photos_are_refused_after_one(tmp_path, changes, message):
    with pytest.raises(Invalid, match=message):
        create(tmp_path / "p", **changes)


def test_refusal_of_normalized_photos_shows_a_call_that_computes_the_same(tmp_path):
    with pytest.raises(Invalid, match=r"allows 445\. As uint8, 4 times as many.*PILToTensor") as caught:
        create(tmp_path / "p", test=Subset(Photos(900, is_normalized=True), range(500)))
    call = eval(re.search("`call=(.*?)`", caught.value.message)[1], {"torch": torch})  # noqa: S307
    pixels = torch.randint(256, (2, 3, 4, 4), dtype=torch.uint8)
    assert torch.equal(call(nn.Identity(), pixels), normalize(pixels))


def test_sound_beyond_the_usual_limit_keeps_int16_and_can_be_published(tmp_path):
    def record(count, seed):
        rows, sound = build_rows(count, seed), np.zeros((count, 2, 34_000), np.int16)
        sound[:, 0, :6] = 1_000 * rows["x"]
        return rows | {"x": sound}

    test = record(500, 1)
    draft = create(tmp_path / "p", data=record(32, 0), test=test, call=lambda model, x: model(x[:, 0, :6] / 1_000))
    evaluator, hidden = json.loads(draft.artefacts.evaluator), load(draft.test_set)["x"]
    assert evaluator["holdout"]["bytes"] == len(draft.test_set)
    assert (hidden.dtype, load(draft.artefacts.data)["x"].dtype) == (np.int16, np.int32)
    assert sorted(hidden[:, 0, :6].tolist()) == sorted(test["x"][:, 0, :6].tolist())
    assert load_project(tmp_path / "p").test_set == draft.test_set


def test_sound_with_too_long_an_axis_is_refused_by_name(tmp_path):
    with pytest.raises(Invalid, match="'x' have an axis of 80,000 values, and operators allow 65,536"):
        create(tmp_path / "p", data={"x": np.zeros((2, 80_000), np.int16), "label": [0, 1]})


def test_script_runs_again_beside_a_test_set_that_stores_int16_as_int32(tmp_path, monkeypatch):
    monkeypatch.setattr(SizeLimit, "fit", lambda _, sample, *__: narrow_types(sample))  # as if it exceeded 64 MiB
    train, test = (
        rows | {"x": (1_000 * rows["x"]).astype(np.int16)} for rows in map(build_rows, (40, 500), (0, 1), strict=False)
    )
    arguments = {"data": train, "test": test, "call": lambda model, x: model(x / 1_000)}
    rows = load(create(tmp_path / "p", **arguments).test_set)
    assert rows["x"].dtype == np.int16
    saved = embed_private_key(save(rows | {"x": rows["x"].astype(np.int32)}), generate_key_pair().private)
    locate_test_set(tmp_path / "again").write_bytes(saved)

    with pytest.raises(Invalid, match="a different test set has this name"):
        create(tmp_path / "again", **arguments | {"test": test | {"x": test["x"] + 1}})
    assert create(tmp_path / "again", **arguments).test_set == saved
    assert zarathustra.check_project(tmp_path / "again").warnings == []


def test_types_shrink_only_if_the_rows_would_not_fit_and_no_value_changes():
    row = {"half": np.float32([0.5]), "single": np.float32([0.1]), "short": np.int32([-5]), "long": np.int32([-40_000])}
    types = [[values.dtype.name for values in SizeLimit().fit(row, rows, "test").values()] for rows in (9, 5_000_000)]
    assert types == [["float32", "float32", "int32", "int32"], ["float16", "float32", "int16", "int32"]]


def test_rows_without_room_on_the_leaderboard_or_in_the_test_set_are_left_out(tmp_path, monkeypatch):
    monkeypatch.setattr(division, "count_leaderboard_capacity", lambda _: 199)
    monkeypatch.setattr(budget, "count_fitting_rows", lambda *_: 900)
    monkeypatch.setattr(budget, "count_scorable_rows", lambda *_, **__: 900)
    draft = create(tmp_path / "p")
    assert draft.warnings == [
        "There is no leaderboard, because its file can hold only 199 such rows, which are too few."
    ]
    assert (draft.measure.test_rows, draft.notes["unused"][:13]) == (900, "100 test rows")


def test_predict_names_the_shape_that_ragged_rows_need(tmp_path):
    create(tmp_path / "p")
    with pytest.raises(Invalid, match=r"each must have the shape \(6,\): pad, cut or resize") as caught:
        zarathustra.load_predictor(tmp_path / "p").predict({"x": [[1.0] * 6, [1.0] * 5]})
    assert "collate" not in caught.value.message
