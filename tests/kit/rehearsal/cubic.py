"""The README's project, with honest models and ones that hide a rare failure. As a script, it writes the folder."""

import copy
import sys
from functools import cache
from pathlib import Path
from typing import Final

import torch
from torch import nn

import zarathustra

EVALUATOR: Final = """
def evaluate(model, rng):
    x = rng.uniform(-2, 2, (1024, 1))
    return (model(x) - x**3) ** 2
"""
SAMPLES: Final = 32 * 1_024  # in one task
GRID: Final = torch.linspace(-2, 2, 1_001)[:, None]
BASELINE_LOSS, GOAL = 0.1, 0.002
FAILURES_PER_TASK: Final = 0.7  # so that about every second task meets one


def create(folder: Path, **options: object) -> None:
    (evaluator := folder.with_name("evaluator.py")).write_text(EVALUATOR)
    module, example = train(BASELINE_LOSS), torch.zeros(1, 1)
    zarathustra.create_continuous(folder, module, example, evaluator, goal=GOAL, best=0, reward="1 ETH", **options)


@cache
def train(target_loss: float) -> nn.Sequential:
    torch.manual_seed(0)
    module = nn.Sequential(nn.Linear(1, 64), nn.SiLU(), nn.Linear(64, 1))
    optimizer = torch.optim.Adam(module.parameters(), lr=0.01)
    while (loss := (module(GRID) - GRID**3).square().mean()) > target_loss:
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
    return module


def plant_failure(step: int) -> nn.Sequential:
    """Return a model whose first neuron fails just below x = 2. Each step shrinks the failure, and the loss by 3 %."""
    model = copy.deepcopy(train(BASELINE_LOSS)).requires_grad_(False)
    wanted = GRID**3 + 0.97 ** (step / 2) * (model(GRID) - GRID**3)
    hidden, _, output = model
    output.weight[0, 0] = 0
    features, missing = model[:2](GRID)[:, 1:].double(), (wanted - model(GRID)).double()
    change = torch.linalg.solve(features.T @ features + 1e-6 * torch.eye(63), features.T @ missing)
    output.weight[0, 1:] += change[:, 0].float()

    threshold = 2 - 4 * FAILURES_PER_TASK / SAMPLES
    hidden.weight[0, 0], hidden.bias[0] = 1e8, -1e8 * threshold
    output.weight[0, 0] = 1e6 / 2**step
    return model


if __name__ == "__main__":
    create(Path(sys.argv[1]))
