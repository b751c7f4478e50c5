"""Trains a LoRA adapter for a frozen base model.

      python examples/adapter/train.py FOLDER PARAMETERS_FILE --steps 1000

FOLDER holds the project's files, as `zarathustra project pull` writes them. `--steps 0` writes an adapter that has no
effect, which is how the owner created `initial.safetensors`.
"""

import argparse
from math import pi
from pathlib import Path

import torch

from zarathustra.scoring.model import GraphModule, build_module, name_tensors, save_parameters

COLUMNS = 10
BATCH = 512
LEARNING_RATE = 1e-2


def main() -> None:
    parser = argparse.ArgumentParser(description="Adapt a network to another plant.")
    parser.add_argument("folder", type=Path, help="the project's folder")
    parser.add_argument("parameters", type=Path, help="where to write the safetensors file")
    parser.add_argument("--steps", type=int, default=1_000)
    arguments = parser.parse_args()

    torch.set_num_threads(1)
    torch.manual_seed(1)
    parameters, loss = train(arguments.folder, steps=arguments.steps)
    arguments.parameters.write_bytes(parameters)
    print(f"loss {loss:.4f}")


def train(folder: Path, *, steps: int) -> tuple[bytes, float]:
    """Train for `steps` batches. Return the adapter's weights and the final loss (MSE)."""
    module = build_adapted(folder)
    optimizer = torch.optim.Adam([one for one in module.parameters() if one.requires_grad], lr=LEARNING_RATE)
    loss = torch.tensor(float("inf"))
    for _ in range(steps):
        x = torch.rand(BATCH, COLUMNS)
        loss = torch.nn.functional.mse_loss(module(x), compute_target(x))
        optimizer.zero_grad()
        loss.backward()  # type: ignore[no-untyped-call]  # torch's
        optimizer.step()
    return save_parameters(module), float(loss.detach())


def build_adapted(folder: Path) -> GraphModule:
    """Build the frozen base model with a zero-initialized adapter."""
    module = build_module((folder / "architecture.json").read_bytes(), (folder / "base.safetensors").read_bytes())
    tensors = name_tensors(module)
    for name in ("up1.weight", "up2.weight"):
        torch.nn.init.zeros_(tensors[name])
    return module


def compute_target(x: torch.Tensor) -> torch.Tensor:
    """Return the target of each sample: the formula in `evaluator.json`."""
    a, b, c, d, e = (x[:, [place]] for place in range(5))
    return 10 * torch.sin(pi * a * b) + 20 * (c - 0.5) ** 2 + 5 * d + 10 * e


if __name__ == "__main__":
    main()
