"""ONNX exporters for all ops of fixed and open architectures. The exported network computes in float32."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial, reduce
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.exact.rows import EPSILON
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.ops.trees import read_forest
from zarathustra.formats.ops.windows import list_windows
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.float32.ops import compute_rotation_tables
from zarathustra.scoring.onnx_export.graph import ML_DOMAIN, GraphBuilder
from zarathustra.scoring.onnx_export.trees import add_forest

SAME: Final = 0  # in the target shape of a Reshape: keep the size of this dimension
OMITTED: Final = ""  # an optional input of a node

Weights = NDArray[np.float32]


@dataclass(frozen=True)
class Layer:
    """One node of an architecture, ready for export. Shapes leave out the batch dimension."""

    inputs: Sequence[str]
    input_shapes: Sequence[Shape]
    output_shape: Shape
    arguments: Mapping[str, Any]
    tensors: Tensors

    @property
    def x(self) -> str:
        """The ONNX name of the first input."""
        return self.inputs[0]

    @property
    def shape(self) -> Shape:
        """The shape of the first input."""
        return self.input_shapes[0]


Exporter = Callable[[GraphBuilder, Layer], str]


def add_network(
    graph: GraphBuilder,
    architecture: Architecture,
    tensors: Tensors,
    inputs: Sequence[str],
    *,
    exporters: Mapping[str, Exporter] | None = None,
) -> list[str]:
    """Append a whole network, given the ONNX names of its inputs. Return the names of its outputs."""
    names = {item.id: name for item, name in zip(architecture.inputs, inputs, strict=True)}
    shapes = {item.id: item.shape for item in architecture.inputs}
    for node in architecture.nodes:
        layer = Layer(
            inputs=[names[source] for source in node.sources],
            input_shapes=[shapes[source] for source in node.sources],
            output_shape=node.cost.shape,
            arguments=node.arguments,
            tensors={spec.name: tensors[f"{node.owner}.{spec.name}"] for spec in node.cost.tensors},
        )
        graph.scope = node.id
        names[node.id], shapes[node.id] = (exporters or EXPORTERS)[node.op](graph, layer), node.cost.shape
    return [names[output] for output in architecture.outputs]


def _export_linear(graph: GraphBuilder, layer: Layer) -> str:
    return _add_linear(graph, layer.x, layer.tensors["weight"], layer.tensors.get("bias"))


def _add_linear(graph: GraphBuilder, x: str, weight: Weights, bias: Weights | None) -> str:
    # The runtime folds the Transpose. Transposing here would store a weight twice if an Embedding shares it.
    product = graph.add("MatMul", x, graph.add("Transpose", weight))
    return product if bias is None else graph.add("Add", product, bias)


def _export_convolution(graph: GraphBuilder, layer: Layer) -> str:
    tensors = [layer.tensors[name] for name in ("weight", "bias") if name in layer.tensors]
    return graph.add("Conv", layer.x, *tensors, group=layer.arguments["groups"], **_window_attributes(layer))


def _export_transposed_convolution(graph: GraphBuilder, layer: Layer) -> str:
    """Export a transposed convolution, followed by a Pad node that crops or extends its result.

    The Pad is separate because ONNX Runtime rejects an output padding as large as the stride.
    """
    rank, padding, extra = len(layer.shape) - 1, layer.arguments["padding"], layer.arguments["output_padding"]
    window = _window_attributes(layer) | {"pads": [0] * 2 * rank}
    full = graph.add("ConvTranspose", layer.x, layer.tensors["weight"], group=layer.arguments["groups"], **window)
    y = graph.add("Pad", full, [0, 0, *[-padding] * rank, 0, 0, *[extra - padding] * rank])
    return graph.add("Add", y, _get_per_channel_tensor(layer, "bias")) if layer.arguments["bias"] else y


def _get_per_channel_tensor(layer: Layer, name: str) -> Weights:
    """Return a tensor with one value for each channel, shaped to broadcast over the spatial dimensions."""
    return layer.tensors[name].reshape(-1, *[1] * (len(layer.shape) - 1))


def _export_pool(graph: GraphBuilder, layer: Layer, *, op: str, **attributes: int) -> str:
    return graph.add(op, layer.x, **_window_attributes(layer), **attributes)


def _window_attributes(layer: Layer) -> dict[str, list[int]]:
    """Return the ONNX attributes of a sliding window, which have one value for each spatial dimension."""
    windows = list_windows(layer.arguments, layer.shape)
    return {
        "kernel_shape": [one.kernel for one in windows],
        "strides": [one.stride for one in windows],
        **({"dilations": [one.dilation for one in windows]} if "dilation" in layer.arguments else {}),
        "pads": [*(one.before for one in windows), *(one.after for one in windows)],
    }


def _export_adaptive_pool(graph: GraphBuilder, layer: Layer) -> str:
    """Export adaptive average pooling, which ONNX lacks, as two matrix products that average rows and columns."""
    rows, columns = (_build_averaging_matrix(size, layer.arguments["output_size"]) for size in layer.shape[1:])
    return graph.add("MatMul", graph.add("MatMul", rows, layer.x), columns.T)


def _build_averaging_matrix(size: int, windows: int) -> Weights:
    matrix = np.zeros((windows, size), np.float32)
    for index in range(windows):
        start, stop = index * size // windows, -(-(index + 1) * size // windows)
        matrix[index, start:stop] = 1 / (stop - start)
    return matrix


def _export_batch_norm(graph: GraphBuilder, layer: Layer) -> str:
    tensors = (layer.tensors[name] for name in ("weight", "bias", "running_mean", "running_var"))
    return graph.add("BatchNormalization", layer.x, *tensors, epsilon=EPSILON)


def _export_layer_norm(graph: GraphBuilder, layer: Layer) -> str:
    return graph.add("LayerNormalization", layer.x, layer.tensors["weight"], layer.tensors["bias"], epsilon=EPSILON)


def _export_group_norm(graph: GraphBuilder, layer: Layer) -> str:
    """Export GroupNorm as an instance norm with one channel per group, as this opset deprecates GroupNormalization."""
    groups = layer.arguments["num_groups"]
    grouped = graph.add("Reshape", layer.x, [SAME, groups, int(np.prod(layer.shape)) // groups])
    identity = np.ones(groups, np.float32), np.zeros(groups, np.float32)
    normalized = _reshape_output(graph, graph.add("InstanceNormalization", grouped, *identity, epsilon=EPSILON), layer)
    scaled = graph.add("Mul", normalized, _get_per_channel_tensor(layer, "weight"))
    return graph.add("Add", scaled, _get_per_channel_tensor(layer, "bias"))


def _export_rms_norm(graph: GraphBuilder, layer: Layer) -> str:
    mean_square = graph.add("ReduceMean", graph.add("Mul", layer.x, layer.x), [-1])
    root = graph.add("Sqrt", graph.add("Add", mean_square, layer.arguments["eps"]))
    return graph.add("Mul", graph.add("Div", layer.x, root), layer.tensors["weight"])


def _export_self_attention(graph: GraphBuilder, layer: Layer) -> str:
    weights, biases = (np.split(layer.tensors[f"qkv.{name}"], 3) for name in ("weight", "bias"))
    projected = [_add_linear(graph, layer.x, weight, bias) for weight, bias in zip(weights, biases, strict=True)]
    arguments = {"size": layer.shape[1] // layer.arguments["num_heads"], "causal": layer.arguments["causal"]}
    mixed = _export_attention(graph, Layer(projected, [layer.shape] * 3, layer.shape, arguments, {}))
    return _add_linear(graph, mixed, layer.tensors["projection.weight"], layer.tensors["projection.bias"])


def _export_attention(graph: GraphBuilder, layer: Layer) -> str:
    """Export grouped-query attention. MatMul broadcasts each key and value head over the query heads that share it."""
    size = layer.arguments["size"]
    key_width = layer.input_shapes[1][1]

    def split_heads(index: int, order: list[int]) -> str:
        length, width = layer.input_shapes[index]
        heads = graph.add("Reshape", layer.inputs[index], [SAME, length, key_width // size, width // key_width, size])
        return graph.add("Transpose", heads, perm=order)

    query, value = (split_heads(index, [0, 2, 3, 1, 4]) for index in (0, 2))
    scores = graph.add("MatMul", graph.add("Mul", query, size**-0.5), split_heads(1, [0, 2, 3, 4, 1]))
    if layer.arguments["causal"]:
        positions = np.arange(layer.shape[0])
        scores = graph.add("Where", graph.add("Less", positions[:, None], positions), -np.inf, scores)
    mixed = graph.add("MatMul", graph.add("Softmax", scores, axis=-1), value)
    return _reshape_output(graph, graph.add("Transpose", mixed, perm=[0, 3, 1, 2, 4]), layer)


def _export_rotary(graph: GraphBuilder, layer: Layer) -> str:
    (length, width), size = layer.shape, layer.arguments["size"]
    tables = compute_rotation_tables(length, size=size, base=layer.arguments["base"])
    cosines, sines = (one[:, None, None] for one in tables)  # length × 1 × 1 × pairs
    halves = graph.add("Reshape", layer.x, [SAME, length, width // size, 2, size // 2])
    swapped = graph.add("Mul", graph.add("Gather", halves, [1, 0], axis=3), np.concatenate([-sines, sines], axis=2))
    return _reshape_output(graph, graph.add("Add", graph.add("Mul", halves, cosines), swapped), layer)


def _export_recurrence(graph: GraphBuilder, layer: Layer, *, op: str, gates: Sequence[int], **attributes: int) -> str:
    """Export an LSTM or GRU layer. `gates` lists PyTorch's gate indices in the order in which ONNX stores them."""

    def reorder(name: str) -> Weights:
        parts = np.split(layer.tensors[name], len(gates))
        return np.concatenate([parts[gate] for gate in gates])[None]

    operands: list[Weights | str] = [reorder("weight_ih_l0"), reorder("weight_hh_l0"), OMITTED, OMITTED]
    if layer.arguments["bias"]:
        operands[2] = np.concatenate([reorder("bias_ih_l0"), reorder("bias_hh_l0")], axis=1)
    if len(layer.inputs) > 1:
        initial = graph.add("Transpose", layer.inputs[1], perm=[1, 0, 2])
        operands += [graph.add("Gather", initial, [row]) for row in range(layer.input_shapes[1][0])]
    sequence = graph.add("Transpose", layer.x, perm=[1, 0, 2])  # ONNX Runtime has no batch-first layout
    has_cell, size = layer.output_shape[0] > layer.shape[0], layer.arguments["hidden_size"]
    outputs = graph.add_with_outputs(3 if has_cell else 1, op, sequence, *operands, hidden_size=size, **attributes)
    states = graph.add("Squeeze", outputs[0], [1])
    return graph.add(
        "Transpose", graph.add("Concat", states, outputs[2], axis=0) if has_cell else states, perm=[1, 0, 2]
    )


def _export_transpose(graph: GraphBuilder, layer: Layer) -> str:
    first, second = layer.arguments["a"], layer.arguments["b"]
    order = list(range(len(layer.shape) + 1))
    order[first], order[second] = second, first
    return graph.add("Transpose", layer.x, perm=order)


def _export_slice(graph: GraphBuilder, layer: Layer) -> str:
    return graph.add("Slice", layer.x, *([layer.arguments[name]] for name in ("start", "stop", "dim", "step")))


def _export_elementwise(graph: GraphBuilder, layer: Layer, *, op: str) -> str:
    return reduce(partial(graph.add, op), layer.inputs)


def _export_along_dimension(graph: GraphBuilder, layer: Layer, *, op: str) -> str:
    return graph.add(op, *layer.inputs, axis=layer.arguments["dim"])


def _export_affine(graph: GraphBuilder, layer: Layer) -> str:
    y = graph.add("Mul", layer.x, layer.tensors["scale"]) if layer.arguments["scale"] else layer.x
    return graph.add("Add", y, layer.tensors["shift"]) if layer.arguments["shift"] else y


def _export_lookup(graph: GraphBuilder, layer: Layer) -> str:
    keys = layer.tensors["key"].tolist()
    table = {"keys_floats": keys, "values_int64s": list(range(len(keys))), "default_int64": len(keys)}
    return graph.add("Gather", layer.tensors["value"], graph.add("LabelEncoder", layer.x, domain=ML_DOMAIN, **table))


def _export_function(graph: GraphBuilder, layer: Layer, *, op: str) -> str:
    return graph.add(op, layer.x)


def _reshape_output(graph: GraphBuilder, x: str, layer: Layer) -> str:
    return graph.add("Reshape", x, [SAME, *layer.output_shape])


EXPORTERS: Final[Mapping[str, Exporter]] = {
    "Linear": _export_linear,
    **dict.fromkeys(("Conv", "Conv1d", "Conv2d"), _export_convolution),
    **dict.fromkeys(("MaxPool", "MaxPool2d"), partial(_export_pool, op="MaxPool")),
    "AvgPool2d": partial(_export_pool, op="AveragePool", count_include_pad=1),
    "AdaptiveAvgPool2d": _export_adaptive_pool,
    "BatchNorm1d": _export_batch_norm,
    "BatchNorm2d": _export_batch_norm,
    "LayerNorm": _export_layer_norm,
    "Embedding": lambda graph, layer: graph.add("Gather", layer.tensors["weight"], layer.x),
    "PosEmbedding": lambda graph, layer: graph.add("Add", layer.x, layer.tensors["weight"][: layer.shape[0]]),
    "SelfAttention": _export_self_attention,
    "ReLU": lambda graph, layer: graph.add("Relu", layer.x),
    "GELU": lambda graph, layer: graph.add("Gelu", layer.x),
    "SiLU": lambda graph, layer: graph.add("Mul", layer.x, graph.add("Sigmoid", layer.x)),
    "Tanh": lambda graph, layer: graph.add("Tanh", layer.x),
    "Sigmoid": lambda graph, layer: graph.add("Sigmoid", layer.x),
    "LeakyReLU": lambda graph, layer: graph.add("LeakyRelu", layer.x, alpha=layer.arguments["negative_slope"]),
    "Softmax": partial(_export_along_dimension, op="Softmax"),
    "LogSoftmax": partial(_export_along_dimension, op="LogSoftmax"),
    "Flatten": lambda graph, layer: _reshape_output(graph, layer.x, layer),
    "Reshape": lambda graph, layer: _reshape_output(graph, layer.x, layer),
    "Transpose": _export_transpose,
    "MeanPool": lambda graph, layer: graph.add("ReduceMean", layer.x, [layer.arguments["dim"]], keepdims=0),
    "Add": partial(_export_elementwise, op="Add"),
    "Mul": partial(_export_elementwise, op="Mul"),
    "Concat": partial(_export_along_dimension, op="Concat"),
    **dict.fromkeys(("LSTM", "StatefulLSTM"), partial(_export_recurrence, op="LSTM", gates=(0, 3, 1, 2))),
    **dict.fromkeys(
        ("GRU", "StatefulGRU"), partial(_export_recurrence, op="GRU", gates=(1, 0, 2), linear_before_reset=1)
    ),
    "ConvTranspose1d": _export_transposed_convolution,
    "ConvTranspose2d": _export_transposed_convolution,
    "GroupNorm": _export_group_norm,
    "Sub": partial(_export_elementwise, op="Sub"),
    "MatMul": lambda graph, layer: graph.add("MatMul", *layer.inputs),
    "Slice": _export_slice,
    "Attention": _export_attention,
    "RMSNorm": _export_rms_norm,
    "Rotary": _export_rotary,
    "FastGELU": lambda graph, layer: graph.add("Gelu", layer.x, approximate="tanh"),
    "Trees": lambda graph, layer: add_forest(graph, layer.x, read_forest(layer.arguments, layer.tensors)),
    "Affine": _export_affine,
    "Expand": lambda graph, layer: graph.add("Expand", layer.x, [1, *layer.output_shape]),
    "Gather": lambda graph, layer: graph.add("Gather", layer.x, layer.tensors["index"], axis=layer.arguments["dim"]),
    "Lookup": _export_lookup,
    "Clip": lambda graph, layer: graph.add("Clip", layer.x, layer.arguments["low"], layer.arguments["high"]),
    "FillNaN": lambda graph, layer: graph.add("Where", graph.add("IsNaN", layer.x), layer.arguments["value"], layer.x),
    "Div": partial(_export_elementwise, op="Div"),
    "Where": lambda graph, layer: graph.add("Where", graph.add("Equal", layer.x, 0.0), *layer.inputs[:0:-1]),
    **{op: partial(_export_function, op=op) for op in ("Exp", "Log", "Sqrt", "Reciprocal", "Round", "Erf")},
}
