"""The starter script for photos, which fine-tunes a pretrained CNN."""

from typing import Final

from zarathustra.formats.metrics import Metric
from zarathustra.formats.preprocessing import ImagePreprocessing
from zarathustra.formats.preprocessing.attachments import IMAGE_ARCHIVE
from zarathustra.starter_kit.pretrained_training import SETTINGS, Guide, build_training_step
from zarathustra.starter_kit.scripts import Script, Step, build_import_step, write_loss

MIN_PHOTO_SIDE: Final = 32  # a ResNet halves an image five times

PHOTO_IMPORTS: Final = """
import time
import zipfile
from pathlib import Path

import numpy as np
import timm
import torch
from PIL import Image
from torch.nn import functional

from zarathustra import OpenFolder
"""

PHOTO_DATA: Final = """
project = OpenFolder(FOLDER)


def read_image(file):
    image = Image.open(file, formats=("PNG", "JPEG"))  # the files are the host's, and some formats run other programs
    if image.size != {size}:
        raise SystemExit(f"{{file.name}} does not have the size of the project's images")
    return image.convert("RGB")


with zipfile.ZipFile(FOLDER / "train.zip") as archive:  # train/<class>/<row>.png, with the classes in sorted order
    paths = sorted(map(Path, archive.namelist()), key=lambda path: path.name)
    pixels = np.stack([read_image(archive.open(path.as_posix())) for path in paths])
classes = sorted({{path.parent.name for path in paths}})
images = torch.from_numpy(pixels).permute(0, 3, 1, 2)
targets = torch.tensor([[classes.index(path.parent.name)] for path in paths])
held_out = min(len(images) // 5, len(project.targets), 1_000)  # `project` has the last images
cut = len(images) - held_out
"""

PHOTO_MODEL: Final = """
model = timm.create_model(PRETRAINED, pretrained=True, num_classes=len(classes))
mean, std = (torch.tensor(model.pretrained_cfg[key], device=DEVICE)[:, None, None] for key in ("mean", "std"))


def predict(batch):
    shifts = torch.randint(-4, 5, (2,)).tolist()  # add mirroring and other augmentations that suit your images
    return model((batch.to(DEVICE).roll(shifts, (2, 3)) / 255 - mean) / std).cpu()
"""

PHOTO_GUIDE: Final = Guide(
    IMAGE_ARCHIVE,
    """\
You choose the model: `architecture.json` fixes only its inputs, outputs and ceilings. `train/` has all public images,
with a folder for each class. The script trains a CNN, a pretrained one unless the images are tiny, and writes
`{model}` next to itself.

`project.save` takes torch modules; `dry-run` and `submit` also take ONNX files. A timm or torchvision model gets its
usual normalization, and any other gets pixels from 0 to 1. Each conversion is checked against your original model.""",
    "timm",
)


def build_photo_script(images: ImagePreprocessing, metric: Metric) -> Script | None:
    """Build a script that fine-tunes a ResNet-18. Returns None if the images are tiny, or not published as files."""
    if not images.rows or min(images.shape[1:]) < MIN_PHOTO_SIDE or not images.target.classes:
        return None
    loss = write_loss(metric.name, len(images.target.classes), "predict(images[batch])", "targets[batch]")
    steps = (
        build_import_step("torch, onnxscript and timm", "torch", PHOTO_IMPORTS, also="timm"),
        Step(
            "The archive has all public images, at the size at which models are scored.",
            PHOTO_DATA.format(size=(images.shape[2], images.shape[1])),
        ),
        Step("When you submit a timm or torchvision model, it gets its usual normalization.", PHOTO_MODEL),
        build_training_step(loss),
    )
    return Script(steps, SETTINGS.format(pretrained="resnet18.a1_in1k", epochs=5, rate=1e-3))
