"""Trains a heating policy by backpropagating through a differentiable simulation of the houses.

python examples/heating/train.py ARCHITECTURE_FILE PARAMETERS_FILE --steps 60
"""

import argparse
from math import pi, sin
from pathlib import Path

import torch

from zarathustra.scoring.model import GraphModule, build_module, save_parameters

DAY, MEMORY, WANTED = 96, 4, 21.0  # as in `evaluator.py`
HOUSES, LENGTH = 64, 128  # batch size, and time steps per rollout
LEARNING_RATE = 1e-2


def main() -> None:
    parser = argparse.ArgumentParser(description="Train a policy that heats houses.")
    parser.add_argument("architecture", type=Path)
    parser.add_argument("parameters", type=Path, help="where to write the safetensors file")
    parser.add_argument("--steps", type=int, default=60)
    arguments = parser.parse_args()

    torch.set_num_threads(1)
    parameters, loss = train(arguments.architecture.read_bytes(), steps=arguments.steps)
    arguments.parameters.write_bytes(parameters)
    print(f"cost {loss:.4f}")


def train(architecture: bytes, *, steps: int) -> tuple[bytes, float]:
    """Train for `steps` rollouts. Return the weights and the final mean cost per time step."""
    torch.manual_seed(1)
    module = build_module(architecture)
    optimizer = torch.optim.Adam(module.parameters(), lr=LEARNING_RATE)
    cost = torch.tensor(float("inf"))
    for step in range(steps):
        optimizer.param_groups[0]["lr"] = LEARNING_RATE * (1 - step / steps)
        cost = play(module)
        optimizer.zero_grad()
        cost.backward()  # type: ignore[no-untyped-call]  # torch's
        torch.nn.utils.clip_grad_norm_(module.parameters(), 1.0)
        optimizer.step()
    return save_parameters(module), float(cost.detach())


def play(module: GraphModule) -> torch.Tensor:
    """Roll out the policy on a batch of random houses, from a random time of day. Return the mean cost."""
    slowness, power, weather = (
        low + (high - low) * torch.rand(HOUSES) for low, high in ((80, 320), (0.3, 0.6), (-8, 8))
    )
    room, memory, cost = 17 + 5 * torch.rand(HOUSES), torch.zeros(HOUSES, MEMORY), torch.zeros(())
    first = int(torch.randint(DAY, ()))
    for step in range(first, first + LENGTH):
        hour = step % DAY / DAY
        outside = weather + 5 * sin(2 * pi * (hour - 0.3))
        price = 1.0 if 0.25 < hour < 0.9 else 0.4
        seen = torch.stack([room - WANTED, outside / 10, torch.full_like(room, price)], dim=1)
        heat, memory = module(seen, memory)
        room = room + (outside - room) / slowness + power * heat[:, 0]
        cost = cost + (price * heat[:, 0] + 0.5 * (room - WANTED) ** 2).mean()
    return cost / LENGTH


if __name__ == "__main__":
    main()
