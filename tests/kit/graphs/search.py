"""Samples hostile graphs within a budget of work, and measures their peak memory."""

import tracemalloc
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from random import Random
from typing import Final

from tests.kit.graphs.hostile import Genes, Model, draw_model
from tests.kit.graphs.weights import FINITE, LAYOUTS, VALUES, build_inputs
from zarathustra.core.errors import Invalid
from zarathustra.formats.model_file import read_model
from zarathustra.formats.ops.float32_prices import CALL, estimate_bytes
from zarathustra.scoring.float32.graph import Graph, choose_batch_size

# The most work of a graph, and how often it is drawn. Small graphs are cheap to try, but only large ones miss caches.
BUDGETS: Final = {3e7: 600, 3e8: 370, 3e9: 28, 3e10: 2}
NODE_EFFORT: Final = 1e7  # what a node and a weight cost the search itself, in the same unit
WEIGHT_EFFORT: Final = 100
BATCH_OVERHEAD: Final = 2 * CALL  # 30 µs that even an empty graph would take


@dataclass(frozen=True)
class Case:
    """A model and how to run it."""

    op: str
    genes: Genes
    model: Model
    samples: int
    weights: str
    layout: str
    values: str

    @property
    def work(self) -> int:
        graph = self.model.graph
        return self.samples * graph.work + -(-self.samples // graph.batch_size) * graph.batch_work + BATCH_OVERHEAD

    @property
    def max_bytes(self) -> int:
        graph = self.model.graph
        resident = sum(node.resident for node in graph.nodes)
        return estimate_bytes(nodes=len(graph.nodes), resident=resident, live=self.samples * graph.live_elements)

    def __str__(self) -> str:
        return f"{self.model}; {self.samples} {self.values} samples, {self.weights} {self.layout} weights"


def draw_case(random: Random, op: str, parents: Sequence[Genes] = (), *, budget: float) -> Case:
    """Return a case within the budget: a mutation of one of the parents if any fits, or else a new one."""
    tries = iter(random.choices(parents, k=4) if parents else ())
    while True:
        parent = next(tries, None)
        genes = Genes(random) if parent is None else parent.mutate()
        with suppress(Invalid):
            model = draw_model(genes, op, elements=int(budget / 200), nodes=max(4, int(budget / NODE_EFFORT / 4)))
            graph, genes.section = model.graph, ""
            left = budget - graph.batch_work - WEIGHT_EFFORT * sum(node.resident for node in graph.nodes)
            if (most := min(int(left / graph.work), choose_batch_size(graph))) > 0:
                samples = min(most, genes.pick("samples", (1, 7, most, most, most)))
                kinds = genes.pick("weights", FINITE), genes.pick("layout", LAYOUTS), genes.pick("inputs", VALUES)
                case = Case(op, genes, model, samples, *kinds)
                if budget <= min(BUDGETS) * 10 or case.work > budget / 30:
                    return case


def measure_bytes(case: Case, raw: bytes) -> int:
    """Return the peak memory of loading a model and running a batch."""
    inputs = build_inputs(case.model, case.samples, case.values)
    tracemalloc.start()
    try:
        architecture, tensors = read_model(case.model.project, raw)
        Graph(architecture, tensors).compute(inputs)
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
