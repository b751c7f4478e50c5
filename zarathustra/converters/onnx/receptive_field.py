"""Computes only the time steps that a model's output depends on.

A forecaster such as a TCN or WaveNet reads the last step of its dilated convolutions. That step needs every second
step of the first level, every fourth of the next, and so on, so the convolutions can skip the others with a stride.
Time is a node's last axis, and the steps that are kept of it are always a range.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import gcd
from typing import Any, Final

from zarathustra.converters.graph.builder import Node, Value, apply, materialize, require, sort_nodes
from zarathustra.converters.graph.shaping import take
from zarathustra.converters.onnx.views import RESHAPES, get_output
from zarathustra.formats.ops.float32_prices import ELEMENTWISE_OPS
from zarathustra.formats.ops.windows import Window, list_windows

POINTWISE_OPS: Final = (*ELEMENTWISE_OPS, *RESHAPES, "Affine", "Slice", "Concat")  # if they keep the number of steps


def skip_unused_steps(outputs: list[Value]) -> list[Value]:
    """Return outputs that compute the same function, or the given ones if every convolution needs all its steps."""
    nodes = list(sort_nodes([output.node for output in outputs]))
    needed = _find_needed_steps(nodes, outputs)
    if not any(_is_convolution(node) and needed[node] != _list_steps(node) for node in nodes):
        return outputs
    copies: dict[Node, Node] = {}
    for node in nodes:
        pairs = ((one, _find_source_steps(node, one, needed)) for one in node.sources)
        sources = tuple(_select(copies[one], needed[one], steps) for one, steps in pairs)
        copies[node] = _rebuild(node, sources, needed[node])
    return [replace(output, node=copies[output.node]) for output in outputs]


def _find_needed_steps(nodes: Sequence[Node], outputs: Sequence[Value]) -> dict[Node, range]:
    needed = {output.node: _list_steps(output.node) for output in outputs}
    for node in reversed(nodes):
        if not _can_skip(node):
            needed[node] = _list_steps(node)
        for source in node.sources:
            steps = _find_source_steps(node, source, needed)
            needed[source] = _cover(steps, needed.get(source, steps))
    return needed


def _list_steps(node: Node) -> range:
    return range(node.shape[-1])


def _is_convolution(node: Node) -> bool:
    return node.op in ("Conv", "Conv1d") and len(node.shape) == 2


def _slices_steps(node: Node) -> bool:
    return node.op == "Slice" and node.arguments["dim"] == len(node.shape)


def _can_skip(node: Node) -> bool:
    """Return whether a node can be computed for only some steps."""
    is_uniform = all(tensor.shape[-1] == 1 for tensor in node.tensors.values())
    is_pointwise = node.op in POINTWISE_OPS and all(one.shape[-1] == node.shape[-1] for one in node.sources)
    return len(node.shape) <= 2 and ((is_pointwise and is_uniform) or _slices_steps(node) or _is_convolution(node))


def _get_spacing(steps: range) -> int:
    return steps.step if len(steps) > 1 else 0


def _cover(a: range, b: range) -> range:
    """Return the sparsest range that contains two others."""
    return range(min(a[0], b[0]), max(a[-1], b[-1]) + 1, gcd(_get_spacing(a), _get_spacing(b), a[0] - b[0]) or 1)


def _find_source_steps(node: Node, source: Node, needed: Mapping[Node, range]) -> range:
    """Return the steps of a source from which a node computes those that are needed of it."""
    if not _can_skip(node):
        return _list_steps(source)
    steps, given = needed[node], dict[str, Any](node.arguments)
    if _is_convolution(node):
        return _narrow_window(node, steps)[0]
    if _slices_steps(node):
        return range(given["start"], given["stop"], given["step"])[steps.start : steps.stop : steps.step]
    return steps


def _narrow_window(node: Node, steps: range) -> tuple[range, Window]:
    """Return the input steps that a convolution reads for these output steps, and its window over only those."""
    (old,) = list_windows(node.arguments, node.sources[0].shape)
    stride, dilation = old.stride * _get_spacing(steps), old.dilation if old.kernel > 1 else 0
    spacing = gcd(stride, dilation) or 1
    padded = range(steps[0] * old.stride - old.before, steps[-1] * old.stride - old.before + old.reach, spacing)
    before, after = sum(step < 0 for step in padded), sum(step >= old.size for step in padded)
    inside = padded[before : len(padded) - after]
    require(inside, "the steps depend only on padding")
    return inside, Window(old.kernel, stride // spacing or 1, dilation // spacing or 1, before, after)


def _select(node: Node, present: range, wanted: range) -> Node:
    return node if present == wanted else materialize(take(get_output(node), list(map(present.index, wanted))))


def _rebuild(node: Node, sources: tuple[Node, ...], steps: range) -> Node:
    if _is_convolution(node) and (steps != _list_steps(node) or sources[0].shape != node.sources[0].shape):
        window = {name: [size] for name, size in vars(_narrow_window(node, steps)[1]).items()}
        return apply("Conv", get_output(sources[0]), tensors=node.tensors, **{**node.arguments, **window}).node
    if not _can_skip(node):
        return replace(node, sources=sources)
    shape = (*node.shape[:-1], len(steps))
    if node.op in RESHAPES or _slices_steps(node):
        return materialize(Value(sources[0], shape))
    return replace(node, shape=shape, sources=sources)
