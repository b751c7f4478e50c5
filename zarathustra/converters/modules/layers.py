"""Converters for torch's matrix products, convolutions, pools, normalizations, attention and recurrent layers."""

from collections.abc import Sequence
from functools import partial
from math import prod, sqrt
from typing import Any, Final

import numpy as np
from onnx import helper

from zarathustra.converters.graph.arithmetic import add, affine, linear
from zarathustra.converters.graph.builder import Array, Value, apply
from zarathustra.converters.graph.shaping import concatenate, move_axis, take
from zarathustra.converters.modules.elements import Operand, apply_stored
from zarathustra.converters.modules.ops import Table
from zarathustra.converters.onnx.ops import windows
from zarathustra.converters.onnx.ops.layers import (
    convert_layer_norm,
    convert_matrix_product,
    multiply_matrices,
    normalize,
)
from zarathustra.converters.onnx.ops.recurrence import SATURATED
from zarathustra.converters.onnx.registry import Call, Vocabulary
from zarathustra.formats.ops.operations import MAX_DIMENSION
from zarathustra.scoring.float32.ops import EPSILON

MAX_SEQUENCES: Final = 16  # in a sample, if the module folds an axis into the batch; each needs nodes of its own
RECURRENT_TENSORS: Final = ("weight_ih_l0", "weight_hh_l0", "bias_ih_l0", "bias_hh_l0")

LAYERS: Final = Table()
converts = LAYERS.register


def _are_stored(*operands: Operand | None) -> bool:
    return all(one is None or one.is_stored for one in operands)


def _get_stored(operand: Operand | None) -> Array | None:
    return None if operand is None else operand.stored.ravel()


def _swap(x: Operand, first: int = -2, second: int = -1) -> Operand:
    return x.with_ids(x.ids.swapaxes(first, second))


@converts("mm", "bmm")
def convert_product(a: Operand, b: Operand) -> Value:
    if a.shape[-1] > MAX_DIMENSION:
        halves = np.array_split(range(a.shape[-1]), 2)
        return add(*(convert_product(a[..., half], b[..., half, :]) for half in halves))
    is_used = a.ids.reshape(-1, a.shape[-1]).any(axis=0)
    if is_used.any() and not is_used.all():  # skips the zeros of a truncated spectrum
        a, b = a[..., is_used], b[..., is_used, :]
    if a.is_stored and (not b.is_stored or a.ids.size > b.ids.size):  # a node can store only the right factor
        return move_axis(_multiply(_swap(b), _swap(a)), -1, -2)
    return _multiply(a, b)


def _multiply(a: Operand, b: Operand) -> Value:
    if b.is_stored and (len(b.shape) == 2 or prod(b.compact.shape[:-2]) == 1):
        return linear(a.value, b.stored.reshape(-1, *b.shape[-2:])[0].T)
    if b.is_stored and a.shape[1] == 1 and b.shape[0] * max(*b.shape[1:], 2) <= MAX_DIMENSION:
        return convert_matrix_product(a.value, b.stored)  # a matrix for each row, as for each Fourier mode
    return multiply_matrices(a.value, b.value)


@converts("addmm")
def convert_linear(bias: Operand, x: Operand, weight: Operand, *, beta: float = 1, alpha: float = 1) -> Value | None:
    is_layer = _are_stored(weight, bias) and len(bias.shape) == alpha == beta == 1 and x.shape[1] <= MAX_DIMENSION
    return linear(x.value, weight.stored.T, bias.stored) if is_layer else None


@converts("convolution")
def convert_convolution(x: Operand, weight: Operand, bias: Operand | None, *settings: Any) -> Value | None:
    stride, padding, dilation, is_transposed, extra, groups = settings
    rank = len(x.shape) - 2
    if rank > 2 or x.shape[0] > 1 or not _are_stored(weight, bias):
        return None
    options = _describe_window(rank, stride, padding, dilation) | {"group": groups}
    if not is_transposed:
        return windows.convert_convolution(x.value, weight.stored, _get_stored(bias), **options)
    y = windows.convert_transposed_convolution(x.value, weight.stored, output_padding=per_axis(extra, rank), **options)
    return y if bias is None else apply_stored(y, "shift", bias.stored.reshape(-1, *[1] * rank))


def per_axis(sizes: Sequence[int], rank: int) -> list[int]:
    """Return a size for each axis. Torch allows one for all."""
    return list(sizes) * (rank // len(sizes))


def _describe_window(rank: int, *settings: Sequence[int]) -> dict[str, Any]:
    strides, padding, dilations = (per_axis(one, rank) for one in settings)
    return {"strides": strides, "pads": 2 * padding, "dilations": dilations}


def _pool(op: str, rank: int, x: Operand, kernel: Sequence[int], *window: Sequence[int], **options: Any) -> Value:
    image = x.value.reshape((1, prod(x.shape[:-rank]), *x.shape[-rank:]))
    call = Call(helper.make_node(op, [], []), {}, Vocabulary())
    options |= _describe_window(rank, *window)
    return windows.convert_pool(image, call=call, kernel_shape=per_axis(kernel, rank), **options)


def _convert_max_pool(
    rank: int,
    x: Operand,
    kernel: Sequence[int],
    stride: Sequence[int] = (),
    padding: Sequence[int] = (0,),
    dilation: Sequence[int] = (1,),
    ceil_mode: bool = False,
) -> Value:
    return _pool("MaxPool", rank, x, kernel, stride or kernel, padding, dilation, ceil_mode=ceil_mode)


def _convert_average_pool(
    rank: int,
    x: Operand,
    kernel: Sequence[int],
    stride: Sequence[int] = (),
    padding: Sequence[int] = (0,),
    ceil_mode: bool = False,
    count_include_pad: bool = True,
    divisor: int | None = None,
) -> Value | None:
    options = {"ceil_mode": ceil_mode, "count_include_pad": count_include_pad}
    return None if divisor else _pool("AveragePool", rank, x, kernel, stride or kernel, padding, [1], **options)


LAYERS.update({f"max_pool{rank}d_with_indices": partial(_convert_max_pool, rank) for rank in (2, 3)})
LAYERS.update({f"avg_pool{rank}d": partial(_convert_average_pool, rank) for rank in (2, 3)})


@converts("native_batch_norm")
def convert_batch_norm(x: Operand, *given: Any) -> Value | None:
    *stored, is_training, _, eps = given
    if (
        is_training
        or np.float32(eps) != EPSILON
        or x.shape[0] > 1
        or len(x.shape) > 4
        or None in stored
        or not _are_stored(*stored)
    ):
        return None
    tensors = dict(zip(("weight", "bias", "running_mean", "running_var"), map(_get_stored, stored), strict=True))
    op = "BatchNorm2d" if len(x.shape) == 4 else "BatchNorm1d"
    return apply(op, x[0].value, tensors=tensors, num_features=x.shape[1])


@converts("native_layer_norm")
def convert_native_layer_norm(
    x: Operand, shape: Sequence[int], weight: Operand | None, bias: Operand | None, eps: float
) -> list[Value] | None:
    if not _are_stored(weight, bias) or prod(shape) > MAX_DIMENSION:
        return None
    _, *statistics = convert_layer_norm(x.value, np.ones(()), axis=-len(shape), epsilon=eps)  # for its gradient
    return [normalize(x.value, prod(shape), eps, weight=_get_stored(weight), bias=_get_stored(bias)), *statistics]


@converts("native_group_norm")
def convert_group_norm(x: Operand, weight: Operand | None, bias: Operand | None, *settings: Any) -> Value | None:
    images, channels, _, groups, eps = settings
    if images > 1 or not eps or weight is None or bias is None or not _are_stored(weight, bias):
        return None
    scaled = affine(x[0].value, sqrt(EPSILON / eps))  # which has the effect of another epsilon
    tensors = {"weight": weight.stored, "bias": bias.stored}
    return apply("GroupNorm", scaled, tensors=tensors, num_groups=groups, num_channels=channels)


@converts("_scaled_dot_product_flash_attention_for_cpu")
def convert_attention(
    query: Operand,
    key: Operand,
    value: Operand,
    _: float = 0,
    is_causal: bool = False,
    *,
    attn_mask: Operand | None = None,
    scale: float | None = None,
) -> Operand | None:
    length, size = query.shape[2:]
    if attn_mask is not None or (is_causal and key.shape[2] != length):
        return None
    q, k, v = (one.with_ids(np.moveaxis(one.ids, 2, 0).reshape(one.shape[2], -1)).value for one in (query, key, value))
    y = apply("Attention", affine(q, 1 if scale is None else scale * sqrt(size)), k, v, size=size, causal=is_causal)
    return _swap(query.elements.add_value(y.reshape((length, y.size // length // size, size))), 0, 1)


@converts("lstm", "gru", "rnn_tanh")
def convert_recurrence(
    x: Operand, start: Operand | Sequence[Operand], weights: Sequence[Operand], *settings: Any
) -> list[Value] | None:
    """Convert a whole RNN, GRU or LSTM. Return its output, its last hidden states, and an LSTM's last cells."""
    has_bias, layers, _, _, is_bidirectional, is_batch_first = settings
    directions = 2 if is_bidirectional else 1
    tensors_per_cell = 4 if has_bias else 2
    has_projections = len(weights) != tensors_per_cell * layers * directions
    sequences = x if is_batch_first else _swap(x, 0, 1)
    if has_projections or not _are_stored(*weights) or sequences.shape[0] > MAX_SEQUENCES:
        return None
    cells = [weights[first : first + tensors_per_cell] for first in range(0, len(weights), tensors_per_cell)]
    # The axes of the states are the kind (hidden, or an LSTM's memory), the cell, the sequence and the feature.
    states = x.with_ids(np.stack([state.ids for state in ([start] if isinstance(start, Operand) else start)]))
    runs = [
        _run_layers(sequences[row].value, states[:, :, row], cells, directions) for row in range(sequences.shape[0])
    ]
    output = concatenate([hidden for hidden, _ in runs], 0 if is_batch_first else 1)
    final = concatenate([last for _, last in runs], 2)
    return [output, *(take(final, kind, 0) for kind in range(final.shape[0]))]


def _run_layers(x: Value, states: Operand, cells: Sequence[Sequence[Operand]], directions: int) -> tuple[Value, Value]:
    """Run one sequence through a cell for each layer and direction. Return the output, and all last states."""
    last_states = []
    for first in range(0, len(cells), directions):
        results = [
            _run_direction(x, states[:, cell], cells[cell], is_reversed=cell > first)
            for cell in range(first, first + directions)
        ]
        x = concatenate([hidden for hidden, _ in results])
        last_states += [last for _, last in results]
    return x, concatenate(last_states, 1)


def _run_direction(x: Value, start: Operand, weights: Sequence[Operand], *, is_reversed: bool) -> tuple[Value, Value]:
    """Return the hidden states of all steps, and the last state as (hidden state and cell, 1, size)."""
    (kinds, size), steps = start.shape, range(x.shape[0])[:: -1 if is_reversed else 1]
    tensors = {name: one.stored for name, one in zip(RECURRENT_TENSORS, weights, strict=False)}
    if weights[0].shape[0] == size:  # a plain RNN is a GRU whose reset gate is always 1 and whose update gate is 0
        x = linear(x, tensors["weight_ih_l0"], tensors.get("bias_ih_l0"))
        recurrent = {"weight_hh_l0": tensors["weight_hh_l0"], "bias_hh_l0": tensors.get("bias_hh_l0", np.zeros(size))}
        tensors = {name: np.concatenate([np.zeros_like(one)] * 2 + [one]) for name, one in recurrent.items()}
        tensors["weight_ih_l0"] = np.eye(3 * size, size, -2 * size)
        tensors["bias_ih_l0"] = np.repeat([SATURATED, -SATURATED, 0], size)
    sources = take(x, steps, 0), *([start.value] if start.ids.any() else [])
    op = "StatefulLSTM" if kinds == 2 else "StatefulGRU"
    y = apply(op, *sources, tensors=tensors, input_size=x.shape[1], hidden_size=size, bias=len(tensors) == 4)
    return take(y, steps, 0), take(y, range(-kinds, 0), 0).reshape((kinds, 1, size))
