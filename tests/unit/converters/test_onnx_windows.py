"""Tests that convolutions, pools and recurrent layers with any geometry or state survive an import and an export."""

from dataclasses import replace
from typing import Any

import numpy as np
import pytest
from onnx import ModelProto, TensorProto, helper, numpy_helper

from tests.kit.onnx_models import build_project, predict
from tests.kit.sizes import sizes
from zarathustra.converters import import_model
from zarathustra.converters.onnx.runtime import open_session
from zarathustra.core.errors import Invalid
from zarathustra.formats.model_file import read_graph, read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.ops.open_ops import ARCHITECTURE_2_OPS, OPEN_OPERATIONS
from zarathustra.kinds.export import export_network

FORMATS = {"architecture/2": ARCHITECTURE_2_OPS, "architecture/3": frozenset(OPEN_OPERATIONS)}
RANDOM = np.random.default_rng(0)


def build(nodes: list[Any], shape: tuple[int, ...], **constants: Any) -> ModelProto:
    """Return a model from `x` to `y`. A constant that is a tuple is the shape of random weights."""
    arrays = {
        name: RANDOM.normal(0, 0.3, one).astype(np.float32) if isinstance(one, tuple) else np.array(one)
        for name, one in constants.items()
    }
    given = helper.make_tensor_value_info("x", TensorProto.FLOAT, ["n", *shape])
    stored = [numpy_helper.from_array(array, name) for name, array in arrays.items()]
    graph = helper.make_graph(nodes, "model", [given], [helper.make_empty_tensor_value_info("y")], stored)
    return helper.make_model(graph, ir_version=9, opset_imports=[helper.make_opsetid("", 20)])


def convert(model: ModelProto, ops: frozenset[str]) -> tuple[OpenArchitecture, bytes]:
    """Import a model, and check that the engine and the exported model both compute what ONNX Runtime does."""
    shape = tuple(one.dim_value for one in model.graph.input[0].type.tensor_type.shape.dim[1:])
    x = RANDOM.standard_normal((3, *shape), np.float32)
    (wanted,) = open_session(model)({"x": x})
    project = replace(build_project([Input("x", shape, False)], wanted.shape[1:]), ops=ops)
    content = import_model(model, project, outputs="values")
    (exported,) = open_session(ModelProto.FromString(export_network(*read_model(project, content))))({"x": x})
    for found in (predict(content, project, x), exported):
        np.testing.assert_allclose(found.reshape(wanted.shape), wanted, atol=1e-4 * max(1, abs(wanted).max()))
    return project, content


def list_ops(model: ModelProto) -> list[str]:
    nodes = read_graph(*convert(model, FORMATS["architecture/3"])).nodes
    return [node.op for node in nodes if node.op not in ("Reshape", "Flatten")]


def draw_window_model(seed: int) -> ModelProto:
    """Return a convolution or pool whose window differs between the axes, and often exceeds the square ops' limits."""
    random = np.random.default_rng(seed)
    op, rank = ("Conv", "Conv", "ConvTranspose", "MaxPool", "AveragePool")[seed % 5], random.integers(1, 3)
    is_pool = op.endswith("Pool")
    longest = 70 if rank == 1 else 5 if op == "ConvTranspose" else 33  # a larger one would exceed the memory limit
    kernel = random.choice([1, 2, 3, 7, longest], rank)
    dilation = np.where(is_pool | (kernel > 3), 1, random.choice([1, 2, 17, 40], rank))
    reach = dilation * (kernel - 1) + 1
    pads = [(random.random(rank) * reach).astype(int) // (2 if op == "ConvTranspose" else 1) for _ in range(2)]
    space = np.maximum(reach - sum(pads), 1) + random.integers(1, 9, rank)
    window = {"strides": random.choice([1, 1, 2, 5], rank).tolist(), "pads": np.concatenate(pads).tolist()}
    if is_pool:
        options = {"ceil_mode": seed % 2} | ({"count_include_pad": seed // 2 % 2} if op == "AveragePool" else {})
        node = helper.make_node(op, ["x"], ["y"], kernel_shape=kernel.tolist(), **window, **options)
        return build([node], (3, *space.tolist()))
    groups, channels, outputs = random.integers(1, 4, 3).tolist()
    node = helper.make_node(op, ["x", "w", "b"], ["y"], dilations=dilation.tolist(), group=groups, **window)
    weight = (groups * outputs, channels) if op == "Conv" else (groups * channels, outputs)
    return build([node], (groups * channels, *space.tolist()), w=(*weight, *kernel), b=(groups * outputs,))


@pytest.mark.parametrize("name", FORMATS)
@sizes("count", 30, 2000)
def test_random_windows_match_onnx_runtime(name: str, count: int) -> None:
    for seed in range(count):
        convert(draw_window_model(seed), FORMATS[name])


def convolve(shape: tuple[int, ...], kernel: tuple[int, ...], **attributes: list[int]) -> ModelProto:
    return build([helper.make_node("Conv", ["x", "w"], ["y"], **attributes)], shape, w=(4, shape[0], *kernel))


@pytest.mark.parametrize(
    ("model", "ops"),
    [
        (convolve((2, 128), (3,), dilations=[32]), ["Conv"]),
        (convolve((1, 4000), (400,), strides=[160]), ["Conv"]),
        (convolve((2, 8, 128), (1, 64)), ["Conv"]),
        (convolve((1, 9, 300), (3, 300)), ["Conv"]),
        (convolve((2, 9, 9), (1, 7), pads=[0, 3, 0, 3]), ["Conv"]),
        (convolve((2, 9, 9), (3, 3), pads=[1, 1, 1, 1]), ["Conv2d"]),
        (convolve((2, 14, 14), (3, 3), dilations=[36, 36], pads=[36] * 4), ["Conv2d"]),
        (build([helper.make_node("MaxPool", ["x"], ["y"], kernel_shape=[2], strides=[2])], (2, 9)), ["MaxPool"]),
        (build([helper.make_node("ReduceMax", ["x", "axes"], ["y"])], (2, 90), axes=[2]), ["MaxPool"]),
    ],
    ids=["TCN", "raw audio", "EEGNet", "TextCNN", "Inception", "square", "only padding", "1-D pool", "max over time"],
)
def test_usual_layer_becomes_one_node_and_also_enters_an_earlier_project(model: ModelProto, ops: list[str]) -> None:
    assert list_ops(model) == ops
    convert(model, ARCHITECTURE_2_OPS)


@pytest.mark.parametrize(("value", "is_absorbed"), [(0, True), (1, False)])
def test_only_a_pad_of_zeros_is_absorbed_by_the_convolution(value: int, is_absorbed: bool) -> None:
    nodes = [helper.make_node("Pad", ["x", "pads", "value"], ["p"]), helper.make_node("Conv", ["p", "w"], ["y"])]
    model = build(nodes, (2, 5, 9), pads=[0, 0, 1, 4, 0, 0, 2, 0], value=np.float32(value), w=(3, 2, 2, 5))

    assert (list_ops(model) == ["Conv"]) is is_absorbed


def test_atrous_convolution_is_split_if_its_padded_input_would_exceed_the_memory_limit() -> None:
    model = convolve((1500, 28, 28), (3, 3), dilations=[24, 24], pads=[24] * 4)

    assert list_ops(model).count("Conv") == 8


@pytest.mark.parametrize(("shape", "dilation"), [((8, 4, 20), 6), ((1500, 14, 14), 12)], ids=["trimmed", "split"])
def test_square_convolution_stays_one_op_in_an_earlier_project(shape: tuple[int, ...], dilation: int) -> None:
    model = convolve(shape, (3, 3), dilations=[dilation] * 2, pads=[dilation] * 4)

    assert [node.op for node in read_graph(*convert(model, ARCHITECTURE_2_OPS)).nodes] == ["Conv2d"]


@pytest.mark.parametrize("mode", ["SAME_UPPER", "SAME_LOWER"])
def test_transposed_convolution_with_same_padding_matches_onnx_runtime(mode: str) -> None:
    node = helper.make_node("ConvTranspose", ["x", "w"], ["y"], auto_pad=mode, strides=[2, 2])

    project, _ = convert(build([node], (2, 4, 5), w=(2, 3, 3, 4)), FORMATS["architecture/3"])

    assert project.output_shapes == ((3, 8, 10),)


def test_k_max_pooling_takes_each_maximum_with_one_op() -> None:
    ops = list_ops(build([helper.make_node("TopK", ["x", "k"], ["y", "at"])], (20, 60), k=[3]))

    assert (ops.count("MaxPool"), ops.count("MaxPool2d")) == (3, 0)


def build_forecaster(length: int, windows: list[dict[str, Any]], kept: range, channels: int = 8) -> ModelProto:
    """Return convolutions, with a residual connection around those that keep the length, and a slice of their steps."""
    nodes, weights, last, size = [], {}, "x", length
    for level, window in enumerate(windows):
        (kernel,), (dilation,), (stride,) = (window[name] for name in ("kernel_shape", "dilations", "strides"))
        count = (size + sum(window["pads"]) - dilation * (kernel - 1) - 1) // stride + 1
        nodes += [
            helper.make_node("Conv", [last, f"w{level}"], [f"c{level}"], **window),
            helper.make_node("Tanh", [f"c{level}"], [f"t{level}"]),
            helper.make_node("Add", [f"t{level}", last if count == size else f"c{level}"], [f"y{level}"]),
        ]
        weights[f"w{level}"], last, size = (channels, channels, kernel), f"y{level}", count
    nodes.append(helper.make_node("Slice", [last, "start", "stop", "axis", "step"], ["y"]))
    return build(nodes, (channels, length), start=[kept.start], stop=[kept.stop], step=[kept.step], axis=[2], **weights)


@pytest.mark.parametrize("channels", [1, 8])
def test_wavenet_computes_only_the_steps_that_its_last_one_needs(channels: int) -> None:
    windows = [{"kernel_shape": [2], "dilations": [2**n], "strides": [1], "pads": [2**n, 0]} for n in range(8)]

    graph = read_graph(*convert(build_forecaster(256, windows, range(255, 256), channels), FORMATS["architecture/3"]))

    assert [node.cost.shape[1] for node in graph.nodes if node.op == "Conv"] == [128, 64, 32, 16, 8, 4, 2, 1]


@sizes("count", 12, 100)
def test_random_slices_of_convolutions_match_onnx_runtime(count: int) -> None:
    for seed in range(count):
        random, windows = np.random.default_rng(seed), []
        for kernel, dilation, stride in random.choice([1, 1, 2, 3, 4], (3, 3)).tolist():
            width = dilation * (kernel - 1) + int(random.choice([0, 0, 3]))
            pads = [before := int(random.integers(width + 1)), width - before]
            windows.append({"kernel_shape": [kernel], "dilations": [dilation], "strides": [stride], "pads": pads})
        kept = range(*[(-1, 999, 1), (0, 1, 1), (1, 999, 4), (-6, 999, 2)][seed % 4])
        convert(build_forecaster(130, windows, kept), FORMATS["architecture/3"])


def build_encoder_decoder(op: str, direction: str) -> ModelProto:
    """Return two recurrent layers. The first starts from learned states, and the second from the first's last ones."""
    count, gates = 1 + (direction == "bidirectional"), 4 if op == "LSTM" else 3
    states, options = ["h", "c"][: gates - 2], {} if op == "LSTM" else {"linear_before_reset": 1}
    options |= {"hidden_size": 5, "direction": direction}
    nodes = [
        helper.make_node("Transpose", ["x"], ["steps"], perm=[1, 0, 2]),
        helper.make_node("Shape", ["x"], ["batch"], end=1),
        helper.make_node("Concat", ["batch", "one"], ["shape"], axis=0),
        *(helper.make_node("Expand", [f"{name}_learned", "shape"], [f"{name}0"]) for name in states),
        helper.make_node(op, ["steps", "w", "r", "b", "", *(f"{name}0" for name in states)], ["", *states], **options),
        helper.make_node(op, ["steps", "w", "r", "", "", *states], ["all"], **options),
        helper.make_node("Transpose", ["all"], ["y"], perm=[2, 0, 1, 3]),
    ]
    weights = {"w": (count, 5 * gates, 4), "r": (count, 5 * gates, 5), "b": (count, 10 * gates)}
    return build(nodes, (6, 4), one=[1], **weights, **{f"{name}_learned": (count, 1, 5) for name in states})


@pytest.mark.parametrize("op", ["LSTM", "GRU"])
@pytest.mark.parametrize("direction", ["forward", "reverse", "bidirectional"])
def test_initial_and_last_states_match_onnx_runtime(op: str, direction: str) -> None:
    assert f"Stateful{op}" in list_ops(build_encoder_decoder(op, direction))


def test_initial_state_is_unrolled_in_an_earlier_project() -> None:
    convert(build_encoder_decoder("GRU", "bidirectional"), ARCHITECTURE_2_OPS)


def test_last_cell_is_rejected_in_an_earlier_project_with_the_format_that_it_needs() -> None:
    model = build_encoder_decoder("LSTM", "forward")
    del model.graph.node[5].input[4:]  # the encoder starts from zeros

    with pytest.raises(Invalid, match=r"cannot convert LSTM: an LSTM's last cell .* architecture/3.* Use a GRU"):
        convert(model, ARCHITECTURE_2_OPS)


def build_recurrence(op: str, *, steps: int = 6, has_lengths: bool = False, **options: Any) -> ModelProto:
    """Return a bidirectional layer that gives all its states and the last one. A sequence's length may vary."""
    gates, inputs = {"RNN": 1, "GRU": 3, "LSTM": 4}[op], ["steps", "w", "r", "b", *["lengths"] * has_lengths]
    nodes = [
        helper.make_node("Transpose", ["x"], ["steps"], perm=[1, 0, 2]),
        helper.make_node("Greater", ["x", "zero"], ["is_positive"]),
        helper.make_node("Cast", ["is_positive"], ["ones"], to=TensorProto.INT32),
        helper.make_node("ReduceSum", ["ones", "axes"], ["lengths"], keepdims=0),
        helper.make_node(op, inputs, ["all", "last"], hidden_size=5, direction="bidirectional", **options),
        helper.make_node("Unsqueeze", ["last", "first"], ["end"]),
        helper.make_node("Concat", ["all", "end"], ["both"], axis=0),
        helper.make_node("Transpose", ["both"], ["y"], perm=[2, 0, 1, 3]),
    ]
    weights = {"w": (2, 5 * gates, 1), "r": (2, 5 * gates, 5), "b": (2, 10 * gates)}
    return build(nodes, (steps, 1), zero=np.float32(0), axes=[1, 2], first=[0], **weights)


@pytest.mark.parametrize("has_lengths", [False, True])
@pytest.mark.parametrize(
    ("op", "options", "fused"),
    [
        ("RNN", {}, 2),
        ("RNN", {"activations": ["Relu", "Tanh"]}, 1),
        ("GRU", {"linear_before_reset": 1}, 2),
        ("GRU", {}, 0),
        ("GRU", {"linear_before_reset": 1, "activations": ["HardSigmoid", "Tanh"] * 2}, 0),
        ("LSTM", {}, 2),
        ("LSTM", {"activations": ["Sigmoid", "Relu", "Relu"] * 2}, 0),
    ],
)
def test_any_usual_cell_matches_onnx_runtime(op: str, options: Any, fused: int, has_lengths: bool) -> None:
    ops = list_ops(build_recurrence(op, has_lengths=has_lengths, **options))

    assert sum(one.startswith("Stateful") for one in ops) == fused


def test_long_unrolled_layer_is_rejected_with_the_cause() -> None:
    with pytest.raises(Invalid, match=r"too many ops: [\d,]+ against 2,048.* loop over time"):
        list_ops(build_recurrence("GRU", steps=80))
