"""Float32 definitions of the `architecture/1` ops, built from kernels. See `docs/reference/ops.md`.

The NumPy reference runs these functions. On the C kernels, most ops have a faster path in `steps` or `chains`.

NumPy is used here only to move values or apply single IEEE operations. Every op flushes tiny results to zero, leaves
its inputs unchanged, and treats samples independently. The first axis is the batch. Convolution and pooling return
views with a channels-last memory layout, which elementwise ops preserve.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial, reduce
from typing import Any, Final, cast

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from numpy.typing import NDArray

from zarathustra.exact import functions
from zarathustra.exact.windows import cut_windows
from zarathustra.formats.ops.costs import Arguments, Shape, get_integer, get_shape
from zarathustra.formats.ops.windows import SizedWindow, list_windows
from zarathustra.scoring.float32.reference import Array, Kernels, Product, Windows, flush

EPSILON: Final = 1e-5  # added to a variance

Run = Callable[..., Array]


@dataclass(frozen=True)
class Layer:
    """Everything needed to build one op."""

    kernels: Kernels
    op: str
    arguments: Arguments
    tensors: Mapping[str, Array]
    shape: Shape = ()  # of one sample's output

    def __getitem__(self, name: str) -> int:
        return get_integer(self.arguments, name)

    def flush(self, x: Array) -> Array:
        return map_elements(partial(self.kernels.activate, "Identity"), x)


# --- layouts ---


def map_elements(kernel: Run, first: Array, *others: Array) -> Array:
    """Apply an elementwise kernel in the memory order of the first input, so that nothing is transposed."""
    if first.flags.c_contiguous:
        return kernel(first, *others)
    order = sorted(range(first.ndim), key=lambda axis: -first.strides[axis])
    return kernel(*(x.transpose(order) for x in (first, *others))).transpose(*map(order.index, range(first.ndim)))


def map_rows(kernel: Run, axis: int, x: Array) -> Array:
    """Apply a kernel that maps a matrix to one of the same shape, with the rows along `axis`."""
    moved = x.swapaxes(axis, -1)
    return kernel(moved.reshape(-1, moved.shape[-1])).reshape(moved.shape).swapaxes(axis, -1)


def read_windows(layer: Layer, shape: Shape) -> tuple[SizedWindow, SizedWindow]:
    """Return the windows along the height and width of a sample. A sequence is an image of height 1."""
    *_, down, across = SizedWindow.pointwise(1), *list_windows(layer.arguments, shape)
    return down, across


def to_image(x: Array) -> Array:
    """View (samples, channels, *space) as samples × height × width × channels."""
    return (x[:, :, None] if x.ndim == 3 else x).transpose(0, 2, 3, 1)


def split_padding(image: Array, down: SizedWindow, across: SizedWindow) -> tuple[Array, list[Array]]:
    """Return views of a padded image: the part that holds the input, and the borders around it."""
    top, bottom, left, right = down.before, down.before + down.size, across.before, across.before + across.size
    borders = image[:, :top], image[:, bottom:], image[:, top:bottom, :left], image[:, top:bottom, right:]
    return image[:, top:bottom, left:right], [border for border in borders if border.size]


def cut_image(image: Array, down: SizedWindow, across: SizedWindow, *, groups: int, fill: float = 0.0) -> Windows:
    """Return sliding windows over samples × height × width × channels."""
    image = _pad(image, down, across, fill).reshape(len(image), down.padded, across.padded, groups, -1)
    windows = sliding_window_view(image, (down.reach, across.reach), axis=(1, 2))
    windows = windows[:, :: down.stride, :: across.stride, :, :, :: down.dilation, :: across.dilation]
    return windows.transpose(0, 1, 2, 3, 5, 6, 4)


def _pad(image: Array, down: SizedWindow, across: SizedWindow, fill: float) -> Array:
    """Pad an image, and return a contiguous array."""
    if (down.padded, across.padded) == image.shape[1:3]:
        return np.ascontiguousarray(image)
    padded = np.empty((len(image), down.padded, across.padded, image.shape[-1]), np.float32)
    inside, borders = split_padding(padded, down, across)
    inside[...] = image
    for border in borders:
        border[...] = fill
    return padded


def _to_channels_last(x: Array) -> Array:
    return x.transpose(0, *range(2, x.ndim), 1)


def _to_channels_first(x: Array) -> Array:
    return x.transpose(0, -1, *range(1, x.ndim - 1))


# --- products ---


def build_linear(layer: Layer) -> Run:
    return build_dense(layer.kernels, layer.tensors["weight"], layer.tensors.get("bias"))


def build_dense(kernels: Kernels, weight: Array, bias: Array | None) -> Run:
    """Build a dense layer that computes x · weightᵀ + bias over the last axis."""
    product = kernels.build_product(weight[None], _get_bias(bias, len(weight))[None])
    return lambda x: product(x.reshape(1, 1, -1, 1, 1, 1, x.shape[-1])).reshape(*x.shape[:-1], -1)


def _get_bias(bias: Array | None, outputs: int) -> Array:
    return np.zeros(outputs, np.float32) if bias is None else bias


def build_convolution(layer: Layer) -> Run:
    weight, groups = layer.tensors["weight"], layer["groups"]
    bias = _get_bias(layer.tensors.get("bias"), len(weight)).reshape(groups, -1)
    terms = _to_channels_last(weight).reshape(*bias.shape, -1)
    product = layer.kernels.build_product(terms, bias)
    return _build_sliding_window_op(layer, product, groups=groups)


def _build_sliding_window_op(layer: Layer, product: Product, *, groups: int = 0, fill: float = 0.0) -> Run:
    """Build an op that reduces each sliding window. By default, each channel is its own group."""

    def run(x: Array) -> Array:
        windows = cut_image(to_image(x), *read_windows(layer, x.shape[1:]), groups=groups or x.shape[1], fill=fill)
        space = windows.shape[1:3] if x.ndim == 4 else windows.shape[2:3]
        return _to_channels_first(product(windows).reshape(len(x), *space, -1))

    return run


def build_transposed_convolution(layer: Layer) -> Run:
    """Multiply each input position by the whole kernel, then add the overlapping results in the kernel's order."""
    weight, groups = layer.tensors["weight"], layer["groups"]
    kernel, channels = weight.shape[2:], layer["out_channels"]
    stride, padding, dilation = layer["stride"], layer["padding"], layer["dilation"]
    terms = weight.reshape(groups, len(weight) // groups, -1).swapaxes(1, 2)
    product = layer.kernels.build_product(terms, np.zeros(terms.shape[:2], np.float32))
    bias = flush(_get_bias(layer.tensors.get("bias"), channels)).reshape(-1, *[1] * len(kernel))

    def run(x: Array) -> Array:
        image = to_image(x)
        parts = product(
            cut_image(
                image, SizedWindow.pointwise(image.shape[1]), SizedWindow.pointwise(image.shape[2]), groups=groups
            )
        )
        parts = np.moveaxis(parts.reshape(len(x), *x.shape[2:], channels, -1), -2, 1)
        covered = [(size - 1) * stride + dilation * (kernel[0] - 1) + 1 for size in x.shape[2:]]
        space = [size + layer["output_padding"] for size in covered]
        total = _to_channels_first(np.empty((len(x), *space, channels), np.float32))
        total[...] = bias
        windows = cut_windows(_crop(total, 0, covered), kernel, [stride] * len(kernel), dilation)
        for place, window in enumerate(windows):
            window[...] += parts[..., place]
        return layer.flush(_crop(total, padding, [size - padding for size in space]))

    return run


def _crop(x: Array, start: int, stops: Sequence[int]) -> Array:
    """Crop the spatial axes of (samples, channels, *space), as a view."""
    index = (slice(None), slice(None), *(slice(start, stop) for stop in stops))
    return x[index]


def build_matrix_product(layer: Layer) -> Run:
    def run(left: Array, right: Array) -> Array:
        matrices = (x.reshape(-1, *x.shape[-2:]) for x in (left, right))
        return layer.kernels.multiply_matrices(*matrices).reshape(*left.shape[:-1], -1)

    return run


# --- sequences ---


def build_attention(layer: Layer) -> Run:
    return partial(layer.kernels.attend, size=layer["size"], is_causal=bool(layer["causal"]))


def build_self_attention(layer: Layer) -> Run:
    kernels, tensors = layer.kernels, layer.tensors
    parts = zip(np.split(tensors["qkv.weight"], 3), np.split(tensors["qkv.bias"], 3), strict=True)
    inputs = [build_dense(kernels, weight, bias) for weight, bias in parts]
    output = build_dense(kernels, tensors["projection.weight"], tensors["projection.bias"])
    attend = partial(kernels.attend, size=layer["embed_dim"] // layer["num_heads"], is_causal=bool(layer["causal"]))
    return lambda x: output(attend(*(project(x) for project in inputs)))


def build_lstm(layer: Layer) -> Run:
    activate = layer.kernels.activate

    def step(given: Array, recalled: Array, state: Array, cell: Array) -> tuple[Array, Array]:
        entry, keep, new, show = layer.flush(given + recalled)
        cell = layer.flush(activate("Sigmoid", keep) * cell + activate("Sigmoid", entry) * activate("Tanh", new))
        return layer.flush(activate("Sigmoid", show) * activate("Tanh", cell)), cell

    return _build_recurrent_layer(layer, step)


def build_gru(layer: Layer) -> Run:
    activate = layer.kernels.activate

    def step(given: Array, recalled: Array, state: Array, cell: Array) -> tuple[Array, Array]:
        reset, keep = activate("Sigmoid", layer.flush(given[:2] + recalled[:2]))
        new = activate("Tanh", layer.flush(given[2] + reset * recalled[2]))
        return layer.flush((1 - keep) * new + keep * state), cell

    return _build_recurrent_layer(layer, step)


def _build_recurrent_layer(layer: Layer, step: Callable[[Array, Array, Array, Array], tuple[Array, Array]]) -> Run:
    """Build a recurrent layer, whose state starts at zero by default. `step` gets the gates' two projections."""
    tensors, size = layer.tensors, layer["hidden_size"]
    enter = build_dense(layer.kernels, tensors["weight_ih_l0"], tensors.get("bias_ih_l0"))
    recall = build_dense(layer.kernels, tensors["weight_hh_l0"], tensors.get("bias_hh_l0"))

    def run(x: Array, initial: Array | None = None) -> Array:
        initial = np.zeros((len(x), 1, size), np.float32) if initial is None else initial
        state, cell = initial[:, 0], initial[:, -1]
        states = []
        for given in enter(x).reshape(*x.shape[:2], -1, size).transpose(1, 2, 0, 3):
            state, cell = step(given, recall(state).reshape(len(x), -1, size).swapaxes(0, 1), state, cell)
            states.append(state)
        return np.stack([*states, cell] if layer.op == "StatefulLSTM" else states, axis=1)

    return run


def build_embedding(layer: Layer) -> Run:
    weight, kernels = layer.tensors["weight"], layer.kernels
    return lambda indices: kernels.activate("Identity", cast(Array, weight.take(indices, axis=0)))


def build_position_embedding(layer: Layer) -> Run:
    weight = layer.flush(layer.tensors["weight"])
    return lambda x: layer.flush(x + weight[: x.shape[1]])


def build_rotation(layer: Layer) -> Run:
    tables = compute_rotation_tables(layer.shape[0], size=layer["size"], base=cast(float, layer.arguments["base"]))
    return partial(layer.kernels.rotate, cosines=tables[0], sines=tables[1])


def compute_rotation_tables(length: int, *, size: int, base: float) -> tuple[Array, Array]:
    """Return the cosines and sines of rotary embeddings, each as positions × size / 2."""
    frequencies = functions.exp(np, -2 / size * np.arange(size // 2) * functions.log(np, np.array([base])))
    angles = np.arange(length)[:, None] * frequencies
    return flush(functions.cos(np, angles).astype(np.float32)), flush(functions.sin(np, angles).astype(np.float32))


# --- normalization ---


def build_batch_norm(layer: Layer) -> Run:
    return _build_affine(layer, *fold_batch_norm(layer))


def fold_batch_norm(layer: Layer) -> tuple[Array, Array]:
    """Return the scale and the shift of each channel."""
    names = ("weight", "bias", "running_mean", "running_var")
    weight, bias, mean, variance = (layer.tensors[name].astype(np.float64) for name in names)
    scale = weight / np.sqrt(variance + EPSILON)
    return scale.astype(np.float32), (bias - mean * scale).astype(np.float32)


def _build_affine(layer: Layer, scale: Array, shift: Array) -> Run:
    """Build an op that computes x · scale + shift, with one scale and shift per channel."""
    product = layer.kernels.build_product(scale[:, None, None], shift[:, None])

    def run(x: Array) -> Array:
        moved = _to_channels_last(x)
        return _to_channels_first(product(moved.reshape(1, 1, -1, len(scale), 1, 1, 1)).reshape(moved.shape))

    return run


def build_layer_norm(layer: Layer) -> Run:
    """Build LayerNorm or RMSNorm."""
    weight = flush(layer.tensors["weight"])
    normalize = partial(
        layer.kernels.normalize,
        weight=weight,
        bias=flush(_get_bias(layer.tensors.get("bias"), len(weight))),
        epsilon=cast(float, layer.arguments.get("eps", EPSILON)),
        is_centered=layer.op == "LayerNorm",
    )
    return partial(map_rows, normalize, -1)


def build_group_norm(layer: Layer) -> Run:
    affine = _build_affine(layer, layer.tensors["weight"], layer.tensors["bias"])

    def run(x: Array) -> Array:
        rows = x.reshape(len(x) * layer["num_groups"], -1)
        ones, zeros = np.ones_like(rows[0]), np.zeros_like(rows[0])
        return affine(layer.kernels.normalize(rows, ones, zeros, epsilon=EPSILON, is_centered=True).reshape(x.shape))

    return run


def build_softmax(layer: Layer) -> Run:
    return partial(map_rows, layer.kernels.softmax, layer["dim"])


def build_log_softmax(layer: Layer) -> Run:
    def compute(rows: Array) -> Array:
        largest, total = np.hsplit(layer.kernels.sum_exponentials(rows), 2)
        return layer.flush(rows - largest - functions.log(np, total.astype(np.float64)).astype(np.float32))

    return partial(map_rows, compute, layer["dim"])


# --- pooling ---


def build_max_pool(layer: Layer) -> Run:
    return _build_sliding_window_op(layer, layer.kernels.find_maxima, fill=-np.inf)


def build_average_pool(layer: Layer) -> Run:
    terms = layer["kernel_size"] ** 2

    def average(windows: Windows) -> Array:
        weight = np.full((windows.shape[3], 1, terms), 1 / terms, np.float32)
        return layer.kernels.build_product(weight, np.zeros(weight.shape[:2], np.float32))(windows)

    return _build_sliding_window_op(layer, average)


def build_adaptive_average_pool(layer: Layer) -> Run:
    count = layer["output_size"]

    def pool(x: Array, axis: int) -> Array:
        lines = np.moveaxis(x, axis, 0)
        windows = [lines[i * len(lines) // count : -(-(i + 1) * len(lines) // count)] for i in range(count)]
        return layer.flush(np.moveaxis(np.stack([_average(window) for window in windows]), 0, axis))

    return lambda x: pool(pool(x, 2), 3) if x.shape[2] > x.shape[3] else pool(pool(x, 3), 2)  # the longer axis first


def build_mean_pool(layer: Layer) -> Run:
    return lambda x: layer.flush(_average(np.moveaxis(x, layer["dim"], 0)))


def _average(x: Array) -> Array:
    """Return the mean over the first axis, using pairwise summation in a fixed order."""
    count = np.float32(len(x))
    while len(x) > 1:
        half = len(x) // 2
        x, odd = x[:half] + x[half : 2 * half], x[2 * half :]
        x[: len(odd)] += odd
    return cast(Array, x[0] / count)


# --- elementwise ops, and ops that only move values ---


def build_activation(layer: Layer) -> Run:
    return partial(map_elements, partial(layer.kernels.activate, layer.op))


def build_leaky_relu(layer: Layer) -> Run:
    slope = flush(np.array(layer.arguments["negative_slope"], np.float32))
    return lambda x: layer.flush(np.maximum(x, x * slope))


def build_combination(layer: Layer) -> Run:
    return lambda *inputs: reduce(partial(map_elements, partial(layer.kernels.combine, layer.op)), inputs)


def build_reshape(layer: Layer) -> Run:
    shape: Sequence[int] = get_shape(layer.arguments, "shape") if layer.op == "Reshape" else (-1,)
    return lambda x: x.reshape(len(x), *shape)


def build_transpose(layer: Layer) -> Run:
    return lambda x: x.swapaxes(layer["a"], layer["b"])


def build_slice(layer: Layer) -> Run:
    index = (*[slice(None)] * layer["dim"], slice(layer["start"], layer["stop"], layer["step"]))
    return lambda x: x[index].copy(order="K")  # a view would keep its whole input in memory


def build_concatenation(layer: Layer) -> Run:
    return lambda *inputs: np.concatenate(inputs, axis=layer["dim"])


def prepare_input(kernels: Kernels, values: NDArray[Any]) -> NDArray[Any]:
    """Convert a model input for the ops. Raises IndexError for a negative index, which NumPy would wrap around."""
    if values.dtype != np.int64:
        return kernels.activate("Identity", values.astype(np.float32, copy=False))
    if values.min() < 0:
        raise IndexError("an embedding index is negative")
    return values


BUILDERS: Final[Mapping[str, Callable[[Layer], Run]]] = {
    "Linear": build_linear,
    **dict.fromkeys(("Conv1d", "Conv2d"), build_convolution),
    **dict.fromkeys(("ConvTranspose1d", "ConvTranspose2d"), build_transposed_convolution),
    "MatMul": build_matrix_product,
    "Attention": build_attention,
    "SelfAttention": build_self_attention,
    "LSTM": build_lstm,
    "GRU": build_gru,
    "Embedding": build_embedding,
    "PosEmbedding": build_position_embedding,
    "Rotary": build_rotation,
    **dict.fromkeys(("BatchNorm1d", "BatchNorm2d"), build_batch_norm),
    **dict.fromkeys(("LayerNorm", "RMSNorm"), build_layer_norm),
    "GroupNorm": build_group_norm,
    "Softmax": build_softmax,
    "LogSoftmax": build_log_softmax,
    "MaxPool2d": build_max_pool,
    "AvgPool2d": build_average_pool,
    "AdaptiveAvgPool2d": build_adaptive_average_pool,
    "MeanPool": build_mean_pool,
    **dict.fromkeys(("ReLU", "Sigmoid", "Tanh", "SiLU", "GELU", "FastGELU"), build_activation),
    "LeakyReLU": build_leaky_relu,
    **dict.fromkeys(("Add", "Sub", "Mul"), build_combination),
    **dict.fromkeys(("Flatten", "Reshape"), build_reshape),
    "Transpose": build_transpose,
    "Slice": build_slice,
    "Concat": build_concatenation,
}
