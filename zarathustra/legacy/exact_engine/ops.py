"""The `exact` engine's implementations of the `architecture/1` ops, for NumPy or another array namespace.

`docs/reference/ops.md` specifies the ops. Every sum and product is exact (see `exact.grids`), and everything else is a
single IEEE operation. No op modifies its inputs or lets one sample affect another.

Shapes are as specified, with the batch axis first. In memory, however, a product's features or channels come first. A
batch is then one matrix, and the per-sample maxima can be vectorized.
"""

import math
from collections.abc import Callable, Mapping
from functools import partial
from typing import cast

from zarathustra.exact import activations, functions
from zarathustra.exact.blocks import apply_in_blocks
from zarathustra.exact.grids import (
    VALUE_BITS,
    Array,
    Namespace,
    add_up,
    count_bits,
    find_anchor,
    flush_tiny_to_zero,
    round_groups,
    round_to,
    round_weights,
    sum_magnitudes,
)
from zarathustra.exact.rows import EPSILON, compute_log_softmax, compute_softmax, normalise
from zarathustra.exact.windows import cut_windows, pad
from zarathustra.formats.ops.costs import Arguments, get_integer, get_shape
from zarathustra.legacy.exact_engine.attention import attend

Run = Callable[..., Array]
Tensors = Mapping[str, Array]  # of one node, by their short names
Build = Callable[[Namespace, Arguments, Tensors], Run]


# --- products ---


def build_linear(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    return _build_product(xp, tensors["weight"], tensors.get("bias"))


def _build_product(xp: Namespace, weight: Array, bias: Array | None) -> Run:
    rounded = round_weights(xp, weight)

    def run(x: Array) -> Array:
        last = x.ndim - 1
        columns = xp.reshape(xp.permute_dims(x, (last, *range(last))), (x.shape[last], -1))
        values = _add_bias(xp, xp.matmul(rounded, round_groups(xp, columns, 0)), bias)
        return xp.permute_dims(xp.reshape(values, (-1, *x.shape[:last])), (*range(1, x.ndim), 0))

    return run


def _add_bias(xp: Namespace, sums: Array, bias: Array | None) -> Array:
    """Add a layer's bias after the exact summation of its products.

    The bias cannot be part of that sum, because it is not rounded to the same fixed-point precision as the products.
    """
    if bias is not None:
        sums += xp.reshape(bias, (-1, *[1] * (sums.ndim - 1)))
    return sums


def build_convolution(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    weight, groups = tensors["weight"], get_integer(arguments, "groups")
    kernel, dilation = weight.shape[2:], get_integer(arguments, "dilation")
    strides, padding = [get_integer(arguments, "stride")] * len(kernel), get_integer(arguments, "padding")
    rounded = round_weights(xp, xp.reshape(weight, (weight.shape[0], -1)))
    rounded = xp.reshape(rounded, (groups, weight.shape[0] // groups, -1))

    def run(x: Array) -> Array:
        values = pad(xp, _swap_axes(xp, _round_samples(xp, x)), len(kernel), padding)
        parts = list(cut_windows(values, kernel, strides, dilation))
        columns = xp.reshape(xp.stack(parts, axis=1), (groups, rounded.shape[2], -1))
        sums = xp.reshape(xp.matmul(rounded, columns), (-1, *parts[0].shape[1:]))
        return _swap_axes(xp, _add_bias(xp, sums, tensors.get("bias")))

    return run


def build_transposed_convolution(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    weight, groups = tensors["weight"], get_integer(arguments, "groups")
    kernel, dilation = weight.shape[2:], get_integer(arguments, "dilation")
    stride, padding = get_integer(arguments, "stride"), get_integer(arguments, "padding")
    extra = get_integer(arguments, "output_padding")
    outputs, places = groups * weight.shape[1], math.prod(kernel)
    # An output adds up all inputs of its group, at all places of the kernel.
    terms = xp.permute_dims(xp.reshape(weight, (groups, -1, weight.shape[1], places)), (0, 2, 1, 3))
    rounded = xp.reshape(round_weights(xp, xp.reshape(terms, (outputs, -1))), (outputs, -1, places))
    rounded = xp.reshape(xp.matrix_transpose(rounded), (groups, weight.shape[1] * places, -1))

    def run(x: Array) -> Array:
        values = _swap_axes(xp, _round_samples(xp, x))
        samples, *space = values.shape[1:]
        sums = xp.matmul(rounded, xp.reshape(values, (groups, rounded.shape[2], -1)))
        parts = xp.reshape(sums, (outputs, places, samples, *space))

        size = [(one - 1) * stride + dilation * (kernel[0] - 1) + 1 for one in space]
        total = xp.zeros((outputs, samples, *(one + extra for one in size)), dtype=xp.float64, device=x.device)
        windows = cut_windows(total[(..., *map(slice, size))], kernel, [stride] * len(kernel), dilation)
        for index, window in enumerate(windows):
            window[...] += parts[:, index]
        total = total[(..., *(slice(padding, one + extra - padding) for one in size))]
        return _swap_axes(xp, _add_bias(xp, total, tensors.get("bias")))

    return run


def _swap_axes(xp: Namespace, x: Array) -> Array:
    """Swap the batch and channel axes."""
    return xp.permute_dims(x, (1, 0, *range(2, x.ndim)))


def _round_samples(xp: Namespace, x: Array, bits: int = VALUE_BITS) -> Array:
    return round_groups(xp, x, tuple(range(1, x.ndim)), bits)


def build_matrix_product(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    return partial(_exact_matmul, xp)


def _exact_matmul(xp: Namespace, first: Array, second: Array) -> Array:
    """Exactly multiply two batches of activation matrices, splitting the available bits equally between them."""
    bits = count_bits(first.shape[-1])
    return xp.matmul(round_groups(xp, first, -1, bits // 2), round_groups(xp, second, -2, bits - bits // 2))


def build_self_attention(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    enter = _build_product(xp, tensors["qkv.weight"], tensors["qkv.bias"])
    leave = _build_product(xp, tensors["projection.weight"], tensors["projection.bias"])
    heads = get_integer(arguments, "num_heads")

    def run(x: Array) -> Array:
        entered, width = enter(x), x.shape[2]
        query, key, value = (entered[..., part : part + width] for part in range(0, 3 * width, width))
        return leave(attend(xp, query, key, value, heads=heads, is_causal=bool(arguments["causal"])))

    return run


def build_attention(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    size, is_causal = get_integer(arguments, "size"), bool(arguments["causal"])
    return lambda query, key, value: attend(xp, query, key, value, heads=query.shape[2] // size, is_causal=is_causal)


# --- sequences ---


def build_lstm(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    size = get_integer(arguments, "hidden_size")

    def step(given: Array, recalled: Array, state: Array, cell: Array) -> tuple[Array, Array]:
        gates = given + recalled
        entered, kept = xp.reshape(activations.sigmoid(xp, gates[: 2 * size]), (2, size, -1))
        new = activations.tanh(xp, gates[2 * size : 3 * size])
        cell = flush_tiny_to_zero(kept * cell + entered * new)
        return activations.sigmoid(xp, gates[3 * size :]) * activations.tanh(xp, cell), cell

    return _build_recurrent_layer(xp, tensors, step)


def build_gru(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    size = get_integer(arguments, "hidden_size")

    def step(given: Array, recalled: Array, state: Array, cell: Array) -> tuple[Array, Array]:
        reset, kept = xp.reshape(activations.sigmoid(xp, given[: 2 * size] + recalled[: 2 * size]), (2, size, -1))
        new = activations.tanh(xp, given[2 * size :] + reset * recalled[2 * size :])
        return flush_tiny_to_zero((1 - kept) * new + kept * state), cell

    return _build_recurrent_layer(xp, tensors, step)


def _build_recurrent_layer(
    xp: Namespace, tensors: Tensors, step: Callable[[Array, Array, Array, Array], tuple[Array, Array]]
) -> Run:
    """Build a recurrent layer with a zero initial state. It outputs each position's hidden state (within ±1)."""
    enter = _build_product(xp, tensors["weight_ih_l0"], tensors.get("bias_ih_l0"))
    recall = round_weights(xp, tensors["weight_hh_l0"])

    def run(x: Array) -> Array:
        given = xp.permute_dims(enter(_swap_axes(xp, x)), (0, 2, 1))  # positions × gates × samples
        state = cell = xp.zeros((recall.shape[1], x.shape[0]), dtype=xp.float64, device=x.device)
        states = []
        for position in range(x.shape[1]):
            sums = xp.matmul(recall, round_to(state, find_anchor(VALUE_BITS)))
            state, cell = step(given[position], _add_bias(xp, sums, tensors.get("bias_hh_l0")), state, cell)
            states.append(state)
        return xp.permute_dims(xp.stack(states, axis=2), (1, 2, 0))

    return run


def build_embedding(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    weight = tensors["weight"]

    def run(x: Array) -> Array:
        columns = xp.reshape(weight[xp.reshape(x, (-1,))].T, (weight.shape[1], *x.shape))
        return xp.permute_dims(_to_float64(xp, columns), (1, 2, 0))

    return run


def build_position_embedding(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    weight = _to_float64(xp, tensors["weight"])
    return lambda x: x + weight[: x.shape[1]]


def build_rotation(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    size, base = get_integer(arguments, "size"), cast(float, arguments["base"])

    turns: dict[int, tuple[Array, Array]] = {}  # by the length of a sequence, which is the same for all samples

    def run(x: Array) -> Array:
        samples, length, width = x.shape
        if length not in turns:
            turns[length] = compute_rotary_tables(xp, length, size, base, x)
        cosines, sines = turns[length]
        heads = xp.reshape(xp.permute_dims(x, (2, 0, 1)), (-1, 2, size // 2, samples, length))
        first, second = heads[:, 0], heads[:, 1]
        turned = xp.stack([first * cosines - second * sines, second * cosines + first * sines], axis=1)
        return flush_tiny_to_zero(xp.permute_dims(xp.reshape(turned, (width, samples, length)), (1, 2, 0)))

    return run


def compute_rotary_tables(xp: Namespace, length: int, size: int, base: float, like: Array) -> tuple[Array, Array]:
    """Return the cosine and sine tables for rotary embeddings, each as pairs × 1 × length."""
    pairs = xp.arange(size // 2, dtype=xp.float64, device=like.device)
    logarithm = functions.log(xp, xp.full((1,), base, dtype=xp.float64, device=like.device))
    frequencies = functions.exp(xp, -2 / size * pairs * logarithm)
    angles = xp.arange(length, dtype=xp.float64, device=like.device) * frequencies[:, None, None]
    return functions.cos(xp, angles), functions.sin(xp, angles)


# --- normalisation ---


def build_batch_norm(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    names = ("weight", "bias", "running_mean", "running_var")
    weight, bias, mean, variance = (_to_float64(xp, tensors[name]) for name in names)
    scale = weight / functions.sqrt(xp, variance + EPSILON)
    return lambda x: flush_tiny_to_zero(_scale_shift(xp, scale, bias - mean * scale, 1, x))


def build_layer_norm(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    weight, bias = (_to_float64(xp, tensors[name]) for name in ("weight", "bias"))
    return lambda x: _scale_shift(xp, weight, bias, -1, normalise(xp, x, -1))


def build_rms_norm(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    weight, epsilon = _to_float64(xp, tensors["weight"]), cast(float, arguments["eps"])

    def run(x: Array) -> Array:
        mean_square = sum_magnitudes(xp, x * x, -1) * (1 / x.shape[-1])
        return x * (1 / functions.sqrt(xp, mean_square + epsilon)) * weight

    return run


def build_group_norm(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    groups = get_integer(arguments, "num_groups")
    weight, bias = (_to_float64(xp, tensors[name]) for name in ("weight", "bias"))

    def run(x: Array) -> Array:
        parts = xp.reshape(x, (x.shape[0], groups, -1, *x.shape[2:]))
        return _scale_shift(xp, weight, bias, 1, xp.reshape(normalise(xp, parts, tuple(range(2, parts.ndim))), x.shape))

    return run


def _scale_shift(xp: Namespace, scale: Array, shift: Array, axis: int, x: Array) -> Array:
    """Return x · scale + shift, with `scale` and `shift` broadcast along `axis`."""
    shape = [1] * x.ndim
    shape[axis] = -1
    values = x * xp.reshape(scale, shape)
    values += xp.reshape(shift, shape)
    return values


# --- pools ---


def build_max_pool(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    padding = get_integer(arguments, "padding")
    return lambda x: _pool(xp.maximum, pad(xp, x, 2, padding, -math.inf), arguments)


def build_average_pool(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    padding, terms = get_integer(arguments, "padding"), get_integer(arguments, "kernel_size") ** 2

    def run(x: Array) -> Array:
        rounded = _round_samples(xp, x, count_bits(terms))
        return _pool(xp.add, pad(xp, rounded, 2, padding), arguments) * (1 / terms)

    return run


def _pool(combine: Callable[[Array, Array], Array], x: Array, arguments: Arguments) -> Array:
    """Reduce each pooling window with `combine`, first along its rows and then along its columns."""
    size, stride = get_integer(arguments, "kernel_size"), get_integer(arguments, "stride")
    for kernel, strides in (((1, size), (1, stride)), ((size, 1), (stride, 1))):
        x, *others = cut_windows(x, kernel, strides)
        for other in others:
            x = combine(x, other)
    return x


def build_adaptive_average_pool(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    count = get_integer(arguments, "output_size")

    def run(x: Array) -> Array:
        high, wide = (_build_window_mask(xp, size, count, x) for size in x.shape[-2:])
        rounded = _round_samples(xp, x, count_bits(x.shape[-2] * x.shape[-1]))
        sums = xp.matmul(xp.matmul(high, rounded), wide.T)
        return sums / (xp.sum(high, axis=1, keepdims=True) * xp.sum(wide, axis=1))

    return run


def _build_window_mask(xp: Namespace, size: int, count: int, x: Array) -> Array:
    """Return the 0/1 membership matrix (windows × size) for adaptive pooling."""
    windows = xp.arange(count, device=x.device)[:, None]
    places = xp.arange(size, device=x.device)
    return _to_float64(xp, (windows * size // count <= places) & (places < -(-(windows + 1) * size // count)))


def build_mean_pool(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    dimension = get_integer(arguments, "dim")
    return lambda x: xp.squeeze(add_up(xp, x, dimension), axis=dimension) * (1 / x.shape[dimension])


# --- functions ---


def build_softmax(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    return partial(compute_softmax, xp, axis=get_integer(arguments, "dim"))


def build_log_softmax(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    return partial(compute_log_softmax, xp, axis=get_integer(arguments, "dim"))


def build_leaky_relu(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    slope = cast(float, arguments["negative_slope"])
    return lambda x: xp.maximum(x, flush_tiny_to_zero(x * slope))


def _build_function(function: Callable[[Namespace, Array], Array]) -> Build:
    return lambda xp, arguments, tensors: partial(apply_in_blocks, xp, function)


# --- ops that move or combine values ---


def build_reshape(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    shape = get_shape(arguments, "shape")
    return lambda x: xp.reshape(x, (x.shape[0], *shape))


def build_transpose(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    first, second = get_integer(arguments, "a"), get_integer(arguments, "b")

    def run(x: Array) -> Array:
        order = list(range(x.ndim))
        order[first], order[second] = second, first
        return xp.permute_dims(x, tuple(order))

    return run


def build_slice(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    part = slice(*(get_integer(arguments, name) for name in ("start", "stop", "step")))
    index = (*[slice(None)] * get_integer(arguments, "dim"), part)
    return lambda x: x[index]


def build_concatenation(xp: Namespace, arguments: Arguments, tensors: Tensors) -> Run:
    dimension = get_integer(arguments, "dim")
    return lambda *inputs: xp.concat(inputs, axis=dimension)


def _build_combination(combine: Callable[[Array, Array], Array]) -> Build:
    def run(first: Array, *others: Array) -> Array:
        for other in others:
            first = combine(first, other)
        return first

    return lambda xp, arguments, tensors: run


def _to_float64(xp: Namespace, values: Array) -> Array:
    return xp.astype(values, xp.float64)


BUILDERS: Mapping[str, Build] = {
    "Linear": build_linear,
    "Conv1d": build_convolution,
    "Conv2d": build_convolution,
    "MaxPool2d": build_max_pool,
    "AvgPool2d": build_average_pool,
    "AdaptiveAvgPool2d": build_adaptive_average_pool,
    "BatchNorm1d": build_batch_norm,
    "BatchNorm2d": build_batch_norm,
    "LayerNorm": build_layer_norm,
    "Embedding": build_embedding,
    "PosEmbedding": build_position_embedding,
    "SelfAttention": build_self_attention,
    "ReLU": lambda xp, arguments, tensors: lambda x: xp.clip(x, 0.0, None),
    "GELU": _build_function(activations.gelu),
    "SiLU": _build_function(activations.silu),
    "Tanh": _build_function(activations.tanh),
    "Sigmoid": _build_function(activations.sigmoid),
    "LeakyReLU": build_leaky_relu,
    "Softmax": build_softmax,
    "LogSoftmax": build_log_softmax,
    "Flatten": lambda xp, arguments, tensors: lambda x: xp.reshape(x, (x.shape[0], -1)),
    "Reshape": build_reshape,
    "Transpose": build_transpose,
    "MeanPool": build_mean_pool,
    "Add": _build_combination(lambda first, second: first + second),
    "Mul": _build_combination(lambda first, second: flush_tiny_to_zero(first * second)),
    "Concat": build_concatenation,
    "LSTM": build_lstm,
    "GRU": build_gru,
    "ConvTranspose1d": build_transposed_convolution,
    "ConvTranspose2d": build_transposed_convolution,
    "GroupNorm": build_group_norm,
    "Sub": _build_combination(lambda first, second: first - second),
    "MatMul": build_matrix_product,
    "Slice": build_slice,
    "Attention": build_attention,
    "RMSNorm": build_rms_norm,
    "Rotary": build_rotation,
    "FastGELU": _build_function(activations.fast_gelu),
}
