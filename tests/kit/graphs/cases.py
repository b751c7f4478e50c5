"""Test cases for every op, on the kinds of input for which inexact sums differ between CPUs, libraries and kernels.

python -m tests.kit.graphs.cases            prints a digest of each case's outputs, as JSON
"""

import hashlib
import json
import zlib
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

from tests.kit.graphs.corners import Case
from zarathustra.core.errors import Invalid
from zarathustra.exact.grids import Namespace
from zarathustra.formats.architecture import EXACT, Architecture, parse_architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.parameters import MAX_MAGNITUDE, Tensors
from zarathustra.legacy.exact_engine.graph import Graph

Values = NDArray[np.float64]

SAMPLES = 5
WIDE = 65_536
CONVOLUTION = {"in_channels": 8, "out_channels": 6, "kernel_size": 3, "groups": 2}
CASES = [
    *(Case("Linear", {"in_features": size, "out_features": 3}, ((size,),)) for size in (1, 3, 4095, WIDE)),
    Case("Linear", {"in_features": 5, "out_features": 3, "bias": False}, ((4, 2, 5),)),
    Case("Conv1d", {**CONVOLUTION, "dilation": 3, "bias": False}, ((8, 50),)),
    Case("Conv2d", {**CONVOLUTION, "padding": 1, "stride": 2}, ((8, 14, 13),)),
    Case("Conv2d", {**CONVOLUTION, "out_channels": 8, "groups": 8, "dilation": 2}, ((8, 14, 13),)),
    Case("Conv2d", {"in_channels": 64, "out_channels": 8, "kernel_size": 1}, ((64, 7, 7),)),
    Case("ConvTranspose1d", {**CONVOLUTION, "stride": 3, "padding": 2, "output_padding": 2}, ((8, 30),)),
    Case("ConvTranspose2d", {**CONVOLUTION, "stride": 2, "dilation": 2, "bias": False}, ((8, 7, 6),)),
    *(
        Case(op, {"kernel_size": 3, "padding": padding}, ((8, 15, 14),))
        for op in ("MaxPool2d", "AvgPool2d")
        for padding in (0, 1)
    ),
    *(Case("AdaptiveAvgPool2d", {"output_size": size}, ((8, 13, 11),)) for size in (1, 5, 17)),
    Case("BatchNorm1d", {"num_features": 8}, ((8,),)),
    Case("BatchNorm1d", {"num_features": 8}, ((8, 50),)),
    Case("BatchNorm2d", {"num_features": 8}, ((8, 9, 9),)),
    *(Case("LayerNorm", {"normalized_shape": size}, ((rows, size),)) for rows, size in ((9, 1), (40, 77), (1, WIDE))),
    Case("GroupNorm", {"num_groups": 2, "num_channels": 8}, ((8, 50),)),
    Case("Embedding", {"num_embeddings": 50, "embedding_dim": 9}, ((7,),)),
    Case("PosEmbedding", {"length": 20, "dim": 9}, ((7, 9),)),
    *(
        Case("SelfAttention", {"embed_dim": 48, "num_heads": 3, "causal": is_causal}, ((40, 48),))
        for is_causal in (False, True)
    ),
    *(Case(op, {"input_size": 24, "hidden_size": 48}, ((12, 24),)) for op in ("LSTM", "GRU")),
    Case("GRU", {"input_size": 5, "hidden_size": 4, "bias": False}, ((3, 5),)),
    *(
        Case(op, {"dim": 1}, (shape,))
        for op in ("Softmax", "LogSoftmax", "MeanPool")
        for shape in ((50, 20), (WIDE, 1))
    ),
    *(Case(op, {}, ((5, 6, 7),)) for op in ("Softmax", "LogSoftmax")),
    Case("MatMul", {}, ((3, 7, 50), (3, 50, 9))),
    Case("MatMul", {}, ((2, WIDE), (WIDE, 2))),
    *(Case(op, {}, ((50, 40),)) for op in ("ReLU", "GELU", "SiLU", "Tanh", "Sigmoid", "LeakyReLU", "Flatten")),
    *(Case(op, {}, ((50, 40),) * 3) for op in ("Add", "Mul", "Concat")),
    Case("Sub", {}, ((50, 40), (50, 40))),
    Case("Transpose", {"a": 3, "b": 1}, ((5, 6, 7),)),
    Case("Reshape", {"shape": [40, 50]}, ((50, 40),)),
    Case("Slice", {"start": 1, "stop": 30, "step": 2}, ((50, 40),)),
    Case("Attention", {"size": 16, "causal": True}, ((300, 32), (300, 16), (300, 16))),
    Case("Attention", {"size": 16}, ((9, 32), (40, 32), (40, 32))),
    Case("RMSNorm", {"normalized_shape": 77}, ((40, 77),)),
    Case("Rotary", {"size": 8, "base": 500_000.0}, ((300, 16),)),
    Case("FastGELU", {}, ((50, 40),)),
]

Change = Callable[[Values, np.random.Generator], Values]
# Transformations of inputs and weights, which start within ±2. They give the same bits on every machine.
KINDS: Mapping[str, Change] = {
    "plain": lambda x, random: x,
    "of all sizes": lambda x, random: np.ldexp(x, random.integers(-90, 30, x.shape)),
    "denormal": lambda x, random: np.where(random.random(x.shape) < 0.5, x * 2.0**-1030, x),
    "saturated": lambda x, random: x * 1e5,
    "cancelling": lambda x, random: np.where(_count(x) % 2, x.flat[0], -x.flat[0] * (1 + 2.0**-50)),
    "constant": lambda x, random: np.full(x.shape, x.flat[0]),
    "with an outlier": lambda x, random: np.where(_count(x) < x[0].size, x * 2.0**40, x),
}


def _count(x: Values) -> NDArray[np.int64]:
    return np.arange(x.size).reshape(x.shape)


def digest_cases(xp: Namespace = np, batch: int = SAMPLES) -> dict[str, str]:
    """Compute every op on every kind of input. Return a digest of each output, by the case's name."""
    digests: dict[str, str] = {}
    for case in CASES:
        architecture = build_architecture(case)
        for kind, change in KINDS.items():
            name = f"{case}, {kind}"
            random = np.random.Generator(np.random.Philox(zlib.crc32(name.encode())))
            tensors, samples = draw(architecture, change, random, SAMPLES)
            digests[name] = digest_outputs(Graph(architecture, tensors, xp), samples, batch)
    return digests


def digest_outputs(graph: Graph, samples: Samples, batch: int) -> str:
    """Hash a model's outputs for the samples, computed in batches of `batch`; empty if an output is not finite."""
    count = len(next(iter(samples.values())))
    parts = ({name: x[start : start + batch] for name, x in samples.items()} for start in range(0, count, batch))
    try:
        outputs = [output.tobytes() for part in parts for output in graph.run(part).values()]
    except Invalid:
        return ""
    return hashlib.sha256(b"".join(outputs)).hexdigest()[:16]


def build_architecture(case: Case, engine: str = EXACT) -> Architecture:
    """Build the architecture whose only node is the case's op."""
    dtype = "int64" if case.op == "Embedding" else "float32"
    inputs = [{"id": f"x{index}", "shape": [*shape], "dtype": dtype} for index, shape in enumerate(case.shapes)]
    node = {"id": "y", "op": case.op, "in": [item["id"] for item in inputs], "args": case.arguments}
    return encode(inputs, [node], engine)


def encode(inputs: Sequence[object], nodes: Sequence[Mapping[str, object]], engine: str = EXACT) -> Architecture:
    """Build an architecture whose last node is its output."""
    document = {
        "format": "architecture/1",
        "engine": engine,
        "inputs": inputs,
        "nodes": nodes,
        "outputs": [nodes[-1]["id"]],
    }
    return parse_architecture(json.dumps(document).encode())


def draw(
    architecture: Architecture, change: Change, random: np.random.Generator, samples: int
) -> tuple[Tensors, Samples]:
    """Sample valid weights and inputs for an architecture, transformed by `change`."""
    tensors: Tensors = {}
    for name, spec in (architecture.tensors | architecture.base_tensors).items():
        weights = np.clip(change(random.random(spec.shape) * 4 - 2, random), -MAX_MAGNITUDE, MAX_MAGNITUDE)
        tensors[name] = (np.abs(weights) if name.endswith("running_var") else weights).astype(np.float32)

    drawn: dict[str, Any] = {}
    for item in architecture.inputs:
        values = change(random.random((samples, *item.shape)) * 4 - 2, random)
        is_index = item.is_integer
        drawn[item.id] = random.integers(0, architecture.count_rows(item.id), values.shape) if is_index else values
    return tensors, drawn


if __name__ == "__main__":
    print(json.dumps(digest_cases()))  # noqa: T201
