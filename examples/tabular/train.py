"""Trains a network on unlimited synthetic data, sampled from the distribution in `evaluator.json`.

python examples/tabular/train.py ARCHITECTURE_FILE PARAMETERS_FILE --steps 1500
"""

import argparse
from math import pi
from pathlib import Path

import torch

from zarathustra import build_module, save_parameters

COLUMNS = 10
BATCH = 512
LEARNING_RATE = 1e-2


def main() -> None:
    parser = argparse.ArgumentParser(description="Train a network on Friedman's first regression.")
    parser.add_argument("architecture", type=Path)
    parser.add_argument("parameters", type=Path, help="where to write the safetensors file")
    parser.add_argument("--steps", type=int, default=1_500)
    arguments = parser.parse_args()

    torch.set_num_threads(1)
    torch.manual_seed(1)
    parameters, loss = train(arguments.architecture.read_bytes(), steps=arguments.steps)
    arguments.parameters.write_bytes(parameters)
    print(f"loss {loss:.4f}")


def train(architecture: bytes, *, steps: int) -> tuple[bytes, float]:
    """Train for `steps` batches. Return the weights and the final loss (MSE)."""
    module = build_module(architecture)
    optimizer = torch.optim.Adam(module.parameters(), lr=LEARNING_RATE)
    loss = torch.tensor(float("inf"))
    for _ in range(steps):
        x = torch.rand(BATCH, COLUMNS)
        loss = torch.nn.functional.mse_loss(module(x), compute_target(x))
        optimizer.zero_grad()
        loss.backward()  # type: ignore[no-untyped-call]  # torch's
        optimizer.step()
    return save_parameters(module), float(loss.detach())


def compute_target(x: torch.Tensor) -> torch.Tensor:
    """Return the target of each sample: the formula in `evaluator.json`."""
    a, b, c, d, e = (x[:, [place]] for place in range(5))
    return 10 * torch.sin(pi * a * b) + 20 * (c - 0.5) ** 2 + 10 * d + 5 * e


if __name__ == "__main__":
    main()
