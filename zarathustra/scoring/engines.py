"""Builds the graph that computes an architecture with the bit-exact engine that it names."""

from typing import TypeAlias

from zarathustra.formats.architecture import FLOAT32_ENGINES, Architecture
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.float32.graph import Graph as Float32Graph
from zarathustra.scoring.legacy.exact.graph import Graph as ExactGraph

Graph: TypeAlias = Float32Graph | ExactGraph


def build_graph(architecture: Architecture, tensors: Tensors) -> Graph:
    """Return a model that is ready to run. `exact` stands in for the torch engines `cpu` and `cuda`."""
    if architecture.engine in FLOAT32_ENGINES:
        return Float32Graph(architecture, tensors)
    return ExactGraph(architecture, tensors)
