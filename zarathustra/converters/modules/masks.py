"""Turns finite attention masks into true ones.

Libraries mask a key by adding -1e4, -1e9 or `finfo.min` to its score, or by replacing the score with such a number.
Large weights outweigh that, and then read what the mask hides, such as the token that they should predict. A score of
-inf gives the same results with ordinary weights, and no weights outweigh it.
"""

from collections.abc import Mapping, Sequence
from functools import reduce
from typing import Final, NamedTuple

import numpy as np

from zarathustra.converters.graph.arithmetic import where
from zarathustra.converters.graph.bounds import (
    INPUT_BOUNDS,
    MOVES,
    Bounds,
    bound_tensor,
    choose,
    compress,
    compute_bounds,
    find_axis,
    move,
    propagate,
)
from zarathustra.converters.graph.builder import INPUT, Array, Node, Value, sort_nodes
from zarathustra.converters.modules.fusion import skip_reshapes
from zarathustra.converters.onnx.attention import Readers
from zarathustra.converters.onnx.optimization import apply_rule
from zarathustra.converters.onnx.views import get_output

HIGHEST_MASK: Final = -9984  # -1e4, as bfloat16 rounds it
NOT_MASKED: Final = np.asarray(False)


class _Scores(NamedTuple):
    bounds: Bounds
    is_masked: Array  # for all inputs, the element is a mask's value, perhaps with a score added


def harden_masks(outputs: Sequence[Value], dtypes: Mapping[str, str]) -> list[Value] | None:
    """Return outputs whose softmaxes get -inf at masked keys, or None if there is no finite mask.

    This concerns the keys that are masked for all inputs, as a causal mask's are, also in a sum with a padding mask or
    a position bias. `dtypes` are those of the inputs, by id.
    """
    softmaxes = [node for node in sort_nodes([output.node for output in outputs]) if node.op == "Softmax"]
    nodes = list(sort_nodes([node.sources[0] for node in softmaxes]))
    inputs = {node: _Scores(INPUT_BOUNDS[dtypes[node.input_id]], NOT_MASKED) for node in nodes if node.op == INPUT}
    masks = {
        skip_reshapes(node): (node.shape, mask)
        for node, scores in propagate(nodes, inputs, _follow)
        for softmax in softmaxes
        if softmax.sources[0] is node and (mask := _find_finite_mask(softmax, scores)) is not None
    }

    def harden(node: Node, _: Readers) -> Value | None:
        """Replace the scores for all their readers, since torch also looks for rows without a finite one."""
        if node not in masks:
            return None
        shape, mask = masks[node]
        return where(mask, -np.inf, get_output(node).reshape(shape))

    return apply_rule(list(outputs), harden) if masks else None


def _find_finite_mask(softmax: Node, scores: _Scores) -> Array | None:
    """Return which of a softmax's scores are masked, unless they are all -inf already."""
    axis, is_masked = find_axis(softmax), np.broadcast_to(scores.is_masked, softmax.shape)
    if not (scores.is_masked & ~np.isneginf(scores.bounds.high)).any():
        return None
    rows = np.moveaxis(is_masked, axis, -1).reshape(-1, softmax.shape[axis])
    if (rows == rows[0]).all():  # it may be a large bias, such as a centroid's squared norm
        return None
    mask = is_masked & ~is_masked.all(axis, keepdims=True)  # a row of -inf would give NaN
    for other in range(mask.ndim):  # all heads share one stored mask
        if (mask == (first := mask.take([0], other))).all():
            mask = first
    return mask if mask.any() else None


def _follow(node: Node, sources: Sequence[_Scores]) -> _Scores:
    bounds = compute_bounds(node, [source.bounds for source in sources])
    return _Scores(bounds, compress(_inherit_mask(node, sources) | (bounds.high <= HIGHEST_MASK)))


def _inherit_mask(node: Node, sources: Sequence[_Scores]) -> Array:
    """Return which elements are a masked score that an op has moved, shifted or scaled."""
    masks = [source.is_masked for source in sources]
    inherited = NOT_MASKED
    if node.op in MOVES:
        inherited = move(node, masks)
    elif node.op == "Add":
        inherited = reduce(np.logical_or, masks)
    elif node.op == "Sub":
        inherited = masks[0] | (sources[1].bounds.low >= -HIGHEST_MASK)
    elif node.op == "Affine":
        keeps_sign = bound_tensor(node, "scale", default=1).high > 0
        inherited = (masks[0] & keeps_sign) | (bound_tensor(node, "shift").high <= HIGHEST_MASK)
    elif node.op == "Div":
        inherited = masks[0] & (sources[1].bounds.high > 0)
    elif node.op == "Where":
        inherited = choose(sources[0].bounds, masks[1], masks[2], masks[1] & masks[2])
    elif node.op == "Clip":
        inherited = masks[0] & (np.asarray(node.arguments["low"]) <= HIGHEST_MASK)
    return inherited
