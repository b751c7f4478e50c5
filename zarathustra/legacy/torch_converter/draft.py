"""The architecture under construction during a torch trace: its nodes, and the node behind each traced tensor."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NoReturn

import torch
from torch import Tensor
from torch.fx.node import map_aggregate

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MAX_NAME = 56  # ids have up to 64 characters; the rest is for a number

# What a traced tensor corresponds to: a node id; a conversion error, which is raised only if the tensor is used; or one
# id per layer, for the final hidden states of a recurrent network.
Meaning = str | Invalid | tuple[str, ...]


@dataclass(frozen=True)
class Node:
    op: str
    sources: list[str]
    arguments: Mapping[str, object]
    tensors: Mapping[str, Tensor]


@dataclass(frozen=True)
class Origin:
    """The provenance of a rearranged tensor: for each element, its flat index in the output of `node`."""

    node: str
    places: Tensor


@dataclass(frozen=True, eq=False)
class Value:
    """A traced tensor that depends on an input, with its concrete value for the example."""

    meaning: Meaning
    example: Tensor
    moved: Origin | None = None

    @property
    def origin(self) -> Origin:
        """The node that computed this tensor's elements, before any reshaping or slicing, and their indices there."""
        return self.moved or Origin(self.id, torch.arange(self.example.numel()).reshape(self.example.shape))

    @property
    def id(self) -> str:
        """The id of the node that computes this tensor. Raises Invalid if it could not be converted."""
        match self.meaning:
            case str():
                return self.meaning
            case Invalid():
                raise self.meaning
        why = "convert a state: the states of all layers cannot be used together"
        raise Invalid(Reason.UNKNOWN_OP, why, module=self.meaning[0], op="state")

    @property
    def shape(self) -> tuple[int, ...]:
        """The shape of one sample."""
        return tuple(self.example.shape[1:])


@dataclass
class Draft:
    """Builder that collects an architecture's nodes in execution order."""

    nodes: dict[str, Node] = field(default_factory=dict)  # by id
    ids: set[str] = field(default_factory=set)
    shapes: dict[str, tuple[int, ...]] = field(default_factory=dict)  # each node's output shape for the example
    sequences: dict[str, str] = field(default_factory=dict)  # head-split tensor id -> id of its flat sequence
    # Operands of each product with a constant, by id.
    scaled: dict[str, tuple[Value, Tensor]] = field(default_factory=dict)
    place: str = ""  # the submodule being traced, such as `layers.0.conv`
    negated: dict[str, Value] = field(default_factory=dict)  # x, by the id of −x
    swapped: dict[str, tuple[Value, Value]] = field(default_factory=dict)  # a and b, by the id of cat(−b, a)
    rotations: dict[object, str] = field(default_factory=dict)  # ids of rotation matrices, which all layers share
    unprojected: set[str] = field(default_factory=set)  # SelfAttention nodes that still lack their output layer

    def add(
        self, op: str, sources: list[str], arguments: Mapping[str, object], tensors: Mapping[str, Tensor | None]
    ) -> str:
        """Append a node and return its id. Tensors that are None, such as an absent bias, are left out."""
        identifier = self.claim_id(self.place or op)
        stored = {name: one.detach().to("cpu", torch.float32) for name, one in tensors.items() if one is not None}
        self.nodes[identifier] = Node(op, sources, arguments, stored)
        return identifier

    def reshape(self, source: str, before: Sequence[int], after: Sequence[int]) -> str:
        """Append a Reshape between two shapes of a sample, unless they are equal. Return the output's id."""
        return source if list(before) == list(after) else self.add("Reshape", [source], {"shape": list(after)}, {})

    def trace(self, value: Value, op: str) -> tuple[Node | None, Tensor]:
        """Find the node that produced `value` before any reshaping, and the indices of its elements there.

        The node is None unless its operation is `op`.
        """
        node = self.nodes.get(value.origin.node)
        return node if node and node.op == op else None, value.origin.places

    def claim_id(self, name: str) -> str:
        """Return an unused node id that resembles `name`."""
        stem = build_id(name, MAX_NAME)
        identifier, number = stem, 2
        while identifier in self.ids:
            identifier, number = f"{stem}_{number}", number + 1
        self.ids.add(identifier)
        return identifier

    def refuse(self, op: str, why: str = "it has no counterpart in the table of ops") -> NoReturn:
        """Raise Invalid(UNKNOWN_OP), naming the unsupported op and the submodule that uses it."""
        raise self.explain(op, why)

    def explain(self, op: str, why: str) -> Invalid:
        """Build the Invalid(UNKNOWN_OP) error that names an unsupported op and the submodule that uses it."""
        return Invalid(Reason.UNKNOWN_OP, f"convert {op}: {why}", module=self.place or "the outermost module", op=op)


def build_id(name: str, limit: int) -> str:
    """Turn a torch submodule's dotted path into a valid node id of at most `limit` characters.

    A long path is shortened from the front, because checkpoint tensors are later matched by the end of their names.
    """
    text = re.sub(r"[^A-Za-z0-9_]", "_", name)
    if len(text) > limit:
        text = text[-limit:].partition("_")[2] or text[-limit + 1 :]
    return text if re.match(r"[A-Za-z_]", text) else f"_{text}"


def find_values(given: Any) -> list[Value]:
    """Return the input-dependent tensors among the arguments of a call."""
    found: list[Value] = []
    map_aggregate(given, lambda one: found.append(one) if isinstance(one, Value) else None)
    return found
