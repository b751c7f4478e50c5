"""Writes a project for SmolLM2-135M-Instruct: the model is frozen, and contributors train LoRA adapters for it.

python examples/smollm2/write_project.py examples/smollm2

Needs torch and transformers, and fetches the model from huggingface.co. The text is generated, such as "47 + 8 = 55".
"""

import argparse
import json
from pathlib import Path

import numpy as np
import torch
from numpy.typing import NDArray
from safetensors.numpy import save
from torch import Tensor, nn
from transformers import AutoModelForCausalLM, AutoTokenizer

from zarathustra import from_adapted
from zarathustra.store.unixfs import compute_cid

MODEL = "HuggingFaceTB/SmolLM2-135M-Instruct"
ROWS, LENGTH = 4096, 24
RANK = 8
EVALUATOR = {
    "format": "evaluator/1",
    "inputs": {"input_ids": {"generator": "data"}},
    "target": "next",
    "metric": "next_token",
    "loss_range": 20,
    "difference_range": 2,
    "samples": 4,
}


class Adapted(nn.Module):
    """A linear layer with a zero-initialized LoRA adapter."""

    def __init__(self, layer: nn.Linear) -> None:
        super().__init__()
        self.full = layer
        self.down = nn.Linear(layer.in_features, RANK, bias=False)
        self.up = nn.Linear(RANK, layer.out_features, bias=False)
        nn.init.zeros_(self.up.weight)

    def forward(self, x: Tensor) -> Tensor:
        return torch.add(self.full(x), self.up(self.down(x)))


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the project's files.")
    parser.add_argument("folder", type=Path, help="the project's folder")
    write_project(parser.parse_args().folder)


def write_project(folder: Path) -> None:
    """Write the project's architecture, initial adapters, base model, data set and evaluator into `folder`."""
    architecture, initial, base = build_model()
    data = save({"input_ids": write_sums(ROWS * LENGTH + 1, seed=1)})
    evaluator = EVALUATOR | {"data": {"cid": compute_cid(data), "rows": ROWS, "stream": True}}
    for name, content in {
        "architecture.json": architecture,
        "initial.safetensors": initial,
        "base.safetensors": base,
        "data.safetensors": data,
        "evaluator.json": json.dumps(evaluator, indent=1).encode(),
    }.items():
        (folder / name).write_bytes(content)


def build_model() -> tuple[bytes, bytes, bytes]:
    """Return the architecture, untrained adapters, and the frozen model."""
    torch.manual_seed(1)
    model = AutoModelForCausalLM.from_pretrained(MODEL, dtype=torch.float32).requires_grad_(requires_grad=False)
    for layer in model.model.layers:
        attention = layer.self_attn
        attention.q_proj, attention.v_proj = Adapted(attention.q_proj), Adapted(attention.v_proj)
    return from_adapted(model, torch.zeros(1, LENGTH, dtype=torch.int64), engine="float32-large")


def write_sums(length: int, *, seed: int) -> NDArray[np.uint16]:
    """Return `length` tokens of sums. Each sum has at least six."""
    pairs = np.random.Generator(np.random.Philox(seed)).integers(50, size=(length // 6 + 1, 2)).tolist()
    text = "".join(f"{one} + {other} = {one + other}\n" for one, other in pairs)
    tokens: list[int] = AutoTokenizer.from_pretrained(MODEL)(text, verbose=False)["input_ids"]
    return np.array(tokens[:length], np.uint16)


if __name__ == "__main__":
    main()
