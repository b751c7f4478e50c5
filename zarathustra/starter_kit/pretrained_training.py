"""Generates the training script of a competition on sentences or photos, which fine-tunes a pretrained model."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from zarathustra.formats.metrics import Metric
from zarathustra.formats.preprocessing import ImagePreprocessing, SentencePreprocessing
from zarathustra.formats.preprocessing.attachments import IMAGE_ARCHIVE, SENTENCE_TABLE
from zarathustra.starter_kit.scripts import VALIDATE, Script, Step, build_import_step, write_loss

ENCODER: Final = "sentence-transformers/all-MiniLM-L6-v2"
MIN_PHOTO_SIDE: Final = 32  # a ResNet halves an image five times

SETTINGS: Final = """\
FOLDER = {{folder}}  # the project's files
PRETRAINED = "{pretrained}"  # any model within the project's ceilings will do
EPOCHS = {epochs}
SECONDS = 600  # the time limit for training
LEARNING_RATE = {rate:g}
BATCH_SIZE = 32
DEVICE = "cuda" if torch.cuda.is_available() else "cpu"
torch.manual_seed(0)"""

TRAINING: Final = """
optimizer = torch.optim.AdamW(model.to(DEVICE).train().parameters())
steps, step, start = EPOCHS * cut / BATCH_SIZE, 0, time.monotonic()
while (share := max(step / steps, (time.monotonic() - start) / SECONDS)) < 1:
    optimizer.param_groups[0]["lr"] = LEARNING_RATE * min(10 * share + 0.1, 1 - share)  # warm-up, then linear decay
    batch = torch.randint(cut, (BATCH_SIZE,))
    optimizer.zero_grad()
    {loss}.backward()
    optimizer.step()
    step += 1
    if step % 50 == 0:
        print(f"{{share:.0%}} of the training is done", flush=True)
model.cpu().eval()
{finish}
path = project.save(model)
print(f"on {{held_out:,}} validation rows: {{project.score(path, slice(-held_out, None))}}")
print(f"the model is in {{path}}")
"""

SENTENCE_IMPORTS: Final = """
import time
from pathlib import Path

import torch
from tokenizers import Tokenizer
from torch.nn import functional
from transformers import AutoModelForSequenceClassification, AutoTokenizer

from zarathustra import OpenFolder
"""

SENTENCE_DATA: Final = """
project = OpenFolder(FOLDER)
tokens, targets = torch.tensor(project.inputs["{input}"]), torch.tensor(project.targets).float()
held_out = min(len(tokens) // 5, 1_000)
cut = len(tokens) - held_out
model = AutoModelForSequenceClassification.from_pretrained(PRETRAINED, num_labels={outputs})
"""

TRANSPLANT: Final = """
tokenizer, own = Tokenizer.from_file(str(FOLDER / "tokenizer.json")), AutoTokenizer.from_pretrained(PRETRAINED)
if tokenizer.get_vocab() != own.get_vocab():
    print(f"The project's tokenizer is not that of {{PRETRAINED}}. If you know a small encoder that has it, set")
    print("PRETRAINED to that. For now, each token starts from the mean embedding of its pieces.")
    words = [tokenizer.decode([token], skip_special_tokens=False).removeprefix("##") for token in range({vocabulary})]
    pieces = own(words, add_special_tokens=False)["input_ids"]
    old = model.get_input_embeddings().weight.detach().clone()
    new = model.resize_token_embeddings({vocabulary}, mean_resizing=False)
    new.weight.data = torch.stack([old[ids or [own.unk_token_id]].mean(0) for ids in pieces])
"""

SENTENCE_FORWARD: Final = """
{scale}def predict(ids):
    mask = ids != {padding}  # the project pads on the right
    width = int(mask.sum(1).max().clamp(1))
    return model(ids[:, :width].to(DEVICE), attention_mask=mask[:, :width].to(DEVICE)).logits.cpu(){unscale}
"""
TARGET_SCALE: Final = "mean, std = targets.mean(), targets.std()  # the model learns the standardized target\n\n\n"
FOLD_SCALE: Final = """
head = [layer for layer in model.modules() if isinstance(layer, torch.nn.Linear)][-1]
head.weight.data, head.bias.data = head.weight.data * std, head.bias.data * std + mean  # back to the target's own unit
"""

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
    image = Image.open(file, formats=("PNG", "JPEG"))  # the files are the owner's, and some formats run other programs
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


@dataclass(frozen=True)
class Guide:
    """The part of a brief that describes the pulled folder, and the package that its script needs besides torch."""

    folder: str
    package: str


SENTENCE_GUIDE: Final = Guide(
    """\
You choose the model: `architecture.json` fixes only its inputs, outputs and ceilings. `train.parquet` has the public
texts and their labels. A model gets the token ids that `tokenizer.json` produces, so it must use that tokenizer.
The script fine-tunes a small pretrained encoder, gives it new embeddings if it has another tokenizer, and writes
`{model}` next to itself.

`project.save` takes a Hugging Face model as it is, or any torch module; `dry-run` and `submit` also take ONNX files. A
model with an `attention_mask` gets one. Each conversion is checked against your original model.""",
    "transformers",
)
PHOTO_GUIDE: Final = Guide(
    """\
You choose the model: `architecture.json` fixes only its inputs, outputs and ceilings. `train/` has all public images,
with a folder for each class. The script trains a CNN, a pretrained one unless the images are tiny, and writes
`{model}` next to itself.

`project.save` takes torch modules; `dry-run` and `submit` also take ONNX files. A timm or torchvision model gets its
usual normalization, and any other gets pixels from 0 to 1. Each conversion is checked against your original model.""",
    "timm",
)


def find_guide(attachments: Collection[str]) -> Guide | None:
    """Return the guide for a project of sentences or photos, by the names of its attachments; None for any other."""
    return SENTENCE_GUIDE if SENTENCE_TABLE in attachments else PHOTO_GUIDE if IMAGE_ARCHIVE in attachments else None


def build_sentence_script(sentences: SentencePreprocessing, metric: Metric, input_id: str) -> Script:
    """Build a script that fine-tunes a small Hugging Face encoder on the project's tokens."""
    outputs, is_number = len(sentences.target.classes) or 1, metric.is_regression
    scaling = {"scale": TARGET_SCALE * is_number, "unscale": " * std + mean" * is_number}
    loss = write_loss(metric.name, outputs, "predict(tokens[batch])", "targets[batch]")
    steps = (
        build_import_step("torch, onnxscript and transformers", "torch", SENTENCE_IMPORTS, also="transformers"),
        Step(
            "Models get token ids. train.parquet has the raw text.",
            SENTENCE_DATA.format(input=input_id, outputs=outputs),
        ),
        Step(
            "The model must use the project's tokenizer. If it was pretrained with another, it needs new embeddings.",
            TRANSPLANT.format(vocabulary=sentences.vocabulary),
        ),
        Step(
            "When you submit the model, it gets the same attention mask.",
            SENTENCE_FORWARD.format(padding=sentences.padding, **scaling),
        ),
        _build_training_step(loss, FOLD_SCALE * is_number),
    )
    return Script(steps, SETTINGS.format(pretrained=ENCODER, epochs=3, rate=1e-4))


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
        _build_training_step(loss),
    )
    return Script(steps, SETTINGS.format(pretrained="resnet18.a1_in1k", epochs=5, rate=1e-3))


def _build_training_step(loss: str, finish: str = "") -> Step:
    return Step(f"Fine-tune, and write the file to submit. {VALIDATE}", TRAINING.format(loss=loss, finish=finish))
