"""Two evaluators that only confirm a gain in speed. Do not profile them, or they lose that purpose."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

QUEUE: Final = """
import numpy as np


def evaluate(model, rng):
    backlog, cost, rate = np.zeros(64), np.zeros(64), rng.uniform(1, 4, 64)
    for hour in range(80):
        state = np.stack([backlog / 10, rate / 4, np.full(64, hour / 80)], axis=1)
        staff = 5 * np.abs(model(state)[:, 0])
        backlog = np.maximum(backlog + rng.poisson(rate) - staff, 0)
        cost += 0.1 * backlog + 0.2 * staff
    return cost / 80
"""
SPECTRUM: Final = """
import numpy as np


def evaluate(model, rng):
    peak = rng.uniform(8, 40, (2048, 1))
    spectrum = np.exp(-((np.arange(48) - peak) ** 2) / 8) + rng.normal(0, 0.1, (2048, 48))
    return np.abs(model(spectrum) - peak / 48)
"""
CREATE: Final = """
import sys
from pathlib import Path

import torch
from torch import nn

import zarathustra

torch.manual_seed(0)
module = nn.Sequential({layers})
example, evaluator = torch.zeros(1, module[0].in_features), Path(__file__).with_name("evaluator.py")
zarathustra.create_continuous(sys.argv[1], module, example, evaluator, goal=0.001, best=0)
"""
PROJECTS: Final = {
    "queue": (QUEUE, "nn.Linear(3, 48), nn.Tanh(), nn.Linear(48, 1)"),
    "spectrum": (SPECTRUM, "nn.Linear(48, 160), nn.ReLU(), nn.Linear(160, 96), nn.ReLU(), nn.Linear(96, 1)"),
}


def write_untuned(scratch: Path) -> Iterator[Path]:
    """Yield a new folder for each evaluator, with the files that an example has."""
    for name, (evaluator, layers) in PROJECTS.items():
        (folder := scratch / name).mkdir()
        (folder / "evaluator.py").write_text(evaluator)
        (folder / "create.py").write_text(CREATE.format(layers=layers))
        yield folder
