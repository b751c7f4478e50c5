"""Trains the example without torch: the hidden layers are random, and the last layer is solved by least squares.

python fit.py ARCHITECTURE_FILE PARAMETERS_FILE
"""

import argparse
from pathlib import Path
from typing import Any

import numpy as np
from safetensors.numpy import save

from zarathustra.formats.architecture import parse_architecture

SAMPLES = 4096
INTERVAL = (-2.0, 2.0)  # the range from which `evaluator.json` samples x


def main() -> None:
    parser = argparse.ArgumentParser(description="Fit f(x) = x² by least squares.")
    parser.add_argument("architecture", type=Path)
    parser.add_argument("parameters", type=Path, help="where to write the safetensors file")
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()

    parameters, loss = fit(arguments.architecture.read_bytes(), seed=arguments.seed)
    arguments.parameters.write_bytes(parameters)
    print(f"loss {loss:.6f}")


def fit(architecture: bytes, *, seed: int) -> tuple[bytes, float]:
    """Return the fitted weights and their mean squared error."""
    random = np.random.default_rng(seed)
    tensors: dict[str, Any] = {
        name: random.normal(0, spec.shape[-1] ** -0.5, spec.shape)
        for name, spec in parse_architecture(architecture).tensors.items()
    }
    x = random.uniform(*INTERVAL, (SAMPLES, 1))
    hidden = x
    for layer in ("hidden1", "hidden2"):
        hidden = np.tanh(hidden @ tensors[f"{layer}.weight"].T + tensors[f"{layer}.bias"])
    features = np.hstack([hidden, np.ones((SAMPLES, 1))])
    solution = np.linalg.lstsq(features, x * x, rcond=1e-6)[0]  # rcond keeps the weights small enough for float32
    tensors |= {"y.weight": solution[:-1].T, "y.bias": solution[-1]}
    loss = float(np.mean((features @ solution - x * x) ** 2))
    return save({name: np.ascontiguousarray(tensor, np.float32) for name, tensor in tensors.items()}), loss


if __name__ == "__main__":
    main()
