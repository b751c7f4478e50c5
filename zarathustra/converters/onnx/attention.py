"""Recognizes softmax(query · keyᵀ · scale + mask) · value in a converted graph, and replaces it with `Attention`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import prod, sqrt
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array, Node, Value, apply
from zarathustra.converters.graph.shaping import transpose
from zarathustra.converters.onnx.views import RESHAPES, View, build_view, read_constant, read_scale, trace

MASKED: Final = -1e9  # models write this, or less, for minus infinity

Readers = Mapping[Node, Sequence[Node]]


@dataclass(frozen=True)
class _Logits:
    """The tensor `product * scale + mask`. `mask` has the product's shape."""

    product: Node
    scale: float
    mask: Array


def fuse_attention(node: Node, readers: Readers) -> Value | None:
    """Return an `Attention` op for the product of attention weights and values, or None for any other node."""
    if node.op != "MatMul":
        return None
    weights, value = node.sources
    softmax, is_guarded = _find_softmax(weights, readers)
    if softmax is None or (logits := _read_logits(softmax.sources[0], readers)) is None:
        return None
    query, key = logits.product.sources
    (length, size), keys = query.shape[-2:], key.shape[-1]
    if weights.shape[-2:] != (length, keys) or softmax.shape[-1] != keys or value.shape[-1] != size:
        return None
    is_causal = bool(logits.mask.any())
    if is_causal and not _is_causal_mask(logits.mask):
        return None
    q, k, v = trace(query), trace(key), trace(value)
    if is_guarded and not _project_one_source(q, k, v):
        return None

    heads = prod(query.shape[:-2])
    group = _count_sharing_heads(heads, k, v)
    operands = (
        _merge_heads(query, q, (1, 0, 2), scale=logits.scale * sqrt(size) * k.scale),
        _merge_heads(key, k, (2, 0, 1), scale=1 / k.scale, group=group),
        _merge_heads(value, v, (1, 0, 2), group=group),
    )
    y = apply("Attention", *operands, size=size, causal=is_causal)
    return transpose(y.reshape((length, heads, size)), (1, 0, 2))


def _find_softmax(weights: Node, readers: Readers) -> tuple[Node | None, bool]:
    """Return the softmax over the last axis that only `weights` reads, and whether its NaNs are replaced by 0."""
    node = _skip_reshapes(weights, readers)
    is_guarded = node.op == "Where" and len(readers[node]) == 1 and _is_nan_guard(node)
    if is_guarded:
        node = node.sources[2]
    expected_readers = 2 if is_guarded else 1  # a guard reads the softmax twice: to find NaNs, and to replace them
    is_private = len(readers[node]) == expected_readers
    is_softmax = node.op == "Softmax" and node.arguments["dim"] == len(node.shape)
    return node if is_private and is_softmax else None, is_guarded


def _skip_reshapes(node: Node, readers: Readers) -> Node:
    while node.op in RESHAPES and len(readers[node]) == 1:
        (node,) = node.sources
    return node


def _is_nan_guard(where: Node) -> bool:
    """Return whether a node is where(is_nan(x), 0, x), which torch's exporter adds for fully masked rows."""
    condition, fill, x = where.sources
    if condition.op != "FillNaN" or not condition.arguments["value"]:
        return False
    (clip,), constant = condition.sources, read_constant(fill)
    is_test = clip.op == "Clip" and clip.sources == (x,) and not any(clip.arguments.values())
    return is_test and constant is not None and not constant.any()


def _project_one_source(*views: View) -> bool:
    """Return whether all views project the same tensor. Then a NaN weight implies a NaN value, so a guard is futile."""
    return all(view.base.op == "Linear" and view.base.sources == views[0].base.sources for view in views)


def _read_logits(node: Node, readers: Readers) -> _Logits | None:
    """Follow a softmax's input back through constant scales and masks to a MatMul that nothing else reads."""
    scale, mask = 1.0, np.zeros(prod(node.shape))
    while len(readers[node := _skip_reshapes(node, readers)]) == 1:
        if node.op == "MatMul":
            return _Logits(node, scale, mask.reshape(node.shape))
        if factor := read_scale(node):
            mask += scale * np.broadcast_to(node.tensors.get("shift", 0), node.shape).ravel()
            node, scale = node.sources[0], scale * factor
            continue
        match node.op, *map(read_constant, node.sources):
            case ("Add", None, np.ndarray() as added) | ("Add", np.ndarray() as added, None):
                mask += scale * added.ravel()
            case "Where", np.ndarray() as condition, np.ndarray() as fill, None:
                mask += _mask_filled(condition != 0, scale * fill)
            case "Where", np.ndarray() as condition, None, np.ndarray() as fill:
                mask += _mask_filled(condition == 0, scale * fill)
            case _:
                return None
        node = next(source for source in node.sources if read_constant(source) is None)
    return None


def _mask_filled(is_filled: Array, fill: Array) -> Array:
    """Return the additive mask that does what filling does. It is NaN where a fill is too large to hide a key."""
    return np.where(is_filled, np.where(fill <= MASKED, fill, np.nan), 0).ravel()


def _is_causal_mask(mask: Array) -> bool:
    length, keys = mask.shape[-2:]
    return length == keys and bool(np.where(np.tri(length, dtype=bool), mask == 0, mask <= MASKED).all())


def _count_sharing_heads(heads: int, *views: View) -> int:
    """Return how many neighbouring heads have the same keys and values, as in grouped-query attention."""

    def is_shared(group: int) -> bool:
        indices = (view.index.reshape(heads // group, group, -1) for view in views)
        return all((index == index[:, :1]).all() for index in indices)

    return next(group for group in range(heads, 0, -1) if heads % group == 0 and is_shared(group))


def _merge_heads(operand: Node, traced: View, axes: Sequence[int], *, scale: float = 1.0, group: int = 1) -> Value:
    """Return a scaled operand as (positions, heads · size), with one head of each group.

    `axes` are those of positions, heads and size in the operand, if its leading axes count as one.
    """

    def merge(view: View) -> Value | None:
        index = view.index.reshape(-1, *operand.shape[-2:])[::group].transpose(axes)
        y = build_view(View(view.base, index, view.scale * scale))
        return y and y.reshape((len(index), index[0].size))

    return next(filter(None, map(merge, (traced, View.of(operand)))))  # the second always works: heads are whole rows
