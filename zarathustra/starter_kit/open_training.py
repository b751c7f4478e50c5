"""Generates the training script of a project that accepts any architecture: LightGBM for a table, else torch."""

import re
from math import prod
from typing import Final

from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.evaluators.goals import ERROR_POWERS, NEXT_TOKEN
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import RawPreprocessing, list_features, parse_preprocessing
from zarathustra.formats.python_evaluator import is_python
from zarathustra.starter_kit.scripts import Script, Step, build_import_step, write_loss

MAX_ROUNDS: Final = 3_000
MAX_TREES: Final = 12_000  # of all classes together; these fit the default ceilings
LARGE_TABLE: Final = 500_000  # cells; smaller tables train fastest on one core
UNUSABLE_NAME: Final = re.compile(r'[\[\]{}",:]')  # LightGBM refuses these characters in a column's name

TABLE_IMPORTS: Final = """
from pathlib import Path

import lightgbm
import pandas as pd

from zarathustra import OpenFolder
"""

TABLE_SETTINGS: Final = """\
FOLDER = {{folder}}  # the project's files
MAX_ROUNDS = {rounds}
PARAMETERS = dict(
    {objective},
    learning_rate=0.03,
    num_leaves=20,
    min_data_in_leaf=10,
    feature_fraction=0.6,
    num_threads={threads},
    verbose=-1,
)"""

TABLE_LOADING: Final = """
project = OpenFolder(FOLDER)
rows = pd.read_parquet(FOLDER / "train.parquet")
target = rows.pop(rows.columns[-1]){codes}{renaming}
"""
RENAMING: Final = """
rows.columns = [f"Column_{number}" for number in range(rows.shape[1])]  # LightGBM refuses some of the real names"""

TABLE_VALIDATION: Final = """
cut = round(0.8 * len(rows))
training = lightgbm.Dataset(rows[:cut], target[:cut])
validation = training.create_valid(rows[cut:], target[cut:])
stop = lightgbm.early_stopping(100, verbose=False)
model = lightgbm.train(PARAMETERS, training, MAX_ROUNDS, valid_sets=[validation], callbacks=[stop])
print(f"on {len(rows) - cut:,} validation rows: {project.score(model, slice(cut, None))}")
"""

TABLE_SAVING: Final = """
model = lightgbm.train(PARAMETERS, lightgbm.Dataset(rows, target), model.best_iteration)
print(f"the model has {model.num_trees():,} trees, and is in {project.save(model)}")
"""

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
inputs, targets = torch.tensor(project.inputs["{input}"]).float(), torch.tensor(project.targets).float()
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
VALIDATE: Final = "Validate on the last rows, which keeps groups and time order intact."


def build_open_script(architecture: OpenArchitecture, evaluator: bytes, preprocessing: bytes) -> Script | None:
    """Build the training script for a project that accepts any architecture.

    Returns None unless the project has a JSON evaluator, one float input and one flat output.
    """
    (item, *more_inputs), (shape, *more_outputs) = architecture.inputs, architecture.output_shapes
    if is_python(evaluator) or more_inputs or more_outputs or item.is_integer or len(shape) > 1:
        return None
    parsed = parse_evaluator(evaluator, architecture.engine)
    metric, table = parsed.goals[0].metric, parse_preprocessing(preprocessing) if preprocessing else None
    if isinstance(table, RawPreprocessing) and parsed.data is not None:
        return _build_table_script(table, metric, rows=parsed.data.rows)
    return None if metric == NEXT_TOKEN else _build_torch_script(architecture, metric)


def _build_table_script(table: RawPreprocessing, metric: str, *, rows: int) -> Script:
    classes, names = len(table.target.classes), list_features(table)
    if metric in ERROR_POWERS:
        objective = 'objective="l1"' if metric == "mae" else 'objective="l2"'
    else:
        objective = 'objective="binary"' if classes == 2 else f'objective="multiclass",\n    num_class={classes}'
    rounds = min(MAX_ROUNDS, MAX_TREES // max(1, classes))
    settings = TABLE_SETTINGS.format(objective=objective, rounds=rounds, threads=int(rows * len(names) < LARGE_TABLE))
    is_ambiguous = len({name.replace(" ", "_") for name in names}) < len(names)  # LightGBM replaces spaces
    renaming = RENAMING if is_ambiguous or any(map(UNUSABLE_NAME.search, names)) else ""
    loading = TABLE_LOADING.format(codes=".cat.codes" if classes else "", renaming=renaming)
    steps = (
        build_import_step("LightGBM and pandas", "train", TABLE_IMPORTS),
        Step("The target is the last column. LightGBM handles categories and missing values itself.", loading),
        Step(VALIDATE, TABLE_VALIDATION),
        Step(
            "Train on all rows. `save` also takes scikit-learn, XGBoost, CatBoost, torch and ONNX models.", TABLE_SAVING
        ),
    )
    return Script(steps, settings)


def _build_torch_script(architecture: OpenArchitecture, metric: str) -> Script:
    (item,), outputs = architecture.inputs, prod(architecture.output_shapes[0])
    layers = "".join(CONVOLUTION.format(channels=channels) for channels in (32, 64) if len(item.shape) == 3)
    model = TORCH_MODEL.replace("{layers}\n", layers).format(input=item.id, outputs=outputs)
    loss = write_loss(metric, outputs, "model(inputs[batch])", "targets[batch]")
    steps = (
        build_import_step("torch and onnxscript", "torch", TORCH_IMPORTS),
        Step("Any model within the project's ceilings will do.", model),
        Step(f"Train, and write the file to submit. {VALIDATE}", TORCH_TRAINING.format(loss=loss)),
    )
    return Script(steps, TORCH_SETTINGS)
