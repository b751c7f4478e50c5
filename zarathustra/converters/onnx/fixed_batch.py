"""Adapts a graph that was exported with a fixed batch size above 1 to a batch of one sample.

Such a graph has its batch size in constants, where it looks like any other size. These rules are therefore guesses,
and rely on the self-check, which runs the original with whole batches.
"""

from collections.abc import Sequence
from itertools import accumulate
from math import prod
from operator import mul
from typing import Final

import numpy as np

from zarathustra.converters.graph.arithmetic import find_value
from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.onnx.registry import Tensor

# Ops whose constant inputs may have one row for each sample, such as position ids or a class token.
BATCHED_OPS: Final = frozenset(
    {"Add", "Sub", "Mul", "Div", "Min", "Max", "Sum", "And", "Or", "Where", "Concat", "MatMul", "GatherElements"}
    | {"Equal", "Less", "LessOrEqual", "Greater", "GreaterOrEqual", "ScatterElements", "Attention"}
)


def shrink_batch(op: str, inputs: Sequence[Tensor | None], batch_size: int) -> Sequence[Tensor | None]:
    """Return a node's inputs, with the batch size in its constants replaced by 1."""
    x, *others = inputs
    if batch_size == 1:
        return inputs
    if op in BATCHED_OPS:
        like = find_value(*inputs)
        return [_shrink_rows(given, like, batch_size) if isinstance(given, np.ndarray) else given for given in inputs]
    if op == "ScatterND" and x is not None and isinstance(others[0], np.ndarray) and others[1] is not None:
        return _shrink_assignment(x, others[0], others[1], batch_size)
    if not isinstance(x, Value) or not others or not isinstance(constant := others[0], np.ndarray):
        return inputs
    if op == "Reshape":
        return [x, _shrink_shape(constant, x, batch_size)]
    if op == "Expand" and constant[0] == batch_size * x.shape[0]:
        return [x, np.array([x.shape[0], *constant[1:]])]
    has_rows = constant.ndim > 1 and len(constant) == batch_size
    if has_rows and ((op == "GatherND" and x.shape[0] == 1) or (op == "Gather" and constant.max() >= x.size)):
        return [x, constant[:1]]  # the other rows point into other samples
    return inputs


def _shrink_rows(constant: Array, like: Value, batch_size: int) -> Array:
    """Return the first sample's part of a constant that has as many rows for each sample as `like` has."""
    is_batch = constant.ndim >= like.ndim > 0 and len(constant) == batch_size * like.shape[0]
    return take_first_sample(constant, batch_size) if is_batch else constant


def _shrink_assignment(data: Tensor, indices: Array, updates: Tensor, batch_size: int) -> list[Tensor]:
    """Adapt the ScatterND of `outputs[:, step] = y` or `outputs[step] = y`, by which a decoder collects its outputs."""
    is_counting = len(indices) == batch_size and (np.arange(batch_size) == indices[..., 0].T).all()
    if is_counting and (updates.shape[0] == 1 or (isinstance(data, Value) and data.shape[0] == 1)):
        return [one if isinstance(one, Value) else one[:1] for one in (data, indices, updates)]
    if not isinstance(data, Value):
        shape = (*data.shape[: indices.shape[-1]], *updates.shape[indices.ndim - 1 :])
        data = data[tuple(map(slice, shape))]
    return [data, indices, updates]


def take_first_sample(constant: Array, batch_size: int) -> Array:
    """Return the first sample's rows if all samples have the same ones, or if they count up as `arange(batch)` does."""
    if len(constant) % batch_size:
        return constant
    samples = constant.reshape(batch_size, -1, *constant.shape[1:])
    is_counting = constant.dtype.kind == "i" and not constant[0].any() and not np.diff(samples, 2, axis=0).any()
    return samples[0] if is_counting or (samples == samples[:1]).all() else constant


def _shrink_shape(shape: Array, x: Value, batch_size: int) -> Array:
    """Adapt the target shape of an ONNX Reshape from a fixed batch size to a batch of one sample.

    The axis that most likely contains the batch is divided by `batch_size`. The shape is returned unchanged if its
    element count is not that of a whole batch.
    """
    given = [size or x.shape[axis] for axis, size in enumerate(shape.tolist())]
    sizes = [batch_size * x.size // -prod(given) if size == -1 else size for size in given]
    axes = [axis for axis, size in enumerate(sizes) if size % batch_size == 0]
    if prod(sizes) != batch_size * x.size or not axes:
        return shape
    candidates = {axis: [*sizes[:axis], sizes[axis] // batch_size, *sizes[axis + 1 :]] for axis in axes}
    boundaries = set(accumulate(x.shape, mul))

    def score_candidate(axis: int) -> tuple[int, bool, bool]:
        """Rate how plausible a candidate shape is as a reshape of the input, which only splits or merges axes."""
        return len(boundaries & set(accumulate(candidates[axis], mul))), given[axis] == batch_size, given[axis] == -1

    return np.array(candidates[max(axes, key=score_candidate)])
