"""`architecture/1`: a flat list of typed ops. Checks and costs use closed forms, before anything is allocated.

    {"format": "architecture/1",
     "inputs":  [{"id": "x", "shape": [1], "dtype": "float32"}],
     "nodes":   [{"id": "h", "op": "Linear", "in": ["x"], "args": {"in_features": 1, "out_features": 16}}, …],
     "outputs": ["y"]}

It may name a base: a file with the tensors of some nodes, which are frozen. Contributors then submit the others only.

     "base": {"cid": "bafk…", "nodes": ["h"]}

Two nodes may share their tensors, as a language model's first and last layer do. The later one names the other:

     {"id": "logits", "op": "Linear", "in": ["h"], "args": {…, "bias": false}, "weights": "tokens"}

It may name the engine that computes it. `float32` gives the same bits on every machine, and `float32-large` is the same
engine with higher limits, which not all operators serve. The others are legacy engines: `exact` and `exact-large` are
bit-exact too, while `cpu` (the default) and `cuda` use torch and need operators with similar CPUs or GPUs.

Pure Python: costs, limits and errors need no torch.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from math import prod
from re import compile as compile_pattern
from typing import TypeGuard

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.ops.costs import Arguments, ArgumentValue, Cost, Shape, TensorSpec, get_integer
from zarathustra.formats.ops.float32_prices import Layout, estimate_usage
from zarathustra.formats.ops.operations import (
    MAX_DIMENSION,
    MAX_RANK,
    OPERATIONS,
    ArgumentKind,
    Dimensions,
    Flag,
    Integer,
    Number,
    Operation,
)
from zarathustra.formats.ops.prices import EXACT_PRICE, FLOAT32_LARGE_PRICE, FLOAT32_PRICE, LARGE_PRICE, ScorePrice
from zarathustra.formats.pinned.prices import PINNED_PRICE
from zarathustra.formats.strict_json import expect_list, expect_object, parse_object, validate_keys

FORMAT = "architecture/1"
REQUIRED_KEYS = ("format", "inputs", "nodes", "outputs")
# Append-only: published architectures name them.
ENGINES = ("cpu", "cuda", "exact", "exact-large", "float32", "float32-large")
CPU, CUDA, EXACT, LARGE, FLOAT32, FLOAT32_LARGE = ENGINES
FLOAT32_ENGINES = frozenset({FLOAT32, FLOAT32_LARGE})
EXACT_ENGINES = FLOAT32_ENGINES | {EXACT, LARGE}  # bit-exact on every machine
LARGE_ENGINES = frozenset({LARGE, FLOAT32_LARGE})  # the same arithmetic with higher limits; operators opt in
SUCCESSORS: Mapping[str, str] = {EXACT: FLOAT32, LARGE: FLOAT32_LARGE}
PRICES: Mapping[str, ScorePrice] = {
    CPU: PINNED_PRICE,
    CUDA: PINNED_PRICE,
    EXACT: EXACT_PRICE,
    LARGE: LARGE_PRICE,
    FLOAT32: FLOAT32_PRICE,
    FLOAT32_LARGE: FLOAT32_LARGE_PRICE,
}
BATCH_ELEMENTS = 2**22  # live in a batch: 32 MiB; part of the score's definition, because kernels depend on its size
LEAST_BATCH_ELEMENTS = 2**19  # with `exact`, and as many as there are parameters: each is read for many samples
MAX_BATCH = 4096  # samples; more save nothing

# Each bounds what a stranger's file can make an operator spend before the operator earns a fee.
MAX_NODES = max(price.max_nodes for price in PRICES.values())
MAX_INPUTS = 8
MAX_OUTPUTS = 4

_IDENTIFIER = compile_pattern(r"[A-Za-z_][A-Za-z0-9_]{0,63}")


@dataclass(frozen=True)
class Input:
    id: str
    shape: Shape
    is_integer: bool


@dataclass(frozen=True)
class Node:
    id: str
    op: str
    sources: tuple[str, ...]
    arguments: Arguments
    cost: Cost
    work: int  # for each sample, see `costs` and `prices`
    batch_work: int
    owner: str  # the node whose tensors it uses: its own id, unless the two share them
    resident: int = 0  # elements that the float32 engine keeps for this node, such as packed weights
    layout: Layout = Layout.PLAIN  # of its output, with that engine


@dataclass(frozen=True)
class Architecture:
    """A checked architecture and its totals. They are for one sample, except parameters and batch_work."""

    inputs: tuple[Input, ...]
    nodes: tuple[Node, ...]
    outputs: tuple[str, ...]
    frozen: frozenset[str]  # the nodes whose tensors the base holds
    engine: str
    parameters: int
    flops: int
    activations: int
    live_elements: int
    work: int
    batch_work: int
    is_late: bool  # whether its output is computed for a few positions at one time, when the loss reads them

    @property
    def price(self) -> ScorePrice:
        """What the engine takes for all but the ops, and its limits."""
        return PRICES[self.engine]

    @property
    def is_exact(self) -> bool:
        return self.engine in EXACT_ENGINES

    @property
    def batch_size(self) -> int:
        """How many samples are computed at one time: the largest power of two whose live elements fit.

        With the engine `exact` it is no part of the score. A large model gets more samples, so that a weight is read
        for many of them.
        """
        if self.is_exact:
            elements = min(max(self.parameters, LEAST_BATCH_ELEMENTS), BATCH_ELEMENTS)
            return max(1, elements // self.live_elements)
        return min(MAX_BATCH, 1 << (BATCH_ELEMENTS // self.live_elements).bit_length() - 1)

    @property
    def output_shapes(self) -> tuple[Shape, ...]:
        shapes = {node.id: node.cost.shape for node in self.nodes}
        return tuple(shapes[name] for name in self.outputs)

    @property
    def tensors(self) -> dict[str, TensorSpec]:
        """What a parameters file holds, by full name, `<node id>.<tensor>`, in the order of the nodes."""
        return _name_tensors(node for node in self.nodes if node.id not in self.frozen)

    @property
    def base_tensors(self) -> dict[str, TensorSpec]:
        """What the base holds, named in the same way."""
        return _name_tensors(node for node in self.nodes if node.id in self.frozen)

    def count_rows(self, input_id: str) -> int:
        """Return the rows of the smallest Embedding that an int64 input feeds. Its values name them, from 0 on."""
        return min(get_integer(node.arguments, "num_embeddings") for node in self.nodes if input_id in node.sources)


def parse_architecture(raw: bytes) -> Architecture:
    """Parse and check an architecture. Raises Invalid with the reason why it is refused."""
    document = parse_object(raw, max_bytes=MAX_ARCHITECTURE_BYTES)
    if document.get("format") != FORMAT:
        raise Invalid(Reason.BAD_FORMAT, "format is not architecture/1")
    validate_keys(document, "architecture", required=REQUIRED_KEYS, optional=("base", "engine"))

    engine = _parse_engine(document.get("engine", CPU))
    inputs = _parse_inputs(document["inputs"])
    nodes = _parse_nodes(document["nodes"], inputs, engine)
    outputs = _parse_node_ids(document["outputs"], "outputs", nodes, high=MAX_OUTPUTS)
    _refuse_dead_nodes(inputs, nodes, outputs)
    ends_in_logits = len(outputs) == 1 and nodes[-1].op == "Linear" and len(nodes[-1].cost.shape) == 2
    is_late = engine in {LARGE, *FLOAT32_ENGINES} and ends_in_logits
    held = (nodes[:-1], nodes[-1].sources) if is_late and len(nodes) > 1 else (nodes, outputs)
    live_elements = _compute_live_elements(inputs, *held)

    return Architecture(
        inputs=inputs,
        nodes=nodes,
        outputs=outputs,
        frozen=_parse_base(document["base"], nodes) if "base" in document else frozenset(),
        engine=engine,
        parameters=sum(_count_parameters(node) for node in nodes),
        flops=sum(node.cost.flops for node in nodes),
        activations=sum(_count_activations(node.cost) for node in nodes),
        live_elements=_bound("live activations", live_elements, PRICES[engine].max_live_elements),
        work=sum(node.work for node in nodes),
        batch_work=sum(node.batch_work for node in nodes),
        is_late=is_late,
    )


def _parse_engine(value: object) -> str:
    if value not in ENGINES:
        raise Invalid(Reason.BAD_ARGUMENT, "unknown engine", engine=str(value)[:64])
    return str(value)


def _parse_inputs(value: object) -> tuple[Input, ...]:
    inputs = tuple(_parse_input(item) for item in expect_list(value, "inputs", low=1, high=MAX_INPUTS))
    if len({item.id for item in inputs}) != len(inputs):
        raise Invalid(Reason.BAD_GRAPH, "input ids repeat")
    return inputs


def _parse_input(value: object) -> Input:
    fields = expect_object(value, "an input")
    validate_keys(fields, "an input", required=("id", "shape"), optional=("dtype",))
    dtype = fields.get("dtype", "float32")
    if dtype not in ("float32", "int64"):
        raise Invalid(Reason.BAD_ARGUMENT, "input dtype is neither float32 nor int64")
    return Input(_parse_identifier(fields["id"]), _parse_shape(fields["shape"], "shape"), dtype == "int64")


def _parse_nodes(value: object, inputs: tuple[Input, ...], engine: str) -> tuple[Node, ...]:
    price = PRICES[engine]
    shapes: dict[str, Shape] = {item.id: item.shape for item in inputs}
    layouts = dict.fromkeys(shapes, Layout.PLAIN)
    integers = frozenset(item.id for item in inputs if item.is_integer)
    nodes: list[Node] = []
    parameters = flops = activations = resident = 0

    for item in expect_list(value, "nodes", low=1, high=price.max_nodes):
        node = _parse_node(item, shapes, integers, engine)
        node = replace(node, owner=_find_owner(node, expect_object(item, "a node"), nodes))
        if engine in FLOAT32_ENGINES:
            node = _price_for_float32(node, shapes, layouts)
        shapes[node.id], layouts[node.id] = node.cost.shape, node.layout
        nodes.append(node)
        # Checked after every node, so that the numbers stay small even for a long list.
        parameters = _bound("parameters", parameters + _count_parameters(node), price.max_parameters)
        resident = _bound("weights, counted for each use", resident + node.resident, price.max_resident_elements)
        flops = _bound("FLOPs", flops + node.cost.flops, price.max_sample_flops)
        held = activations + _count_activations(node.cost)
        activations = _bound("activations", held, price.max_sample_activations)
    return tuple(nodes)


def _parse_node(value: object, shapes: Mapping[str, Shape], integers: frozenset[str], engine: str) -> Node:
    fields = expect_object(value, "a node")
    validate_keys(fields, "a node", required=("id", "op", "in"), optional=("args", "weights"))
    identifier, op = _parse_identifier(fields["id"]), fields["op"]
    if identifier in shapes:
        raise Invalid(Reason.BAD_GRAPH, "id repeats", id=identifier)
    if not isinstance(op, str) or op not in OPERATIONS:
        raise Invalid(Reason.UNKNOWN_OP, "op is not in the table", id=identifier, op=str(op)[:64])

    operation = OPERATIONS[op]
    if operation.is_exact and engine not in EXACT_ENGINES:
        raise Invalid(Reason.UNKNOWN_OP, f"this op needs the engine {FLOAT32} or {EXACT}", id=identifier, op=op)
    sources = _parse_sources(fields["in"], operation, shapes)
    if any((source in integers) != operation.is_indexed for source in sources):
        raise Invalid(Reason.BAD_SHAPE, "Embedding takes integers, and no other op does", id=identifier)

    arguments = _parse_arguments(op, operation, expect_object(fields.get("args", {}), "args"))
    taken = [shapes[source] for source in sources]
    cost = operation.measure(taken, arguments)
    work, batch_work = cost.compute_work(taken), cost.batch_work
    if engine in (EXACT, LARGE):
        work = operation.price.compute_work(cost, taken)
        batch_work = operation.price.compute_batch_work(cost, arguments)
    return Node(identifier, op, sources, arguments, cost, work, batch_work, owner=identifier)


def _price_for_float32(node: Node, shapes: Mapping[str, Shape], layouts: Mapping[str, Layout]) -> Node:
    inputs, given = [shapes[name] for name in node.sources], [layouts[name] for name in node.sources]
    usage, layout = estimate_usage(node.op, node.arguments, node.cost, inputs=inputs, layouts=given)
    cost = replace(node.cost, workspace=usage.workspace)
    return replace(
        node, cost=cost, work=usage.work, batch_work=usage.batch_work, resident=usage.resident, layout=layout
    )


def _find_owner(node: Node, fields: dict[str, object], nodes: list[Node]) -> str:
    """Return the id of the node whose tensors this one uses."""
    if "weights" not in fields:
        return node.id
    owner = next((one for one in nodes if one.id == fields["weights"]), None)
    if owner is None or owner.owner != owner.id or not node.cost.tensors or owner.cost.tensors != node.cost.tensors:
        raise Invalid(Reason.BAD_GRAPH, "weights is no earlier node with tensors of the same shapes", id=node.id)
    return owner.id


def _parse_sources(value: object, operation: Operation, shapes: Mapping[str, Shape]) -> tuple[str, ...]:
    low = 1 if operation.max_inputs == 1 else 2
    if not isinstance(value, list) or not low <= len(value) <= operation.max_inputs:
        raise Invalid(Reason.BAD_GRAPH, "op takes a different number of inputs", low=low, high=operation.max_inputs)
    for source in value:
        if not isinstance(source, str) or source not in shapes:
            raise Invalid(Reason.BAD_GRAPH, "input is not an earlier id", input=str(source)[:64])
    return tuple(value)


def _parse_arguments(op: str, operation: Operation, given: dict[str, object]) -> Arguments:
    unknown = set(given) - set(operation.arguments)
    if unknown:
        raise Invalid(Reason.BAD_ARGUMENT, f"{op} has no such argument", argument=sorted(unknown)[0][:64])

    arguments: dict[str, ArgumentValue] = {}
    for name, kind in operation.arguments.items():
        if name in given:
            arguments[name] = _parse_argument(kind, given[name], f"{op}.{name}")
        elif kind.default is not None:
            arguments[name] = kind.default
        else:
            raise Invalid(Reason.BAD_ARGUMENT, f"{op}.{name} is missing")
    return arguments


def _parse_argument(kind: ArgumentKind, value: object, name: str) -> ArgumentValue:
    match kind:
        case Dimensions():
            return _parse_shape(value, name)
        case Flag() if isinstance(value, bool):
            return value
        case Integer() if _is_integer(value) and kind.low <= value <= kind.high:
            return value
        case Number() if (_is_integer(value) or isinstance(value, float)) and kind.low <= value <= kind.high:
            return float(value)
    raise Invalid(Reason.BAD_ARGUMENT, f"{name} is out of range")


def _parse_shape(value: object, name: str) -> Shape:
    if not isinstance(value, list) or not 1 <= len(value) <= MAX_RANK - 1:
        raise Invalid(Reason.BAD_ARGUMENT, f"{name} is not a list of 1 to {MAX_RANK - 1} sizes")
    if not all(_is_integer(size) and 1 <= size <= MAX_DIMENSION for size in value):
        raise Invalid(Reason.BAD_ARGUMENT, f"{name} has a size out of range")
    if prod(value) > BATCH_ELEMENTS:
        raise Invalid(Reason.TOO_EXPENSIVE, f"{name} has too many elements", elements=prod(value))
    return tuple(value)


def _is_integer(value: object) -> TypeGuard[int]:
    """Return whether the JSON value is an integer. Python's bool is an int; JSON's is not."""
    return isinstance(value, int) and not isinstance(value, bool)


def _parse_identifier(value: object) -> str:
    if not isinstance(value, str) or not _IDENTIFIER.fullmatch(value):
        raise Invalid(Reason.BAD_GRAPH, "id is not 1 to 64 letters, digits and underscores")
    return value


def _parse_base(value: object, nodes: tuple[Node, ...]) -> frozenset[str]:
    """Return the ids of the nodes whose tensors the base holds."""
    fields = expect_object(value, "base")
    validate_keys(fields, "base", required=("cid", "nodes"))
    if not isinstance(fields["cid"], str):
        raise Invalid(Reason.BAD_ARGUMENT, "the base's cid is not text")
    return frozenset(_parse_node_ids(fields["nodes"], "the base's nodes", nodes, high=MAX_NODES))


def _parse_node_ids(value: object, name: str, nodes: tuple[Node, ...], *, high: int) -> tuple[str, ...]:
    items = expect_list(value, name, low=1, high=high)
    known = {node.id for node in nodes}
    found = tuple(item for item in items if isinstance(item, str) and item in known)
    if len(set(found)) != len(items):
        raise Invalid(Reason.BAD_GRAPH, f"{name} are not distinct node ids")
    return found


def _refuse_dead_nodes(inputs: tuple[Input, ...], nodes: tuple[Node, ...], outputs: tuple[str, ...]) -> None:
    """Raise Invalid on nodes and inputs without effect: they cost work and mislead a reader."""
    used = set(outputs)
    for node in reversed(nodes):
        if node.id not in used:
            raise Invalid(Reason.BAD_GRAPH, "dead node", id=node.id)
        used.update(node.sources)
    for item in inputs:
        if item.id not in used:
            raise Invalid(Reason.BAD_GRAPH, "dead input", id=item.id)


def _name_tensors(nodes: Iterable[Node]) -> dict[str, TensorSpec]:
    return {f"{node.id}.{spec.name}": spec for node in nodes if node.owner == node.id for spec in node.cost.tensors}


def _count_parameters(node: Node) -> int:
    if node.owner != node.id:
        return 0
    return sum(prod(spec.shape) for spec in node.cost.tensors if not spec.is_buffer)


def _count_activations(cost: Cost) -> int:
    return prod(cost.shape) + cost.workspace


def _compute_live_elements(inputs: tuple[Input, ...], nodes: tuple[Node, ...], outputs: tuple[str, ...]) -> int:
    """Return the most elements held at one time, if each value is dropped after its last use."""
    last_use = compute_last_uses(nodes, outputs)
    held = {item.id: prod(item.shape) for item in inputs}
    peak = 0
    for index, node in enumerate(nodes):
        held[node.id] = prod(node.cost.shape)
        peak = max(peak, sum(held.values()) + node.cost.workspace)
        held = {name: size for name, size in held.items() if last_use[name] > index}
    return peak


def compute_last_uses(nodes: tuple[Node, ...], outputs: tuple[str, ...]) -> dict[str, int]:
    """Return, for each value, the index of the last node that reads it. Outputs are never dropped."""
    last_use = {source: index for index, node in enumerate(nodes) for source in node.sources}
    return last_use | dict.fromkeys(outputs, len(nodes))


def _bound(name: str, value: int, limit: int) -> int:
    if value > limit:
        raise Invalid(Reason.TOO_EXPENSIVE, f"too many {name}", count=value, limit=limit)
    return value
