"""Derives a key-value cache from the graph of a traced language model, for `evaluator/13`.

Such a graph takes the tokens of a text and some places, and returns the logits at those places:

    tokens → body → MatMul with a selector of the places → head → logits

The body and the head are rewritten so that a sample is one token. That is possible if only causal attention mixes
positions. The axis of the positions then leaves every value, and a constant that varies along it, such as a rotary
table, becomes an input. The selector is dropped, because a decoder hands the head the rows that it needs.

A graph has no constants of its own, so the converter builds a divisor, or a norm's `1 + weight`, on a Lookup that turns
any one number into zero. Such a Lookup gets the input 0 here, and all that follows only from it is computed once.

The result depends on the architecture alone, so every operator derives the same graph, and no weights can change it.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import count
from math import prod
from typing import Final, NamedTuple

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.nodes import GraphRules, Input, Node, compute_last_uses, compute_live_elements, parse_nodes
from zarathustra.formats.ops.costs import Shape, get_integer, get_shape
from zarathustra.formats.ops.float32_prices import ELEMENTWISE_OPS
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS

MAX_ROWS: Final = 132  # tokens in one pass, which is one block of the C product
CONSTANTS_PART: Final = 8  # the setup's outputs take at most this part of `memory_elements`
KEEPS_AXES: Final = (*ELEMENTWISE_OPS, "Affine", "Expand", "Lookup")
ALONG_ONE_AXIS: Final = ("Linear", "LayerNorm", "RMSNorm", "Softmax", "LogSoftmax", "Slice", "Concat", "Gather")


class Table(NamedTuple):
    """A tensor, or an output of the setup. Viewed as `shape`, its middle axis has the positions, or is broadcast."""

    source: str
    shape: tuple[int, int, int]


class CachedAttention(NamedTuple):
    """Causal attention, by the ids of its result and of its query, key and value."""

    id: str
    sources: tuple[str, ...]
    query_width: int
    key_width: int
    head_size: int


@dataclass(frozen=True)
class Stage:
    """A run of nodes without attention. `outputs` are those that something later reads."""

    inputs: tuple[Input, ...]
    nodes: tuple[Node, ...]
    outputs: tuple[str, ...]

    @property
    def exchanged_elements(self) -> int:
        shapes = [item.shape for item in self.inputs]
        return sum(map(prod, shapes + [node.cost.shape for node in self.nodes if node.id in self.outputs]))


@dataclass(frozen=True)
class CachedGraph:
    """A traced language model whose sample is one token.

    Attributes:
        tokens: The id of the body's input.
        setup: The stage that computes the constants, from inputs of 0.
        body: The stages and attentions, in order.
        body_tables: The body's other inputs, by their ids.
        hidden: The id of the body's result.
        head: The stage that computes the logits from that, which is its first input.
        head_tables: The head's other inputs.
        max_length: The most tokens of a text. No pass reads the last one.
        memory_elements: The engine's limit on the live elements of a sample, from which a decoder's memory follows.
    """

    tokens: str
    setup: Stage
    body: Sequence[Stage | CachedAttention]
    body_tables: Mapping[str, Table]
    hidden: str
    head: Stage
    head_tables: Mapping[str, Table]
    max_length: int
    memory_elements: int

    @property
    def vocabulary(self) -> int:
        return prod(self.head.nodes[-1].cost.shape)

    @property
    def stages(self) -> list[Stage]:
        return [*(part for part in self.body if isinstance(part, Stage)), self.head]

    @property
    def attentions(self) -> list[CachedAttention]:
        return [part for part in self.body if isinstance(part, CachedAttention)]

    @property
    def max_rows(self) -> int:
        """The most tokens in one pass. Each stage has memory of its own, and together they take half of the limit."""
        live = sum(compute_live_elements(stage.inputs, stage.nodes, stage.outputs) for stage in self.stages)
        exchanged = sum(stage.exchanged_elements for stage in self.stages)
        attended = sum(2 * (part.query_width + part.key_width) for part in self.attentions)
        return min(MAX_ROWS, self.memory_elements // 2 // (live + exchanged + attended))

    @property
    def cached_tokens(self) -> int:
        """The number of tokens whose keys and values a worker holds at once, in the other half of its memory."""
        return 2 * self.memory_elements // sum(2 * part.key_width for part in self.attentions)


def derive_cached_graph(architecture: Architecture) -> CachedGraph:
    """Return the graph for one token at a time. Raises Invalid if this architecture allows no cache."""
    ranks = [len(item.shape) for item in architecture.inputs]
    if not architecture.weights or ranks != [1, 1] or len(architecture.outputs) != 1:
        raise _refuse("it is no module that takes tokens and places, and returns logits")
    architecture = _detach_constants(architecture)
    body_nodes, selection, head_nodes = _split_at_selection(architecture)
    tokens, hidden = architecture.inputs[0], selection.sources[1]
    body, head = _Rewriter(architecture, tokens.id, body_nodes), _Rewriter(architecture, selection.id, head_nodes)
    body.require_rows(hidden)
    if any(table.shape[1] > 1 for table in head.tables.values()):
        raise _refuse("its last layers treat the places differently")
    constants = body.constants | head.constants
    graph = CachedGraph(
        tokens=tokens.id,
        setup=Stage(architecture.inputs[2:], _list_sources(architecture.nodes, constants), tuple(constants)),
        body=list(_split_at_attention(body.inputs, body.nodes, hidden)),
        body_tables=body.tables,
        hidden=hidden,
        head=Stage(tuple(head.inputs), head.nodes, architecture.outputs),
        head_tables=head.tables,
        max_length=tokens.shape[0] + 1,
        memory_elements=architecture.price.max_live_elements,
    )
    if not graph.attentions:
        raise _refuse("it has no causal attention")
    has_large_constants = sum(constants.values()) > graph.memory_elements // CONSTANTS_PART
    if has_large_constants or not graph.max_rows or graph.cached_tokens < graph.max_length:
        raise _refuse("one text needs too much memory")
    return graph


def _detach_constants(architecture: Architecture) -> Architecture:
    """Give each Lookup that starts a constant a further input of its own, and drop the nodes that only led to it."""
    inputs, nodes = list(architecture.inputs), list(architecture.nodes)
    for index, node in enumerate(architecture.nodes):
        if node.op == "Lookup" and node.arguments["keys"] == 1 and prod(node.cost.shape) == 1:
            inputs.append(Input(f"<{node.id}>", node.cost.shape[:-1], is_integer=False))
            nodes[index] = replace(node, sources=(inputs[-1].id,))
    return replace(architecture, inputs=tuple(inputs), nodes=_list_sources(nodes, architecture.outputs))


def _split_at_selection(architecture: Architecture) -> tuple[list[Node], Node, list[Node]]:
    """Return the nodes that lead from the tokens to the selection of the places, that node, and those after it."""
    nodes, (tokens, places, *_) = architecture.nodes, architecture.inputs
    of_tokens, of_places = _find_readers(nodes, tokens.id), _find_readers(nodes, places.id)
    mixed = [node for node in nodes if node.id in of_tokens and node.id in of_places]
    if len(mixed) < 2:
        raise _refuse("no layer follows the selection of the places")
    (selection, *head), unselected = mixed, of_tokens ^ of_places
    is_product = selection.op == "MatMul" and selection.cost.shape[:-1] == places.shape
    if not is_product or selection.sources[0] in of_tokens:
        raise _refuse("no MatMul selects the places")
    if any(node.op == "Attention" or not unselected.isdisjoint(node.sources) for node in head):
        raise _refuse("its last layers read more than the selected places")
    return [node for node in nodes if node.id in of_tokens and node.id not in of_places], selection, head


def _find_readers(nodes: Sequence[Node], name: str) -> set[str]:
    """Return the id of a value, and those of the nodes that depend on it."""
    reached = {name}
    for node in nodes:
        if not reached.isdisjoint(node.sources):
            reached.add(node.id)
    return reached


def _list_sources(nodes: Sequence[Node], outputs: Collection[str]) -> tuple[Node, ...]:
    """Return the nodes that are needed to compute some values."""
    needed = set(outputs)
    for node in reversed(nodes):
        if node.id in needed:
            needed.update(node.sources)
    return tuple(node for node in nodes if node.id in needed)


class _Positions(NamedTuple):
    """Where the positions are in a value. A reshape may have merged them with `outer` slower elements of an axis."""

    axis: int
    outer: int = 1


class _Rewriter:
    """Rewrites the nodes that follow from one value, whose first axis holds the positions, for a single position."""

    def __init__(self, architecture: Architecture, start: str, nodes: Sequence[Node]) -> None:
        self._engine, self._nodes = architecture.engine, {node.id: node for node in architecture.nodes}
        self._shapes = {item.id: item.shape for item in architecture.inputs}
        self._shapes |= {node.id: node.cost.shape for node in architecture.nodes}
        self._length, self._ids = self._shapes[start][0], (f"cached_{number}" for number in count())
        self._positions = {start: _Positions(0)}
        self._documents: list[dict[str, object]] = []
        self.inputs = [Input(start, (1, *self._shapes[start][1:]), is_integer=False)]
        self.tables: dict[str, Table] = {}
        self.constants: dict[str, int] = {}  # the sizes of the values that the nodes read, and that do not follow
        self.nodes = self._rewrite(nodes)

    def _rewrite(self, nodes: Sequence[Node]) -> tuple[Node, ...]:
        """Return the new nodes, which the parser has measured and priced. They keep the ids and the tensors."""
        if not nodes:
            raise _refuse("it has no layers")
        for node in nodes:
            self._positions[node.id] = self._follow(node)
            self._add_for_one_position(node)
        rules = GraphRules(self._engine, OPEN_OPERATIONS, len(self._documents), counts_parameters=False)
        owners, parsed = {node.id: node.owner for node in nodes}, parse_nodes(self._documents, (*self.inputs,), rules)
        return tuple(replace(node, owner=owners.get(node.id, node.id)) for node in parsed)

    def require_rows(self, name: str) -> None:
        """Raise Invalid unless a value is a matrix with one row for each position."""
        if self._positions[name] != _Positions(0) or self._shapes[name][:-1] != (self._length,):
            raise _refuse(f"{name} does not have one row for each position")

    def _follow(self, node: Node) -> _Positions:
        """Return where the positions are in a node's result. Raises Invalid if the node may mix them."""
        found, *others = {self._positions[source] for source in node.sources if source in self._positions}
        if node.op not in ELEMENTWISE_OPS and not all(source in self._positions for source in node.sources):
            raise _refuse(f"{node.id} ({node.op}) reads a computed constant")
        if node.op == "Attention":
            if not node.arguments["causal"] or get_integer(node.arguments, "size") % 2:
                raise _refuse(f"the attention {node.id} is not causal, or its heads have an odd size")
            for source in node.sources:
                self.require_rows(source)
            return found
        if others or (result := self._move(node, found, self._shapes[node.sources[0]])) is None:
            raise _refuse(f"{node.id} ({node.op}) may mix positions")
        return result

    def _move(self, node: Node, found: _Positions, shape: Shape) -> _Positions | None:
        if node.op in KEEPS_AXES or self._length == 1:
            return found
        if node.op in ("Reshape", "Flatten"):
            return self._find_in(node.cost.shape, prod(shape[: found.axis]) * found.outer)
        if node.op == "Transpose":
            first, second = (get_integer(node.arguments, name) - 1 for name in "ab")
            return found._replace(axis={first: second, second: first}.get(found.axis, found.axis))
        if node.op == "MatMul":
            return found if found.axis < len(shape) - 2 else None
        if node.op not in (*ALONG_ONE_AXIS, "MeanPool") or (axis := _get_axis(node, len(shape))) == found.axis:
            return None
        loses_earlier_axis = node.op == "MeanPool" and axis < found.axis
        return found._replace(axis=found.axis - 1) if loses_earlier_axis else found

    def _find_in(self, shape: Shape, slower: int) -> _Positions | None:
        """Return the axis that holds all positions, given the number of elements that vary more slowly than they."""
        for axis, size in enumerate(shape):
            outer, rest = divmod(slower, prod(shape[:axis]))
            if not rest and size % (outer * self._length) == 0:
                return _Positions(axis, outer)
        return None

    def _add_for_one_position(self, node: Node) -> None:
        shape = self._shrink(node.cost.shape, node)
        if node.op == "Affine" and self._varies(get_shape(node.arguments, "shape"), node):
            self._split_affine(node)
        elif node.op in ("Reshape", "Flatten", "Expand"):
            self._add(node.id, "Expand" if node.op == "Expand" else "Reshape", node.sources, {"shape": shape})
        else:
            sources = [name if name in self._positions else self._add_constant(name, node) for name in node.sources]
            self._add(node.id, node.op, sources, node.arguments)

    def _split_affine(self, node: Node) -> None:
        """Replace an Affine with a product, a sum or both, whose other operands are tables."""
        (result,) = node.sources
        for spec in node.cost.tensors:
            operands = [result, self._add_table(f"{node.owner}.{spec.name}", spec.shape, node)]
            result = node.id if spec is node.cost.tensors[-1] else self._create_id()
            self._add(result, "Mul" if spec.name == "scale" else "Add", operands, {})

    def _add_constant(self, name: str, reader: Node) -> str:
        """Return the id of a node with a constant's part for one position. A broadcast one is stored only once."""
        if name in self._nodes and self._nodes[name].op == "Expand":
            (name,) = self._nodes[name].sources
        self.constants[name] = prod(self._shapes[name])
        return self._add_table(name, self._shapes[name], reader)

    def _add_table(self, source: str, shape: Shape, reader: Node) -> str:
        """Add an input for a table that can be broadcast to the reader's shape. Return the id of that broadcast."""
        (axis, outer), name = self._positions[reader.id], self._create_id()
        if self._varies(shape, reader):
            slower = prod(shape[:axis]) * outer
            self.tables[name] = Table(source, (slower, self._length, prod(shape) // (slower * self._length)))
            shape = self._shrink(shape, reader)
        else:
            self.tables[name] = Table(source, (1, 1, prod(shape)))
        self.inputs.append(Input(name, shape, is_integer=False))
        expanded = self._create_id()
        self._add(expanded, "Expand", [name], {"shape": self._shrink(reader.cost.shape, reader)})
        return expanded

    def _create_id(self) -> str:
        return next(name for name in self._ids if name not in self._shapes)

    def _varies(self, shape: Shape, reader: Node) -> bool:
        """Return whether a table that is broadcast to the reader's shape has other values for each position."""
        return self._length > 1 and shape[self._positions[reader.id].axis] > 1

    def _shrink(self, shape: Shape, node: Node) -> Shape:
        if self._length == 1:  # a reshape may have dropped the axis
            return shape
        axis = self._positions[node.id].axis
        return (*shape[:axis], shape[axis] // self._length, *shape[axis + 1 :])

    def _add(self, name: str, op: str, sources: Sequence[str], arguments: Mapping[str, object]) -> None:
        as_in_json = {key: list(value) if isinstance(value, tuple) else value for key, value in arguments.items()}
        self._documents.append({"id": name, "op": op, "in": list(sources), "args": as_in_json})


def _get_axis(node: Node, rank: int) -> int:
    """Return the axis of a sample along which an op works. A `dim` counts the batch too, and -1 is the last."""
    dim = get_integer(node.arguments, "dim") if "dim" in node.arguments else -1
    return rank - 1 if dim == -1 else dim - 1


def _split_at_attention(
    inputs: Sequence[Input], nodes: Sequence[Node], result: str
) -> Iterator[Stage | CachedAttention]:
    shapes = {item.id: item.shape for item in inputs} | {node.id: node.cost.shape for node in nodes}
    last_uses, start = compute_last_uses((*nodes,), (result,)), 0
    for stop in [*(index for index, node in enumerate(nodes) if node.op == "Attention"), len(nodes)]:
        if own := {node.id: node for node in nodes[start:stop]}:
            read = dict.fromkeys(source for node in own.values() for source in node.sources if source not in own)
            given = tuple(Input(name, shapes[name], is_integer=False) for name in read)
            yield Stage(given, (*own.values(),), tuple(name for name in own if last_uses[name] >= stop))
        if stop < len(nodes):
            node = nodes[stop]
            query_width, key_width, _ = (shapes[source][-1] for source in node.sources)
            yield CachedAttention(node.id, node.sources, query_width, key_width, get_integer(node.arguments, "size"))
        start = stop + 1


def _refuse(why: str) -> Invalid:
    return Invalid(Reason.BAD_GRAPH, f"the model allows no key-value cache: {why}")
