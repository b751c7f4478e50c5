"""Evaluates open-architecture models at the memory limits in the real sandboxed worker.

    python -m benchmarks.models.ceilings [float32-large]

Each graph has as many weights or nodes as the engine accepts, and almost the most live activations. Champion and
challenger both use it, on a data file of the largest size. The exit status is 1 unless every evaluation is valid.
"""

import asyncio
import json
import re
import sys
from bisect import bisect_left
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

import numpy as np
from safetensors.numpy import save

from tests.kit.graphs.extremes import convolve, grow, keep_slices, node
from tests.kit.graphs.hostile import OPS, Fields, Model, build_model
from tests.kit.graphs.weights import build_file
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.types import Ppm, Seed
from zarathustra.formats.architecture import FLOAT32, FLOAT32_LARGE
from zarathustra.formats.evaluators.holdout import BLOCKS, MIN_ROWS
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, encode_open_architecture
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.scorer import Scorer
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateRequest

INPUT: Final = Input("x", (2, 65_535), is_integer=False)
ROWS: Final = 128  # they fill a data file
MAX_SIZE: Final = 2048  # of the number that a graph grows with


def share(count: int, width: int, op: str, arguments: Fields, *, rank: int = 1) -> list[Fields]:
    """Return a chain of nodes that all use the first one's tensors."""
    nodes = [node("r", "Reshape", "one", shape=[1] * rank), node("h0", "Expand", "r", shape=[width, 1, 1][:rank])]
    nodes += [node(f"h{n + 1}", op, f"h{n}", **arguments) | ({"weights": "h1"} if n else {}) for n in range(count)]
    return nodes


def normalize(count: int) -> list[Fields]:
    """Running statistics are stored, but do not count as parameters."""
    layers = (node(f"h{n + 1}", "BatchNorm1d", f"h{n}", num_features=65_536) for n in range(count))
    return [node("h0", "Expand", "one", shape=[65_536]), *layers]


def multiply(width: int) -> tuple[str, Fields]:
    return "Linear", {"in_features": width, "out_features": width}


# The nodes that follow the number "one" for each size, and the layout of the file.
GRAPHS: Final[Mapping[str, tuple[Callable[[int], list[Fields]], str]]] = {
    "one matrix shared by many nodes": (lambda n: share(n, 2048, *multiply(2048)), "F32"),
    "a large matrix, used twice": (lambda n: share(2, 4 * n, *multiply(4 * n)), "unaligned"),
    "a large convolution": (lambda n: share(1, 5 * n, *convolve("Conv2d", 5 * n, 5 * n, 1), rank=3), "F16"),
    "a padded pixel": (lambda n: share(1, n, *convolve("Conv2d", n, 1, 1, stride=64, padding=64), rank=3), "F32"),
    "one forest shared by many nodes": (lambda n: share(n, 1, *grow(1, 512, 10, set_bytes=1)), "F16"),
    "many normalizations": (lambda n: normalize(min(n, 500)), "F16"),
    "many slices": (keep_slices, "F32"),
}


async def main(engine: str = FLOAT32) -> int:
    data = save({"x": np.ones((ROWS, *INPUT.shape), np.float32), "y": np.zeros(ROWS, np.float32)})
    failures = 0
    for name, (build, layout) in GRAPHS.items():
        model = build_largest(build, engine)
        request = build_request(model, layout, data)
        async with Scorer(takes_large=engine == FLOAT32_LARGE) as scorer:
            await scorer.start()
            before = read_bytes(scorer, "VmSize")
            try:
                result = await evaluate(scorer.score, request, engine)
                peak = read_bytes(scorer, "VmPeak") - before
                outcome = f"{result.reason or result.code.name}, with {peak >> 20} MiB of memory"
                failures += result.code is not Code.VALID
            except Retry as error:
                outcome, failures = str(error), failures + 1
        print(f"{name}: {len(model.nodes)} nodes, {len(request.champion) >> 20} MiB of file: {outcome}", flush=True)
    return int(failures > 0)


def build_largest(build: Callable[[int], list[Fields]], engine: str) -> Model:
    """Return the largest model of a family that the engine accepts."""

    def is_refused(size: int) -> bool:
        try:
            surround(build(size), engine)
        except Invalid:
            return True
        return False

    return surround(build(bisect_left(range(1, MAX_SIZE), True, key=is_refused)), engine)


def surround(body: Sequence[Fields], engine: str) -> Model:
    """Return a model that feeds the body one number, and then also fills the activations. Raises Invalid."""
    first = [node("flat", "Flatten", "x"), node("one", "Slice", "flat", stop=1)]
    last = [
        node("result", "Flatten", body[-1]["id"]),
        node("part", "Concat", *["x"] * 15),
        node("full", "Concat", "x", *["part"] * (8 if engine == FLOAT32_LARGE else 2)),
        node("copy", "Tanh", "full"),
        node("line", "Flatten", "copy"),
        *(node(f"{name}_cut", "Slice", name, stop=1) for name in ("result", "line")),
        node("sum", "Add", "result_cut", "line_cut"),
        node("y", "Tanh", "sum"),
    ]
    return build_model([INPUT], [*first, *body, *last], {"y": (1,)}, engine=engine)


def build_request(model: Model, layout: str, data: bytes) -> EvaluateRequest:
    """Return a task whose project has exactly the model's work as its ceiling."""
    ceilings = {"max_bytes": STANDARD_MODEL_BYTES, "max_work": model.graph.work + model.graph.batch_work}
    project = json.loads(encode_open_architecture([INPUT], [Output("y", (1,))], ops=OPS))
    project |= ceilings | {"engine": model.graph.engine, "batch_size": 1}
    evaluator = {
        "format": "evaluator/2",
        "data": {"cid": compute_cid(b""), "rows": ROWS, "labels": {"y": 1}},
        "holdout": {"rows": MIN_ROWS, "codec": "raw"},
        "inputs": {"x": {"generator": "data"}},
        "target": "y",
        "metric": "mse",
    }
    documents = json.dumps(project).encode(), json.dumps(evaluator).encode()
    files = build_file(model, "normal", layout), build_file(model, "tiny", layout)
    return EvaluateRequest(bytes(32), *documents, *files, Seed(bytes(32)), BLOCKS, 0, Ppm(10_000), data)


def read_bytes(scorer: Scorer, field: str) -> int:
    """Return the size or the peak of the worker's address space, which the sandbox limits."""
    (kibibytes,) = re.findall(rf"{field}:\s*(\d+)", Path(f"/proc/{scorer.worker_pid}/status").read_text())
    return 1024 * int(kibibytes)


if __name__ == "__main__":
    sys.exit(asyncio.run(main(*sys.argv[1:])))
