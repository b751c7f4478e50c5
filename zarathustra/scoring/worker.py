"""Sandboxed worker process that scores models one after another with the bit-exact engines, without PyTorch.

`scorer` starts it as `python -m zarathustra.scoring.worker <socket fd> <parent pid>`. Its environment is
`worker_environment.PLAIN`, plus `LARGE_MODELS` if it serves large models. The PyTorch workers are in
`legacy.torch_engine`.
"""

import json
import os
import sys
from contextlib import suppress
from pathlib import Path

from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Seed
from zarathustra.formats.architecture import Architecture
from zarathustra.legacy.exact_engine.digest import name_engine
from zarathustra.sandbox import isolation
from zarathustra.sandbox.worker import serve_sandboxed
from zarathustra.scoring.dispatcher import Dispatcher, Engine, find_reason
from zarathustra.scoring.float32 import digest as float32_digest
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.language.decoders import load_tested_kernels, map_base
from zarathustra.scoring.rounds import load_model, score_model
from zarathustra.scoring.worker_environment import BASES

# Warm-up job, scored before entering the sandbox, where lazy imports would fail.
REHEARSAL = ScoringJob(
    architecture=b"""{"format": "architecture/1", "engine": "exact", "inputs": [{"id": "x", "shape": [1]}],
        "nodes": [{"id": "y", "op": "ReLU", "in": ["x"]}], "outputs": ["y"]}""",
    evaluator=b"""{"format": "evaluator/1", "inputs": {"x": {"generator": "normal", "mean": 0, "std": 1}},
        "target": "x", "metric": "r2", "samples": 256}""",
    parameters=save({}),
    rounds=MIN_ROUNDS,
    seed=Seed(bytes(32)),
)

# Memory beyond startup: a file of 50 million weights, its tensors in float64, and activations. A large model has 150
# million weights, and needs room for its file, its float32 tensors and their packed copy.
LIMITS = isolation.Limits(memory_bytes=(2560 if os.environ.get("LARGE_MODELS") else 1536) * 2**20)


def main(descriptor: int, parent: int) -> None:
    """Warm up and sandbox this process, then serve scoring jobs on the socket `descriptor` until it closes."""
    isolation.die_with(parent)
    greeting = {"engine": name_engine(), "float32": float32_digest.name_engine()}
    dispatcher = Dispatcher(ENGINE)
    dispatcher.score(REHEARSAL)
    load_tested_kernels()
    for folder in json.loads(os.environ.get(BASES, "{}")):
        with suppress(OSError, Invalid):  # it was removed or damaged since, and no job for it gets this far
            map_base(Path(folder))
    serve_sandboxed(
        descriptor,
        parent,
        dispatcher.answer,
        greeting=greeting,
        limits=LIMITS,
        answer_with_pipes=dispatcher.answer_with_pipes,
    )


def validate_engine(architecture: Architecture) -> Architecture:
    """Return the architecture. Raises Invalid if its engine is not exact, as it then belongs to another worker."""
    if not architecture.is_bit_exact:
        raise Invalid(Reason.BAD_ARGUMENT, "another engine computes this architecture", engine=architecture.engine)
    return architecture


ENGINE = Engine(validate_engine, score_model, load_model, find_reason)

if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
