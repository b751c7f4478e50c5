"""Proves from a converted module's graph that no weights let a prediction see the token that it predicts.

The proof follows each element, and the latest token on which it can depend. A later token has no effect where the graph
replaces it with a constant, or multiplies it by a constant 0, as attention does behind a true mask. So a finite or
trainable mask fails the proof, and so do a normalization over the sequence and experts with a shared capacity.

Weights can also make a later token's value infinite, and 0 · ∞ is NaN. That is harmless if the NaN reaches the
output, because the model then fails. It is a leak if an op such as `nan_to_num` turns it into a number first.

Only creation uses this proof. The one that operators apply to hand-written graphs is `formats.causality`.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

import numpy as np

from zarathustra.converters.graph.bounds import (
    INPUT_BOUNDS,
    UNBOUNDED,
    Bounds,
    between,
    bound_tensor,
    compress,
    compute_bounds,
    propagate,
)
from zarathustra.converters.graph.builder import INPUT, POSITION, Array, Node, sort_nodes
from zarathustra.converters.graph.dependence import NO_RANK, spread
from zarathustra.converters.modules.conversion import ConvertedModule
from zarathustra.converters.modules.fusion import skip_reshapes
from zarathustra.converters.onnx.views import is_anchor
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import holds_positions, parse_base

ABSORBS_NAN: Final = ("FillNaN", "Lookup", "Where")  # of its first source
USUAL_LEAKS: Final = (
    "The usual causes are a mask that is trainable, above -1e4 or applied after the softmax, padding on the left under "
    "a finite mask, a normalization over the sequence, experts with a capacity, and `nan_to_num` or `argmax` after "
    "attention that does not use `scaled_dot_product_attention(..., is_causal=True)`"
)


class _Reach(NamedTuple):
    """A node's bounds, and the latest token that can change each element's value, or make it NaN."""

    bounds: Bounds
    value: Array = NO_RANK
    nan: Array = NO_RANK


class _Labels(NamedTuple):
    """The labels on which each element depends: the last one's index, and the first one's, counted from the end."""

    bounds: Bounds
    last: Array = NO_RANK
    first_from_end: Array = NO_RANK


class CausalityProof:
    """The graph of a module whose input with the id `tokens` is a sequence of tokens."""

    def __init__(self, converted: ConvertedModule, tokens: str) -> None:
        architecture = parse_architecture(converted.architecture)
        base = parse_base(architecture, converted.base)
        by_id = {item.id: Node(INPUT, item.shape, input_id=item.id) for item in architecture.inputs}
        self._given = {
            by_id[item.id]: _Reach(INPUT_BOUNDS[batch.dtype])
            for item, batch in zip(architecture.inputs, architecture.takes, strict=True)
        }
        self._tokens = by_id[tokens]
        self._given[self._tokens] = self._given[self._tokens]._replace(value=_count(self._tokens))
        for node in architecture.nodes:
            stored = {spec: base[f"{node.owner}.{spec.name}"] for spec in node.cost.tensors}
            tensors = {
                spec.name: values.view(POSITION) if holds_positions(values, spec) else values
                for spec, values in stored.items()
            }
            sources = tuple(by_id[name] for name in node.sources)
            by_id[node.id] = Node(node.op, node.cost.shape, sources, node.arguments, tensors)
            if is_anchor(by_id[node.id]):  # a constant, whose source is only formal
                by_id[node.id] = Node(INPUT, node.cost.shape)
                self._given[by_id[node.id]] = _Reach(between(0, 0))
        self._by_id, self._output = by_id, by_id[architecture.outputs[0]]
        self._nodes = list(sort_nodes([self._output]))

    def find_latest_tokens(self) -> Array:
        """Return the position of the latest token that each element of the output can see."""
        reach = self._trace(self._nodes, self._given, [self._output], self._list_fatal([self._output]))
        return np.broadcast_to(reach[self._output].value, self._output.shape)

    def is_causal_at_places(self, places: str) -> bool:
        """Return whether row i of the output sees only the tokens up to the position in element i of this input."""
        selector, fatal = self._by_id[places], self._list_fatal([self._output])
        selected = self._list_readers({selector})
        body = [node for node in self._nodes if node not in selected]
        shared = self._trace(body, self._given, {source for node in selected for source in node.sources}, fatal)
        tail = [node for node in self._nodes if node in selected]
        (length,), (count,) = self._tokens.shape, selector.shape
        for first in range(0, length, count):
            positions = np.arange(first, first + count).clip(max=length - 1)
            given = {**shared, selector: _Reach(between(positions, positions))}
            latest = self._trace(tail, given, [self._output], fatal)[self._output].value
            if (np.broadcast_to(latest, self._output.shape).reshape(count, -1).max(1) > positions).any():
                return False
        return True

    def find_latest_tokens_by_label(self, labels: str, targets: Collection[str]) -> Array | None:
        """For a graph that ends in a loss: return the latest token seen by the predictions that meet each label.

        `targets` are all inputs that only the loss gets. Returns None if no prediction meets a single label.
        """
        in_loss = self._list_readers({self._by_id[name] for name in targets})
        trained = self._list_readers({node for node in self._nodes if _has_weights(node)})
        predictions, label_nodes = trained - in_loss, in_loss - trained
        meetings = [node for node in in_loss if predictions & {*node.sources} and label_nodes & {*node.sources}]
        met = {source for node in meetings for source in node.sources}
        before_loss = [node for node in self._nodes if node not in in_loss]
        reach = self._trace(before_loss, self._given, met, self._list_fatal(met & predictions))
        column = self._by_id[labels]
        found = self._trace_labels(column, [node for node in self._nodes if node not in trained], met)

        (count,), latest = column.shape, None
        for node in meetings:
            bounds = [found[source].bounds if source in found else UNBOUNDED for source in node.sources]
            sources = [found.get(source, _Labels(UNBOUNDED)) for source in node.sources]
            last = spread(node, [source.last for source in sources], bounds)
            first = count - 1 - spread(node, [source.first_from_end for source in sources], bounds)
            seen = spread(node, [reach[one].value if one in reach else NO_RANK for one in node.sources], bounds)
            last, seen, is_single = np.broadcast_arrays(last, seen, first == last)
            if is_single.any():
                latest = np.full(count, NO_RANK) if latest is None else latest
                np.maximum.at(latest, last[is_single], seen[is_single])
        return latest

    def _trace_labels(self, column: Node, nodes: Sequence[Node], wanted: Collection[Node]) -> dict[Node, _Labels]:
        given = {node: _Labels(reach.bounds) for node, reach in self._given.items()}
        given[column] = _Labels(given[column].bounds, _count(column), _count(column)[::-1])
        return {node: labels for node, labels in propagate(nodes, given, _follow_labels) if node in wanted}

    def _trace(
        self, nodes: Sequence[Node], given: Mapping[Node, _Reach], wanted: Collection[Node], fatal: Collection[Node]
    ) -> dict[Node, _Reach]:
        return {node: reach for node, reach in propagate(nodes, given, partial(_follow, fatal)) if node in wanted}

    def _list_readers(self, sources: Collection[Node]) -> set[Node]:
        """Return these nodes, and all that depend on them."""
        readers = set(sources)
        for node in self._nodes:
            if not readers.isdisjoint(node.sources):
                readers.add(node)
        return readers

    def _list_fatal(self, predictions: Collection[Node]) -> set[Node]:
        """Return the nodes whose NaN reaches these predictions, so that a model with a score has none there."""
        fatal, selections = set(predictions), _list_selections(self._nodes)
        for node in reversed(self._nodes):
            if node in fatal and (node.op not in ABSORBS_NAN or node in selections):
                fatal.update(node.sources)
        return fatal


def _list_selections(nodes: Sequence[Node]) -> set[Node]:
    """Return the FillNaNs of `select_rows`, which converts `gather`. It restores the NaN of a row that it selects."""
    fills = {node: node.sources[0] for node in nodes if node.op == "FillNaN"}
    denominators = {
        fill: skip_reshapes(source.sources[0])
        for fill, source in fills.items()
        if source.op == "Affine" and bound_tensor(source, "scale", default=1).is_zero.all()
    }
    selected = set(denominators.values())
    numerators = {
        fill for fill, source in fills.items() if source.op == "Clip" and skip_reshapes(source.sources[0]) in selected
    }
    return {*numerators, *denominators}


def _count(node: Node) -> Array:
    return np.arange(node.shape[0], dtype=NO_RANK.dtype)


def _has_weights(node: Node) -> bool:
    return any(tensor.dtype == POSITION for tensor in node.tensors.values())


def _follow(fatal: Collection[Node], node: Node, sources: Sequence[_Reach]) -> _Reach:
    if node.op in ABSORBS_NAN:
        sources = [_absorb_nan(sources[0]), *sources[1:]]
    given = [source.bounds for source in sources]
    bounds = compute_bounds(node, given)
    value = compress(np.where(bounds.is_constant, NO_RANK, spread(node, [source.value for source in sources], given)))
    if node in fatal or node.op in ("FillNaN", "Lookup"):
        return _Reach(bounds, value)
    return _Reach(bounds, value, spread(node, list(_iter_causes_of_nan(sources)), given, skips_zeros=False))


def _absorb_nan(source: _Reach) -> _Reach:
    """Return a source as an op sees it for which NaN is one more value."""
    is_open = (source.nan > NO_RANK) & source.bounds.is_constant
    bounds = Bounds(*(np.where(is_open, widest, side) for widest, side in zip(UNBOUNDED, source.bounds, strict=True)))
    return _Reach(bounds, np.maximum(source.value, source.nan))


def _iter_causes_of_nan(sources: Sequence[_Reach]) -> Iterator[Array]:
    for source in sources:
        yield np.asarray(np.maximum(source.nan, np.where(source.bounds.is_finite, NO_RANK, source.value)))


def _follow_labels(node: Node, sources: Sequence[_Labels]) -> _Labels:
    bounds = [source.bounds for source in sources]
    last = spread(node, [source.last for source in sources], bounds)
    first_from_end = spread(node, [source.first_from_end for source in sources], bounds)
    return _Labels(compute_bounds(node, bounds), last, first_from_end)
