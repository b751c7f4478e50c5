"""Seeded random networks over all ops, with odd shapes and special values. A seed gives one network on any machine."""

from collections.abc import Sequence
from dataclasses import dataclass
from math import isqrt, prod
from typing import Any, TypeVar, cast

import numpy as np

from tests.kit.graphs.cases import KINDS, Change, draw, encode
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import EXACT, MAX_INPUTS, Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.ops.costs import Arguments, ArgumentValue, Shape, get_integer
from zarathustra.formats.ops.operations import OPERATIONS, ArgumentKind, Dimensions, Flag, Integer, Number
from zarathustra.formats.parameters import Tensors

T = TypeVar("T")

MAX_NODES = 10
ATTEMPTS = 50  # to find sources and arguments that fit an op
# Vector widths and block sizes. Kernels have their edge cases at these sizes and next to them.
EDGES = (4, 6, 8, 12, 16, 24, 32, 48, 64, 96, 128, 192, 256, 384, 512, 768, 1024)
# Pairs of ops that an engine may fuse, and that uniform sampling would rarely put in a row.
FOLLOWERS = ("ReLU", "GELU", "FastGELU", "SiLU", "Add", "Mul", "BatchNorm1d", "BatchNorm2d")
FUSING = ("Linear", "Conv1d", "Conv2d", "BatchNorm1d", "BatchNorm2d", "Add")

SPECIALS = np.array([0.0, -0.0, 2.0**-149, -(2.0**-126), 2.0**-40, 88.7, -104.0, 3.4e38, -3.4e38, np.inf, -np.inf])
VALUES: Sequence[Change] = (
    *(KINDS["plain"],) * 8,
    *KINDS.values(),
    lambda x, random: np.ldexp(x, random.integers(-150, 1, x.shape)),  # denormal values and products
    lambda x, random: np.ldexp(x, random.integers(0, 127)),  # overflows on the way
    lambda x, random: np.round(x),  # ties, and zeros of both signs
    lambda x, random: np.where(random.random(x.shape) < 0.03, random.choice(SPECIALS, x.shape), x),
)

# Arguments that must equal a dimension of the input, or divide one: the name, and the dimension.
SIZES = {"in_channels": 0, "num_features": 0, "num_channels": 0, "in_features": -1, "normalized_shape": -1}
SIZES |= {"embed_dim": -1, "input_size": -1}
DIVISORS = {"groups": 0, "num_groups": 0, "num_heads": -1, "size": -1}
WIDTHS = ("out_features", "hidden_size", "embedding_dim", "num_embeddings")


@dataclass(frozen=True)
class Family:
    """The kind of networks to generate. The limits are per node and sample."""

    engine: str = EXACT
    ops: Sequence[str] = (*OPERATIONS, *("Linear", "Conv2d", "Attention") * 3)  # these have the most code paths
    max_elements: int = 4_000
    max_flops: int = 500_000
    positions: int | None = None  # makes every value a causal sequence of this length; the ops must allow that


def build_network(seed: int, samples: int, family: Family) -> tuple[Architecture, Tensors, Samples]:
    """Build a network with one output, its tensors, and inputs."""
    random = np.random.Generator(np.random.Philox(seed))
    architecture = _Builder(random, family).build()
    tensors, inputs = draw(architecture, VALUES[int(random.integers(len(VALUES)))], random, samples)
    # Weights are scaled by their fan-in. Otherwise activations saturate, which hides rounding differences.
    scaled = {name: values / np.float32(isqrt(values[0].size)) for name, values in tensors.items()}
    return architecture, scaled, inputs


class _Builder:
    """Appends random nodes, and adds inputs as they need them."""

    def __init__(self, random: np.random.Generator, family: Family) -> None:
        self._random = random
        self._family = family
        self._inputs: list[dict[str, Any]] = []
        self._nodes: list[dict[str, Any]] = []
        self._shapes: dict[str, Shape] = {}  # of the float values

    def build(self) -> Architecture:
        for _ in range(self._draw(1, MAX_NODES)):
            is_fused = self._nodes and self._nodes[-1]["op"] in FUSING and self._draw(0, 1)
            op = self._pick([op for op in self._family.ops if op in FOLLOWERS or not is_fused])
            any(self._try_to_add(op) for _ in range(ATTEMPTS))
        if not self._nodes:
            return self.build()
        return encode(self._inputs, [*self._nodes, *self._join()], self._family.engine)

    def _try_to_add(self, op: str) -> bool:
        """Add a node with random sources and arguments, if they fit the op and the limits."""
        operation, family = OPERATIONS[op], self._family
        first = self._choose_shape(operation.is_indexed)
        try:
            arguments = {name: self._choose(op, name, kind, first) for name, kind in operation.arguments.items()}
            count = 3 if op == "Attention" else min(operation.max_inputs, self._draw(2, 3))
            shapes = [first, *[self._choose_partner(op, first, arguments)] * (count - 1)]
            cost = operation.measure(shapes, arguments)
        except Invalid, IndexError:  # IndexError: the input has too few dimensions
            return False
        is_small = max(map(prod, (*shapes, cost.shape))) <= family.max_elements and cost.flops <= family.max_flops
        if not is_small or len(self._inputs) + len(shapes) > MAX_INPUTS:
            return False

        sources = [self._add_input(first, "int64")] if operation.is_indexed else self._choose_sources(shapes)
        name = f"n{len(self._nodes)}"
        self._nodes.append({"id": name, "op": op, "in": sources, "args": arguments})
        self._shapes[name] = cost.shape
        return True

    def _choose_shape(self, is_indexed: bool) -> Shape:
        """Return the shape of a node's first source: mostly that of the latest value, sometimes a new one."""
        known = [*self._shapes.values()]
        if known and not is_indexed and self._draw(0, 9):
            return self._pick([known[-1], known[-1], self._pick(known)])
        rank = 1 if is_indexed else 2 if self._family.positions else self._pick((1, 2, 2, 3, 3, 4, 5))
        return (self._family.positions or self._draw_size(), *(self._draw_size() for _ in range(rank - 1)))

    def _choose_partner(self, op: str, first: Shape, arguments: Arguments) -> Shape:
        """Return the shape of a node's other sources."""
        if op == "MatMul":
            return (*first[:-2], first[-1], self._draw_size())
        if op == "Attention":
            size = get_integer(arguments, "size")
            return (first[0] if arguments["causal"] else self._draw_size(), size * self._divide(first[-1] // size))
        return first

    def _choose_sources(self, shapes: Sequence[Shape]) -> list[str]:
        """Return a value of each shape: the latest one first, then mostly others. Missing ones become inputs."""
        sources: list[str] = []
        for shape in shapes:
            taken = sources if self._draw(0, 4) else []
            known = [name for name, other in self._shapes.items() if other == shape and name not in taken]
            if known:
                sources.append(self._pick(known) if sources else known[-1])
            else:
                sources.append(self._add_input(shape, "float32"))
                self._shapes[sources[-1]] = shape
        return sources

    def _add_input(self, shape: Shape, dtype: str) -> str:
        name = f"x{len(self._inputs)}"
        self._inputs.append({"id": name, "shape": shape, "dtype": dtype})
        return name

    def _choose(self, op: str, name: str, kind: ArgumentKind, shape: Shape) -> ArgumentValue:
        """Return an argument that often fits the shape."""
        if op == "PosEmbedding":
            return shape[-1] if name == "dim" else shape[0] + self._draw(0, 2)
        if self._family.positions and name in ("causal", "dim"):
            return True if name == "causal" else 2
        match kind:
            case Dimensions():
                rows = self._divide(prod(shape))
                return (rows, prod(shape) // rows)
            case Flag():
                return bool(self._draw(0, 1))
            case Number():
                return self._pick((kind.low, kind.default, kind.high, max(kind.low, kind.high * self._random.random())))
        return self._choose_integer(name, cast(Integer, kind), shape)

    def _choose_integer(self, name: str, kind: Integer, shape: Shape) -> int:
        if name in SIZES:
            return shape[SIZES[name]]
        if name in DIVISORS:
            return min(self._divide(shape[DIVISORS[name]]), kind.high)
        if name in (*WIDTHS, "out_channels", "stop"):
            return self._pick((self._draw_size(), shape[0], shape[-1]))
        if kind.default is not None and self._draw(0, 1):
            return kind.default
        return self._draw(kind.low, min(kind.high, self._pick((3, 3, 9))))

    def _join(self) -> list[dict[str, Any]]:
        """Return nodes that concatenate all unread values, because an architecture has no dead nodes."""
        read = {source for node in self._nodes for source in node["in"]}
        ends = [name for name in self._shapes if name not in read]
        if len(ends) == 1:
            return []
        if self._family.positions:
            return [{"id": "all", "op": "Concat", "in": ends, "args": {"dim": 2}}]
        flat = [{"id": f"{name}_flat", "op": "Flatten", "in": [name]} for name in ends]
        return [*flat, {"id": "all", "op": "Concat", "in": [node["id"] for node in flat]}]

    def _draw_size(self) -> int:
        edge = EDGES[min(self._draw(0, len(EDGES) - 1), self._draw(0, len(EDGES) - 1))]
        return self._pick((self._draw(1, 4), self._draw(1, 20), self._draw(1, edge), edge + self._draw(-1, 1)))

    def _divide(self, size: int) -> int:
        return self._pick([divisor for divisor in range(1, size + 1) if size % divisor == 0])

    def _draw(self, low: int, high: int) -> int:
        return int(self._random.integers(low, high + 1))

    def _pick(self, items: Sequence[T]) -> T:
        return items[self._draw(0, len(items) - 1)]
