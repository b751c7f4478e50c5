"""Converts torch's element-wise arithmetic and concatenation to architecture nodes.

Each converter takes the draft, the call's result on the example, and the call's arguments. It returns the output's id.
"""

from collections.abc import Callable, Mapping, Sequence
from math import isqrt, prod
from typing import Any

import torch
from torch import Tensor

from zarathustra.formats.ops.costs import MAX_GROWTH
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.legacy.torch_converter.draft import Draft, Value, find_values
from zarathustra.legacy.torch_converter.heads import add_rotation
from zarathustra.legacy.torch_converter.shapes import add_slices

MAX_PARTS = OPERATIONS["Concat"].max_inputs


def add_affine(draft: Draft, value: Value, factor: float, shift: float) -> str:
    """Append x · factor + shift, implemented as a 1 × 1 linear layer that is applied to every element."""
    column = (*value.shape, 1)
    arguments = {"in_features": 1, "out_features": 1}
    tensors = {"weight": torch.tensor([[factor]]), "bias": torch.tensor([shift])}
    result = draft.add("Linear", [draft.reshape(value.id, value.shape, column)], arguments, tensors)
    identifier = draft.reshape(result, column, value.shape)
    if (factor, shift) == (-1, 0):
        draft.negated[identifier] = value
    return identifier


def _add(draft: Draft, result: Tensor, first: Any, second: Any, *, alpha: float = 1) -> str:
    if isinstance(first, Value) and isinstance(second, Value):
        rotation = _convert_rotary_pattern(draft, result, first, second) or _convert_rotary_pattern(
            draft, result, second, first
        )
        return rotation if rotation and alpha == 1 else _add_binary_op(draft, "Add", result, first, second, alpha)
    if alpha != 1 and isinstance(second, Value):
        draft.refuse("add", "alpha must be 1")
    value, constant = (first, second * alpha) if isinstance(first, Value) else (second, first)
    if not isinstance(constant, Tensor) or constant.numel() == 1:
        return add_affine(draft, value, 1.0, float(constant))
    return _add_constant_tensor(draft, _broadcast(draft, value, result), _get_sample(draft, constant.expand_as(result)))


def _convert_rotary_pattern(draft: Draft, result: Tensor, first: Value, second: Value) -> str | None:
    """Detect and convert a rotary embedding: x · cos + cat(−b, a) · sin, where a and b are the halves of x.

    Returns None for any other sum. The pattern is matched by where the elements come from, because their values may all
    be zero.
    """
    if first.id not in draft.scaled or second.id not in draft.scaled:
        return None
    (value, cosines), (swapped, sines) = draft.scaled[first.id], draft.scaled[second.id]
    halves = [one.origin for one in draft.swapped.get(swapped.id, ())]
    if not halves or any(one.node != value.origin.node for one in halves):
        return None
    if not all(map(torch.equal, (one.places for one in halves), value.origin.places.chunk(2, -1))):
        return None
    return add_rotation(draft, result, value, cosines, sines)


def _subtract(draft: Draft, result: Tensor, first: Any, second: Any, *, alpha: float = 1) -> str:
    if isinstance(first, Value) and isinstance(second, Value):
        return _add_binary_op(draft, "Sub", result, first, second, alpha)
    if isinstance(first, Value):
        return _add(draft, result, first, -second, alpha=alpha)
    if isinstance(first, Tensor) and first.numel() > 1:
        draft.refuse("sub", "an input-dependent tensor can be subtracted only from a scalar")
    return add_affine(draft, second, -float(alpha), float(first))


def _subtract_from(draft: Draft, result: Tensor, value: Any, first: Any) -> str:
    return _subtract(draft, result, first, value)


def _negate(draft: Draft, result: Tensor, value: Value) -> str:
    return add_affine(draft, value, -1.0, 0.0)


def _multiply(draft: Draft, result: Tensor, first: Any, second: Any) -> str:
    if isinstance(first, Value) and isinstance(second, Value):
        return _add_binary_op(draft, "Mul", result, first, second)
    value, constant = (first, second) if isinstance(first, Value) else (second, first)
    if not isinstance(constant, Tensor) or constant.numel() == 1:
        return add_affine(draft, value, float(constant), 0.0)
    stored = _create_constant_tensor(draft, value, constant.expand_as(result))
    product = draft.add("Mul", [_broadcast(draft, value, result), stored], {}, {})
    draft.scaled[product] = value, constant
    return product


def _divide(draft: Draft, result: Tensor, first: Any, second: Any) -> str:
    if isinstance(second, Value):
        draft.refuse("div", "the divisor must not depend on an input")
    return _multiply(draft, result, first, 1 / second)


def _add_binary_op(draft: Draft, op: str, result: Tensor, first: Value, second: Value, alpha: float = 1) -> str:
    if alpha != 1:
        draft.refuse(op, "alpha is not supported")
    return draft.add(op, [_broadcast(draft, one, result) for one in (first, second)], {}, {})


def _broadcast(draft: Draft, value: Value, result: Tensor) -> str:
    """Add nodes that broadcast a traced tensor to the shape of `result`, and return the output's id.

    The only supported broadcast is from per-channel values to square images.
    """
    source, size = value.id, 1
    if value.example.shape == result.shape:
        return source
    if result.dim() != 4 or value.shape != (result.shape[1], 1, 1) or result.shape[2] != result.shape[3]:
        draft.refuse("a combination", "the operands must have the same shape")
    while size < result.shape[2]:  # pooling one element to a larger size copies it
        size = min(result.shape[2], size * isqrt(MAX_GROWTH))
        source = draft.add("AdaptiveAvgPool2d", [source], {"output_size": size}, {})
    return source


def _concatenate(draft: Draft, result: Tensor, values: Sequence[Any], dim: int = 0) -> str:
    dimension = dim % result.dim()
    if dimension == 0:
        draft.refuse("cat", "the first dimension is the batch")
    like = find_values(values)[0]
    values = [one for one in values if (one.example if isinstance(one, Value) else one).numel()]
    parts = [one.id if isinstance(one, Value) else _create_constant_tensor(draft, like, one) for one in values]
    negated = draft.negated.get(parts[0]) if len(parts) == 2 and dimension == result.dim() - 1 else None
    while len(parts) > 1:
        parts = [draft.add("Concat", parts[:MAX_PARTS], {"dim": dimension}, {}), *parts[MAX_PARTS:]]
    if negated and isinstance(values[1], Value):
        draft.swapped[parts[0]] = values[1], negated
    return parts[0]


def _add_constant_tensor(draft: Draft, source: str, stored: Tensor) -> str:
    """Add a constant tensor to each sample, using a PosEmbedding node."""
    length, size = prod(stored.shape[:-1]), stored.shape[-1]
    sequence = draft.reshape(source, stored.shape, (length, size))
    total = draft.add("PosEmbedding", [sequence], {"length": length, "dim": size}, {"weight": stored.reshape(-1, size)})
    return draft.reshape(total, (length, size), stored.shape)


def _create_constant_tensor(draft: Draft, value: Value, constant: Tensor) -> str:
    """Append nodes that produce a constant tensor, as (x − x) + constant for a slice x of `value`."""
    stored = _get_sample(draft, constant)
    part = value.example[(slice(None), *(slice(size) for size in stored.shape))]
    if part.shape[1:] != stored.shape:
        draft.refuse("a stored tensor", "it must not be larger than the other operand")
    source = add_slices(draft, part, value, (slice(None), *(slice(size) for size in stored.shape)))
    return _add_constant_tensor(draft, draft.add("Sub", [source, source], {}, {}), stored)


def _get_sample(draft: Draft, constant: Tensor) -> Tensor:
    """Return one sample of a constant batch. Raises Invalid if its samples differ."""
    if not torch.equal(constant, constant[:1].expand_as(constant)):
        draft.refuse("a stored tensor", "it must be the same for all samples of a batch")
    return constant[0]


COMBINING: Mapping[str, Callable[..., str]] = {  # several arguments may depend on an input
    **dict.fromkeys(("add", "add_"), _add),
    **dict.fromkeys(("sub", "sub_"), _subtract),
    "__rsub__": _subtract_from,
    **dict.fromkeys(("mul", "mul_"), _multiply),
    **dict.fromkeys(("div", "div_"), _divide),
    "cat": _concatenate,
    "neg": _negate,
}
