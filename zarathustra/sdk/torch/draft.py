"""An architecture while it is put together: its nodes, and what each recorded tensor means in it."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NoReturn

import torch
from torch import Tensor
from torch.fx.node import map_aggregate

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MAX_NAME = 56  # of 64 characters, so that a number fits behind it

# An id; or why there is none, which counts only if something needs the tensor; or the ids of its parts, if it holds the
# last states of all layers of a recurrence.
Meaning = str | Invalid | tuple[str, ...]


@dataclass(frozen=True)
class Node:
    op: str
    sources: list[str]
    arguments: Mapping[str, object]
    tensors: Mapping[str, Tensor]


@dataclass(frozen=True)
class Origin:
    """Says where each element of a tensor is in the output of `node`, counted flat."""

    node: str
    places: Tensor


@dataclass(frozen=True, eq=False)
class Value:
    """A tensor that follows from an input, with what it holds for the example."""

    meaning: Meaning
    example: Tensor
    moved: Origin | None = None

    @property
    def origin(self) -> Origin:
        """Where its elements come from: a node from which they were only moved about, or the one that made it."""
        return self.moved or Origin(self.id, torch.arange(self.example.numel()).reshape(self.example.shape))

    @property
    def id(self) -> str:
        """Its id. Raises Invalid if it has none."""
        match self.meaning:
            case str():
                return self.meaning
            case Invalid():
                raise self.meaning
        why = "convert a state: those of all layers cannot be used together"
        raise Invalid(Reason.UNKNOWN_OP, why, module=self.meaning[0], op="state")

    @property
    def shape(self) -> tuple[int, ...]:
        """The shape of one sample."""
        return tuple(self.example.shape[1:])


@dataclass
class Draft:
    """Collects nodes in the order in which they run."""

    nodes: dict[str, Node] = field(default_factory=dict)  # by id
    ids: set[str] = field(default_factory=set)
    shapes: dict[str, tuple[int, ...]] = field(default_factory=dict)  # of what the nodes give for the example, by id
    sequences: dict[str, str] = field(default_factory=dict)  # by the id of the heads into which each was parted
    scaled: dict[str, tuple[Value, Tensor]] = field(default_factory=dict)  # products with a stored tensor, by their id
    place: str = ""  # in the module that is converted: `layers.0.conv`
    negated: dict[str, Value] = field(default_factory=dict)  # x, by the id of −x
    swapped: dict[str, tuple[Value, Value]] = field(default_factory=dict)  # a and b, by the id of cat(−b, a)
    rotations: dict[object, str] = field(default_factory=dict)  # ids of rotation matrices, which all layers share
    unprojected: set[str] = field(default_factory=set)  # SelfAttention nodes that still lack their output layer

    def add(
        self, op: str, sources: list[str], arguments: Mapping[str, object], tensors: Mapping[str, Tensor | None]
    ) -> str:
        """Append a node and return its id. A tensor that is None is one that the layer has not."""
        identifier = self.claim_id(self.place or op)
        stored = {name: one.detach().to("cpu", torch.float32) for name, one in tensors.items() if one is not None}
        self.nodes[identifier] = Node(op, sources, arguments, stored)
        return identifier

    def reshape(self, source: str, before: Sequence[int], after: Sequence[int]) -> str:
        """Append a Reshape between two shapes of a sample, unless they are equal. Return the output's id."""
        return source if list(before) == list(after) else self.add("Reshape", [source], {"shape": list(after)}, {})

    def trace(self, value: Value, op: str) -> tuple[Node | None, Tensor]:
        """Return the node from which the elements of `value` come, if it has that op, and their places there."""
        node = self.nodes.get(value.origin.node)
        return node if node and node.op == op else None, value.origin.places

    def claim_id(self, name: str) -> str:
        """Return a free id that resembles `name`."""
        stem = build_id(name, MAX_NAME)
        identifier, number = stem, 2
        while identifier in self.ids:
            identifier, number = f"{stem}_{number}", number + 1
        self.ids.add(identifier)
        return identifier

    def refuse(self, op: str, why: str = "it has no counterpart in the table of ops") -> NoReturn:
        """Raise Invalid(UNKNOWN_OP) with the place in the module and the name of what cannot be said."""
        raise self.explain(op, why)

    def explain(self, op: str, why: str) -> Invalid:
        """Return what `refuse` raises."""
        return Invalid(Reason.UNKNOWN_OP, f"convert {op}: {why}", module=self.place or "the outermost module", op=op)


def build_id(name: str, limit: int) -> str:
    """Return a valid id for a place in a module. A long name keeps its end, by which checkpoints are matched."""
    text = re.sub(r"[^A-Za-z0-9_]", "_", name)
    if len(text) > limit:
        text = text[-limit:].partition("_")[2] or text[-limit + 1 :]
    return text if re.match(r"[A-Za-z_]", text) else f"_{text}"


def find_values(given: Any) -> list[Value]:
    """Return the values among the arguments of a call."""
    found: list[Value] = []
    map_aggregate(given, lambda one: found.append(one) if isinstance(one, Value) else None)
    return found
