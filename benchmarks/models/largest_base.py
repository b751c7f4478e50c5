"""Scores hostile `architecture/5` models at the memory limits in the real sandboxed worker.

    python -m benchmarks.models.largest_base

Each has 150 million weights, as many views of them as the format accepts, almost the most live activations, and a data
file of the largest size. The exit status is 1 unless all are scored, and fit the evaluator's memory limit in the chart
beside this process and the two largest requests that the service may hold.
"""

import asyncio
import json
import sys
from math import prod
from typing import Any, Final

import numpy as np
import psutil
import yaml
from safetensors.numpy import save

from benchmarks.models.ceilings import read_bytes
from tests.kit.graphs.extremes import node
from tests.kit.paths import ROOT
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.types import Seed
from zarathustra.formats.architecture import ARCHITECTURE_5, FLOAT32_LARGE, parse_architecture
from zarathustra.formats.base_views import PADDED, SAME, TRANSPOSED
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import MAX_REQUEST_BYTES

EVALUATOR: Final = (
    'SAMPLES = 8\nCALLS = 1\nDATA = "{}"\ndef evaluate(model, rng, data):\n    return model([[1.0]]).mean()'
)
# The op, the kind of view, the fixed matrix's side, the number of nodes that view it, and the trainable weights.
CASES: Final = {
    "one transposed table": ("Lookup", TRANSPOSED, 12_247, 1, 1),
    "two padded tables": ("Lookup", PADDED, 9_990, 2, 1),
    "two transposed tables": ("Lookup", TRANSPOSED, 9_990, 2, 1),
    "many small layers": ("Linear", SAME, 264, 2_840, 1),
    "the largest submission": ("Linear", TRANSPOSED, 7_800, 2, 75_000_000),
}


async def main() -> int:
    values = yaml.safe_load((ROOT / "deploy/k8s/charts/zarathustra/values.yaml").read_text())
    limit = int(values["services"]["evaluator"]["resources"]["limits"]["memory"].removesuffix("Gi")) << 30
    service, totals = psutil.Process().memory_info().rss + 2 * MAX_REQUEST_BYTES, []
    for name, case in CASES.items():
        job = build_job(*case)
        async with Scorer() as scorer:
            await scorer.score_slice(job, range(1))
            worker, addresses = read_bytes(scorer, "VmHWM"), read_bytes(scorer, "VmPeak")
        totals.append(worker + service)
        used = f"{worker >> 20} MiB in the worker ({addresses >> 20} MiB of addresses)"
        print(f"{name}: a base of {len(job.base) >> 20} MiB, {used}, {totals[-1] >> 20} MiB in all", flush=True)
    return int(max(totals) > limit)


def build_job(op: str, kind: str, side: int, uses: int, trainable: int) -> ScoringJob:
    fixed = {"matrix": (side, side), "ballast": (150_000_000 - side * side - trainable,)}
    batch = [{"shape": [1], "dtype": "float32"}]
    document = {
        "format": ARCHITECTURE_5,
        "engine": FLOAT32_LARGE,
        "takes": batch,
        "returns": batch,
        "inputs": [{"id": "x", "shape": [1]}],
        "nodes": build_nodes(op, kind, side, uses),
        "outputs": ["y"],
        "weights": [{"names": ["weight"], "shape": [trainable]}],
        "fixed": [{"names": [name], "shape": shape} for name, shape in fixed.items()],
        "base": {"cid": compute_cid(b"")},
    }
    architecture = json.dumps(document, separators=(",", ":")).encode()
    stored: dict[str, Any] = {f"fixed:{name}": np.zeros(shape, np.float16) for name, shape in fixed.items()}
    views = {}
    for name, spec in parse_architecture(architecture).base_tensors.items():
        if len(spec.shape) == 2:
            views[name] = f"{kind} fixed:matrix"
        else:
            stored[name] = np.arange(prod(spec.shape), dtype=np.float32 if spec.name == "key" else np.float16)
    data = save({"data": np.zeros(MAX_DATA_BYTES - 1024, np.uint8)})
    evaluator, weights = EVALUATOR.format(compute_cid(data)).encode(), save({"weight": np.zeros(trainable, np.float16)})
    return ScoringJob(
        architecture, evaluator, weights, MIN_ROUNDS, Seed(bytes(32)), data=data, base=save(stored, views)
    )


def build_nodes(op: str, kind: str, side: int, uses: int) -> list[Any]:
    """Return nodes that use the matrix, and then fill the activations."""
    if op == "Linear":
        layers = [node(f"h{n + 1}", op, f"h{n}", in_features=side, out_features=side) for n in range(uses)]
        body = [node("h0", "Expand", "x", shape=[side]), *layers]
    else:
        tables = [node(f"h{n}", op, "x", keys=side if kind == PADDED else side - 1, width=side) for n in range(uses)]
        body = [*tables, node("sum", "Add", "h0", f"h{uses - 1}"), node("flat", "Flatten", "sum")]
    return [
        *body,
        node("one", "Slice", body[-1]["id"], stop=1),
        node("cell", "Reshape", "one", shape=[1, 1]),
        node("part", "Expand", "cell", shape=[30, 65_536]),
        node("full", "Concat", *["part"] * 8),
        node("copy", "Tanh", "full"),
        node("line", "Flatten", "copy"),
        node("y", "Slice", "line", stop=1),
    ]


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
