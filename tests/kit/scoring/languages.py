"""A small untrained language model with tied weights and shared attention heads, and random text to score."""

import json

import numpy as np
from safetensors.numpy import save

from tests.kit.scoring.artefacts import SEED, architecture, node
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.scoring.jobs import ScoringJob

LENGTH, WIDTH, SIZE, VOCABULARY, ROWS = 150, 16, 4, 20, 64


def language_job() -> ScoringJob:
    """Return a scoring job with a few sequences, each longer than one attention chunk."""
    model = architecture(
        [
            node("tokens", "Embedding", "text", num_embeddings=VOCABULARY, embedding_dim=WIDTH),
            node("normed", "RMSNorm", "tokens", normalized_shape=WIDTH),
            node("query", "Rotary", "normed", size=SIZE),
            node("narrow", "Linear", "normed", in_features=WIDTH, out_features=2 * SIZE, bias=False),
            node("key", "Rotary", "narrow", size=SIZE),
            node("mixed", "Attention", "query", "key", "narrow", size=SIZE, causal=True),
            node("active", "FastGELU", "mixed"),
            node("seen", "Add", "tokens", "active"),
            node("logits", "Linear", "seen", in_features=WIDTH, out_features=VOCABULARY, bias=False)
            | {"weights": "tokens"},
        ],
        inputs=[{"id": "text", "shape": [LENGTH], "dtype": "int64"}],
        outputs=["logits"],
    )
    stream = np.random.Generator(np.random.Philox(7)).random(LENGTH * ROWS + 1) * VOCABULARY
    evaluator = {
        "format": "evaluator/1",
        "data": {"cid": "bafk", "rows": ROWS, "stream": True},
        "inputs": {"text": {"generator": "data"}},
        "target": "next",
        "metric": "next_token",
        "difference_range": 0.5,
    }
    parameters = build_random_parameters(model, seed=1)
    data = save({"text": stream.astype(np.uint16)})
    return ScoringJob(model, json.dumps(evaluator).encode(), parameters, 16, SEED, data)
