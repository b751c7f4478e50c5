"""An open-architecture competition on raw house prices, and two models with different graphs."""

from typing import Any

import numpy as np
from safetensors.numpy import save

from tests.kit.scoring.artefacts import node
from tests.kit.scoring.holdout import HIDDEN_ROWS, build_rows, holdout_request
from zarathustra.converters.graph.forests import Tree, encode_forest
from zarathustra.formats.model_file import encode_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, encode_open_architecture
from zarathustra.wire.evaluator import EvaluateRequest

PRICE = 2.0**23  # the target's scale, far beyond the range of scores and of a fixed architecture's data
OPS = ("Add", "Affine", "Embedding", "FillNaN", "Log", "Mul", "Trees")


def open_architecture(*inputs: Input, scale: float = PRICE, **ceilings: int) -> bytes:
    return encode_open_architecture([Input("x", (1,), False), *inputs], [Output("y", (1,), scale)], ops=OPS, **ceilings)


def build_prices(rows: int = HIDDEN_ROWS) -> dict[str, Any]:
    """Return rows whose `y` is about x² · PRICE. Every tenth `x` is missing."""
    found = build_rows(rows, seed=2)
    found["x"][::10] = np.nan
    return found | {"y": found["y"] * np.float32(PRICE)}


def build_parabola(scale: float = PRICE) -> bytes:
    """Return a model of x² · scale, which gives NaN for a missing x."""
    nodes = [node("square", "Mul", "x", "x"), node("y", "Affine", "square", shape=[1], shift=False)]
    return encode_model(nodes, ["y"], {"y.scale": np.array([scale], np.float32)})


def build_stump(scale: float = PRICE) -> bytes:
    """Return a tree that predicts 3 · scale if x > 1.5, and else 1 · scale."""
    values = scale * np.array([[0.0], [1], [3]])
    tree = Tree(*map(np.array, ([1, -1, -1], [2, -1, -1], [0, 0, 0], [1.5, 0, 0], [False] * 3)), values)
    arguments, tensors = encode_forest([[tree]], 1)
    named = {f"forest.{name}": one for name, one in tensors.items()}
    return encode_model([node("forest", "Trees", "x", **arguments)], ["forest"], named)


def open_request(**changes: Any) -> EvaluateRequest:
    """Return a request to evaluate on the test set, with the parabola as challenger and the stump as champion."""
    files = {"architecture": open_architecture(), "champion": build_stump(), "challenger": build_parabola()}
    return holdout_request(**(files | {"data": save(build_prices())} | changes))
