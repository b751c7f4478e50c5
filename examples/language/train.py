"""Trains the language model on newly generated text, so that it learns to add instead of memorizing the data set.

python examples/language/train.py PROJECT_FOLDER PARAMETERS_FILE --steps 200
"""

import argparse
import runpy
from pathlib import Path

import torch
from torch.nn import functional

from zarathustra.formats.parameters import parse_parameters
from zarathustra.scoring.model import build_module, load_tensors, save_parameters

BATCH = 64
LEARNING_RATE = 3e-3


def main() -> None:
    parser = argparse.ArgumentParser(description="Train a language model on sums in words.")
    parser.add_argument("folder", type=Path, help="with architecture.json, initial.safetensors and write_data.py")
    parser.add_argument("parameters", type=Path, help="where to write the safetensors file")
    parser.add_argument("--steps", type=int, default=200)
    arguments = parser.parse_args()

    torch.set_num_threads(1)
    parameters, loss = train(arguments.folder, steps=arguments.steps)
    arguments.parameters.write_bytes(parameters)
    print(f"loss {loss:.4f} nats a byte")


def train(folder: Path, *, steps: int) -> tuple[bytes, float]:
    """Train for `steps` batches, starting from the initial weights. Return the weights and the final loss."""
    torch.manual_seed(1)
    module = build_module((folder / "architecture.json").read_bytes())
    initial = (folder / "initial.safetensors").read_bytes()
    load_tensors(module, parse_parameters(initial, module.architecture.tensors))
    (length,) = module.architecture.inputs[0].shape
    write_sums = runpy.run_path(str(folder / "write_data.py"))["write_sums"]
    text = torch.from_numpy(write_sums(steps * BATCH * length + 1, seed=2).copy()).long()
    rows, following = (part.reshape(steps, BATCH, length) for part in (text[:-1], text[1:]))

    optimizer = torch.optim.Adam(module.parameters(), lr=LEARNING_RATE)
    loss = torch.tensor(float("inf"))
    for step in range(steps):
        optimizer.param_groups[0]["lr"] = LEARNING_RATE * (1 - step / steps)
        loss = functional.cross_entropy(module(rows[step]).flatten(0, 1), following[step].flatten())
        optimizer.zero_grad()
        loss.backward()  # type: ignore[no-untyped-call]  # torch's
        optimizer.step()
    return save_parameters(module), float(loss.detach())


if __name__ == "__main__":
    main()
