"""Measures long evaluations: a language model with 17 million parameters, and a policy that plays 1,000 episodes.

      python -m benchmarks.models.long_models               both
      python -m benchmarks.models.long_models language      CPU seconds per sequence of 1,024 tokens, and the memory
      python -m benchmarks.models.long_models policy        CPU seconds for 1,008 episodes of 1,000 steps, sandboxed
      python -m benchmarks.models.long_models evaluation    minutes for 256 sequences: two sandboxed models in parallel

For comparison, three attention layers took 1.2 CPU seconds and 427 MiB with the whole attention matrix in memory, and
0.8 seconds and 179 MiB with blocks of queries.
"""

import asyncio
import json
import re
import resource
import sys
import time
from collections.abc import Mapping
from pathlib import Path

import numpy as np
from safetensors.numpy import save

from zarathustra.core.types import Seed
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.architecture import FLOAT32_LARGE, parse_architecture
from zarathustra.formats.parameters import parse_parameters
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.next_token import compute_sequence_losses
from zarathustra.scoring.scorer import Scorer
from zarathustra.store.unixfs import compute_cid

LAYERS, WIDTH, SIZE, KEYS, WIDE, VOCABULARY, LENGTH = 9, 512, 64, 4, 2, 1024, 1024
SEQUENCES = 3
SAMPLES = 16  # in a round of an evaluation
HEATING = Path(__file__).parents[2] / "examples" / "heating"
ROUNDS, PLAYED = 16, {"SAMPLES": 63, "CALLS": 1000}


def main(chosen: str) -> None:
    if chosen in ("", "language"):
        measure_language()
    if chosen in ("", "policy"):
        asyncio.run(measure_policy())
    if chosen == "evaluation":
        asyncio.run(measure_evaluation())


def measure_language() -> None:
    raw = build_language()
    architecture = parse_architecture(raw)
    graph = build_graph(architecture, parse_parameters(build_random_parameters(raw, seed=1), architecture.tensors))
    text = np.random.default_rng(1).integers(0, VOCABULARY, (SEQUENCES + 1, LENGTH + 1))
    graph.run({"text": text[:1, :-1]})  # warm-up, which allocates the memory
    started = time.process_time()
    for row in text[1:, None]:
        compute_sequence_losses(graph.run({"text": row[:, :-1]})["logits"], row[:, 1:].astype(np.float64))
    seconds = (time.process_time() - started) / SEQUENCES
    memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10
    print(f"{architecture.parameters / 1e6:.1f} million parameters: {seconds:.2f} CPU s a sequence, {memory} MiB")


def build_language() -> bytes:
    """Return a transformer with rotary positions, and half as many keys as heads."""
    nodes: list[Mapping[str, object]] = []

    def add(name: str, op: str, *sources: str, **arguments: object) -> str:
        nodes.append({"id": name, "op": op, "in": sources, "args": arguments})
        return name

    def connect(name: str, source: str, before: int, after: int) -> str:
        return add(name, "Linear", source, in_features=before, out_features=after, bias=False)

    x = add("tokens", "Embedding", "text", num_embeddings=VOCABULARY, embedding_dim=WIDTH)
    for block in (f"block{number}" for number in range(LAYERS)):
        normed = add(f"{block}_norm", "RMSNorm", x, normalized_shape=WIDTH)
        query = add(f"{block}_query", "Rotary", connect(f"{block}_q", normed, WIDTH, WIDTH), size=SIZE)
        key = add(f"{block}_key", "Rotary", connect(f"{block}_k", normed, WIDTH, KEYS * SIZE), size=SIZE)
        value = connect(f"{block}_v", normed, WIDTH, KEYS * SIZE)
        mixed = add(f"{block}_mixed", "Attention", query, key, value, size=SIZE, causal=True)
        x = add(f"{block}_seen", "Add", x, connect(f"{block}_leave", mixed, WIDTH, WIDTH))
        wide = connect(f"{block}_up", add(f"{block}_norm2", "RMSNorm", x, normalized_shape=WIDTH), WIDTH, WIDE * WIDTH)
        down = connect(f"{block}_down", add(f"{block}_active", "GELU", wide), WIDE * WIDTH, WIDTH)
        x = add(block, "Add", x, down)
    connect("logits", add("norm", "RMSNorm", x, normalized_shape=WIDTH), WIDTH, VOCABULARY)
    inputs = [{"id": "text", "shape": [LENGTH], "dtype": "int64"}]
    document = {
        "format": "architecture/1",
        "engine": FLOAT32_LARGE,
        "inputs": inputs,
        "nodes": nodes,
        "outputs": ["logits"],
    }
    return json.dumps(document).encode()


async def measure_evaluation() -> None:
    architecture, rows = build_language(), ROUNDS * SAMPLES
    text = np.random.default_rng(1).integers(0, VOCABULARY, rows * LENGTH + 1, dtype=np.uint16)
    data = save({"text": text})
    evaluator = {
        "format": "evaluator/1",
        "data": {"cid": compute_cid(data), "rows": rows, "stream": True},
        "inputs": {"text": {"generator": "data"}},
        "target": "next",
        "metric": "next_token",
        "samples": SAMPLES,
    }
    jobs = [
        ScoringJob(architecture, json.dumps(evaluator).encode(), model, ROUNDS, Seed(bytes(32)), data)
        for model in (build_random_parameters(architecture, seed=seed) for seed in (1, 2))
    ]
    started = time.monotonic()
    async with Scorer() as one, Scorer() as other:
        await asyncio.gather(*(scorer.score(job) for scorer, job in zip((one, other), jobs, strict=True)))
    print(f"{rows} sequences, champion and challenger: {(time.monotonic() - started) / 60:.1f} minutes")


async def measure_policy() -> None:
    code = (HEATING / "evaluator.py").read_text()
    for name, count in PLAYED.items():
        code = re.sub(rf"^{name} = \d+", f"{name} = {count}", code, flags=re.MULTILINE)
    files = [(HEATING / name).read_bytes() for name in ("architecture.json", "initial.safetensors")]
    started = time.process_time()
    async with Scorer() as scorer:
        await scorer.score(ScoringJob(files[0], code.encode(), files[1], ROUNDS, Seed(bytes(32))))
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    seconds = time.process_time() - started + children.ru_utime + children.ru_stime
    print(f"{ROUNDS * PLAYED['SAMPLES']} episodes of {PLAYED['CALLS']} steps: {seconds:.0f} CPU s")


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else "")
