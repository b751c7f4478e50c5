"""Export of a model to ONNX, with or without its preprocessing.

The preprocessing nodes mirror `formats.preprocessing`; tests compare the two in ONNX Runtime.
"""

import json
from math import prod

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.parameters import Tensors
from zarathustra.formats.preprocessing import (
    Preprocessing,
    Supervised,
    Target,
    list_targets,
)
from zarathustra.kinds.registry import get_kind
from zarathustra.scoring.onnx_export.graph import GraphBuilder
from zarathustra.scoring.onnx_export.ops import SAME, add_network


def export_model(architecture: Architecture, tensors: Tensors, preprocessing: Preprocessing | None) -> bytes:
    """Return a model as an ONNX file, with its preprocessing if it predicts a target from rows."""
    if isinstance(preprocessing, Supervised):
        return export_pipeline(architecture, tensors, preprocessing)
    return export_network(architecture, tensors)


def export_network(architecture: Architecture, tensors: Tensors) -> bytes:
    """Return the bare network, with the architecture's own inputs and outputs."""
    if architecture.language:
        raise Invalid(Reason.BAD_FORMAT, "a LoRA adapter has no graph to export as ONNX")
    if architecture.weights:
        return _export_module(architecture, tensors)
    graph = GraphBuilder()
    inputs = [
        graph.add_input(one.id, np.int64 if one.is_integer else np.float32, one.shape) for one in architecture.inputs
    ]
    outputs = _add_model(graph, architecture, tensors, inputs)
    for name, value, shape in zip(architecture.outputs, outputs, architecture.output_shapes, strict=True):
        graph.add_output(name, value, np.float32, shape)
    return graph.serialize({})


def _export_module(architecture: Architecture, tensors: Tensors) -> bytes:
    """Return an `architecture/4` with the shapes and dtypes that the owner's module takes and returns."""
    graph, inputs = GraphBuilder(), []
    for item, taken in zip(architecture.inputs, architecture.takes, strict=True):
        floats = graph.cast(graph.add_input(item.id, taken.dtype, taken.shape), np.float32)
        inputs.append(graph.add("Reshape", floats, [SAME, *item.shape]))
    outputs = _add_model(graph, architecture, tensors, inputs)
    for name, value, returned in zip(architecture.outputs, outputs, architecture.returns, strict=True):
        y = graph.cast(graph.add("Reshape", value, [SAME, *returned.shape]), returned.dtype)
        graph.add_output(name, y, returned.dtype, returned.shape)
    return graph.serialize({})


def export_pipeline(architecture: Architecture, tensors: Tensors, preprocessing: Supervised) -> bytes:
    """Return a model that takes raw columns, pixels or token ids, and returns the target in its unit or as a class.

    A classifier also returns `probabilities`. The metadata property `classes` lists their order as JSON, and
    `dates` lists the inputs of a table that take Unix times.
    """
    graph = GraphBuilder()
    graph.scope, properties = "preprocessing", dict[str, str]()
    features = get_kind(preprocessing).add_onnx_inputs(graph, properties)
    (output,) = _add_model(graph, architecture, tensors, [features])

    graph.scope = "postprocessing"
    target, size = preprocessing.target, prod(architecture.output_shapes[0])
    if not target.classes:
        _add_regression_outputs(graph, preprocessing, output)
        return graph.serialize(properties)
    logits = graph.add("Reshape", output, [SAME, size])
    _add_class_outputs(graph, target, graph.add("Pad", logits, [0, 1, 0, 0]) if size == 1 else logits)
    return graph.serialize({**properties, "classes": json.dumps(target.exact_classes, ensure_ascii=False)})


def _add_model(graph: GraphBuilder, architecture: Architecture, tensors: Tensors, inputs: list[str]) -> list[str]:
    """Append the model's own nodes to the ONNX graph.

    As in scoring, an open architecture's outputs are clipped, and NaN becomes 0.
    """
    outputs = list(add_network(graph, architecture, tensors, inputs))
    for position, bound in enumerate(architecture.output_bounds):
        numbers = graph.add("Where", graph.add("IsNaN", outputs[position]), 0.0, outputs[position])
        outputs[position] = graph.add("Clip", numbers, -bound, bound)
    return outputs


def _add_regression_outputs(graph: GraphBuilder, preprocessing: Supervised, output: str) -> None:
    target, names = preprocessing.target, list_targets(preprocessing)
    values = graph.cast(graph.add("Reshape", output, [-1, len(names)]), np.float64)
    values = graph.add("Add", graph.add("Mul", values, np.array(target.scale, float)), np.array(target.mean, float))
    for position, name in enumerate(names):
        graph.add_output(name, graph.add("Gather", values, np.array(position), axis=1), np.float64, doc="prediction")


def _add_class_outputs(graph: GraphBuilder, target: Target, logits: str) -> None:
    names = graph.add("Gather", np.array(target.exact_classes, object), graph.add("ArgMax", logits, axis=1, keepdims=0))
    graph.add_output(target.name, names, object, doc="most likely class")
    probabilities = graph.add("Softmax", logits, axis=1)
    graph.add_output("probabilities", probabilities, np.float32, [len(target.classes)], doc="one for each class")
