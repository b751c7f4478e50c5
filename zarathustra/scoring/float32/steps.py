"""The steps that run each op on the C kernels, directly on the arena. They equal the definitions in `ops` bit for bit.

A function here receives a node's inputs, adds steps to the planner, and returns the node's value. It returns None to
leave a rare case to the op's definition. The C code checks no size, so all sizes come from validated shapes.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from math import prod
from types import EllipsisType
from typing import Final

import numpy as np

from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.ops.float32_prices import PROJECTED_ROWS, RECURRENT_OPS
from zarathustra.formats.ops.trees import read_forest
from zarathustra.formats.ops.windows import SizedWindow
from zarathustra.scoring.float32.arena import Call
from zarathustra.scoring.float32.native import NO_BORDERS, Ending, NativeKernels, to_sizes
from zarathustra.scoring.float32.ops import EPSILON, Layer, read_windows, split_padding, to_image
from zarathustra.scoring.float32.planner import Planner, choose_order
from zarathustra.scoring.float32.reference import LANES, Array, compute_attention_scale, flush
from zarathustra.scoring.float32.trees import Scan, build_forest
from zarathustra.scoring.float32.values import Order, Step, Value, move_last, plain

ZERO: Final = np.zeros((), np.float32)
MAX_PADDED_WIDTH: Final = 64  # as in depthwise.c
SHORT_RUN: Final = 8  # floats; writing fewer at a time wastes most of each cache line
BITS_PER_KEY: Final = 16  # at most, in a Lookup's bitmap, which then takes no more memory than its buckets would


def _describe_windows(
    samples: int, down: SizedWindow, across: SizedWindow, groups: int, channels: int
) -> tuple[int, ...]:
    """Return the C struct `Layout` for windows over channels-last images. `channels` counts those of one group."""
    column = groups * channels
    line = across.size * column
    counts = (samples, down.count, across.count, groups, down.kernel, across.kernel, channels)
    steps = (down.size * line, down.stride * line, across.stride * column, channels)
    return (*counts, *steps, down.dilation * line, across.dilation * column, 1)


def _get_bias(layer: Layer, name: str, size: int) -> Array:
    return layer.tensors[name] if name in layer.tensors else np.zeros(size, np.float32)


# --- products ---


def plan_linear(planner: Planner, layer: Layer, x: Value) -> Value:
    outputs, terms = layer.tensors["weight"].shape
    packed = planner.kernels.pack(layer.tensors["weight"][None], _get_bias(layer, "bias", outputs)[None])

    def bind(x: Array, y: Array, *, ending: Ending) -> list[Call]:
        layout = to_sizes(
            *_describe_windows(1, SizedWindow.pointwise(1), SizedWindow.pointwise(y.size // outputs), 1, terms)
        )
        return [planner.kernels.bind("multiply_groups", x, layout, *packed, outputs, ending, y)]

    return planner.add_product(Step((planner.arrange(x, plain(len(x.shape))), Value.create(layer.shape)), bind))


def plan_convolution(planner: Planner, layer: Layer, x: Value) -> Value | None:
    weight, groups, windows = layer.tensors["weight"], layer["groups"], read_windows(layer, x.shape)
    bias = _get_bias(layer, "bias", len(weight))
    if groups == 1 or len(weight) > groups:
        terms = np.moveaxis(weight, 1, -1).reshape(groups, len(weight) // groups, -1)
        return _plan_dense_convolution(planner, x, windows, terms, bias.reshape(groups, -1), layer.shape)
    if weight.shape[1] > 1 or _needs_padded_copy(windows[1]):
        return None
    weights = layer.flush(np.ascontiguousarray(weight.reshape(groups, -1).T))
    return _plan_depthwise(planner, x, windows, (weights, flush(bias)), layer.shape)


def _plan_dense_convolution(
    planner: Planner, x: Value, windows: Sequence[SizedWindow], terms: Array, bias: Array, shape: Shape
) -> Value:
    (groups, outputs), channels, order = bias.shape, x.shape[0], move_last(len(shape))
    packed, (down, across) = planner.kernels.pack(terms, bias), windows
    is_padded = any(window.padded > window.size for window in windows)
    padded = [replace(window, size=window.padded, before=0, after=0) for window in windows]

    def bind(x: Array, y: Array, *workspace: Array, ending: Ending) -> list[Call]:
        calls = []
        if is_padded:
            image = workspace[0].reshape(len(x), down.padded, across.padded, channels)
            calls, x = _bind_padding(planner, to_image(x), down, across, image), image
        layout = to_sizes(*_describe_windows(len(x), padded[0], padded[1], groups, channels // groups))
        return [*calls, planner.kernels.bind("multiply_groups", x, layout, *packed, outputs, ending, y)]

    if not is_padded:
        return planner.add_product(Step((planner.arrange(x, order), Value.create(shape, order)), bind))
    size = down.padded * across.padded * channels
    return planner.add_product(Step((x, Value.create(shape, order)), bind, lambda samples: samples * size))


def _bind_padding(planner: Planner, x: Array, down: SizedWindow, across: SizedWindow, image: Array) -> list[Call]:
    inside, borders = split_padding(image, down, across)
    return [*(planner.kernels.bind_copy(ZERO, border) for border in borders), planner.kernels.bind_copy(x, inside)]


def _needs_padded_copy(across: SizedWindow) -> bool:
    return across.kernel > MAX_PADDED_WIDTH and across.padded > across.size


def _plan_depthwise(
    planner: Planner, x: Value, windows: Sequence[SizedWindow], factors: Sequence[Array | None], shape: Shape
) -> Value:
    """Plan a weighted sum over each channel's windows, given weights and biases.

    Without biases, all elements share one weight. Without weights either, the result is the maximum.
    """
    (down, across), channels, order = windows, shape[0], move_last(len(shape))
    borders = tuple(n for one in windows for n in (one.size, one.stride, one.dilation, one.before))
    origin = -(down.before * across.size + across.before) * channels
    is_padded = any(one.padded > one.size for one in windows)

    def bind(x: Array, y: Array, *, ending: Ending) -> list[Call]:
        layout = [*_describe_windows(len(x), down, across, channels, 1)]
        if not is_padded:  # the kernel is only fast along a line, so the axes of size 1 go first
            rows = sorted(zip(layout[:3], layout[7:10], strict=True), key=lambda axis: axis[0] > 1)
            layout[:3], layout[7:10] = zip(*rows, strict=True)
        geometry = to_sizes(*layout), to_sizes(*(borders if is_padded else NO_BORDERS))
        return [planner.kernels.bind("reduce_windows", x, origin, *geometry, *factors, ending, y)]

    return planner.add_product(Step((planner.arrange(x, order), Value.create(shape, order)), bind))


def plan_max_pool(planner: Planner, layer: Layer, x: Value) -> Value | None:
    windows = read_windows(layer, x.shape)
    return None if _needs_padded_copy(windows[1]) else _plan_depthwise(planner, x, windows, (None, None), layer.shape)


def plan_average_pool(planner: Planner, layer: Layer, x: Value) -> Value:
    weight = np.array([1 / layer["kernel_size"] ** 2], np.float32)
    return _plan_depthwise(planner, x, read_windows(layer, x.shape), (weight, None), layer.shape)


def plan_transposed_convolution(planner: Planner, layer: Layer, x: Value) -> Value:
    weight, groups, channels, kernels = layer.tensors["weight"], layer["groups"], layer.shape[0], planner.kernels
    (down, across), order, padding = read_windows(layer, x.shape), move_last(len(x.shape)), layer["padding"]
    terms = np.moveaxis(weight, 1, -1).reshape(groups, len(weight) // groups, -1).swapaxes(1, 2)
    points, zeros = (
        (SizedWindow.pointwise(down.size), SizedWindow.pointwise(across.size)),
        np.zeros(terms.shape[:2], np.float32),
    )
    parts = _plan_dense_convolution(planner, x, points, terms, zeros, (zeros.size, *x.shape[1:]))
    bias, uncropped = flush(_get_bias(layer, "bias", channels)), (channels, *(n + 2 * padding for n in layer.shape[1:]))
    *_, height, width = 1, *uncropped[1:]

    def bind(parts: Array, total: Array) -> list[Call]:
        spread = replace(down, size=height), replace(across, size=width)
        layout = [*_describe_windows(len(parts), *spread, groups, channels // groups)]
        layout[1:3] = down.size, across.size  # there is a window for each position of the input
        return [kernels.bind_copy(bias, to_image(total)), kernels.bind("add_windows", parts, to_sizes(*layout), total)]

    total = planner.add(Step((parts, Value.create(uncropped, order)), bind))
    if padding:
        total = _plan_copy(planner, total, (..., *[slice(padding, -padding)] * (len(order) - 1)), layer.shape)
    return planner.add_elementwise(Layer(kernels, "Identity", {}, {}, layer.shape), [total], order)  # flushes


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


def plan_recurrent_layer(planner: Planner, layer: Layer, *inputs: Value) -> Value:
    (length, features), size, kernels = inputs[0].shape, layer["hidden_size"], planner.kernels
    width = len(layer.tensors["weight_hh_l0"])
    packed = [
        array
        for name in ("ih_l0", "hh_l0")
        for array in kernels.pack(layer.tensors[f"weight_{name}"][None], _get_bias(layer, f"bias_{name}", width)[None])
    ]

    def count_positions(samples: int) -> int:
        return min(length, max(1, PROJECTED_ROWS // samples))

    def bind(x: Array, *arrays: Array) -> list[Call]:
        *initial, y, workspace = arrays
        memory, rest = np.split(workspace, [2 * len(x) * size])
        states = memory.reshape(2, len(x), size).swapaxes(0, 1)  # each sample's hidden state and cell
        shape = to_sizes(len(x), length, features, size, width // size, count_positions(len(x)), y.shape[1])
        start = kernels.bind_copy(initial[0] if initial else ZERO, states)
        last_cell = [kernels.bind_copy(states[:, 1], y[:, length])] if y.shape[1] > length else []
        return [start, kernels.bind("recur", x, shape, *packed, memory, rest, y), *last_cell]

    values = (planner.arrange(inputs[0], plain(2)), *inputs[1:], Value.create(layer.shape))
    return planner.add(Step(values, bind, lambda n: n * (2 * size + (1 + count_positions(n)) * width)))


# --- rows ---


def plan_layer_norm(planner: Planner, layer: Layer, x: Value) -> Value:
    width, epsilon = x.shape[-1], layer.arguments.get("eps", EPSILON)
    factors = flush(layer.tensors["weight"]), flush(_get_bias(layer, "bias", width))
    options = (*factors, epsilon, layer.op == "LayerNorm")
    return _plan_rows(planner, x, len(x.shape) - 1, "normalize", *options)


def plan_softmax(planner: Planner, layer: Layer, x: Value) -> Value:
    return _plan_rows(planner, x, max(layer["dim"] - 1, -1) % len(x.shape), "softmax")


def plan_log_softmax(planner: Planner, layer: Layer, x: Value) -> Value:
    """Plan x - maximum - log Σ exp(x - maximum).

    Unlike the definition, this flushes a tiny x - maximum. That changes no bit: such a row's sum is at least 2, and
    subtracting its logarithm rounds the tiny difference away.
    """
    axis = max(layer["dim"] - 1, -1) % len(x.shape)
    order, width, kernels = move_last(len(x.shape), axis), x.shape[axis], planner.kernels
    before, after = x.shape[:axis], x.shape[axis + 1 :]

    def bind(x: Array, pairs: Array) -> list[Call]:
        return [kernels.bind("sum_exponentials", x, x.size // width, width, pairs)]

    def take(pairs: Value, column: int) -> Value:
        index = (slice(None), *[slice(None)] * axis, slice(column, column + 1))
        return _plan_copy(planner, pairs, index, (*before, 1, *after))

    def apply(op: str, first: Value, *others: Value) -> Value:
        broadcast = [replace(other, shape=first.shape) for other in others]
        return planner.add_elementwise(Layer(kernels, op, {}, {}, first.shape), [first, *broadcast], order)

    x = planner.arrange(x, order)
    pairs = planner.add(Step((x, Value.create((*before, 2, *after), order)), bind))
    maxima, sums = take(pairs, 0), take(pairs, 1)
    logarithms = apply("Log", sums)
    return apply("Sub", apply("Sub", x, maxima), logarithms)


def _plan_rows(planner: Planner, x: Value, axis: int, kernel: str, *options: object) -> Value:
    order, width = move_last(len(x.shape), axis), x.shape[axis]
    values = planner.arrange(x, order), Value.create(x.shape, order)
    return planner.add(
        Step(values, lambda x, y: [planner.kernels.bind(kernel, x, x.size // width, width, *options, y)])
    )


def plan_trees(planner: Planner, layer: Layer, x: Value) -> Value:
    run = build_forest(planner.kernels, read_forest(layer.arguments, layer.tensors))
    values = planner.arrange(x, plain(1)), Value.create(layer.shape)
    if isinstance(run, Scan):
        return planner.add(Step(values, lambda *arrays: [run.bind(*arrays)], lambda _: run.workspace))
    return planner.add(Step(values, lambda x, y: [lambda: np.copyto(y, run(x))]))


def plan_mean_pool(planner: Planner, layer: Layer, x: Value) -> Value | None:
    return _plan_average(planner, x, x.order, layer["dim"] - 1, 1).reshape(layer.shape)


def plan_adaptive_average_pool(planner: Planner, layer: Layer, x: Value) -> Value:
    order = x.order
    for axis in (1, 2) if x.shape[1] > x.shape[2] else (2, 1):
        x = _plan_average(planner, x, order, axis, layer["output_size"])
    return x


def _plan_average(planner: Planner, x: Value, order: Order, axis: int, count: int) -> Value:
    """Plan the means of `count` windows along an axis."""
    length, inner = x.shape[axis], _count_inner_elements(x.shape, order, axis)
    if length == count:
        return x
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
    index = (*[slice(None)] * layer["dim"], slice(layer["start"], layer["stop"], layer["step"]))
    return _plan_copy(planner, x, index, layer.shape)


def _plan_copy(planner: Planner, x: Value, index: tuple[slice | EllipsisType, ...], shape: Shape) -> Value:
    """Copy a part of x. A view would keep all of it in memory."""
    return planner.add(Step((x, Value.create(shape, x.order)), lambda x, y: [planner.kernels.bind_copy(x[index], y)]))


def plan_gather(planner: Planner, layer: Layer, x: Value) -> Value:
    indices, axis = np.ascontiguousarray(layer.tensors["index"], np.int32), layer["dim"] - 1
    length, inner = x.shape[axis], _count_inner_elements(x.shape, x.order, axis)
    if indices.min() < 0 or indices.max() >= length:
        raise IndexError("an index of a Gather is out of range")

    def bind(x: Array, y: Array) -> list[Call]:
        return [planner.kernels.bind("take", x, x.size // (length * inner), length, inner, indices, len(indices), y)]

    return planner.add(Step((planner.arrange(x, x.order), Value.create(layer.shape, x.order)), bind))


def plan_lookup(planner: Planner, layer: Layer, x: Value) -> Value:
    keys, values = np.ascontiguousarray(layer.tensors["key"], np.float32), layer.flush(layer.tensors["value"])
    kernel, index = _index_keys(planner.kernels, keys)
    table = keys, len(keys), *index, np.ascontiguousarray(values), values.shape[1]
    given = planner.arrange(x, plain(len(x.shape))), Value.create(layer.shape)
    return planner.add(Step(given, lambda x, y: [planner.kernels.bind(kernel, x, x.size, *table, y)]))


def _index_keys(kernels: NativeKernels, keys: Array) -> tuple[str, tuple[object, ...]]:
    """Return the name of the fastest kernel for a Lookup's sorted keys, and the index that it needs."""
    low, high = int(keys[0]), int(keys[-1])
    if max(-low, high) <= 2**24 and high - low <= BITS_PER_KEY * len(keys):
        bitmap = np.zeros(((high + 1 - low) // 32 + 1, 2), np.uint32)
        if kernels.bind("rank_keys", keys, len(keys), bitmap)():
            return "look_up_ranks", (bitmap,)
        del bitmap  # the price covers the memory of one index
    starts = np.zeros(len(keys), np.int32)
    return "look_up", (starts, kernels.bind("index_keys", keys, len(keys), starts)())


def _count_inner_elements(shape: Shape, order: Order, axis: int) -> int:
    return prod(shape[other] for other in order[order.index(axis) + 1 :])


def plan_concatenation(planner: Planner, layer: Layer, *inputs: Value) -> Value:
    axis, order = layer["dim"] - 1, choose_order(inputs)
    inner = _count_inner_elements(layer.shape, order, axis)
    if sum(x.shape[axis] * inner < SHORT_RUN for x in inputs) > SHORT_RUN // 2:
        order = (axis, *(other for other in order if other != axis))

    def bind(*arrays: Array) -> list[Call]:
        parts = np.split(arrays[-1], np.cumsum([x.shape[axis] for x in inputs[:-1]]), axis + 1)
        return [planner.kernels.bind_copy(x, part) for x, part in zip(arrays[:-1], parts, strict=True)]

    return planner.add(Step((*inputs, Value.create(layer.shape, order)), bind))


PLANNERS: Final[Mapping[str, Callable[..., Value | None]]] = {
    "Linear": plan_linear,
    **dict.fromkeys(("Conv", "Conv1d", "Conv2d"), plan_convolution),
    **dict.fromkeys(("ConvTranspose1d", "ConvTranspose2d"), plan_transposed_convolution),
    **dict.fromkeys(("MaxPool", "MaxPool2d"), plan_max_pool),
    "AvgPool2d": plan_average_pool,
    "MatMul": plan_matrix_product,
    "Attention": plan_attention,
    **dict.fromkeys(RECURRENT_OPS, plan_recurrent_layer),
    **dict.fromkeys(("LayerNorm", "RMSNorm"), plan_layer_norm),
    "Softmax": plan_softmax,
    "LogSoftmax": plan_log_softmax,
    "Trees": plan_trees,
    "MeanPool": plan_mean_pool,
    "AdaptiveAvgPool2d": plan_adaptive_average_pool,
    "Transpose": plan_transpose,
    "Expand": plan_expand,
    **dict.fromkeys(("Flatten", "Reshape"), plan_reshape),
    "Slice": plan_slice,
    "Gather": plan_gather,
    "Lookup": plan_lookup,
    "Concat": plan_concatenation,
}
