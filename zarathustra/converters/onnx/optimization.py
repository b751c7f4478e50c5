"""Makes a converted network cheaper: skips unused time steps, fuses attention, and removes needless work around it.

A rule takes a node and the readers of all nodes, and returns a cheaper way to compute the node, or None. Rules may
change the last bits of a result, so graphs without attention or ReLU, such as a scaler before trees, are left alone.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import accumulate
from math import inf, prod
from sys import maxsize
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import affine, to_value
from zarathustra.converters.graph.builder import Node, Value, materialize, sort_nodes, write_model
from zarathustra.converters.onnx.attention import Readers, fuse_attention
from zarathustra.converters.onnx.receptive_field import skip_unused_steps
from zarathustra.converters.onnx.views import MOVES, get_output, is_anchor, rebuild_linear, trace
from zarathustra.core.errors import Invalid
from zarathustra.formats.model_file import measure_usage
from zarathustra.formats.open_architecture import OpenArchitecture, Output
from zarathustra.formats.ops.float32_prices import ELEMENTWISE_OPS

MAX_TRACED: Final = 2**25  # elements of one node, for each of which a rule may hold an index
ROWWISE_OPS: Final = (*ELEMENTWISE_OPS, "Linear", "LayerNorm", "Affine", "Attention")

Rule = Callable[[Node, Readers], Value | None]


def optimize_convolutions(outputs: list[Value], architecture: OpenArchitecture) -> list[Value]:
    """Return outputs whose 1D convolutions skip the time steps that nothing reads, if that lowers the price."""
    with suppress(Invalid):  # a result is beyond an op's limits
        if "Conv" in architecture.ops and (skipping := skip_unused_steps(outputs)) is not outputs:
            return min(outputs, skipping, key=partial(_measure_work, architecture))
    return outputs


def optimize_transformer(outputs: list[Value], architecture: OpenArchitecture) -> list[Value]:
    """Return outputs that compute the same function, at the lowest price that the project accepts."""
    if any(prod(node.shape) > MAX_TRACED for node in _list_nodes(outputs)):
        return outputs
    with np.errstate(all="ignore"):  # masks hold infinity
        fused = apply_rule(outputs, fuse_attention)
        ops = {node.op for node in _list_nodes(fused)}
        if "Attention" not in ops:
            return apply_rule(outputs, _fold_affine) if "ReLU" in ops and "Trees" not in ops else outputs
        rules = _move_anchor, _fold_affine, _split_linear, _cancel_moves, _prune_rows
        stages = list(accumulate(rules, apply_rule, initial=fused))
    return min(outputs, *stages[-2:], key=partial(_measure_work, architecture))


def _list_nodes(outputs: Sequence[Value]) -> list[Node]:
    return list(sort_nodes([output.node for output in outputs]))


def _measure_work(architecture: OpenArchitecture, outputs: Sequence[Value]) -> float:
    """Return the work per sample, or infinity if the graph breaks another rule of the project, such as its `ops`."""
    named = dict(zip(architecture.outputs, outputs, strict=True))
    specs = tuple(Output(name, output.shape or (1,)) for name, output in named.items())
    try:
        return measure_usage(replace(architecture, output_specs=specs, max_work=maxsize), write_model(named)).work
    except Invalid:
        return inf


def apply_rule(outputs: list[Value], rule: Rule) -> list[Value]:
    """Apply a rule to every node. The rule sees only the old graph, and its result may use any earlier node of it."""
    nodes, readers = _list_nodes(outputs), defaultdict[Node, list[Node]](list)
    for output in outputs:
        readers[output.node].append(output.node)  # stands for the reader outside the graph
    for node in reversed(nodes):
        for source in node.sources if readers[node] and not is_anchor(node) else ():
            readers[source].append(node)

    copies: dict[Node, Node] = {}
    for node in nodes:
        new = node
        with suppress(Invalid):  # the result is beyond an op's limits
            if (value := rule(node, readers)) is not None:
                new = materialize(value.reshape(node.shape))
        for part in sort_nodes([new], known=copies):
            copies[part] = replace(part, sources=tuple(copies[source] for source in part.sources))
        copies[node] = copies[new]
    return [replace(output, node=copies[output.node]) for output in outputs]


# --- rules ---


def _move_anchor(node: Node, _: Readers) -> Value | None:
    """Connect a constant, such as a class token, to the smallest earlier value, since all of that is paid for."""
    if not is_anchor(node):
        return None
    earlier = list(sort_nodes(node.sources))
    integers = {one.sources[0] for one in earlier if one.op == "Embedding"}
    floats = (one for one in earlier if one.op not in MOVES and one not in integers)
    return to_value(0, get_output(min(floats, key=lambda one: prod(one.shape))))


def _fold_affine(node: Node, readers: Readers) -> Value | None:
    """Fold an Affine into the Linear before it, or a shift into the scale before it."""
    if node.op != "Affine" or len(readers[source := node.sources[0]]) != 1:
        return None
    scale, shift = node.tensors.get("scale", 1.0), node.tensors.get("shift", 0.0)
    if source.op == "Linear" and all(prod(tensor.shape[:-1]) == 1 for tensor in node.tensors.values()):
        return rebuild_linear(source, np.arange(node.shape[-1]), scale, shift)
    is_pair = source.op == "Affine" and (*source.tensors, *node.tensors) == ("scale", "shift")
    if is_pair and np.shape(shift) == source.tensors["scale"].shape:
        return affine(get_output(source.sources[0]), source.tensors["scale"], shift)
    return None


def _split_linear(node: Node, readers: Readers) -> Value | None:
    """Give each slice of a Linear's features a Linear of its own, as for the two halves of a gated activation."""
    if node.op != "Slice" or (source := node.sources[0]).op != "Linear":
        return None
    parts = readers[source]
    is_sliced = all(part.op == "Slice" and part.arguments["dim"] == len(source.shape) for part in parts)
    if not is_sliced or node not in parts or sum(part.shape[-1] for part in parts) > source.shape[-1]:
        return None
    given: Any = node.arguments
    return rebuild_linear(source, np.arange(given["start"], given["stop"], given["step"]))


def _cancel_moves(node: Node, _: Readers) -> Value | None:
    """Remove a chain of moves that leaves every element in its place, such as splitting heads and merging them."""
    if node.op not in MOVES:
        return None
    view = trace(node)
    is_identity = view.scale == 1 and np.array_equal(view.index.ravel(), np.arange(prod(view.base.shape)))
    return get_output(view.base) if is_identity else None


def _prune_rows(node: Node, readers: Readers) -> Value | None:
    """Compute only the positions that a Slice keeps, such as the class token, in the layers that only it needs."""
    if node.op != "Slice" or len(node.shape) != 2 or node.arguments["dim"] != 1 or readers[node.sources[0]] != [node]:
        return None
    pruned = [node]
    for one in reversed(list(sort_nodes(node.sources))):
        is_private = all(reader in pruned and one not in _get_whole_sources(reader) for reader in readers[one])
        if readers[one] and is_private and _is_rowwise(one):
            pruned.append(one)
    copies: dict[Node, Node] = {}

    def cut(one: Node) -> Node:
        return copies.get(one) or replace(node, shape=(node.shape[0], one.shape[1]), sources=(one,))

    for one in reversed(pruned[1:]):
        whole = _get_whole_sources(one)
        sources = (*map(cut, one.sources[: len(one.sources) - len(whole)]), *whole)
        copies[one] = replace(one, shape=(node.shape[0], one.shape[1]), sources=sources)
    return get_output(cut(node.sources[0]))


def _is_rowwise(node: Node) -> bool:
    """Return whether a node computes each row of a matrix in the same way, whatever the row's position."""
    has_row_constants = node.op == "Affine" and any(len(tensor) > 1 for tensor in node.tensors.values())
    return node.op in ROWWISE_OPS and not has_row_constants and not node.arguments.get("causal")


def _get_whole_sources(node: Node) -> tuple[Node, ...]:
    return node.sources[1:] if node.op == "Attention" else ()
