"""A control policy. Its torque limit is a constant, so no submission can raise it."""

import torch
from torch import Tensor, nn

MAX_TORQUE = 5.0  # half of what it takes to hold the pendulum level


class Policy(nn.Module):
    def __init__(self, width: int = 32) -> None:
        super().__init__()
        self.layers = nn.Sequential(
            nn.Linear(3, width), nn.Tanh(), nn.Linear(width, width), nn.Tanh(), nn.Linear(width, 1)
        )

    def forward(self, observation: Tensor) -> Tensor:
        return MAX_TORQUE * torch.tanh(self.layers(observation)).squeeze(-1)
