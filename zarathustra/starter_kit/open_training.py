"""The default training script of a project that accepts any architecture: a small torch network."""

from math import prod
from typing import Final

from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.starter_kit.scripts import VALIDATE, Script, Step, build_import_step, write_loss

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


def build_torch_script(architecture: OpenArchitecture, metric: str, scale: str = "") -> Script:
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
