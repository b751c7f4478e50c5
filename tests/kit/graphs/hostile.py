"""Random graphs over all ops, such as a contributor might build to be slow or to use too much memory.

A graph is an op on extreme shapes, after up to two others that change its input's layout. An op may repeat in a chain
or side by side, with shared weights. Every random choice is a named gene, so a graph can be mutated.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from math import prod
from random import Random
from typing import Any, Final, TypeVar

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import FLOAT32, Architecture
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.model_file import encode_model, read_graph
from zarathustra.formats.nodes import BATCH_ELEMENTS, MAX_INPUTS, MAX_OUTPUTS, Input
from zarathustra.formats.open_architecture import OpenArchitecture, Output
from zarathustra.formats.ops.costs import Cost, Shape
from zarathustra.formats.ops.float32_prices import RECURRENT_OPS
from zarathustra.formats.ops.open_ops import MAX_SPLITS, OPEN_OPERATIONS
from zarathustra.formats.ops.operations import MAX_DIMENSION, ArgumentKind, Dimensions, Flag, Integer, Number, PerAxis
from zarathustra.formats.ops.prices import FLOAT32_PRICE
from zarathustra.formats.ops.windows import WINDOW_ARGUMENTS

OPS: Final = tuple(OPEN_OPERATIONS)
PRELUDES: Final = (*OPS, *("Transpose",) * 40, *("BatchNorm1d", "BatchNorm2d", "Softmax") * 5)
SIZES: Final = (1, 1, 1, 2, 2, 3, 4, 8, 16, 17, 32, 64, 100, 256, 512, 1024, 2048, 4096, 16_384, 65_536)
TABLE_SIZES: Final = (*SIZES, 2**18, 2**20, 2**22)
ATTEMPTS: Final = 6  # to find arguments that fit an op's input
RANKS: Final = {
    **dict.fromkeys(("Trees", "Embedding"), 1),
    **dict.fromkeys(("Conv1d", "ConvTranspose1d", "PosEmbedding", "Rotary", *RECURRENT_OPS), 2),
    **dict.fromkeys(("Attention", "SelfAttention"), 2),
    **{op: 3 for op in OPS if op.endswith("2d")},
}
# Arguments that must equal a dimension of the input.
FIRST: Final = ("in_channels", "num_features", "num_channels", "length")
LAST: Final = ("in_features", "normalized_shape", "embed_dim", "input_size")

T = TypeVar("T")
Fields = dict[str, Any]


@dataclass
class Genes:
    """Named random choices. A name keeps its value once it is drawn, and `section` prefixes the names."""

    random: Random
    values: dict[str, float] = field(default_factory=dict)
    section: str = ""

    def pick(self, name: str, options: Sequence[T]) -> T:
        return options[int(len(options) * self.values.setdefault(self.section + name, self.random.random()))]

    def mutate(self) -> Genes:
        """Return a copy that will draw a few choices again."""
        dropped = self.random.choices(list(self.values), k=self.random.randint(1, 4))
        return Genes(self.random, {name: value for name, value in self.values.items() if name not in dropped})

    def forget_section(self) -> None:
        """Draw the section's choices again, except for its op."""
        kept = (name for name in self.values if not name.startswith(self.section) or name.endswith(".op"))
        self.values = {name: self.values[name] for name in kept}


@dataclass(frozen=True)
class Model:
    """A graph that passes the engine's limits, and an open project that accepts it."""

    project: OpenArchitecture
    nodes: Sequence[Fields]
    graph: Architecture

    def __str__(self) -> str:
        steps = [f"{node.op}{dict(node.arguments) or ''}" for node in self.graph.nodes]
        counted = [f"{steps.count(step)} × {step}".removeprefix("1 × ") for step in dict.fromkeys(steps)]
        return f"{', '.join(counted)} on {', '.join(str(item.shape) for item in self.project.inputs)}"


def build_model(
    inputs: Sequence[Input], nodes: Sequence[Fields], outputs: Mapping[str, Shape], *, engine: str = FLOAT32
) -> Model:
    """Return a model in a project with the highest ceilings. Raises Invalid."""
    specs = tuple(Output(name, shape) for name, shape in outputs.items())
    ceilings = STANDARD_MODEL_BYTES, FLOAT32_PRICE.max_work
    project = OpenArchitecture(tuple(inputs), specs, frozenset(OPS), *ceilings, engine=engine)
    return Model(project, nodes, read_graph(project, encode_model(nodes, list(outputs), {})))


def draw_model(genes: Genes, op: str, *, elements: int, nodes: int) -> Model:
    """Return a model that ends in `op`, with about that many elements and nodes at most. Raises Invalid."""
    draft = _Draft(genes, min(elements, BATCH_ELEMENTS), nodes)
    shape = draft.draw_shape(RANKS.get(op) or genes.pick("rank", (1, 2, 2, 2, 3, 3, 3, 4, 5)))
    values = [draft.add_input(shape, is_integer=op == "Embedding")]
    preludes = 0 if op == "Embedding" else genes.pick("preludes", (0, 0, 1, 1, 1, 2))
    suitable = [one for one in PRELUDES if RANKS.get(one, len(shape)) == len(shape) and one != "Embedding"]
    for number in range(preludes):
        genes.section = f"{number}."
        values = draft.add_step(genes.pick("op", suitable), values[0], is_last=False)
    genes.section = "last."
    values = draft.add_step(op, values[0], is_last=True)
    return build_model(draft.inputs, draft.nodes, {name: draft.shapes[name] for name in values})


def describe_forest(
    features: int, trees: int, depth: int, *, breadth: int = MAX_SPLITS, width: int = 1, set_bytes: int = 0
) -> Fields:
    """Return the arguments of equal trees with up to `breadth` splits in a level, all categorical with `set_bytes`."""
    splits = trees * sum(min(2**level, breadth) for level in range(depth))
    sizes = {"trees": trees, "splits": splits, "depth": depth, "steps": trees * depth, "width": width}
    sets = {"sets": splits if set_bytes else 0, "member_bytes": splits * set_bytes}
    return {"in_features": features, "out_features": width, **sizes, **sets}


@dataclass
class _Draft:
    """A graph under construction."""

    genes: Genes
    max_elements: int
    max_nodes: int
    inputs: list[Input] = field(default_factory=list)
    nodes: list[Fields] = field(default_factory=list)
    shapes: dict[str, Shape] = field(default_factory=dict)

    def draw_shape(self, rank: int) -> Shape:
        shape, first = [1] * rank, self.genes.pick("first axis", range(rank))
        for axis in (*range(first, rank), *range(first)):
            shape[axis] = self._draw_size(f"size {axis}", self.max_elements // prod(shape))
        return tuple(shape)

    def add_input(self, shape: Shape, *, is_integer: bool = False) -> str:
        name = f"x{len(self.inputs)}"
        self.inputs.append(Input(name, shape, is_integer, self.genes.pick("values", SIZES) if is_integer else 0))
        self.shapes[name] = shape
        return name

    def add_step(self, op: str, source: str, *, is_last: bool) -> list[str]:
        """Add copies of an op, and return the values that nothing reads yet."""
        arguments, shapes, cost = self._fit(op, self.shapes[source])
        others = [self._add_operand(number, shape) for number, shape in enumerate(shapes[1:])]
        count = min(self.max_nodes, self.genes.pick("copies", (1, 2, 4, 4, 4, 16, 2000) if is_last else (1,)))
        is_chain = cost.shape == shapes[0] and self.genes.pick("chain", (False, True))
        is_shared = bool(cost.tensors) and self.genes.pick("shared", (False, True))
        values: list[str] = []
        for _ in range(count if is_chain else min(count, 16)):
            sources = [values[-1] if values and is_chain else source, *others]
            sharing = {"weights": values[0]} if values and is_shared else {}
            values.append(self._add_node(op, sources, arguments, cost.shape, **sharing))
        if is_chain or len(values) <= MAX_OUTPUTS:
            return values[-1:] if is_chain else values
        return [self._add_node("Concat", values, {}, (len(values) * cost.shape[0], *cost.shape[1:]))]

    def _fit(self, op: str, shape: Shape) -> tuple[Fields, list[Shape], Cost]:
        """Return arguments that suit the first input, the shapes of all inputs, and the result."""
        for _ in range(ATTEMPTS):
            arguments = self._draw_arguments(op, shape)
            shapes = [shape, *self._draw_operands(op, shape, arguments)]
            with suppress(Invalid):
                return arguments, shapes, OPEN_OPERATIONS[op].measure(shapes, arguments)
            self.genes.forget_section()
        raise Invalid(Reason.BAD_SHAPE, "no arguments fit", op=op)

    def _add_node(self, op: str, sources: list[str], arguments: Fields, shape: Shape, **more: str) -> str:
        name = f"n{len(self.nodes)}"
        self.nodes.append({"id": name, "op": op, "in": sources, "args": arguments, **more})
        self.shapes[name] = shape
        return name

    def _add_operand(self, number: int, shape: Shape) -> str:
        """Return a value of this shape: an earlier one, a new input, or a transposed one."""
        earlier = [name for name, other in self.shapes.items() if other == shape]
        if earlier and (len(self.inputs) == MAX_INPUTS or self.genes.pick("reuse", (True, True, False))):
            return self.genes.pick(f"operand {number}", earlier)
        axis, swapped = self.genes.pick("operand axis", range(len(shape))), list(shape)
        swapped[axis], swapped[-1] = shape[-1], shape[axis]
        source = self.add_input(tuple(swapped))
        if axis == len(shape) - 1:
            return source
        return self._add_node("Transpose", [source], {"a": axis + 1, "b": len(shape)}, shape)

    def _draw_operands(self, op: str, shape: Shape, arguments: Fields) -> list[Shape]:
        if op == "MatMul":
            return [(*shape[:-2], shape[-1], self._draw_size("columns", self.max_elements // prod(shape[:-1])))]
        if op == "Attention":
            width = self.genes.pick("key width", (arguments["size"], shape[-1]))
            keys = shape[0] if arguments["causal"] else self._draw_size("keys", self.max_elements // width)
            return [(keys, width)] * 2
        if op.startswith("Stateful"):
            return [(2 if op == "StatefulLSTM" else 1, arguments["hidden_size"])] * self.genes.pick("state", (0, 1))
        return [shape] * min(OPEN_OPERATIONS[op].max_inputs - 1, self.genes.pick("operands", (1, 1, 15)))

    def _draw_arguments(self, op: str, shape: Shape) -> Fields:
        if op == "Trees":
            return self._draw_forest(shape[-1])
        arguments = {name: self._draw(name, kind, shape) for name, kind in OPEN_OPERATIONS[op].arguments.items()}
        pick, room = self.genes.pick, self.max_elements // prod(shape)
        if "kernel" in arguments and len(shape) in (2, 3):
            arguments |= self._draw_windows(shape[1:], is_dilated="dilation" in arguments)
        if op.startswith("Conv"):
            arguments["out_channels"] = arguments["groups"] * self._draw_size("outputs", 65_536 // arguments["groups"])
            arguments["out_channels"] = pick("depthwise", (arguments["out_channels"], arguments["groups"]))
        elif op == "PosEmbedding":
            arguments["dim"] = shape[-1]
        elif op == "Embedding":
            arguments["num_embeddings"] = self.inputs[0].num_values
        elif op == "Affine":
            arguments["shape"] = tuple(pick(f"kept {axis}", (1, size)) for axis, size in enumerate(shape))
        elif op == "Expand":
            grown = [size if size > 1 else self._draw_size(f"to {axis}", room) for axis, size in enumerate(shape)]
            arguments["shape"] = tuple(grown)
        elif op == "Slice":
            size = shape[arguments["dim"] - 1]
            arguments |= {"start": pick("from", (0, size // 2)), "stop": pick("to", (1, size, size))}
        return arguments

    def _draw(self, name: str, kind: ArgumentKind, shape: Shape) -> Any:
        pick = self.genes.pick
        match kind:
            case Dimensions():
                return pick(name, (shape[::-1], (*shape[1:], shape[0]), (prod(shape[:-1]), shape[-1])))
            case PerAxis():
                return (1,)  # `_draw_windows` replaces it
            case Flag():
                return pick(name, (False, True))
            case Number():
                return pick(name, (kind.low, kind.default, kind.high, max(kind.low, 1e-40)))
            case Integer() if name in FIRST or name in LAST:
                return shape[0 if name in FIRST else -1]
            case Integer() if name in ("dim", "a", "b"):
                return pick(name, range(1, len(shape) + 1))
            case Integer() if name in ("groups", "num_groups", "num_heads", "size"):
                size = shape[0 if "groups" in name else -1]
                return pick(name, [n for n in (*SIZES, size // 2, size) if 0 < n <= kind.high and size % n == 0])
            case Integer():
                sizes = [size for size in TABLE_SIZES if size <= min(kind.high, self.max_elements)]
                return pick(name, [kind.low] * (len(sizes) // 3) + sizes + sizes[-1:] * (len(sizes) // 6))

    def _draw_windows(self, space: Shape, *, is_dilated: bool) -> Fields:
        """Return a window for each axis. Few random ones would fit, so each value is drawn within the others."""
        pick, windows = self.genes.pick, []
        for axis, size in enumerate(space):
            kernel = self._draw_size(f"kernel {axis}", size * pick(f"excess {axis}", (1, 1, 4)))
            is_spread = is_dilated and pick(f"is dilated {axis}", (False, True))
            dilation = self._draw_size(f"dilation {axis}", 2 * size // kernel if is_spread else 1)
            stride = self._draw_size(f"stride {axis}", pick(f"is strided {axis}", (1, size)))
            most = min(dilation * (kernel - 1), MAX_DIMENSION)
            before, after = (pick(f"{name} {axis}", (0, 0, most // 2, most)) for name in ("before", "after"))
            windows.append((kernel, stride, dilation, before, after))
        arguments = dict(zip(WINDOW_ARGUMENTS, zip(*windows, strict=True), strict=True))
        return {name: values for name, values in arguments.items() if is_dilated or name != "dilation"}

    def _draw_forest(self, features: int) -> Fields:
        depth = self.genes.pick("depth", (0, 1, 2, 4, 6, 8, 12, 16, 20, 64, 256))
        breadth = 2 ** self.genes.pick("breadth", range(max(1, (self.max_elements // (depth + 1)).bit_length())))
        leaves = 1 + describe_forest(features, 1, depth, breadth=breadth)["splits"]
        trees = self._draw_size("trees", self.max_elements // leaves)
        groups = self.genes.pick("groups", (1, 1, min(trees, 4096)))
        width = self._draw_size("width", self.genes.pick("is wide", (1, 4096 // groups)))
        set_bytes = self._draw_size("set bytes", min(65_535, 4 * self.max_elements // (trees * leaves)))
        set_bytes *= self.genes.pick("has sets", (False, True))
        forest = describe_forest(features, trees, depth, breadth=breadth, width=width, set_bytes=set_bytes)
        return forest | {"out_features": groups * width}

    def _draw_size(self, name: str, most: int) -> int:
        sizes = [size for size in SIZES if size <= max(1, most)]
        return self.genes.pick(name, sizes + sizes[-2:] * (len(sizes) // 4))  # often one of the largest
