"""Generates the training script of a project that accepts any architecture: LightGBM for a table, else torch."""

from math import prod
from typing import Final

from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import (
    ImagePreprocessing,
    RawPreprocessing,
    SentencePreprocessing,
    parse_preprocessing,
)
from zarathustra.formats.python_evaluator import is_python
from zarathustra.starter_kit.pretrained_training import build_photo_script, build_sentence_script
from zarathustra.starter_kit.scripts import VALIDATE, Script, Step, build_import_step, write_loss
from zarathustra.starter_kit.table_training import build_table_script

TORCH_IMPORTS: Final = """
import time
from pathlib import Path

import torch
from torch import nn
from torch.nn import functional

from zarathustra import OpenFolder
"""

TORCH_SETTINGS: Final = """\
FOLDER = {folder}  # the project's files
SECONDS = 30  # the time limit for training
LEARNING_RATE = 0.003
BATCH_SIZE = 128
torch.set_num_threads(1)  # a small model is fastest on one core"""

TORCH_MODEL: Final = """
project = OpenFolder(FOLDER)
inputs, targets = torch.tensor(project.inputs["{input}"]).float(){scale}, torch.tensor(project.targets).float()
model = nn.Sequential(
{layers}
    nn.Flatten(),
    nn.LazyLinear(64),
    nn.SiLU(),
    nn.Linear(64, 64),
    nn.SiLU(),
    nn.Linear(64, {outputs}),
)
model(inputs[:1])  # gives the lazy layers their sizes
"""
CONVOLUTION: Final = "    nn.LazyConv2d({channels}, 3, stride=2, padding=1),\n    nn.ReLU(),\n"

TORCH_TRAINING: Final = """
cut = round(0.8 * len(inputs))
optimizer = torch.optim.AdamW(model.parameters())
start = time.monotonic()
while (share := (time.monotonic() - start) / SECONDS) < 1:
    optimizer.param_groups[0]["lr"] = LEARNING_RATE * (1 - share)  # linear decay
    batch = torch.randint(cut, (BATCH_SIZE,))
    optimizer.zero_grad()
    {loss}.backward()
    optimizer.step()

print(f"on {{len(inputs) - cut:,}} validation rows: {{project.score(model, slice(cut, None))}}")
print(f"the model is in {{project.save(model)}}")
"""


def build_open_script(architecture: OpenArchitecture, evaluator: bytes, preprocessing: bytes) -> Script | None:
    """Build the training script for a project that accepts any architecture.

    Returns None unless the project has a JSON evaluator, one input of floats or sentences, and one flat output.
    """
    (item, *more_inputs), (shape, *more_outputs) = architecture.inputs, architecture.output_shapes
    if is_python(evaluator) or more_inputs or more_outputs or len(shape) > 1:
        return None
    parsed = parse_evaluator(evaluator, architecture.engine)
    metric, table = parsed.goals[0].definition, parse_preprocessing(preprocessing) if preprocessing else None
    if item.is_integer:
        return build_sentence_script(table, metric, item.id) if isinstance(table, SentencePreprocessing) else None
    if isinstance(table, ImagePreprocessing) and table.is_raw:  # a submitted module gets pixels from 0 to 1
        return build_photo_script(table, metric) or _build_torch_script(architecture, metric.name, " / 255")
    if isinstance(table, RawPreprocessing) and parsed.data is not None:
        return build_table_script(table, metric, rows=parsed.data.rows)
    return None if metric.is_language_model else _build_torch_script(architecture, metric.name)


def _build_torch_script(architecture: OpenArchitecture, metric: str, scale: str = "") -> Script:
    (item,), outputs = architecture.inputs, prod(architecture.output_shapes[0])
    layers = "".join(CONVOLUTION.format(channels=channels) for channels in (32, 64) if len(item.shape) == 3)
    model = TORCH_MODEL.replace("{layers}\n", layers).format(input=item.id, outputs=outputs, scale=scale)
    loss = write_loss(metric, outputs, "model(inputs[batch])", "targets[batch]")
    steps = (
        build_import_step("torch and onnxscript", "torch", TORCH_IMPORTS),
        Step("Any model within the project's ceilings will do.", model),
        Step(f"Train, and write the file to submit. {VALIDATE}", TORCH_TRAINING.format(loss=loss)),
    )
    return Script(steps, TORCH_SETTINGS)
