"""The graph builder that all converters share.

A converter computes on symbolic `Value`s, with `apply` or the numpy-like functions in `arithmetic` and `shaping`. Each
value points to the nodes that it needs, so `write_model` never sees a dead node.
"""

import hashlib
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from math import prod
from typing import Any, Final

import numpy as np
from numpy.typing import ArrayLike, NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.model_file import MAX_NODES, encode_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.ops.costs import Arguments, Shape
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.formats.ops.operations import MAX_DIMENSION, MAX_RANK, Integer, Number

INPUT: Final = "Input"  # the op of a node that stands for an input of the project
DTYPES: Final = {"F32": np.float32, "U8": np.uint8, "U16": np.uint16, "I32": np.int32}
# An int32 that refers to a weight of an `architecture/4`. NumPy can move such elements, but cannot compute with them.
POSITION: Final = np.dtype([("low", np.uint16), ("high", np.uint16)])
FEWER_NODES: Final = (
    "Use fewer layers or models. A loop over time repeats its ops for each step: shorten it, or use nn.GRU or nn.LSTM"
)

Array = NDArray[Any]


class ReshapeError(Invalid):
    """A tensor was given a shape with another number of elements."""


@dataclass(frozen=True, eq=False)
class Node:
    """An op with its sources and tensors. `shape` is that of one sample of its output."""

    op: str
    shape: Shape
    sources: tuple["Node", ...] = field(default=(), repr=False)
    arguments: Arguments = field(default_factory=dict)
    tensors: Mapping[str, Array] = field(default_factory=dict, repr=False)
    input_id: str = ""
    is_integer_input: bool = False  # marks the Embedding that `declare_input` adds for an integer input


@dataclass(frozen=True, eq=False)
class Value:
    """A symbolic tensor in the graph of a converted model: the output of `node`, viewed with the shape `shape`.

    The scoring engine computes everything in float32. `dtype` only records the tensor's type in the source format, for
    converters that need it.
    """

    node: Node
    shape: Shape
    dtype: np.dtype[Any] = field(default=np.dtype(np.float32))

    @property
    def size(self) -> int:
        return prod(self.shape)

    @property
    def ndim(self) -> int:
        return len(self.shape)

    def reshape(self, shape: Sequence[int]) -> "Value":
        """Return the same elements in another shape. This adds no node until an op needs that shape."""
        if prod(shape) != self.size:
            raise ReshapeError(
                Reason.UNKNOWN_OP, f"a tensor of shape {self.shape} cannot be reshaped to {tuple(shape)}"
            )
        return replace(self, shape=tuple(map(int, shape)))


def require(condition: object, problem: str) -> None:
    """Raise Invalid(UNKNOWN_OP) unless the condition holds. `problem` says what cannot be converted."""
    if not condition:
        raise Invalid(Reason.UNKNOWN_OP, problem)


def declare_input(item: Input) -> Value:
    """Return the symbolic value for one sample of a project's input."""
    value, count = Value(Node(INPUT, item.shape, input_id=item.id), item.shape), item.num_values
    if not item.is_integer:
        return value
    # Only Embedding reads integers, so an identity table turns them into floats. `shaping.embed` bypasses it.
    table = {"weight": np.arange(count)[:, None]}
    numbers = apply("Embedding", value, tensors=table, num_embeddings=count, embedding_dim=1)
    return Value(replace(numbers.node, is_integer_input=True), item.shape, np.dtype(np.int64))


def apply(op: str, *sources: Value, tensors: Mapping[str, ArrayLike | None] | None = None, **given: Any) -> Value:
    """Add a node for an op, and return its output. Each source is reshaped to the shape of its `Value` first.

    Tensors are cast to the op's dtypes, and those that are None are left out. Raises Invalid if the shapes, arguments
    or tensors do not fit the op.
    """
    operation = OPEN_OPERATIONS[op]
    nodes = tuple(materialize(source) for source in sources)
    arguments = _complete_arguments(op, given)
    shapes = [node.shape for node in nodes]
    cost = operation.measure(shapes, arguments)
    stored = {spec.name: _cast((tensors or {})[spec.name], spec.dtype) for spec in cost.tensors}
    for spec in cost.tensors:
        tensor = stored[spec.name]
        require(tensor.shape == spec.shape, f"the {spec.name} of {op} has shape {tensor.shape}, not {spec.shape}")
        is_finite = tensor.dtype == POSITION or np.isfinite(tensor).all()
        require(is_finite, f"the {spec.name} of {op} holds NaN, infinity or a number beyond float32")
    return Value(Node(op, cost.shape, nodes, arguments, stored), cost.shape)


def _cast(tensor: ArrayLike | None, dtype: str) -> Array:
    if isinstance(tensor, np.ndarray) and tensor.dtype == POSITION:
        return tensor
    with np.errstate(over="ignore"):
        return np.asarray(tensor, DTYPES[dtype])


def materialize(value: Value) -> Node:
    """Return the value's node, with a Reshape or Flatten on top if its shape differs."""
    node, shape = value.node, value.shape or (1,)
    if node.op in ("Reshape", "Flatten") and node.shape != shape:
        node = node.sources[0]
    if node.shape == shape:
        return node
    if len(shape) == 1:  # unlike Reshape, Flatten has no limit on the size
        return Node("Flatten", shape, (node,))
    is_allowed = len(shape) < MAX_RANK and max(shape) <= MAX_DIMENSION
    require(is_allowed, f"shape {shape} has more than {MAX_RANK - 1} dimensions, or one above {MAX_DIMENSION}")
    return Node("Reshape", shape, (node,), {"shape": shape})


def _complete_arguments(op: str, given: Mapping[str, Any]) -> Arguments:
    """Return all arguments of an op as plain Python values, with defaults."""
    arguments = {}
    for name, kind in OPEN_OPERATIONS[op].arguments.items():
        value = np.asarray(given.get(name, kind.default)).tolist()
        if isinstance(kind, Integer | Number):
            require(kind.low <= value <= kind.high, f"{op} needs {name} from {kind.low} to {kind.high}, not {value}")
        arguments[name] = tuple(value) if isinstance(value, list) else value
    return arguments


def replace_input(value: Value, source: Value) -> Value:
    """Return a value of a graph with one input, computed on `source` in place of that input."""
    copies: dict[Node, Node] = {}
    for node in sort_nodes([value.node]):
        sources = tuple(copies[one] for one in node.sources)
        copies[node] = materialize(source) if node.op == INPUT else replace(node, sources=sources)
    return replace(value, node=copies[value.node])


def write_model(outputs: Mapping[str, Value]) -> bytes:
    """Serialize the graph that computes `outputs` as a model file.

    The keys of `outputs` are the project's output ids. Raises Invalid(TOO_EXPENSIVE) if the graph has too many nodes.
    """
    ends = [materialize(output) for output in outputs.values()]
    nodes, ids, tensors = serialize_nodes(ends)
    if len(nodes) > MAX_NODES:
        why = f"the converted model has too many ops: {len(nodes):,} against {MAX_NODES:,}. {FEWER_NODES}"
        raise Invalid(Reason.TOO_EXPENSIVE, why, count=len(nodes), limit=MAX_NODES)
    if len(ends) == 1 and ends[0].op != INPUT:
        return encode_model(nodes, ids, tensors)
    for name, end, source in zip(outputs, ends, ids, strict=True):  # each needs a node of its own, with its id
        nodes.append({"id": name, "op": "Reshape", "in": [source], "args": {"shape": end.shape}})
    return encode_model(nodes, list(outputs), tensors)


def serialize_nodes(ends: Sequence[Node]) -> tuple[list[dict[str, Any]], list[str], dict[str, Array]]:
    """Serialize a graph: return its nodes as JSON, the ids of the output nodes `ends`, and its tensors.

    Equal nodes are merged, and equal tensors are stored once.
    """
    ids: dict[Node, str] = {}
    merged: dict[object, str] = {}
    owners: dict[bytes, str] = {}
    nodes: list[dict[str, object]] = []
    tensors: dict[str, Array] = {}
    for node in sort_nodes(ends):
        if node.op == INPUT:
            ids[node] = node.input_id
            continue
        sources, digest = [ids[source] for source in node.sources], _hash_tensors(node)
        name = f"{node.op.lower()}_{len(nodes)}"
        ids[node] = merged.setdefault((node.op, *sources, repr(node.arguments), digest), name)
        if ids[node] != name:
            continue
        nodes.append({"id": name, "op": node.op, "in": sources, "args": dict(node.arguments)})
        if node.tensors and owners.setdefault(digest, name) != name:
            nodes[-1]["weights"] = owners[digest]
        else:
            tensors |= {f"{name}.{key}": tensor for key, tensor in node.tensors.items()}
    return nodes, [ids[node] for node in ends], tensors


def sort_nodes(ends: Sequence[Node], known: Container[Node] = ()) -> Iterator[Node]:
    """Yield the nodes in topological order, up to the `known` ones. This is iterative, as graphs can be deep."""
    done: set[Node] = set()
    stack = [end for end in reversed(ends) if end not in known]
    while stack:
        waiting = [source for source in stack[-1].sources if source not in done and source not in known]
        if waiting:
            stack += reversed(waiting)
        elif (node := stack.pop()) not in done:
            done.add(node)
            yield node


def _hash_tensors(node: Node) -> bytes:
    digest = hashlib.sha256()
    for name, tensor in node.tensors.items():
        digest.update(f"{name} {tensor.dtype} {tensor.shape}".encode())
        digest.update(np.ascontiguousarray(tensor).data)
    return digest.digest()
