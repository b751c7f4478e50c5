"""Searches for graphs that take more time or memory on the float32 engine than their price allows.

    python -m benchmarks.models.search                          100,000 graphs
    python -m benchmarks.models.search 1000 --large
    python -m benchmarks.models.search 3000 --op Trees --seed 1

The ops take turns. At least half of an op's graphs are new, and the others mutations of its worst ones. Each is
written as a model file, read as an operator reads it, and run on one batch of hostile values. `extremes` come last.

Time is the CPU time of the batch plus 1/16 of the time to load the file, because the shortest task has 16 batches. The
unit of work is measured in the same run. Noise only adds time, so a graph that looks slow is timed again and its best
time counts. Memory is tracemalloc's peak while loading and running, divided by what the engine's limits assume.
The exit status is 1 if a graph takes more than twice its price, or more memory than assumed.
"""

import argparse
import os
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from heapq import nlargest
from itertools import cycle, islice
from math import ceil, log10
from operator import itemgetter
from random import Random
from statistics import median
from typing import Final

from benchmarks.models.costs import measure_flop
from tests.kit.graphs.extremes import build_extremes
from tests.kit.graphs.hostile import OPS, Genes
from tests.kit.graphs.search import BUDGETS, Case, draw_case, measure_bytes
from tests.kit.graphs.weights import build_file, build_inputs
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.formats.architecture import FLOAT32
from zarathustra.formats.model_file import read_model
from zarathustra.scoring.float32.graph import Graph, choose_batch_size
from zarathustra.scoring.worker_environment import PLAIN

TRACED_BYTES: Final = 2**22  # tracing is slow, and a smaller graph cannot write much memory within its price
PARENTS: Final = 3
SHOWN: Final = 20
PROGRESS: Final = 10_000
SUSPECT: Final = 1.0
REPEATS: Final = 5


class Worst:
    """The cases with the highest ratios, for each op and order of magnitude of work."""

    def __init__(self) -> None:
        self.count = 0
        self._groups = defaultdict[tuple[str, int], list[tuple[float, Case]]](list)

    def add(self, ratio: float, case: Case) -> None:
        self.count += 1
        group = self._get_group(case.op, case.work)
        group[:] = nlargest(PARENTS, [*group, (ratio, case)], key=itemgetter(0))

    def would_keep(self, ratio: float, case: Case) -> bool:
        group = self._get_group(case.op, case.work)
        return ratio > (group[-1][0] if len(group) == PARENTS else SUSPECT)

    def get_genes(self, op: str, work: float) -> list[Genes]:
        return [case.genes for _, case in self._get_group(op, work) or self._get_group(op, work / 10)]

    def list_cases(self) -> list[tuple[float, Case]]:
        return [result for group in self._groups.values() for result in group]

    def _get_group(self, op: str, work: float) -> list[tuple[float, Case]]:
        return self._groups[op, ceil(log10(work / min(BUDGETS)))]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.models.search", description=__doc__)
    parser.add_argument("graphs", type=int, nargs="?", default=100_000)
    parser.add_argument("--op", action="append", choices=OPS, help="only graphs that end in this op; may be repeated")
    parser.add_argument("--large", action="store_true", help="only graphs that take up to a second each")
    parser.add_argument("--max-ratio", type=float, default=2.0, help="of time to price, above which the search fails")
    parser.add_argument("--seed", type=int, default=0)
    arguments = parser.parse_args()
    if not PLAIN.items() <= os.environ.items():  # the worker's allocator settings are read when a process starts
        os.execve(sys.executable, sys.orig_argv, os.environ | dict(PLAIN))  # noqa: S606

    unit, ops = measure_flop(FLOAT32), arguments.op or OPS
    slowest, largest, ratios = Worst(), Worst(), []
    random, budgets = Random(arguments.seed), list(BUDGETS)[2 * arguments.large :]
    for op in islice(cycle(ops), arguments.graphs):
        budget = random.choices(budgets, [BUDGETS[one] for one in budgets])[0]
        parents = random.choice((None, None, None, slowest, slowest, largest))
        case = draw_case(random, op, parents.get_genes(op, budget) if parents else (), budget=budget)
        ratios.append(try_case(case, slowest, largest, unit=unit))
        if len(ratios) % PROGRESS == 0:
            ratio, case = max(slowest.list_cases(), key=itemgetter(0))
            print(f"{len(ratios):,} graphs; the slowest so far, unconfirmed: {ratio:.2f}  {case}", flush=True)
    for case in list_extremes(ops):
        try_case(case, slowest, largest, unit=unit)

    unit = min(unit, measure_flop(FLOAT32))
    confirmed = [(confirm(case, unit) if ratio > SUSPECT else ratio, case) for ratio, case in slowest.list_cases()]
    times = report("time", confirmed)
    memory = report("memory", largest.list_cases())
    print(f"{len(ratios):,} graphs in {time.process_time():.0f} CPU seconds, on a core with {1e-9 / unit:.0f} GFLOP/s")
    print(f"time / price: median {median(ratios):.2f}, worst {times:.2f}")
    print(f"memory / limit: worst {memory:.2f}, of {largest.count:,} graphs that are large or slow enough to matter")
    return int(times > arguments.max_ratio or memory > 1)


def try_case(case: Case, slowest: Worst, largest: Worst, *, unit: float) -> float:
    """Measure a case, keep it if it is among the worst, and return its time divided by its cost estimate."""
    raw = build_file(case.model, case.weights, case.layout)
    ratio = measure_seconds(case, raw) / (unit * case.work)
    for _ in range(2):
        if slowest.would_keep(ratio, case):
            ratio = min(ratio, measure_seconds(case, raw) / (unit * case.work))
    slowest.add(ratio, case)
    if case.max_bytes > TRACED_BYTES or ratio > SUSPECT:
        largest.add(measure_bytes(case, raw) / case.max_bytes, case)
    return ratio


def list_extremes(ops: Sequence[str]) -> Iterator[Case]:
    """Yield each handwritten graph twice: with the slowest file to load, and with a full batch."""
    for model in build_extremes():
        graph, last = model.graph, model.graph.nodes[-1]
        if last.op in ops:
            samples = max(1, min(choose_batch_size(graph), int(max(BUDGETS) / 3 / graph.work)))
            values = "codes" if last.arguments.get("sets") else "normal"
            yield Case(last.op, Genes(Random()), model, 1, "denormal", "F16", values)
            yield Case(last.op, Genes(Random()), model, samples, "normal", "F32", values)


def measure_seconds(case: Case, raw: bytes) -> float:
    """Return the CPU time of a batch, with its share of the time to load the model."""
    inputs = build_inputs(case.model, case.samples, case.values)
    started = time.thread_time()
    graph = Graph(*read_model(case.model.project, raw))
    graph.compute(inputs)  # the first batch of a size also completes the plan
    loaded = time.thread_time()
    graph.compute(inputs)
    batch = time.thread_time() - loaded
    return batch + (loaded - started - batch) / MIN_ROUNDS


def confirm(case: Case, unit: float) -> float:
    """Time a case several times, and return the best time divided by its cost estimate."""
    raw = build_file(case.model, case.weights, case.layout)
    return min(measure_seconds(case, raw) for _ in range(REPEATS)) / (unit * case.work)


def report(title: str, results: Sequence[tuple[float, Case]]) -> float:
    """Print the worst graph of each op, and return the highest ratio."""
    by_op = {case.op: (ratio, case) for ratio, case in sorted(results, key=itemgetter(0))}
    worst = sorted(by_op.values(), key=itemgetter(0), reverse=True)
    print(f"The worst graphs by {title}:", *(f"{ratio:6.2f}  {case}" for ratio, case in worst[:SHOWN]), sep="\n")
    return worst[0][0] if worst else 0.0


if __name__ == "__main__":
    sys.exit(main())
