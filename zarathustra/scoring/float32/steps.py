"""The steps that run each op on the C kernels, directly on the arena. They equal the definitions in `ops` bit for bit.

A function here receives a node's inputs, adds steps to the planner, and returns the node's value. It returns None to
leave a rare case to the op's definition. The C code checks no size, so all sizes come from validated shapes.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from math import prod
from typing import Final, cast

import numpy as np
from numpy.lib.stride_tricks import as_strided

from zarathustra.scoring.float32.arena import Call
from zarathustra.scoring.float32.native import Ending, to_sizes
from zarathustra.scoring.float32.ops import EPSILON, Layer
from zarathustra.scoring.float32.planner import Planner, choose_order
from zarathustra.scoring.float32.reference import LANES, Array, compute_attention_scale, flush
from zarathustra.scoring.float32.values import Step, Value, move_last, plain

ZERO: Final = np.zeros((), np.float32)
PROJECTED_ROWS: Final = 48  # a recurrent layer projects its inputs for about this many rows at once
POOL_WEIGHTS: Final = 2**11  # the limits do not count them, so more are not kept between batches
SHORT_RUN: Final = 8  # floats; writing fewer at a time wastes most of each cache line


@dataclass(frozen=True)
class Window:
    """The sliding window along one axis of an input of length `size`."""

    size: int
    kernel: int = 1
    stride: int = 1
    dilation: int = 1
    before: int = 0
    after: int = 0

    @property
    def padded(self) -> int:
        return self.before + self.size + self.after

    @property
    def count(self) -> int:
        return (self.padded - self.dilation * (self.kernel - 1) - 1) // self.stride + 1


def _read_windows(layer: Layer, x: Value) -> tuple[Window, Window]:
    """Return the windows along height and width. A sequence is an image of height 1."""
    kernel, stride, padding = layer["kernel_size"], layer["stride"], layer["padding"]
    dilation = cast(int, layer.arguments.get("dilation", 1))
    *_, down, across = Window(1), *(Window(size, kernel, stride, dilation, padding, padding) for size in x.shape[1:])
    return down, across


def _describe_windows(samples: int, down: Window, across: Window, groups: int, channels: int) -> tuple[int, ...]:
    """Return the C struct `Layout` for windows over channels-last images. `channels` counts those of one group."""
    column = groups * channels
    line = across.size * column
    counts = (samples, down.count, across.count, groups, down.kernel, across.kernel, channels)
    steps = (down.size * line, down.stride * line, across.stride * column, channels)
    return (*counts, *steps, down.dilation * line, across.dilation * column, 1)


def _to_image(x: Array) -> Array:
    """View (samples, channels, *space) as samples × height × width × channels."""
    return (x[:, :, None] if x.ndim == 3 else x).transpose(0, 2, 3, 1)


def _get_bias(layer: Layer, name: str, size: int) -> Array:
    return layer.tensors[name] if name in layer.tensors else np.zeros(size, np.float32)


# --- products ---


def plan_linear(planner: Planner, layer: Layer, x: Value) -> Value:
    outputs, terms = layer.tensors["weight"].shape
    packed = planner.kernels.pack(layer.tensors["weight"][None], _get_bias(layer, "bias", outputs)[None])

    def bind(x: Array, y: Array, *, ending: Ending) -> list[Call]:
        layout = to_sizes(*_describe_windows(1, Window(1), Window(y.size // outputs), 1, terms))
        return [planner.kernels.bind("multiply_groups", x, layout, *packed, outputs, ending, y)]

    return planner.add_product(Step((planner.arrange(x, plain(len(x.shape))), Value.create(layer.shape)), bind))


def plan_convolution(planner: Planner, layer: Layer, x: Value) -> Value | None:
    weight, groups, windows = layer.tensors["weight"], layer["groups"], _read_windows(layer, x)
    bias = _get_bias(layer, "bias", len(weight))
    if groups == 1 or len(weight) > groups:
        terms = np.moveaxis(weight, 1, -1).reshape(groups, len(weight) // groups, -1)
        return _plan_dense_convolution(planner, x, windows, terms, bias.reshape(groups, -1), layer.shape)
    if weight.shape[1] > 1:
        return None
    weights = layer.flush(np.ascontiguousarray(weight.reshape(groups, -1).T))
    return _plan_depthwise(planner, x, windows, (weights, flush(bias)), layer.shape)


def _plan_dense_convolution(
    planner: Planner, x: Value, windows: Sequence[Window], terms: Array, bias: Array, shape: tuple[int, ...]
) -> Value:
    (groups, outputs), channels, order = bias.shape, x.shape[0], move_last(len(shape))
    packed, (down, across) = planner.kernels.pack(terms, bias), windows
    is_padded = any(window.padded > window.size for window in windows)
    padded = [replace(window, size=window.padded, before=0, after=0) for window in windows]

    def bind(x: Array, y: Array, *workspace: Array, ending: Ending) -> list[Call]:
        calls = []
        if is_padded:
            image = workspace[0].reshape(len(x), down.padded, across.padded, channels)
            calls, x = _bind_padding(planner, _to_image(x), down, across, image), image
        layout = to_sizes(*_describe_windows(len(x), padded[0], padded[1], groups, channels // groups))
        return [*calls, planner.kernels.bind("multiply_groups", x, layout, *packed, outputs, ending, y)]

    if not is_padded:
        return planner.add_product(Step((planner.arrange(x, order), Value.create(shape, order)), bind))
    size = down.padded * across.padded * channels
    return planner.add_product(Step((x, Value.create(shape, order)), bind, lambda samples: samples * size))


def _bind_padding(planner: Planner, x: Array, down: Window, across: Window, image: Array) -> list[Call]:
    top, bottom, left, right = down.before, down.before + down.size, across.before, across.before + across.size
    borders = image[:, :top], image[:, bottom:], image[:, top:bottom, :left], image[:, top:bottom, right:]
    clearing = [planner.kernels.bind_copy(ZERO, border) for border in borders if border.size]
    return [*clearing, planner.kernels.bind_copy(x, image[:, top:bottom, left:right])]


def _plan_depthwise(
    planner: Planner, x: Value, windows: Sequence[Window], factors: Sequence[Array | None], shape: tuple[int, ...]
) -> Value:
    """Plan a weighted sum over each channel's windows, given weights and biases. Without them, take the maximum."""
    (down, across), channels, order = windows, shape[0], move_last(len(shape))
    borders = to_sizes(*(n for one in windows for n in (one.size, one.stride, one.dilation, one.before)))
    origin = -(down.before * across.size + across.before) * channels

    def bind(x: Array, y: Array, *, ending: Ending) -> list[Call]:
        layout = to_sizes(*_describe_windows(len(x), down, across, channels, 1))
        return [planner.kernels.bind("reduce_windows", x, origin, layout, borders, *factors, ending, y)]

    return planner.add_product(Step((planner.arrange(x, order), Value.create(shape, order)), bind))


def plan_max_pool(planner: Planner, layer: Layer, x: Value) -> Value:
    return _plan_depthwise(planner, x, _read_windows(layer, x), (None, None), layer.shape)


def plan_average_pool(planner: Planner, layer: Layer, x: Value) -> Value | None:
    terms, channels = layer["kernel_size"] ** 2, x.shape[0]
    if terms * channels > POOL_WEIGHTS:
        return None
    factors = np.full((terms, channels), 1 / terms, np.float32), np.zeros(channels, np.float32)
    return _plan_depthwise(planner, x, _read_windows(layer, x), factors, layer.shape)


def plan_transposed_convolution(planner: Planner, layer: Layer, x: Value) -> Value | None:
    weight, groups, channels, kernels = layer.tensors["weight"], layer["groups"], layer.shape[0], planner.kernels
    if groups > 1:
        return None
    (down, across), order = _read_windows(layer, x), move_last(len(x.shape))
    terms = np.moveaxis(weight, (0, 1), (-1, -2)).reshape(1, -1, len(weight))
    points = [Window(down.size), Window(across.size)]
    shape = (terms.shape[1], *x.shape[1:])
    parts = _plan_dense_convolution(planner, x, points, terms, np.zeros(terms.shape[:2], np.float32), shape)
    bias, (height, width) = flush(_get_bias(layer, "bias", channels)), (1, *layer.shape[1:])[-2:]
    uncropped = (height + 2 * down.before, width + 2 * across.before, channels)

    def bind(parts: Array, y: Array, workspace: Array) -> list[Call]:
        total = workspace.reshape(len(y), *uncropped)
        added = _to_image(parts).reshape(
            len(y), down.size, across.size, down.kernel, across.kernel, channels, copy=False
        )
        added, (sample, line, column, step) = added.transpose(0, 3, 4, 1, 2, 5), total.strides
        steps = (down.dilation * line, across.dilation * column, down.stride * line, across.stride * column)
        return [
            kernels.bind_copy(bias, total),
            kernels.bind_addition(added, as_strided(total, added.shape, (sample, *steps, step))),
            kernels.bind_copy(total[:, down.before :, across.before :][:, :height, :width], _to_image(y)),
            kernels.bind("activate", 0, y, y.size, y),  # flushes
        ]

    return planner.add(Step((parts, Value.create(layer.shape, order)), bind, lambda samples: samples * prod(uncropped)))


def plan_matrix_product(planner: Planner, layer: Layer, *inputs: Value) -> Value:
    (rows, terms), columns = inputs[0].shape[-2:], layer.shape[-1]

    def bind(left: Array, right: Array, y: Array, panels: Array) -> list[Call]:
        count = y.size // (rows * columns)
        return [planner.kernels.bind("multiply_matrices", left, right, count, rows, terms, columns, panels, y)]

    values = (*_arrange_plainly(planner, inputs), Value.create(layer.shape))
    return planner.add(Step(values, bind, lambda _: terms * columns + LANES))


def _arrange_plainly(planner: Planner, inputs: Sequence[Value]) -> list[Value]:
    return [planner.arrange(x, plain(len(x.shape))) for x in inputs]


# --- sequences ---


def plan_attention(planner: Planner, layer: Layer, *inputs: Value) -> Value:
    (length, width), (keys, key_width), size = inputs[0].shape, inputs[1].shape, layer["size"]
    shape = (length, keys, width // size, key_width // size, size, layer["causal"])
    workspace = planner.kernels.measure_attention(to_sizes(1, *shape))

    def bind(query: Array, key: Array, value: Array, y: Array, workspace: Array) -> list[Call]:
        sizes, scale = to_sizes(len(y), *shape), compute_attention_scale(size)
        return [planner.kernels.bind("attend", query, key, value, sizes, scale, workspace, y)]

    return planner.add(Step((*_arrange_plainly(planner, inputs), Value.create(layer.shape)), bind, lambda _: workspace))


def plan_recurrent_layer(planner: Planner, layer: Layer, x: Value) -> Value:
    (length, features), size, kernels = x.shape, layer["hidden_size"], planner.kernels
    width = len(layer.tensors["weight_hh_l0"])
    packed = [
        array
        for name in ("ih_l0", "hh_l0")
        for array in kernels.pack(layer.tensors[f"weight_{name}"][None], _get_bias(layer, f"bias_{name}", width)[None])
    ]

    def count_positions(samples: int) -> int:
        return min(length, max(1, PROJECTED_ROWS // samples))

    def bind(x: Array, y: Array, workspace: Array) -> list[Call]:
        state, rest = np.split(workspace, [2 * len(x) * size])
        shape = to_sizes(len(x), length, features, size, width // size, count_positions(len(x)))
        return [kernels.bind_copy(ZERO, state), kernels.bind("recur", x, shape, *packed, state, rest, y)]

    values = (planner.arrange(x, plain(2)), Value.create(layer.shape))
    return planner.add(Step(values, bind, lambda n: n * (2 * size + (1 + count_positions(n)) * width)))


# --- rows ---


def plan_layer_norm(planner: Planner, layer: Layer, x: Value) -> Value:
    width, epsilon = x.shape[-1], layer.arguments.get("eps", EPSILON)
    factors = flush(layer.tensors["weight"]), flush(_get_bias(layer, "bias", width))
    options = (*factors, epsilon, layer.op == "LayerNorm")
    return _plan_rows(planner, x, len(x.shape) - 1, "normalize", *options)


def plan_softmax(planner: Planner, layer: Layer, x: Value) -> Value:
    return _plan_rows(planner, x, max(layer["dim"] - 1, -1) % len(x.shape), "softmax")


def _plan_rows(planner: Planner, x: Value, axis: int, kernel: str, *options: object) -> Value:
    order, width = move_last(len(x.shape), axis), x.shape[axis]
    values = planner.arrange(x, order), Value.create(x.shape, order)
    return planner.add(
        Step(values, lambda x, y: [planner.kernels.bind(kernel, x, x.size // width, width, *options, y)])
    )


def plan_mean_pool(planner: Planner, layer: Layer, x: Value) -> Value | None:
    return _plan_average(planner, x, layer["dim"] - 1, 1).reshape(layer.shape)


def plan_adaptive_average_pool(planner: Planner, layer: Layer, x: Value) -> Value:
    for axis in (1, 2) if x.shape[1] > x.shape[2] else (2, 1):
        x = _plan_average(planner, x, axis, layer["output_size"])
    return x


def _plan_average(planner: Planner, x: Value, axis: int, count: int) -> Value:
    """Plan the means of `count` windows along an axis, in the layout of x."""
    order, length = x.order, x.shape[axis]
    inner = prod(x.shape[other] for other in order[order.index(axis) + 1 :])
    values = planner.arrange(x, order), Value.create((*x.shape[:axis], count, *x.shape[axis + 1 :]), order)

    def bind(x: Array, y: Array, sums: Array) -> list[Call]:
        return [planner.kernels.bind("average", x, x.size // (length * inner), length, count, inner, sums, y)]

    return planner.add(Step(values, bind, lambda _: max(1, length // 2) * inner))


# --- ops that only move values ---


def plan_transpose(planner: Planner, layer: Layer, x: Value) -> Value:
    first, second = layer["a"] - 1, layer["b"] - 1
    return x.permute([{first: second, second: first}.get(axis, axis) for axis in range(len(x.shape))])


def plan_expand(planner: Planner, layer: Layer, x: Value) -> Value:
    return replace(x, shape=layer.shape)


def plan_reshape(planner: Planner, layer: Layer, x: Value) -> Value | None:
    return x.reshape(layer.shape) or planner.arrange(x, plain(len(x.shape))).reshape(layer.shape)


def plan_slice(planner: Planner, layer: Layer, x: Value) -> Value:
    """Copy the slice, because a view would keep its whole input in memory."""
    index = (*[slice(None)] * layer["dim"], slice(layer["start"], layer["stop"], layer["step"]))
    values = x, Value.create(layer.shape, x.order)
    return planner.add(Step(values, lambda x, y: [planner.kernels.bind_copy(x[index], y)]))


def plan_concatenation(planner: Planner, layer: Layer, *inputs: Value) -> Value:
    axis, order = layer["dim"] - 1, choose_order(inputs)
    inner = prod(layer.shape[other] for other in order[order.index(axis) + 1 :])
    if sum(x.shape[axis] * inner < SHORT_RUN for x in inputs) > SHORT_RUN // 2:
        order = (axis, *(other for other in order if other != axis))

    def bind(*arrays: Array) -> list[Call]:
        parts = np.split(arrays[-1], np.cumsum([x.shape[axis] for x in inputs[:-1]]), axis + 1)
        return [planner.kernels.bind_copy(x, part) for x, part in zip(arrays[:-1], parts, strict=True)]

    return planner.add(Step((*inputs, Value.create(layer.shape, order)), bind))


PLANNERS: Final[Mapping[str, Callable[..., Value | None]]] = {
    "Linear": plan_linear,
    **dict.fromkeys(("Conv1d", "Conv2d"), plan_convolution),
    **dict.fromkeys(("ConvTranspose1d", "ConvTranspose2d"), plan_transposed_convolution),
    "MaxPool2d": plan_max_pool,
    "AvgPool2d": plan_average_pool,
    "MatMul": plan_matrix_product,
    "Attention": plan_attention,
    **dict.fromkeys(("LSTM", "GRU"), plan_recurrent_layer),
    **dict.fromkeys(("LayerNorm", "RMSNorm"), plan_layer_norm),
    "Softmax": plan_softmax,
    "MeanPool": plan_mean_pool,
    "AdaptiveAvgPool2d": plan_adaptive_average_pool,
    "Transpose": plan_transpose,
    "Expand": plan_expand,
    **dict.fromkeys(("Flatten", "Reshape"), plan_reshape),
    "Slice": plan_slice,
    "Concat": plan_concatenation,
}
