"""A small warm-up model that uses every op. The worker runs it before entering the sandbox; tests run it inside.

The first call of an op, in either dtype, may load code or read files, and the sandbox forbids both.
"""

import hashlib
import json
from typing import Any

import numpy as np

from zarathustra.core.types import Seed
from zarathustra.formats.architecture import CPU, Architecture, parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator  # noqa: TID251
from zarathustra.formats.evaluators.goals import METRIC_NAMES
from zarathustra.formats.metrics import METRICS
from zarathustra.formats.ops.costs import TensorSpec
from zarathustra.formats.parameters import Tensors
from zarathustra.legacy.torch_engine.rounds import build_official, run_module, score_model
from zarathustra.scoring.metrics import score_round
from zarathustra.scoring.model import validate_count


def build_every_op(engine: str = CPU) -> bytes:
    """Build an architecture that uses every op, mapping tokens, an image and a vector to one number."""
    parts = (_build_sequence_part, _build_recurrent_part, _build_image_part, _build_vector_part, _build_head)
    nodes = [node for build in parts for node in build()]
    inputs = [
        {"id": "tokens", "shape": [4], "dtype": "int64"},
        {"id": "image", "shape": [2, 8, 8]},
        {"id": "vector", "shape": [8]},
    ]
    document = {"format": "architecture/1", "inputs": inputs, "nodes": nodes, "outputs": ["score"]}
    if engine != CPU:
        document["engine"] = engine
    return json.dumps(document).encode()


def build_every_op_evaluator() -> bytes:
    """Build an evaluator for the warm-up architecture, using three generators and every target function."""
    document = {
        "format": "evaluator/1",
        "inputs": {
            "tokens": {"generator": "integers", "low": 0, "high": 9},
            "image": {"generator": "uniform", "low": -1, "high": 1},
            "vector": {"generator": "normal", "mean": 0, "std": 1},
        },
        "target": "sin(vector[0]) + cos(vector[1]) + exp(-abs(vector[2])) + log(sqrt(1 + vector[3]**2))"
        " + tanh(max(min(vector[4], 1), -1)) + floor(vector[5]) + (sum(image) > 0) + tokens[0] / 9",
        "metric": "mse",
        "samples": 256,
    }
    return json.dumps(document).encode()


def build_tensors(architecture: Architecture) -> Tensors:
    """Build small, fixed weights for any architecture."""
    return {name: _build_fixed_tensor(spec) for name, spec in architecture.tensors.items()}


def run_every_op(engine: str = CPU) -> str:
    """Score the warm-up model for one round, and compute every metric.

    Returns a digest of its outputs and targets, which almost certainly differs between processes that round
    differently.
    """
    architecture = validate_count(parse_architecture(build_every_op(engine)))
    evaluator, tensors = parse_evaluator(build_every_op_evaluator()), build_tensors(architecture)
    seed = Seed(bytes(32))
    score_model(architecture, evaluator, tensors, seed=seed, rounds=1)
    for name in (name for name in METRIC_NAMES if not METRICS[name].is_language_model):
        score_round(name, np.array([[0.5], [-0.5], [1.5]]), np.array([[1.0], [0.0], [1.0]]), loss_range=1.0)

    samples = evaluator.draw(architecture.inputs, seed)
    outputs = run_module(build_official(architecture, tensors), samples)
    computed = [*outputs.values(), *evaluator.compute_targets(samples)]
    return hashlib.sha256(b"".join(values.tobytes() for values in computed)).hexdigest()[:12]


def _build_fixed_tensor(spec: TensorSpec) -> np.ndarray[Any, np.dtype[np.float32]]:
    size = int(np.prod(spec.shape))
    return (0.25 + 0.5 * (np.arange(size) % 7) / 7).astype(np.float32).reshape(spec.shape) / np.float32(4)


def _node(identifier: str, op: str, *sources: str, **arguments: object) -> dict[str, object]:
    return {"id": identifier, "op": op, "in": list(sources), "args": arguments}


def _build_sequence_part() -> list[dict[str, object]]:
    return [
        _node("embedded", "Embedding", "tokens", num_embeddings=10, embedding_dim=8),
        _node("placed", "PosEmbedding", "embedded", length=4, dim=8),
        _node("attended", "SelfAttention", "placed", embed_dim=8, num_heads=2, causal=True),
        _node("normed", "LayerNorm", "attended", normalized_shape=8),
        _node("turned", "Transpose", "normed"),
        _node("waved", "Conv1d", "turned", in_channels=8, out_channels=8, kernel_size=3, padding=1, groups=2),
        _node("softened", "Softmax", "waved"),
        _node("logged", "LogSoftmax", "softened"),
        _node("pooled", "MeanPool", "logged", dim=2),
    ]


def _build_recurrent_part() -> list[dict[str, object]]:
    return [
        _node("remembered", "LSTM", "normed", input_size=8, hidden_size=8),
        _node("gated", "GRU", "remembered", input_size=8, hidden_size=4),
        _node("widened", "ConvTranspose1d", "gated", in_channels=4, out_channels=4, kernel_size=2, stride=2, groups=2),
        _node("product", "MatMul", "gated", "widened"),
        _node("less", "Sub", "product", "remembered"),
        _node("last", "Slice", "less", start=3, stop=4),
        _node("recalled", "Flatten", "last"),
    ]


def _build_image_part() -> list[dict[str, object]]:
    return [
        _node("convolved", "Conv2d", "image", in_channels=2, out_channels=4, kernel_size=3, padding=2, dilation=2),
        _node("image_normed", "BatchNorm2d", "convolved", num_features=4),
        _node("most", "MaxPool2d", "image_normed", kernel_size=2),
        _node("mean", "AvgPool2d", "image_normed", kernel_size=2),
        _node("both", "Concat", "most", "mean"),
        _node("grown", "ConvTranspose2d", "both", in_channels=8, out_channels=8, kernel_size=2, stride=2),
        _node("group_normed", "GroupNorm", "grown", num_groups=2, num_channels=8),
        _node("adapted", "AdaptiveAvgPool2d", "group_normed", output_size=1),
        _node("flat", "Flatten", "adapted"),
    ]


def _build_vector_part() -> list[dict[str, object]]:
    chain = ["vector", "relu", "gelu", "silu", "tanh", "sigmoid", "leaky"]
    ops = ["ReLU", "GELU", "SiLU", "Tanh", "Sigmoid", "LeakyReLU"]
    nodes = [_node(chain[index + 1], op, chain[index]) for index, op in enumerate(ops)]
    return [*nodes, _node("vector_normed", "BatchNorm1d", "leaky", num_features=8)]


def _build_head() -> list[dict[str, object]]:
    return [
        _node("added", "Add", "pooled", "recalled", "flat", "vector_normed"),
        _node("multiplied", "Mul", "added", "vector_normed"),
        _node("reshaped", "Reshape", "multiplied", shape=[2, 4]),
        _node("flattened", "Flatten", "reshaped"),
        _node("score", "Linear", "flattened", in_features=8, out_features=1),
    ]
