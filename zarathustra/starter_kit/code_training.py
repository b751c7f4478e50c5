"""The steps of the training script of a project with a Python evaluator.

The script trains on generated data if the evaluator names a training loss, and otherwise on its scores alone.
"""

import re
from collections.abc import Sequence
from enum import StrEnum
from typing import Final

from zarathustra.starter_kit.scripts import MODEL, Step, build_import_step


class TrainingLoss(StrEnum):
    """The values of an evaluator's TRAINING_LOSS: how the model's output relates to the target of `generate`."""

    SQUARED_ERROR = "squared error"
    BINARY_LOGITS = "binary logits"
    BINARY_PROBABILITIES = "binary probabilities"
    CLASS_LOGITS = "class logits"
    CLASS_PROBABILITIES = "class probabilities"


LOSSES: Final[dict[str, str]] = {
    TrainingLoss.SQUARED_ERROR: "mse_loss(output.flatten(), target.float()).log()  # the same steps in any unit",
    TrainingLoss.BINARY_LOGITS: "binary_cross_entropy_with_logits(output.flatten(), target.float())",
    TrainingLoss.BINARY_PROBABILITIES: "binary_cross_entropy(output.flatten(), target.float())",
    TrainingLoss.CLASS_LOGITS: "cross_entropy(output.reshape(len(target), -1), target.long())",
    TrainingLoss.CLASS_PROBABILITIES: "nll_loss(output.reshape(len(target), -1).clamp(1e-12).log(), target.long())",
}
TRUST_SETTING: Final = "\nTRUST_OWNER = False  # True runs evaluator.py without the sandbox, so read that file first"

IMPORTS: Final = """
import copy
import time
from pathlib import Path

import torch

import zarathustra
from zarathustra.scoring.practice import OwnerJudge
"""

LOADING: Final = """
module = zarathustra.load_module(FOLDER)
data_set = (FOLDER / "data.safetensors").read_bytes() if (FOLDER / "data.safetensors").exists() else b""
judge = OwnerJudge(module, (FOLDER / "evaluator.py").read_bytes(), data_set, is_trusted=TRUST_OWNER)
"""

LOOP: Final = '''
def train(compute_loss, measure):
    """Train for SECONDS, and keep the weights that `measure` gives the lowest loss. Return it before and after."""
    trained = [one for one in module.parameters() if one.requires_grad]
    optimizer = torch.optim.Adam(trained)
    before = best = measure()
    best_weights, steps, stages = copy.deepcopy(module.state_dict()), 0, 4
    for stage in range(stages):
        start = time.monotonic()
        while (share := stages * (time.monotonic() - start) / SECONDS) < 1:
            steps += 1
            warm_up, decay = min(1, steps / 10), 1 - (stage + share) / stages
            optimizer.param_groups[0]["lr"] = LEARNING_RATE * warm_up * decay
            optimizer.zero_grad()
            compute_loss().backward()
            if torch.nn.utils.clip_grad_norm_(trained, 1.0).isfinite():
                optimizer.step()
        if (loss := measure()) < best:
            best, best_weights = loss, copy.deepcopy(module.state_dict())
    module.load_state_dict(best_weights)
    return before, best
'''

DATA: Final = """
data = zarathustra.generate_data(FOLDER, 100_000, seconds=SECONDS / 4, trust_owner=TRUST_OWNER)
*inputs, targets = map(torch.from_numpy, data)
held_out = min(1024, len(targets) // 8 + 1)


def compute_loss(rows=None):
    rows = torch.randint(held_out, len(targets), (64,)) if rows is None else rows
    output, target = module(*(one[rows] for one in inputs)), targets[rows].flatten()
    return torch.nn.functional.{loss}


try:
    measure, describe, _ = judge.measure, judge.describe, judge.measure()
except zarathustra.Retry as error:
    print(f"validating with the training loss, because {{error.message}}")
    measure, describe = lambda: compute_loss(slice(held_out)).item(), "training loss {{:.6g}}".format
before, after = train(compute_loss, measure)
if after >= before and measure == judge.measure:
    print("that loss did not improve the owner's metric; training on the evaluator's scores instead")
    before, after = train(judge.compute_loss, measure)
"""

SCORES: Final = """
describe = judge.describe
before, after = train(judge.compute_loss, judge.measure)
"""

SAVING: Final = f"""
(FOLDER / "{MODEL}").write_bytes(zarathustra.save_parameters(module))
print(f"{{describe(before)}} before, {{describe(after)}} now; the model is in {{FOLDER / '{MODEL}'}}")
if after >= before:
    print("training did not improve on the champion, so this is the same model: raise SECONDS, or lower LEARNING_RATE")
"""


def list_code_steps(evaluator: bytes) -> Sequence[Step]:
    """Return the script's steps. The owner's file only selects a loss, so none of its text gets into the script."""
    named = re.search(rb'(?m)^TRAINING_LOSS = "([a-z ]+)"', evaluator)
    if named and (loss := LOSSES.get(named[1].decode())):
        training = Step("Train on fresh samples from the owner's generate(rng, n).", DATA.format(loss=loss))
    else:
        training = Step("Estimate gradients from the scores. A loss that you write in torch will train faster.", SCORES)
    return (
        build_import_step("torch", "evaluation", IMPORTS),
        Step("Start from the champion. The owner's evaluator judges it in a sandbox.", LOADING),
        Step("The training loop.", LOOP),
        training,
        Step("Write the file to submit.", SAVING),
    )
