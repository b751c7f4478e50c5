"""Builds the graph that computes an architecture with the bit-exact engine that it names."""

from typing import TypeAlias

import numpy as np

from zarathustra.formats.architecture import FLOAT32_ENGINES, Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.float32.graph import Graph as Float32Graph
from zarathustra.scoring.float32.twin import Array
from zarathustra.scoring.legacy.exact.graph import Graph as ExactGraph

Graph: TypeAlias = Float32Graph | ExactGraph


class BoundedGraph(Float32Graph):
    """A model of an open architecture. NaN outputs become 0 and the others are clipped, so it cannot fail later."""

    def compute(self, samples: Samples) -> dict[str, Array]:
        bounds = np.array(self._architecture.output_bounds, np.float32)
        outputs = zip(super().compute(samples).items(), bounds, strict=True)
        return {name: np.nan_to_num(values).clip(-bound, bound) for (name, values), bound in outputs}


def build_graph(architecture: Architecture, tensors: Tensors) -> Graph:
    """Return a model that is ready to run. `exact` stands in for the torch engines `cpu` and `cuda`."""
    if architecture.output_bounds:
        return BoundedGraph(architecture, tensors)
    if architecture.engine in FLOAT32_ENGINES:
        return Float32Graph(architecture, tensors)
    return ExactGraph(architecture, tensors)
