"""ONNX's matrix products and normalization layers."""

from collections.abc import Collection, Sequence
from math import prod, sqrt
from string import ascii_uppercase
from typing import Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    divide,
    elementwise,
    find_value,
    linear,
    mean,
    multiply,
    to_value,
    total,
)
from zarathustra.converters.graph.builder import Array, Value, apply, require
from zarathustra.converters.graph.shaping import broadcast, squeeze_shape, take, transpose
from zarathustra.converters.onnx.ops.elementwise import align_channels
from zarathustra.converters.onnx.registry import ALL_OPS, Tensor, converts
from zarathustra.formats.ops.operations import MAX_DIMENSION
from zarathustra.scoring.float32.ops import EPSILON

MIN_EPSILON: Final = 1e-24


@converts("MatMul")
def convert_matrix_product(a: Tensor, b: Tensor, *, ops: Collection[str] = ALL_OPS) -> Value:
    if isinstance(a, Value) and not isinstance(b, Value) and b.ndim == 3 and "Conv1d" in ops:
        groups, terms, outputs = b.shape
        is_row_per_matrix = groups > 1 and a.shape[-3:] == (groups, 1, terms) and a.size == groups * terms
        if is_row_per_matrix and groups * max(terms, outputs, 2) <= MAX_DIMENSION:
            return _multiply_groups(a, b).reshape((*a.shape[:-1], outputs))
    return multiply_matrices(a, b)


def _multiply_groups(rows: Value, matrices: Array) -> Value:
    """Multiply each row by its own matrix, as an ensemble's heads do. MatMul would copy them for each sample."""
    groups, terms, outputs = matrices.shape
    width = max(outputs, 2)  # with one output, the engine would use its slower kernel for depthwise convolutions
    weight = np.broadcast_to(matrices.swapaxes(1, 2), (groups, width, terms)).reshape(-1, terms, 1)
    sizes = {"in_channels": rows.size, "out_channels": len(weight), "kernel_size": 1, "groups": groups}
    y = apply("Conv1d", rows.reshape((rows.size, 1)), tensors={"weight": weight}, bias=False, **sizes)
    return take(y.reshape((groups, width)), range(outputs))


def multiply_matrices(a: Tensor, b: Tensor) -> Value:
    if b.ndim == 1:
        y = multiply_matrices(a, b.reshape((b.size, 1)))
        return y.reshape(y.shape[:-1])
    if isinstance(a, Value) and not isinstance(b, Value) and b.ndim == 2:
        return linear(a, b.T)
    if a.ndim == 1:
        y = multiply_matrices(a.reshape((1, a.size)), b)
        return y.reshape((*y.shape[:-2], y.shape[-1]))
    like, rest = find_value(a, b), np.broadcast_shapes(a.shape[:-2], b.shape[:-2])
    stacks = (broadcast(to_value(one, like), rest + one.shape[-2:]) for one in (a, b))
    y = apply("MatMul", *(one.reshape((*(size for size in rest if size > 1), *one.shape[-2:])) for one in stacks))
    return y.reshape((*rest, a.shape[-2], b.shape[-1]))


@converts("Gemm")
def convert_gemm(
    a: Value,
    b: Tensor,
    c: Tensor | None = None,
    *,
    alpha: float = 1.0,
    beta: float = 1.0,
    trans_a: int = 0,
    trans_b: int = 0,
) -> Value:
    left, right = (transpose(one, (1, 0)) if is_swapped else one for one, is_swapped in ((a, trans_a), (b, trans_b)))
    y = affine(multiply_matrices(left, right), alpha)
    return y if c is None or beta == 0 else add(y, affine(c, beta) if isinstance(c, Value) else beta * c.astype(float))


@converts("Einsum")
def convert_einsum(*operands: Tensor, equation: str) -> Value:
    left, arrow, output = equation.replace(" ", "").partition("->")
    require(arrow and len(operands) <= 2, "the equation needs an explicit output and at most two operands")
    spare = "".join(letter for letter in ascii_uppercase if letter not in equation)
    pairs = list(zip(left.split(","), operands, strict=True))
    ranks = [operand.ndim - len(term) + 3 if "..." in term else 0 for term, operand in pairs]
    terms = [term.replace("...", spare[:rank][::-1]) for (term, _), rank in zip(pairs, ranks, strict=True)]
    output = output.replace("...", spare[: max(ranks)][::-1])
    require(all(len(set(term)) == len(term) for term in terms), "a repeated index is not supported")
    y, letters = (
        _contract_einsum_pair(operands, terms, output) if len(operands) == 2 else (find_value(*operands), terms[0])
    )
    y = total(y, [axis for axis, letter in enumerate(letters) if letter not in output])
    order = [*map(letters.index, output), *(axis for axis, letter in enumerate(letters) if letter not in output)]
    return transpose(y, order).reshape([y.shape[axis] for axis in order[: len(output)]])


def _contract_einsum_pair(operands: Sequence[Tensor], terms: Sequence[str], output: str) -> tuple[Value, str]:
    """Contract two einsum operands with a batched matrix product. Return the result and its index letters."""
    first, second = terms
    batch, inner = ([one for one in first if one in second and (one in output) == is_kept] for is_kept in (True, False))
    rows, columns = [one for one in first if one not in second], [one for one in second if one not in first]
    sizes: dict[str, int] = {}
    matrices = []
    for operand, term, (before, after) in zip(operands, terms, ((rows, inner), (inner, columns)), strict=True):
        sizes |= dict(zip(term, operand.shape, strict=True))
        shape = [*(sizes[one] for one in batch), *(prod(sizes[one] for one in group) for group in (before, after))]
        matrices.append(transpose(operand, [*map(term.index, batch + before + after)]).reshape(shape))
    y = multiply_matrices(*matrices)
    return y.reshape((*y.shape[:-2], *(sizes[one] for one in rows + columns))), "".join(batch + rows + columns)


# --- normalization ---


@converts("BatchNormalization")
def convert_batch_norm(
    x: Value, *stored: Array, epsilon: float = 1e-5, momentum: float = 0.9, training_mode: int = 0, spatial: int = 1
) -> Value:
    require(not training_mode and spatial, "the model was exported in training mode")
    weight, bias, center, variance = (align_channels(one, x) for one in stored)
    scale = weight / np.sqrt(variance + epsilon)
    return affine(x, scale, bias - center * scale)


@converts("LayerNormalization")
def convert_layer_norm(
    x: Value, weight: Tensor, bias: Tensor | None = None, *, axis: int = -1, epsilon: float = 1e-5, stash_type: int = 1
) -> list[Value]:
    axes, size = range(axis % x.ndim, x.ndim), prod(x.shape[axis:])
    center = mean(x, axes)
    deviation = add(x, affine(center, -1))
    inverse = divide(1, elementwise("Sqrt", add(mean(multiply(deviation, deviation), axes), epsilon)))
    stored = [weight, np.zeros(()) if bias is None else bias]
    if any(isinstance(one, Value) or one.ndim > len(axes) for one in stored):
        return [add(multiply(normalize(x, size, epsilon), weight), stored[1]), center, inverse]
    scale, shift = (np.broadcast_to(np.asarray(one), x.shape[axis:]).ravel() for one in stored)
    return [normalize(x, size, epsilon, weight=scale, bias=shift), center, inverse]


@converts("InstanceNormalization")
def convert_instance_norm(x: Value, weight: Array, bias: Array, *, epsilon: float = 1e-5) -> Value:
    return affine(normalize(x, prod(x.shape[2:]), epsilon), align_channels(weight, x), align_channels(bias, x))


def normalize(x: Value, size: int, epsilon: float, *, weight: Array | None = None, bias: Array | None = None) -> Value:
    """Add a layer normalization over each group of `size` consecutive elements.

    The engine's epsilon is fixed. Scaling the input by c has the effect of dividing epsilon by c².
    """
    scale = np.float32(sqrt(np.float32(EPSILON) / max(epsilon, MIN_EPSILON)))
    rows = affine(x, scale)
    rows = rows.reshape(rows.node.shape if rows.node.shape[-1] == size else squeeze_shape((x.size // size, size), 1))
    tensors = {"weight": np.ones(size) if weight is None else weight, "bias": np.zeros(size) if bias is None else bias}
    return apply("LayerNorm", rows, tensors=tensors, normalized_shape=size).reshape(x.shape)
