"""Identifies which output of an ONNX model is the prediction, and which classes its columns stand for."""

from collections.abc import Mapping
from functools import reduce
from math import prod
from typing import Final

import numpy as np
from onnx import GraphProto, NodeProto, TensorProto, numpy_helper

from zarathustra.converters.graph.builder import Array, Node, Value, sort_nodes
from zarathustra.converters.graph.shaping import squeeze_shape
from zarathustra.converters.onnx.interpreter import Result
from zarathustra.converters.onnx.registry import read_attribute
from zarathustra.converters.onnx.selections import Selection
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.open_architecture import OpenArchitecture

PREDICTION_NAMES: Final = ("logits", "probabilities")
FLOAT_TYPES: Final = (TensorProto.FLOAT, TensorProto.DOUBLE, TensorProto.FLOAT16, TensorProto.BFLOAT16)
SQUASHING_OPS: Final = ("Softmax", "Sigmoid")
MOVING_OPS: Final = ("Reshape", "Flatten", "Transpose", "Slice", "Gather", "Clip", "Concat", "Expand", "MeanPool")
COMBINING_OPS: Final = {"Add": np.add, "Sub": np.subtract, "Mul": np.multiply, "Div": np.divide}


def list_predictions(graph: GraphProto) -> list[str]:
    """Return the names of a graph's outputs, except a classifier's labels. A ZipMap's non-tensor output is kept."""
    kinds = {output.name: output.type.tensor_type.elem_type for output in graph.output}
    return [name for name, kind in kinds.items() if kind in (*FLOAT_TYPES, TensorProto.UNDEFINED)] or list(kinds)


def choose_outputs(results: Mapping[str, Result], architecture: OpenArchitecture) -> list[str]:
    """Return the name of the ONNX model's output that supplies each output of the project.

    Outputs are matched by name, or else by position. Failing that, a project with one output takes an output with a
    usual name for predictions, or the only one of the right size. Raises Invalid(BAD_SHAPE) if the match is ambiguous.
    """
    names, wanted = list(results), list(architecture.outputs)
    if set(wanted) <= set(names):
        return wanted
    if len(names) == len(wanted):
        return names
    size = prod(architecture.output_shapes[0])
    fitting = [name for name, result in results.items() if isinstance(result, Value) and result.size == size]
    chosen = [name for name in PREDICTION_NAMES if name in results][:1] or fitting
    if len(wanted) == len(chosen) == 1:
        return chosen
    why = f"cannot tell which of the model's outputs {names} to use: name them {wanted}, or remove the others"
    raise Invalid(Reason.BAD_SHAPE, why)


def require_value(name: str, result: Result) -> Value:
    if isinstance(result, Invalid):
        raise result
    if isinstance(result, Selection):
        raise Invalid(Reason.BAD_SHAPE, "the size of an output depends on the model's input", output=name)
    if not isinstance(result, Value):
        raise Invalid(Reason.BAD_GRAPH, "an output of the model does not depend on its input", output=name)
    if result.dtype.kind == "O":
        raise Invalid(Reason.BAD_SHAPE, "the model returns only labels: export its probabilities too", output=name)
    return result.reshape(squeeze_shape(result.shape))


def find_classes(graph: GraphProto, size: int) -> tuple[object, ...]:
    """Return the class labels of an ONNX classifier, or an empty tuple if the graph has none.

    The last list of labels in the graph is used, because an ensemble's members have lists of their own.
    """
    stored = {tensor.name: tensor for tensor in graph.initializer}
    winners = {name for node in graph.node if node.op_type == "ArgMax" for name in node.output}
    for node in reversed(graph.node):
        labels = [read_attribute(one) for one in node.attribute if one.name.startswith("classlabels")]
        if node.op_type == "ArrayFeatureExtractor" and winners & set(node.input) and node.input[0] in stored:
            labels = [numpy_helper.to_array(stored[node.input[0]]).ravel().tolist()]
        if found := next((one for one in labels if len(one) == max(size, 2)), None):
            return tuple(found)
    return ()


def has_reversed_scores(node: NodeProto) -> bool:
    """Return whether a node is a two-class SVM without probabilities. Its first score belongs to its second label."""
    sizes = {attribute.name: len(attribute.floats) for attribute in node.attribute}
    return node.op_type == "SVMClassifier" and sizes.get("rho") == 1 and not sizes.get("prob_a")


def ends_in_probabilities(output: Value) -> bool:
    """Return whether an output is a sigmoid or softmax, or a mean or product of those that ranges from 0 to 1."""
    bounds: dict[Node, tuple[float, float]] = {}
    for node in sort_nodes([output.node]):
        with np.errstate(all="ignore"):
            bounds[node] = _bound(node, np.array([bounds[source] for source in node.sources]).reshape(-1, 2))
    low, high = bounds[output.node]
    return bool(np.allclose([low, high], [0, 1], atol=1e-6) and any(node.op in SQUASHING_OPS for node in bounds))


def _bound(node: Node, sources: Array) -> tuple[float, float]:
    """Return the range of a node's elements, given that of each source. NaN means that it is unknown."""
    if node.op in SQUASHING_OPS:
        return 0, 1
    if np.isnan(sources).any() and node.op != "Lookup":  # this skips the large weights of hidden layers
        return np.nan, np.nan
    if node.op in MOVING_OPS:
        found = sources
    elif node.op in ("Affine", "Linear"):
        terms = np.multiply.outer(sources[0], node.tensors.get("scale", node.tensors.get("weight", 1)))
        ends = (terms.min(axis=0), terms.max(axis=0))
        shift = node.tensors.get("shift", node.tensors.get("bias", 0))
        found = np.array([(end.sum(axis=-1) if node.op == "Linear" else end) + shift for end in ends])
    elif node.op in COMBINING_OPS and (node.op != "Div" or sources[1, 0] > 0):
        found = reduce(COMBINING_OPS[node.op].outer, sources)
    else:
        found = node.tensors["value"] if node.op == "Lookup" else np.array(np.nan)
    return float(found.min()), float(found.max())
