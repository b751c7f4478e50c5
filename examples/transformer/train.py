"""Trains a transformer to reverse random token sequences.

python examples/transformer/train.py ARCHITECTURE_FILE PARAMETERS_FILE --steps 300
"""

import argparse
from pathlib import Path

import torch

from zarathustra import build_module, save_parameters

TOKENS = 8  # both the vocabulary size and the sequence length, as in `evaluator.py`
BATCH = 256
LEARNING_RATE = 3e-3


def main() -> None:
    parser = argparse.ArgumentParser(description="Train a transformer to reverse a sequence.")
    parser.add_argument("architecture", type=Path)
    parser.add_argument("parameters", type=Path, help="where to write the safetensors file")
    parser.add_argument("--steps", type=int, default=300)
    arguments = parser.parse_args()

    torch.set_num_threads(1)
    torch.manual_seed(1)
    parameters, loss = train(arguments.architecture.read_bytes(), steps=arguments.steps)
    arguments.parameters.write_bytes(parameters)
    print(f"loss {loss:.4f}")


def train(architecture: bytes, *, steps: int) -> tuple[bytes, float]:
    """Train for `steps` batches. Return the weights and the final loss (cross-entropy per token)."""
    module = build_module(architecture)
    optimizer = torch.optim.Adam(module.parameters(), lr=LEARNING_RATE)
    loss = torch.tensor(float("inf"))
    for _ in range(steps):
        tokens = torch.randint(TOKENS, (BATCH, TOKENS))
        log_probabilities = module(tokens)  # samples × positions × vocabulary
        loss = torch.nn.functional.nll_loss(log_probabilities.flatten(0, 1), tokens.flip(1).flatten())
        optimizer.zero_grad()
        loss.backward()  # type: ignore[no-untyped-call]  # torch's
        optimizer.step()
    return save_parameters(module), float(loss.detach())


if __name__ == "__main__":
    main()
