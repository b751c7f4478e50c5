"""The steps of the training script and the notebook of a project with a fixed architecture.

Both run as they are and write a file that can be submitted. With a hidden test set, they hold out a validation split;
otherwise they sample data as the operators do. They are short because contributors are meant to change them.
"""

from collections.abc import Iterable, Sequence
from math import prod
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.goals import Goal
from zarathustra.formats.spec import ProjectSpec
from zarathustra.starter_kit.code_training import TRUST_SETTING, list_code_steps
from zarathustra.starter_kit.scripts import (
    MODEL,
    NOTEBOOK,
    SCRIPT,
    Step,
    build_import_step,
    write_loss,
)

__all__ = ["MODEL", "NOTEBOOK", "SCRIPT"]

DECLARED_IMPORTS: Final = """
import secrets
import time
from pathlib import Path

import torch
from torch.nn import functional

from zarathustra import save_parameters, to_torch
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.work import prepare_evaluator
"""

HOLDOUT_IMPORTS: Final = """
import copy
import time
from pathlib import Path

import torch
from torch.nn import functional

from zarathustra import build_module, save_parameters, to_torch
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.work import prepare_evaluator
from zarathustra.formats.measures import describe_evaluator
{metrics}"""

HOLDOUT_SETTINGS: Final = """
WARMUP_STEPS = 50
WEIGHT_DECAY = 0.1
BATCH_SIZE = {batch_size}
VALIDATION_SHARE = 0.2
PATIENCE = 20  # stop after this many epochs without a better validation score
FROM_BASELINE = {is_warm}  # the baseline may have been trained on your validation rows
"""

SETTINGS: Final = """
FOLDER = {folder}  # the project's files
SECONDS = {seconds}  # the time limit for training
LEARNING_RATE = {rate:g}
"""
SMALL: Final = 100_000  # parameters; such a model learns best with a high learning rate, and on one core
ONE_CORE: Final = "torch.set_num_threads(1)  # a small model is fastest on one core\n"

LOADING: Final = '''
def read(name):
    """Return a project file, or empty bytes if the project does not have it."""
    return (FOLDER / name).read_bytes() if (FOLDER / name).exists() else b""


architecture = parse_architecture(read("architecture.json"))
module = to_torch(read("architecture.json"), read("{champion}"), read("base.safetensors")).train()
'''

DRAWING: Final = '''
evaluator = prepare_evaluator(architecture, read("evaluator.json"), read("data.safetensors"), MIN_ROUNDS)


def draw():
    """Return a new batch of inputs and targets, sampled as the operators sample them."""
    samples = evaluator.draw(architecture.inputs, secrets.token_bytes(32))
    inputs = [torch.from_numpy(samples[one.id]) for one in architecture.inputs]
    targets = [torch.from_numpy(target.copy()).float() for target in evaluator.compute_targets(samples)]
    return [one if one.dtype == torch.int64 else one.float() for one in inputs], targets


def compute_loss():
    inputs, targets = draw()
    outputs = module(*inputs)
{losses}
'''

TRAINING: Final = """
def measure():
    with torch.no_grad():
        return sum(float(compute_loss()) for _ in range(20)) / 20


before = measure()
trained = [one for one in module.parameters() if one.requires_grad]
optimizer = torch.optim.Adam(trained, lr=LEARNING_RATE)
start = time.monotonic()
while (share := (time.monotonic() - start) / SECONDS) < 1:
    optimizer.param_groups[0]["lr"] = LEARNING_RATE * (1 - share)  # linear decay
    loss = compute_loss()
    optimizer.zero_grad()
    loss.backward()
    optimizer.step()
    with torch.no_grad():
        for parameter in trained:
            parameter.clamp_(-1000, 1000)  # operators reject larger weights

(FOLDER / "{model}").write_bytes(save_parameters(module))
print(f"loss: {{before:.6g}} before, {{measure():.6g}} now; the model is in {{FOLDER / '{model}'}}")
"""


SPLITTING: Final = '''
evaluator = prepare_evaluator(architecture, read("evaluator.json"), read("data.safetensors"), BLOCKS)
rows = torch.arange(evaluator.data.rows)
held_out = min(round(VALIDATION_SHARE * len(rows)), evaluator.holdout.rows)
training_rows, validation_rows = rows[:-held_out], rows[-held_out:]


def predict(rows):
    """Return the model's outputs and the targets for these rows."""
    samples = {{name: values[rows.numpy()] for name, values in evaluator.data.tensors.items()}}
    inputs = [samples[one.id].astype("int64" if one.is_integer else "float32") for one in architecture.inputs]
    (targets,) = evaluator.compute_targets(samples)
    return module(*map(torch.from_numpy, inputs)), torch.tensor(targets).float()


def compute_loss(rows):
    outputs, targets = predict(rows)
    return {loss}


@torch.no_grad()
def validate():
    """Return the project's score on the validation rows. Higher is better."""
{score}
'''

SCORE_OF_LOSS: Final = """\
    loss = sum(float(compute_loss(batch)) * len(batch) for batch in validation_rows.split(BATCH_SIZE)) / held_out
    return {score}"""
SCORE_OF_OUTPUTS: Final = """\
    batches = [predict(batch) for batch in validation_rows.split(BATCH_SIZE)]
    outputs, targets = (torch.cat(parts).flatten(1).double().numpy() for parts in zip(*batches))
    return score_rows(evaluator.goals[0], outputs, targets) / 1e6"""

EARLY_STOPPING: Final = """
baseline = validate()
if not FROM_BASELINE:
    module = build_module(read("architecture.json"), read("base.safetensors"))
trained = [one for one in module.parameters() if one.requires_grad]
optimizer = torch.optim.AdamW(trained, lr=LEARNING_RATE, weight_decay=WEIGHT_DECAY)
best, best_weights = baseline if FROM_BASELINE else validate(), copy.deepcopy(module.state_dict())
rate, steps, stale, end = LEARNING_RATE, 0, 0, time.monotonic() + SECONDS
while stale < PATIENCE and time.monotonic() < end:
    for batch in training_rows[torch.randperm(len(training_rows))].split(BATCH_SIZE):
        steps += 1
        optimizer.param_groups[0]["lr"] = rate * min(1, steps / WARMUP_STEPS)
        optimizer.zero_grad()
        compute_loss(batch).backward()
        optimizer.step()
        if time.monotonic() > end:
            break
    score, stale = validate(), stale + 1
    if score > best:
        best, best_weights, stale = score, copy.deepcopy(module.state_dict()), 0
    elif stale % 5 == 0:
        rate /= 2

module.load_state_dict(best_weights)
(FOLDER / "{model}").write_bytes(save_parameters(module))
measure = describe_evaluator(read("evaluator.json"), read("preprocessing.json"))
print(f"on {{held_out:,}} validation rows: {{measure.format_score(round(best * 1e6))}}")
print(f"the baseline has {{measure.format_score(round(baseline * 1e6))}}, but may have been trained on these rows")
print(f"the model is in {{FOLDER / '{model}'}}")
if FROM_BASELINE and best <= baseline:
    print("training did not improve on the baseline, so this is the same model: raise SECONDS, or tune the settings")
"""


def choose_settings(spec: ProjectSpec) -> str:
    """Return the source code that sets the training script's hyperparameters, chosen for the model's size."""
    parsed = spec.fixed_architecture
    is_small = parsed.parameters < SMALL
    seconds = 300 if spec.is_competition and not is_small else 30
    settings = SETTINGS.format(folder="{folder}", seconds=seconds, rate=5e-3 if is_small else 1e-3).strip()
    if spec.is_competition:
        # Only a model that trains in seconds can afford to start from scratch, which keeps the validation honest.
        is_text = any(one.is_integer for one in parsed.inputs)
        is_warm = bool(parsed.base_tensors) or is_text or not is_small
        settings += HOLDOUT_SETTINGS.format(batch_size=16 if is_text else 128, is_warm=is_warm).rstrip()
    if spec.has_python_evaluator:
        settings += TRUST_SETTING
    return settings + (f"\n{ONE_CORE}".rstrip() if is_small else "")


def list_steps(spec: ProjectSpec, champion: str) -> Sequence[Step]:
    if spec.is_competition:
        return _build_holdout_steps(spec.fixed_architecture, spec.evaluator.goals[0], champion)
    if spec.has_python_evaluator:
        return list_code_steps(spec.get_file("evaluator"))
    losses = write_losses(spec.fixed_architecture, spec.evaluator.goals)
    drawing = DRAWING.format(losses="\n".join(f"    {line}" for line in losses))
    return (
        build_import_step("torch", "evaluation", DECLARED_IMPORTS),
        Step("Start from the champion.", LOADING.format(champion=champion)),
        Step("Train on the same kind of samples as you are scored on.", drawing),
        Step("Train, and write the file to submit.", TRAINING.format(model=MODEL)),
    )


def _build_holdout_steps(architecture: Architecture, goal: Goal, baseline: str) -> Sequence[Step]:
    loss = write_loss(goal.metric, prod(architecture.output_shapes[0]), "outputs", "targets")
    imports, score = "from zarathustra.scoring.holdout import score_rows\n", SCORE_OF_OUTPUTS
    if goal.definition.is_language_model:  # the logits of all rows would not fit in memory
        imports, score = "", SCORE_OF_LOSS.format(score="-loss" if goal.unit == 1 else f"-{goal.unit:.6g} * loss")
    return (
        build_import_step("torch", "evaluation", HOLDOUT_IMPORTS.format(metrics=imports)),
        Step("Load the baseline that you have to beat.", LOADING.format(champion=baseline)),
        Step(
            "The test set is hidden, so validate on the last training rows. That keeps groups and time order intact.",
            SPLITTING.format(loss=loss, score=score),
        ),
        Step("Train with early stopping, and write the best weights.", EARLY_STOPPING.format(model=MODEL)),
    )


def write_losses(architecture: Architecture, goals: Iterable[Goal]) -> list[str]:
    """Return the source code that computes the training loss, a differentiable stand-in for the metric."""
    goals = tuple(goals)
    if len(goals) == 1:
        columns = prod(architecture.output_shapes[0])
        return [f"return {write_loss(goals[0].metric, columns, 'outputs', 'targets[0]')}"]
    names = {name: place for place, name in enumerate(architecture.outputs)}
    parts = []
    for number, goal in enumerate(goals):
        if (place := names.get(goal.output)) is None:
            raise Invalid(Reason.BAD_EVALUATOR, "the evaluator scores an output that the architecture lacks")
        columns = prod(architecture.output_shapes[place])
        loss = write_loss(goal.metric, columns, f"outputs[{place}]", f"targets[{number}]")
        parts.append(f"{goal.weight:g} * {loss}")
    return ["return (", *(f"    {'+ ' if number else ''}{part}" for number, part in enumerate(parts)), ")"]
