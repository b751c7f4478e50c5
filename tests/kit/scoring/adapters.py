"""Test data for adapters: a frozen base model that computes x²/2, and rank-2 adapters that add the rest of x²."""

import json

import numpy as np

from tests.kit.scoring.artefacts import SEED, architecture, encode_tensors, evaluator, node, square_tensors
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.store.unixfs import compute_cid

LACKING = 0.5  # the fraction missing from the base model's output weights


def freeze(raw_architecture: bytes, base: bytes, *nodes: str) -> bytes:
    """Return the architecture with the weights of `nodes` frozen in the base model `base`."""
    declared = {"cid": compute_cid(base), "nodes": nodes}
    return json.dumps(json.loads(raw_architecture) | {"base": declared}).encode()


def build_adapter(share: float) -> bytes:
    """Return adapter weights that add the fraction `share` of what the base model is missing."""
    down = np.zeros((2, 8))
    down[0] = _SQUARE["y.weight"] * LACKING
    return encode_tensors({"down.weight": down, "up.weight": np.array([[share, 1.0]])})


def adapter_job(share: float) -> ScoringJob:
    return ScoringJob(ADAPTED, evaluator(), build_adapter(share), 16, SEED, base=BASE)


_SQUARE = square_tensors()
BASE = encode_tensors(
    {
        "h.weight": _SQUARE["h.weight"],
        "h.bias": _SQUARE["h.bias"],
        "full.weight": _SQUARE["y.weight"] * (1 - LACKING),
        "full.bias": _SQUARE["y.bias"],
    }
)
ADAPTED = freeze(
    architecture(
        [
            node("h", "Linear", "x", in_features=1, out_features=8),
            node("a", "ReLU", "h"),
            node("full", "Linear", "a", in_features=8, out_features=1),
            node("down", "Linear", "a", in_features=8, out_features=2, bias=False),
            node("up", "Linear", "down", in_features=2, out_features=1, bias=False),
            node("y", "Add", "full", "up"),
        ]
    ),
    BASE,
    "h",
    "full",
)
