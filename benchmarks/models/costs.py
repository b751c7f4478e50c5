"""Measures how well the cost formulas in `zarathustra/formats` bound the real time of each op.

      python -m benchmarks.models.costs                 every op at the corners of its arguments, for each engine
      python -m benchmarks.models.costs float32         for one engine: `float32`, `exact` or `cpu`
      python -m benchmarks.models.costs float32 Conv2d  one op

Each figure is the measured time divided by the formula's estimate, with the worst first. 1.00 is exact, and less means
that the op is faster. More than 2 is a bug in the formula: a task within the work budget might not finish in time.

Time is CPU time relative to a large float64 matrix product in the same run, so the machine's speed and load do not
matter. Libraries get the same environment as in the engine's worker. `search` tests whole graphs.
"""

import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

from tests.kit.graphs.corners import build_corners
from zarathustra.formats.architecture import CPU, EXACT, FLOAT32, Architecture
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.worker_environment import PINS, PLAIN

REFERENCE_SIZE = 512
REPEATS = 3
RUN_WORK = 40_000_000  # of one run: a few ms
MAX_SAMPLES = 16_384
ENVIRONMENTS: Mapping[str, Mapping[str, str]] = {FLOAT32: PLAIN, EXACT: PLAIN, CPU: PINS}

Inputs = dict[str, NDArray[Any]]
Act = Callable[[], object]


def main(arguments: Sequence[str]) -> None:
    engines = [name for name in ENVIRONMENTS if name in arguments] or [*ENVIRONMENTS]
    ops = [name for name in arguments if name not in ENVIRONMENTS]
    if len(engines) == 1 and ENVIRONMENTS[engines[0]].items() <= os.environ.items():
        print(f"engine {engines[0]}", flush=True)
        for ratio, case in sorted(measure_corners(engines[0], ops), key=lambda one: one[0], reverse=True):
            print(f"{ratio:6.2f}  {case}")
        return
    for engine in engines:  # libraries read their environment when they are loaded: start again
        command = [sys.executable, "-m", "benchmarks.models.costs", engine, *ops]
        subprocess.run(command, env=os.environ | ENVIRONMENTS[engine], check=True)  # noqa: S603


def measure_corners(engine: str, ops: Sequence[str]) -> Iterator[tuple[float, object]]:
    """Yield each valid case with the ratio of its measured time to its estimated cost."""
    prepare = prepare_torch if engine == CPU else prepare_exact
    flop_seconds = measure_flop(engine)
    corners = (pair for pair in build_corners(engine) if not ops or pair[0].op in ops)
    for case, architecture in corners:
        samples = min(architecture.batch_size, MAX_SAMPLES, max(1, RUN_WORK // architecture.work))
        act = prepare(architecture, build_tensors(architecture), draw_inputs(architecture, samples))
        expected = flop_seconds * (samples * architecture.work + architecture.batch_work)
        ratio = measure(act, repeats=1) / expected
        if ratio > 1:  # may be noise, because a busy machine evicts the caches
            ratio = min(ratio, measure(act) / expected, measure(act) / expected)
        yield ratio, case


def measure_flop(engine: str) -> float:
    """Return the seconds that one FLOP of a large float64 matrix product takes."""
    matrix: Any = np.ones((REFERENCE_SIZE, REFERENCE_SIZE))
    if engine == CPU:
        import torch

        matrix = torch.from_numpy(matrix)
    return min(measure(lambda: matrix @ matrix) for _ in range(REPEATS)) / (2 * REFERENCE_SIZE**3)


def measure(act: Act, *, repeats: int = REPEATS) -> float:
    """Return the shortest CPU time of several runs, because other load on the machine can only add time."""
    act()
    times = []
    for _ in range(repeats):
        started = time.thread_time()
        act()
        times.append(time.thread_time() - started)
    return min(times)


def prepare_exact(architecture: Architecture, tensors: Tensors, inputs: Inputs) -> Act:
    graph = build_graph(architecture, tensors)
    return lambda: graph.run(inputs)


def prepare_torch(architecture: Architecture, tensors: Tensors, inputs: Inputs) -> Act:
    import torch

    from zarathustra.legacy.torch_engine.engine import configure_torch
    from zarathustra.scoring.model import build_with

    configure_torch()
    loaded = {name: torch.from_numpy(values) for name, values in tensors.items()}
    module = build_with(architecture, loaded, torch.float64)
    values = [torch.from_numpy(inputs[item.id]) for item in architecture.inputs]

    def act() -> object:
        with torch.inference_mode():
            return module(*values)

    return act


def build_tensors(architecture: Architecture) -> Tensors:
    """Sample small weights, all positive so that variances are valid."""
    random = np.random.default_rng(0)
    return {name: random.random(spec.shape, np.float32) / np.float32(4) for name, spec in architecture.tensors.items()}


def draw_inputs(architecture: Architecture, samples: int) -> Inputs:
    """Sample inputs. Every second one is denormal, which can be 100 times slower on a CPU."""
    random = np.random.default_rng(0)
    rows = architecture.nodes[0].arguments.get("num_embeddings")
    if isinstance(rows, int):
        return {item.id: random.integers(0, rows, (samples, *item.shape)) for item in architecture.inputs}
    inputs = {item.id: random.standard_normal((samples, *item.shape)) for item in architecture.inputs}
    for values in inputs.values():
        values[1::2] *= 1e-310  # torch flushes these to zero, and exact sums round them to zero
    return inputs


if __name__ == "__main__":
    main(sys.argv[1:])
