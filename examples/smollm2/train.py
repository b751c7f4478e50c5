"""Trains LoRA adapters for the frozen SmolLM2 on newly generated sums.

python examples/smollm2/train.py PROJECT_FOLDER PARAMETERS_FILE --steps 20
"""

import argparse
import runpy
from pathlib import Path

import torch
from torch.nn import functional

from zarathustra import save_parameters, to_torch

BATCH = 8
LEARNING_RATE = 3e-3


def main() -> None:
    parser = argparse.ArgumentParser(description="Train adapters of SmolLM2 on sums.")
    parser.add_argument("folder", type=Path, help="the folder with write_project.py and its output")
    parser.add_argument("parameters", type=Path, help="where to write the safetensors file")
    parser.add_argument("--steps", type=int, default=20)
    arguments = parser.parse_args()
    parameters, loss = train(arguments.folder, steps=arguments.steps)
    arguments.parameters.write_bytes(parameters)
    print(f"loss {loss:.4f} nats a token")


def train(folder: Path, *, steps: int) -> tuple[bytes, float]:
    """Train for `steps` batches, starting from the initial adapters. Return their weights and the final loss."""
    files = ("architecture.json", "initial.safetensors", "base.safetensors")
    module = to_torch(*((folder / name).read_bytes() for name in files))
    (length,) = module.architecture.inputs[0].shape
    write_sums = runpy.run_path(str(folder / "write_project.py"))["write_sums"]
    text = torch.from_numpy(write_sums(steps * BATCH * length + 1, seed=2).astype(int))
    rows, following = (part.reshape(steps, BATCH, length) for part in (text[:-1], text[1:]))

    optimizer = torch.optim.Adam([one for one in module.parameters() if one.requires_grad], lr=LEARNING_RATE)
    loss = torch.tensor(float("inf"))
    for step in range(steps):
        loss = functional.cross_entropy(module(rows[step]).flatten(0, 1), following[step].flatten())
        optimizer.zero_grad()
        loss.backward()  # type: ignore[no-untyped-call]  # torch's
        optimizer.step()
    return save_parameters(module), float(loss.detach())


if __name__ == "__main__":
    main()
