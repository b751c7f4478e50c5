"""Tests for competitions on photos: their size, the baseline, the public files, and a model's normalization."""

import json
import warnings
from dataclasses import replace
from io import BytesIO
from pathlib import Path

import numpy as np
import onnxruntime
import pytest
import torch
from PIL import Image
from safetensors.numpy import load
from torch import Tensor, nn

from tests.kit.guides import run_export_example
from tests.kit.media import write_stripes
from tests.kit.onnx_models import predict
from zarathustra import Invalid, load_predictor
from zarathustra.authoring.competitions.creation import Draft, Options, build_competition, write_draft
from zarathustra.authoring.competitions.next_round import FinishedRound, init_next_round
from zarathustra.authoring.templates.ceilings import describe_pretrained_architecture
from zarathustra.converters import import_model
from zarathustra.drafting import labels
from zarathustra.drafting.options import IMAGE_SIDES
from zarathustra.drafting.parts import count_scorable_rows, describe_scoring
from zarathustra.formats.archives import iter_members
from zarathustra.formats.evaluators.holdout import MIN_ROWS
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, is_open_architecture, parse_open_architecture
from zarathustra.formats.preprocessing import ImagePreprocessing, Target
from zarathustra.kinds import originals
from zarathustra.kinds.images.files import ORIENTATION, PhotoSize, load_images
from zarathustra.sdk.publishing.folders import load_project

OPTIONS = Options(deadline=4_000_000_000, holdout=0.455)
MEAN, STD = np.array([0.485, 0.456, 0.406])[:, None, None], np.array([0.229, 0.224, 0.225])[:, None, None]


@pytest.fixture(scope="module")
def draft(tmp_path_factory: pytest.TempPathFactory) -> Draft:
    photos = write_stripes(tmp_path_factory.mktemp("photos"), 1_100, (40, 36))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(labels, "HEADER_BYTES", labels.MAX_DATA_BYTES - 520 * (3 * 32 * 32 + 8))  # room for 520 images
        return build_competition(photos, replace(OPTIONS, image_size=32))


def read_images(draft: Draft) -> tuple[list[str], np.ndarray]:
    names, files = zip(*iter_members(draft.artefacts.attachments["train.zip"]), strict=True)
    return list(names), np.stack([Image.open(BytesIO(file)) for file in files]).transpose(0, 3, 1, 2)


@pytest.mark.parametrize(
    ("count", "median", "size"),
    [
        (4_550, (4_000, 3_000), (128, 128)),
        (4_560, (4_000, 3_000), (112, 112)),
        (100_000, (500, 375), (64, 64)),
        (2_000, (28, 28), (28, 28)),
        (2_000, (300, 50), (128, 50)),
    ],
)
def test_default_size_is_the_largest_at_which_the_test_set_fits(count: int, median, size: tuple[int, int]) -> None:
    assert PhotoSize(0.3).choose(count, median) == size


@pytest.mark.parametrize(("side", "rows"), [(32, 15_000), (64, 5_457), (96, 2_426), (128, 1_365), (208, MIN_ROWS)])
def test_default_ceiling_does_not_shrink_the_test_set(side: int, rows: int) -> None:
    architecture = describe_pretrained_architecture(Input("x", (3, side, side), False), [Output("y", (10,))])
    evaluator = describe_scoring("x", {"labels": {"target": 1}}, {"target": "target", "metric": "accuracy"})

    assert count_scorable_rows(architecture, evaluator, rows=rows, row_bytes=3 * side * side + 8) >= rows
    assert side in IMAGE_SIDES


def test_baseline_and_its_export_classify_new_files_of_another_size(draft: Draft, tmp_path: Path) -> None:
    write_draft(tmp_path / "project", draft, OPTIONS)
    load_project(tmp_path / "project")
    model = load_predictor(tmp_path / "project")

    found = model.predict(write_stripes(tmp_path / "new", 20, (44, 44), seed=1))

    assert list(found.values) == [name.split("/")[0] for name in found.files]
    pixels = load(draft.test_set)["x"][:20].transpose(0, 2, 3, 1)
    _, exported = onnxruntime.InferenceSession(model.to_onnx()).run(None, {"image": pixels.astype(np.float32)})
    np.testing.assert_allclose(exported[:, 1], model.predict(pixels).probabilities["down"], atol=1e-4)
    with pytest.raises(Invalid, match="multiply by 255"):
        model.predict(pixels / 255)
    compile((tmp_path / "project" / "train.py").read_text(), "train.py", "exec")


def test_code_in_the_guide_predicts_any_photo_as_predict_does(draft: Draft, tmp_path: Path) -> None:
    write_draft(tmp_path / "project", draft, OPTIONS)
    model, noise = load_predictor(tmp_path / "project"), np.random.default_rng(0).integers(0, 256, (50, 70, 4), "u1")
    photo, sideways = Image.fromarray(noise[..., :3]), Image.Exif()
    sideways[ORIENTATION] = 6
    images = {
        "large.jpg": photo.resize((900, 600)),
        "cmyk.jpg": photo.convert("CMYK"),
        "small.gif": photo.resize((9, 20)),
        "transparent.png": Image.fromarray(noise),
        "white.png": Image.fromarray(noise | np.uint8([255, 255, 255, 0])),
        "deep.png": Image.fromarray(noise[..., 0] * np.uint16(250)),
    }
    for name, image in images.items():
        image.save(tmp_path / name, exif=sideways)
    paths = [tmp_path / name for name in images]

    found = run_export_example("Photos", model, tmp_path, paths=paths)

    np.testing.assert_array_equal(list(map(found["read_pixels"], paths)), load_images(paths, (32, 32), "RGB")[0])
    np.testing.assert_allclose(found["outputs"][1][:, 1], model.predict(paths).probabilities["down"], atol=1e-4)


def test_contributors_get_all_public_images_and_operators_the_last_ones(draft: Draft) -> None:
    (names, pixels), data = read_images(draft), load(draft.artefacts.data)

    assert (len(names), len(data["x"]), json.loads(draft.artefacts.evaluator)["data"]["rows"]) == (600, 520, 520)
    np.testing.assert_array_equal(pixels[-520:], data["x"])
    assert names[80:] == [
        f"train/{('across', 'down')[code]}/{row:06}.png" for row, code in enumerate(data["target"], 80)
    ]
    assert not {image.tobytes() for image in pixels} & {image.tobytes() for image in load(draft.test_set)["x"]}


def test_many_images_become_jpeg_in_folders_that_sort_like_the_classes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(originals, "MAX_BYTES", 9_000)
    fitted = ImagePreprocessing("x", (3, 32, 32), 0, 255, False, Target("y", ("2", "10", "../a")), is_raw=True)
    pixels = np.random.default_rng(0).integers(256, size=(3, 3, 32, 32), dtype=np.uint8)

    _, files = originals.attach_originals(fitted, {"x": pixels, "y": np.array(["10", "../a", "2"], object)}, "y")

    names = [name for name, _ in iter_members(files["train.zip"])]
    assert names == ["train/1_10/000000.jpg", "train/2__a/000001.jpg", "train/0_2/000002.jpg"]


def test_fixed_architecture_keeps_its_small_scaled_images(tmp_path: Path) -> None:
    write_stripes(tmp_path, 720, (64, 16))

    draft = build_competition(tmp_path, replace(OPTIONS, holdout=0.7, is_fixed=True, baseline="linear"))

    assert not is_open_architecture(draft.artefacts.architecture)
    assert "raw" not in json.loads(draft.artefacts.preprocessing)
    assert (load(draft.test_set)["x"].dtype, load(draft.test_set)["x"].shape) == (np.float16, (504, 3, 8, 32))


def test_size_beyond_the_limit_points_to_predictions() -> None:
    with pytest.raises(Invalid, match=r"8 to 208 pixels\. For larger photos, use `predictions=True`"):
        replace(OPTIONS, image_size=224)


@pytest.mark.slow
def test_next_round_adds_the_old_test_set_to_the_files(draft: Draft, tmp_path: Path) -> None:
    last, new = FinishedRound(draft.artefacts, draft.test_set, False), write_stripes(tmp_path / "new", 500, (32, 32))

    names, pixels = read_images(init_next_round(tmp_path / "next", last, new, Options(deadline=1, holdout=1)))

    assert names[:600] == read_images(draft)[0]
    np.testing.assert_array_equal(pixels[600:], load(draft.test_set)["x"])


class Brightness(nn.Module):
    """Says whether an image is brighter than grey 115, if its pixels have ImageNet's normalization."""

    def __init__(self) -> None:
        super().__init__()
        self.mix = nn.Conv2d(3, 2, 1, bias=False)
        self.mix.weight.data = torch.tensor([[-1.0] * 3, [1.0] * 3])[..., None, None]

    def forward(self, images: Tensor) -> Tensor:
        return self.mix(images).mean((2, 3))


@pytest.mark.parametrize(("channels", "is_declared"), [(1, True), (3, False)])
def test_model_gets_the_normalization_that_it_declares_or_that_the_labels_show(
    channels: int, is_declared: bool
) -> None:
    pixels = np.broadcast_to(np.arange(256, dtype=np.uint8)[:, None, None, None], (256, channels, 4, 4))
    fitted = ImagePreprocessing("x", (channels, 4, 4), 0, 255, False, Target("y", ("dark", "light")), is_raw=True)
    item, model = Input("x", fitted.shape, False), Brightness()
    project = parse_open_architecture(describe_pretrained_architecture(item, [Output("y", (2,))]))
    if is_declared:
        model.pretrained_cfg = {"mean": MEAN.ravel().tolist(), "std": STD.ravel().tolist()}

    with warnings.catch_warnings(record=True, action="always") as notes:
        content = import_model(model, project, rows=pixels, preprocessing=fitted, targets=1 * (np.arange(256) > 114))

    own = model(torch.tensor((pixels / 255 - MEAN) / STD, dtype=torch.float32)).detach()
    np.testing.assert_allclose(predict(content, project, pixels), own, atol=1e-4)
    assert ["ImageNet's normalization" in str(note.message) for note in notes] == [True] * (not is_declared)
