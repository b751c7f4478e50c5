"""Replaces the nine nodes of a spelled-out RMS normalization by one, so that deep language models fit the limits."""

from collections.abc import Sequence

import numpy as np

from zarathustra.converters.graph.builder import POSITION, Array, Node, Value, apply
from zarathustra.converters.onnx.attention import Readers
from zarathustra.converters.onnx.views import RESHAPES, get_output


def fuse_rms_norm(node: Node, _: Readers) -> Value | None:
    """A rule for `x * rsqrt(mean(x * x) + eps)` over the last axis, with or without a weight for each feature."""
    width = node.shape[-1]
    weight: Array = np.ones(width)
    if node.op == "Affine" and list(node.tensors) == ["scale"]:
        weight, node = node.tensors["scale"], skip_reshapes(node.sources[0])
    if node.op != "Mul" or not weight.size == weight.shape[-1] == width:
        return None
    x, factor = node.sources
    chain = _follow(factor, ("Expand", "Reciprocal", "Sqrt", "Affine", "MeanPool", "Mul"))
    if chain is None or x.shape[-1] != width:
        return None
    expansion, _reciprocal, _root, shifted, mean, square = chain
    rows = mean.sources[0].shape
    is_of_x = all(skip_reshapes(source) is skip_reshapes(x) for source in square.sources)
    averages_rows = rows[-1] == width and mean.arguments["dim"] == len(rows)
    scales_rows = expansion.shape[-1] == width and expansion.sources[0].shape == (*expansion.shape[:-1], 1)
    if not (is_of_x and averages_rows and scales_rows) or (eps := _read_shift(shifted)) is None:
        return None
    return apply("RMSNorm", get_output(x), tensors={"weight": weight.ravel()}, normalized_shape=width, eps=eps)


def _follow(node: Node, ops: Sequence[str]) -> list[Node] | None:
    """Return a node and the chain of its first sources, if they have these ops."""
    chain = []
    for op in ops:
        if (node := skip_reshapes(node)).op != op:
            return None
        chain.append(node)
        node = node.sources[0]
    return chain


def skip_reshapes(node: Node) -> Node:
    return skip_reshapes(node.sources[0]) if node.op in RESHAPES else node


def _read_shift(affine: Node) -> float | None:
    """Return the constant that an Affine adds to all elements, if that is all that it does."""
    if list(affine.tensors) != ["shift"] or (shift := affine.tensors["shift"]).dtype == POSITION or shift.size > 1:
        return None
    return float(str(shift.flat[0]))  # the shortest decimal that gives this float32
