"""Counts the random networks whose output bits depend on the array library, threads or batch size. None should.

      python -m benchmarks.exact.bits             10,000 networks
      python -m benchmarks.exact.bits 100         100 networks

Each network runs with 1 and 2 threads, on NumPy with three batch sizes and on torch.
"""

import json
import os
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from importlib import import_module
from itertools import chain

from benchmarks.exact.cases import digest_outputs
from benchmarks.exact.networks import Family, build_network
from zarathustra.legacy.exact_engine.graph import Graph

NETWORKS = 10_000
PART = 500  # networks per process
PROCESSES = 4
SAMPLES = 20
RUNS = (("numpy", SAMPLES), ("numpy", 13), ("numpy", 7), ("array_api_compat.torch", SAMPLES))  # library, batch size
THREADS = (1, 2)


def main(count: int) -> None:
    compared = different = 0
    with ThreadPoolExecutor(PROCESSES) as pool:
        for results in pool.map(partial(compare_part, count), range(0, count, PART)):
            compared += len(results)
            different += sum(len(digests) > 1 for digests in results)
            print(f"{compared:,} networks: {different} differ in a bit", flush=True)
    ops = Counter(node.op for number in range(count) for node in build_network(number, 1, Family())[0].nodes)
    print(f"{len(ops)} ops, each at least {min(ops.values()):,} times")


def compare_part(count: int, start: int) -> list[set[str]]:
    """Return the set of distinct digests of each network in one chunk."""
    runs = [run_child(threads, start, min(start + PART, count)) for threads in THREADS]
    return [set(chain.from_iterable(digests)) for digests in zip(*runs, strict=True)]


def run_child(threads: int, start: int, stop: int) -> list[list[str]]:
    """Return the digests of each network, one for each of RUNS."""
    names = ("OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "OMP_NUM_THREADS")  # the libraries read them at their start
    command = [sys.executable, "-m", "benchmarks.exact.bits", str(start), str(stop)]
    environment = os.environ | dict.fromkeys(names, str(threads)) | {"OMP_WAIT_POLICY": "passive"}
    run = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)  # noqa: S603
    results: list[list[str]] = json.loads(run.stdout)
    return results


def compute_digests(number: int) -> list[str]:
    architecture, tensors, samples = build_network(number, SAMPLES, Family())
    return [
        digest_outputs(Graph(architecture, tensors, import_module(library)), samples, size) for library, size in RUNS
    ]


if __name__ == "__main__":
    numbers = [int(argument) for argument in sys.argv[1:]]
    if len(numbers) == 2:
        print(json.dumps([compute_digests(number) for number in range(*numbers)]))
    else:
        main(*numbers or [NETWORKS])
