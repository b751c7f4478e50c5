"""The owner's script, which converts the module and writes `project/`. Unlike the demo, it needs torch."""

from pathlib import Path

import torch
from torch import nn

import zarathustra
from devnet.kepler import PROJECT_FOLDER
from devnet.kepler.training import fit_baseline
from zarathustra.formats.metadata import SAMPLE


class Solver(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.hidden = nn.Linear(2, 16)
        self.out = nn.Linear(16, 1)

    def forward(self, orbit: torch.Tensor) -> torch.Tensor:
        return torch.squeeze(self.out(self.hidden(orbit).tanh()), -1)


def create(folder: Path) -> None:
    module = Solver()
    module.load_state_dict({name: torch.tensor(values) for name, values in fit_baseline().items()})
    evaluator = Path(__file__).with_name("evaluator.py")
    zarathustra.create_continuous(
        folder, module, None, evaluator, metric="mae", goal=0.0005, reward="1 ETH", title="Kepler's equation"
    )
    (folder / SAMPLE).unlink()  # it is optional, and far larger than all other files


if __name__ == "__main__":
    create(PROJECT_FOLDER)
