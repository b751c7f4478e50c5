"""Runs random networks on a build of the float32 kernels: in this process, emulated, or with sanitizers.

python -m tests.kit.scoring.float32 LIBRARY FAMILY START STOP       prints a digest for each seed
"""

import ctypes
import hashlib
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import numpy as np
from numpy.lib.array_utils import byte_bounds

from tests.kit.graphs.networks import Family, build_network
from tests.kit.paths import ROOT
from tests.kit.scoring.forests import draw_forest, plan_forest, walk_forest
from tests.kit.scoring.fused_graphs import build_fused_graph
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import FLOAT32, Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.scoring.float32.arena import Arena
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.float32.native import NativeKernels
from zarathustra.scoring.float32.reference import Array, Kernels

SAMPLES = 7  # more than the rows of a tile
FAMILIES = {
    "small": Family(FLOAT32),
    # Large enough to span several blocks, and too slow for the NumPy reference.
    "large": Family(FLOAT32, max_elements=100_000, max_flops=30_000_000),
}
FUSED = {"fused": 1500, "large fused": 30_000}  # the families of `fused_graphs`, with their largest values
FORESTS = "forests"  # one more family: tree ensembles
WIDE_TILES = "-D__AVX512F__"  # builds the tile sizes of AVX-512 for any target
PROCESS = ctypes.CDLL(None)


class GuardedKernels(NativeKernels):
    """Kernels built with AddressSanitizer. Memory outside array views is poisoned, as ASan only sees allocations."""

    def _call(self, name: str, *arguments: object) -> None:
        views = [one for one in arguments if isinstance(one, np.ndarray)]
        allocations = [view.base for view in views if isinstance(view.base, np.ndarray) and view.base.flags.owndata]
        _mark("__asan_poison_memory_region", allocations)
        _mark("__asan_unpoison_memory_region", views)
        super()._call(name, *arguments)
        _mark("__asan_unpoison_memory_region", allocations)


def allocate_separately(arena: Arena, steps: Sequence[Mapping[object, int]]) -> list[tuple[list, dict]]:
    """Replaces `Arena.divide`, so that AddressSanitizer sees the ends of each buffer."""
    buffers = {key: np.empty(size, np.float32) for step in steps for key, size in step.items()}
    vars(arena).setdefault("buffers", []).append(buffers)  # chains hold plain pointers into an arena
    return [([], buffers) for _ in steps]


def _mark(function: str, arrays: Sequence[Array]) -> None:
    for start, end in map(byte_bounds, arrays):
        PROCESS[function](ctypes.c_void_p(start), ctypes.c_size_t(end - start))


def digest_in_subprocess(
    python: Sequence[str], library: Path, family: str, seeds: range, environment: Mapping[str, str]
) -> subprocess.CompletedProcess[str]:
    """Run this module with another Python interpreter. It prints one line per finished network."""
    command = [*python, "-u", "-m", __name__, str(library), family, str(seeds.start), str(seeds.stop)]
    return subprocess.run(command, cwd=ROOT, env=os.environ | environment, capture_output=True, text=True, check=False)  # noqa: S603


def digest_network(seed: int, family: str, kernels: Kernels, batch: int = SAMPLES) -> str:
    """Return the seed with a digest of the network's output and, if that could be logits, its token losses."""
    if family == FORESTS:
        sums = [run(kernels, *draw_forest(seed, rows=1 + seed % 70)) for run in (plan_forest, walk_forest)]
        return f"{seed}: {hashlib.sha256(np.array(sums).tobytes()).hexdigest()[:16]}"
    if family in FUSED:
        architecture, tensors, samples = build_fused_graph(seed, SAMPLES, FUSED[family])
    else:
        architecture, tensors, samples = build_network(seed, SAMPLES, FAMILIES[family])
    graph = Graph(architecture, tensors, kernels)
    parts = [{name: x[start : start + batch] for name, x in samples.items()} for start in range(0, SAMPLES, batch)]
    outputs = np.concatenate([compute_bits(graph, part) for part in parts])
    losses = _compute_losses(architecture, graph, parts) if len(architecture.output_shapes[0]) == 2 else b""
    return f"{seed}: {hashlib.sha256(outputs.tobytes() + losses).hexdigest()[:16]}"


def compute_bits(graph: Graph, samples: Samples) -> np.ndarray:
    """Return the bit patterns of the graph's only output. NaNs are normalized, since their bits are unspecified."""
    (output,) = graph.compute(samples).values()
    return np.where(np.isnan(output), np.float32("nan"), output).view(np.uint32)


def _compute_losses(architecture: Architecture, graph: Graph, parts: Sequence[Samples]) -> bytes:
    positions, vocabulary = architecture.output_shapes[0]
    tokens = np.arange(positions) * 7919 % vocabulary
    try:
        batches = (pair for part in parts for pair in graph.iter_token_losses(part, vocabulary))
        return b"".join(lose(np.tile(tokens, batch.stop - batch.start)).tobytes() for batch, lose in batches)
    except Invalid:
        return b"not finite"


if __name__ == "__main__":
    path, chosen, first, end = sys.argv[1:]
    is_sanitized = hasattr(PROCESS, "__asan_init")
    loaded = (GuardedKernels if is_sanitized else NativeKernels)(Path(path))
    if is_sanitized:
        Arena.divide = allocate_separately
    for number in range(int(first), int(end)):
        print(digest_network(number, chosen, loaded))  # noqa: T201
