"""Trains a classifier on a project's data set, with the same sampling and augmentation as its evaluator.

      python examples/digits/train.py FOLDER PARAMETERS_FILE --steps 400

FOLDER holds the project's files, as `zarathustra project pull` writes them.
"""

import argparse
import secrets
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import torch

from zarathustra import build_module, save_parameters
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.work import prepare_evaluator

LEARNING_RATE = 0.05
MOMENTUM = 0.9


def main() -> None:
    parser = argparse.ArgumentParser(description="Train a classifier on the data set of a project.")
    parser.add_argument("folder", type=Path, help="the project's folder")
    parser.add_argument("parameters", type=Path, help="where to write the safetensors file")
    parser.add_argument("--steps", type=int, default=400)
    arguments = parser.parse_args()

    torch.set_num_threads(1)
    parameters, loss = train(arguments.folder, steps=arguments.steps)
    arguments.parameters.write_bytes(parameters)
    print(f"loss {loss:.4f}")


def train(folder: Path, *, steps: int) -> tuple[bytes, float]:
    """Train for `steps` batches. Return the weights and the final loss (cross-entropy)."""
    architecture = (folder / "architecture.json").read_bytes()
    module = build_module(architecture)
    parameters = list(module.parameters())
    speeds = [torch.zeros_like(parameter) for parameter in parameters]
    loss = torch.tensor(float("inf"))
    for (images, digits), _ in zip(draw_batches(folder, architecture), range(steps), strict=False):
        loss = torch.nn.functional.cross_entropy(module(images), digits)
        with torch.no_grad():
            for parameter, speed, gradient in zip(
                parameters, speeds, torch.autograd.grad(loss, parameters), strict=True
            ):
                parameter.sub_(LEARNING_RATE * speed.mul_(MOMENTUM).add_(gradient))
    return save_parameters(module), float(loss.detach())


def draw_batches(folder: Path, architecture: bytes) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
    """Yield endless batches of augmented images and their labels, each from a new random seed."""
    parsed = parse_architecture(architecture)
    data = (folder / "data.safetensors").read_bytes()
    evaluator = prepare_evaluator(parsed, (folder / "evaluator.json").read_bytes(), data, MIN_ROUNDS)
    while True:
        samples = evaluator.draw(parsed.inputs, secrets.token_bytes(32))
        (targets,) = evaluator.compute_targets(samples)
        yield torch.from_numpy(samples["image"]).float(), torch.from_numpy(targets[:, 0].astype(np.int64))


if __name__ == "__main__":
    main()
