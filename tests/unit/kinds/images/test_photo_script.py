"""Tests that the script for photos reads an owner's archive with care."""

import zipfile
from io import BytesIO
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from PIL import Image, UnidentifiedImageError

from zarathustra.formats.archives import build_archive
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import ImagePreprocessing, Target
from zarathustra.kinds.images.script import build_photo_script


def run_data_step(folder: Path, size: tuple[int, int], image_format: str) -> torch.Tensor:
    Image.new("RGB", size).save(file := BytesIO(), image_format)
    (folder / "train.zip").write_bytes(build_archive([("train/a/000000.png", file.getvalue())]))
    images = ImagePreprocessing("x", (3, 32, 40), 0, 255, False, Target("y", ("a", "b")), True, "cid")
    names = {"zipfile": zipfile, "Path": Path, "np": np, "torch": torch, "Image": Image, "FOLDER": folder}
    names["OpenFolder"] = lambda _folder: SimpleNamespace(targets=[0])
    exec(build_photo_script(images, get_metric("accuracy")).steps[1].code, names)  # noqa: S102
    return names["images"]


@pytest.mark.parametrize("image_format", ["PNG", "JPEG"])
def test_images_of_the_projects_size_are_read(tmp_path, image_format):
    assert run_data_step(tmp_path, (40, 32), image_format).shape == (1, 3, 32, 40)


def test_image_in_another_format_or_size_is_not_decoded(tmp_path):
    with pytest.raises(UnidentifiedImageError):
        run_data_step(tmp_path, (40, 32), "TIFF")
    with pytest.raises(SystemExit, match="size"):
        run_data_step(tmp_path, (400, 320), "PNG")
