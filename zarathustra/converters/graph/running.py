"""Runs a symbolic `Value` on real rows with the engine's own ops, before there is a model file."""

from collections.abc import Mapping

from zarathustra.converters.graph.builder import INPUT, Array, Node, Value, sort_nodes
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.float32.open_ops import OPEN_BUILDERS
from zarathustra.scoring.float32.ops import Layer, prepare_input


class Runner:
    """Computes values on one batch of inputs, and keeps every node's result for the next call."""

    def __init__(self, inputs: Mapping[str, Array]) -> None:
        self._kernels = load_kernels()
        self._inputs = inputs
        self._results: dict[Node, Array] = {}

    def run(self, value: Value) -> Array:
        """Return a value for each row, as rows × elements."""
        for node in sort_nodes([value.node], self._results):
            self._results[node] = self._run_node(node)
        return self._results[value.node].reshape(-1, value.size)

    def _run_node(self, node: Node) -> Array:
        if node.op == INPUT:
            return prepare_input(self._kernels, self._inputs[node.input_id].reshape(-1, *node.shape))
        layer = Layer(self._kernels, node.op, node.arguments, node.tensors, shape=node.shape)
        return OPEN_BUILDERS[node.op](layer)(*(self._results[source] for source in node.sources))
