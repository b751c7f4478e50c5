"""Tests for the warnings about models that the legacy `exact` engine scores incorrectly."""

import json
from typing import Any

import numpy as np
import pytest

from tests.kit.paths import ROOT
from zarathustra.legacy.exact_engine.rounding import describe_leak, describe_small_columns

NEXT_TOKEN = (ROOT / "examples" / "language" / "evaluator.json").read_bytes()
CODE = b"def evaluate(model, rng): ..."
CONVOLUTION = ("Conv1d", {"in_channels": 8, "out_channels": 8, "kernel_size": 3, "padding": 2})
RELU = ("ReLU", {})


def build(engine: str, steps: list[tuple[str, dict[str, Any]]]) -> bytes:
    nodes = [
        {"id": f"n{n + 1}", "op": op, "in": [f"n{n}"] * (3 if op == "Attention" else 1), "args": arguments}
        for n, (op, arguments) in enumerate(steps)
    ]
    document = {"format": "architecture/1", "engine": engine, "inputs": [{"id": "n0", "shape": [8, 8]}]}
    return json.dumps(document | {"nodes": nodes, "outputs": [nodes[-1]["id"]]}).encode()


@pytest.mark.parametrize(
    ("steps", "evaluator", "leaks"),
    [
        ([("Attention", {"size": 4, "causal": True})], CODE, True),
        ([("SelfAttention", {"embed_dim": 8, "num_heads": 2, "causal": True})], CODE, True),
        ([CONVOLUTION], NEXT_TOKEN, True),
        ([CONVOLUTION, RELU, ("Slice", {"dim": 2, "stop": 8})], CODE, True),
        ([CONVOLUTION, ("Transpose", {}), ("Slice", {"dim": 1, "stop": 8})], CODE, True),
        ([CONVOLUTION, RELU, ("Slice", {"dim": 1, "stop": 4})], CODE, False),
        ([("Attention", {"size": 4})], CODE, False),
        ([("LSTM", {"input_size": 8, "hidden_size": 8})], NEXT_TOKEN, False),
    ],
)
def test_causal_leak_warning_is_given_only_for_legacy_engines(
    steps: list[tuple[str, dict[str, Any]]], evaluator: bytes, leaks: bool
) -> None:
    for engine, successor in (("exact", "float32"), ("exact-large", "float32-large")):
        assert describe_leak(build(engine, steps), evaluator).endswith(f"engine {successor}.") is leaks
        assert describe_leak(build(successor, steps), evaluator) == ""


def test_column_scale_warning_is_given_only_for_the_exact_engine() -> None:
    raw = np.array([[600_000, 0.1, 0], [550_000, 0.02, 0]])
    assert "0.1 and 6e+05" in describe_small_columns("exact", raw)
    assert describe_small_columns("float32", raw) == describe_small_columns("exact", raw / [1e4, 1, 1]) == ""
