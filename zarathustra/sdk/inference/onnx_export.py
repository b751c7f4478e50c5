"""Export of a model to ONNX. Needs the extra `data`."""

import numpy as np

from zarathustra.formats.architecture import Architecture
from zarathustra.formats.parameters import Tensors
from zarathustra.sdk.inference.onnx_graph import GraphBuilder
from zarathustra.sdk.inference.onnx_ops import add_network


def export_network(architecture: Architecture, tensors: Tensors) -> bytes:
    """Return the bare network as ONNX, with the architecture's own inputs and outputs."""
    graph = GraphBuilder()
    inputs = [
        graph.add_input(one.id, np.int64 if one.is_integer else np.float32, one.shape) for one in architecture.inputs
    ]
    outputs = add_network(graph, architecture, tensors, inputs)
    for name, value, shape in zip(architecture.outputs, outputs, architecture.output_shapes, strict=True):
        graph.add_output(name, value, np.float32, shape)
    return graph.serialize({})
