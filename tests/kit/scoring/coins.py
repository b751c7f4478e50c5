"""Numerically unstable models, whose score depends on floating-point rounding.

Terms that cancel mathematically leave a rounding error, which the model amplifies to 0 or 1. Each CPU's kernels round
in a different order, so the output for a sample is effectively a coin toss.
"""

from itertools import pairwise
from typing import Any

import numpy as np
from numpy.typing import NDArray

from tests.kit.scoring.artefacts import architecture, encode_tensors, evaluator, node
from zarathustra.formats.architecture import CPU, parse_architecture

WIDTH = 49  # 49 × (1/49) is not 1 in floating point
STAGES = 4

Weights = dict[str, NDArray[Any]]


def coin_model(effect: float, *, source: str = "twins", seed: int = 1) -> tuple[bytes, bytes]:
    """Return the architecture and weights of a model that outputs 1 or 1 + `effect`, depending on rounding.

    `source` selects the cause of the rounding error: "twins" (equal sums with opposite weights), "norm" (LayerNorm of
    equal values) or "pool" (the mean of equal values minus one of them).
    """
    random = np.random.default_rng(seed)
    nodes, weights = SOURCES[source](random)
    previous = nodes[-1]["id"]
    for stage in range(STAGES):
        nodes += [
            node(f"loud{stage}", "Linear", previous, in_features=WIDTH, out_features=WIDTH),
            node(f"cut{stage}", "ReLU", f"loud{stage}"),
        ]
        signs = random.permutation(np.arange(WIDTH) % 2 * 2 - 1) if stage == 0 else 1  # its sum is the coin toss
        weights[f"loud{stage}.weight"] = 900 * signs * np.ones((WIDTH, WIDTH))
        previous = f"cut{stage}"
    nodes += [
        node("coin", "Linear", previous, in_features=WIDTH, out_features=1),
        node("side", "ReLU", "coin"),
        node("y", "Linear", "side", in_features=1, out_features=1),
    ]
    weights |= {"coin.weight": np.full((1, WIDTH), -900), "coin.bias": np.ones(1)}
    weights |= {"y.weight": np.array([[effect]]), "y.bias": np.ones(1)}
    raw = architecture(nodes, engine=CPU)
    empty = {name: np.zeros(spec.shape) for name, spec in parse_architecture(raw).tensors.items()}
    return raw, encode_tensors({name: values.astype(np.float32) for name, values in (empty | weights).items()})


def _build_twins(random: np.random.Generator) -> tuple[list[dict[str, Any]], Weights]:
    half = WIDTH // 2
    amount = random.uniform(50, 950, (WIDTH, half))
    order = random.permutation(2 * half)
    weights = {
        "twins.weight": np.tile(random.uniform(-1, 1, half), 2)[order, None],
        "twins.bias": np.tile(random.uniform(2.5, 3.5, half), 2)[order],
        "noise.weight": np.concatenate([amount, -amount], axis=1)[:, order],
    }
    nodes = [
        node("twins", "Linear", "x", in_features=1, out_features=2 * half),
        node("noise", "Linear", "twins", in_features=2 * half, out_features=WIDTH),
    ]
    return nodes, weights


def _build_norm(_random: np.random.Generator) -> tuple[list[dict[str, Any]], Weights]:
    nodes = [*_build_ones(), node("noise", "LayerNorm", "ones", normalized_shape=WIDTH)]
    return nodes, ONES | {"noise.weight": np.full(WIDTH, 1000)}


def _build_pool(_random: np.random.Generator) -> tuple[list[dict[str, Any]], Weights]:
    nodes = [
        *_build_ones(),
        node("rows", "Reshape", "ones", shape=[1, WIDTH]),
        node("mean", "MeanPool", "rows", dim=2),
        node("less", "Linear", "x", in_features=1, out_features=1),
        node("minus", "Tanh", "less"),
        node("rest", "Add", "mean", "minus"),
        node("noise", "Linear", "rest", in_features=1, out_features=WIDTH),
    ]
    return nodes, ONES | {"less.bias": np.full(1, -50), "noise.weight": np.full((WIDTH, 1), 1000)}


def _build_ones() -> list[dict[str, Any]]:
    """Build nodes whose outputs are exactly 1, even if their weights are slightly perturbed."""
    return [node("big", "Linear", "x", in_features=1, out_features=WIDTH), node("ones", "Tanh", "big")]


ONES: Weights = {"big.weight": np.ones((WIDTH, 1)), "big.bias": np.full(WIDTH, 50)}
SOURCES = {"twins": _build_twins, "norm": _build_norm, "pool": _build_pool}


# Ops whose result for a saturating input x is a few ULPs of 1. Each entry has the nodes up to `z`, and x.
LEFTOVERS: dict[str, tuple[list[dict[str, Any]], float]] = {
    "Sub": (
        [
            node("square", "Mul", "x", "x"),
            node("one", "Tanh", "square"),
            node("almost", "Tanh", "x"),
            node("z", "Sub", "one", "almost"),
        ],
        18,
    ),
    "GELU": ([node("z", "GELU", "x")], -8),
    "LogSoftmax": (
        [
            node("double", "Add", "x", "x"),
            node("pair", "Concat", "x", "double"),
            node("logs", "LogSoftmax", "pair"),
            node("z", "Slice", "logs", start=1, stop=2),
        ],
        36,
    ),
    "GRU": (
        [
            node("row", "Reshape", "x", shape=[1, 1]),
            node("state", "GRU", "row", input_size=1, hidden_size=1, bias=False),
            node("z", "Flatten", "state"),
        ],
        36,
    ),
}


def leftover_model(op: str) -> tuple[bytes, bytes, bytes]:
    """Return the architecture, weights and evaluator of a model that multiplies an op's residual by 10¹⁵."""
    nodes, x = LEFTOVERS[op]
    factors = [
        node(name, "Linear", source, in_features=1, out_features=1, bias=False) for source, name in pairwise("zabcdy")
    ]
    raw = architecture([*nodes, *factors], engine=CPU)
    weights = {
        name: np.full(spec.shape, 1.0 if name.startswith("state.") else 1000.0)
        for name, spec in parse_architecture(raw).tensors.items()
    }
    inputs = {"x": {"generator": "uniform", "low": x - 0.5, "high": x + 0.5}}
    return raw, encode_tensors(weights), evaluator(inputs=inputs, target="0*x", metric="mse")
