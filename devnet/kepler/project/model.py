import torch
from torch import nn


class Solver(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.hidden = nn.Linear(2, 16)
        self.out = nn.Linear(16, 1)

    def forward(self, orbit: torch.Tensor) -> torch.Tensor:
        return torch.squeeze(self.out(self.hidden(orbit).tanh()), -1)


# The project's model has these layers:
# Solver(
#   (hidden): Linear(in_features=2, out_features=16, bias=True)
#   (out): Linear(in_features=16, out_features=1, bias=True)
# )
