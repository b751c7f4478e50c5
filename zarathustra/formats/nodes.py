"""Parses a graph's inputs and nodes and estimates their cost, for `architecture/1` and for open model files."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from math import prod
from re import compile as compile_pattern
from typing import TypeGuard

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.engines import ENGINE_SPECS, EXACT, FLOAT32
from zarathustra.formats.ops.costs import Arguments, ArgumentValue, Cost, Shape
from zarathustra.formats.ops.float32_prices import Layout, estimate_usage
from zarathustra.formats.ops.operations import (
    MAX_DIMENSION,
    MAX_EMBEDDINGS,
    MAX_RANK,
    ArgumentKind,
    Dimensions,
    Flag,
    Integer,
    Number,
    Operation,
    PerAxis,
)
from zarathustra.formats.strict_json import expect_list, expect_object, validate_keys

BATCH_ELEMENTS = 2**22  # live elements per batch (32 MiB); part of the score's definition, as kernels depend on it
MAX_INPUTS = 8
MAX_OUTPUTS = 4

_IDENTIFIER = compile_pattern(r"[A-Za-z_][A-Za-z0-9_]{0,63}")


@dataclass(frozen=True)
class Input:
    id: str
    shape: Shape
    is_integer: bool
    num_values: int = 0  # an integer input of an open-architecture project lies in range(num_values)


@dataclass(frozen=True)
class Node:
    id: str
    op: str
    sources: tuple[str, ...]
    arguments: Arguments
    cost: Cost
    work: int  # per sample; see `costs` and `prices`
    batch_work: int
    owner: str  # the node whose tensors it uses: its own id, unless its weights are tied
    resident: int = 0  # elements that the float32 engine keeps for this node, such as packed weights
    layout: Layout = Layout.PLAIN  # memory layout of its output in the float32 engine

    @property
    def parameters(self) -> int:
        if self.owner != self.id:
            return 0
        return sum(prod(spec.shape) for spec in self.cost.tensors if not spec.is_buffer)

    @property
    def activations(self) -> int:
        return prod(self.cost.shape) + self.cost.workspace


@dataclass(frozen=True)
class GraphRules:
    """Constraints on a graph: the engine whose cost model applies, the allowed ops, and the maximum node count."""

    engine: str
    ops: Mapping[str, Operation]
    max_nodes: int
    counts_parameters: bool = True  # False if nodes may view one stored tensor, which the caller then counts once


def parse_inputs(value: object, *, is_open: bool = False) -> tuple[Input, ...]:
    """Parse an architecture's `inputs`. In an open architecture, integer inputs state their `num_values`."""
    inputs = tuple(_parse_input(item, is_open) for item in expect_list(value, "inputs", low=1, high=MAX_INPUTS))
    if len({item.id for item in inputs}) != len(inputs):
        raise Invalid(Reason.BAD_GRAPH, "duplicate input ids")
    return inputs


def _parse_input(value: object, is_open: bool) -> Input:
    fields = expect_object(value, "an input")
    dtype = fields.get("dtype", "float32")
    has_range = is_open and dtype == "int64"
    required = ("id", "shape", "num_values") if has_range else ("id", "shape")
    validate_keys(fields, "an input", required=required, optional=("dtype",))
    if dtype not in ("float32", "int64"):
        raise Invalid(Reason.BAD_ARGUMENT, "input dtype is neither float32 nor int64")
    num_values = parse_count(fields["num_values"], "num_values", high=MAX_EMBEDDINGS) if has_range else 0
    return Input(parse_identifier(fields["id"]), parse_shape(fields["shape"], "shape"), dtype == "int64", num_values)


def parse_nodes(value: object, inputs: tuple[Input, ...], rules: GraphRules) -> tuple[Node, ...]:
    """Parse and validate a graph's `nodes`, and estimate their cost. Raises Invalid."""
    engine = ENGINE_SPECS[rules.engine]
    price = engine.price
    shapes: dict[str, Shape] = {item.id: item.shape for item in inputs}
    layouts = dict.fromkeys(shapes, Layout.PLAIN)
    integers = frozenset(item.id for item in inputs if item.is_integer)
    nodes: list[Node] = []
    parameters = flops = activations = resident = 0

    for item in expect_list(value, "nodes", low=1, high=rules.max_nodes):
        node = _parse_node(item, shapes, integers, rules)
        node = replace(node, owner=_find_weights_owner(node, expect_object(item, "a node"), nodes))
        if not engine.is_legacy:
            node = _with_float32_cost(node, shapes, layouts)
        shapes[node.id], layouts[node.id] = node.cost.shape, node.layout
        nodes.append(node)
        # Checked after every node, so that the numbers stay small even for a long list.
        if rules.counts_parameters:
            parameters = enforce_limit("parameters", parameters + node.parameters, price.max_parameters)
        resident = enforce_limit("weights, counted for each use", resident + node.resident, price.max_resident_elements)
        flops = enforce_limit("FLOPs", flops + node.cost.flops, price.max_sample_flops)
        activations = enforce_limit("activations", activations + node.activations, price.max_sample_activations)
    return tuple(nodes)


def _parse_node(value: object, shapes: Mapping[str, Shape], integers: frozenset[str], rules: GraphRules) -> Node:
    fields = expect_object(value, "a node")
    validate_keys(fields, "a node", required=("id", "op", "in"), optional=("args", "weights"))
    identifier, op = parse_identifier(fields["id"]), fields["op"]
    if identifier in shapes:
        raise Invalid(Reason.BAD_GRAPH, "duplicate id", id=identifier)
    # Checked before the arguments, so that releases which know the op and releases which do not give the same reason.
    if not isinstance(op, str) or op not in rules.ops:
        raise Invalid(Reason.UNKNOWN_OP, "op is not allowed in this architecture", id=identifier, op=str(op)[:64])

    operation, engine = rules.ops[op], ENGINE_SPECS[rules.engine]
    if operation.needs_bit_exact_engine and not engine.is_bit_exact:
        raise Invalid(Reason.UNKNOWN_OP, f"this op needs the engine {FLOAT32} or {EXACT}", id=identifier, op=op)
    sources = _parse_sources(fields["in"], operation, shapes)
    if any((source in integers) != operation.is_indexed for source in sources):
        raise Invalid(Reason.BAD_SHAPE, "Embedding needs integer inputs, and other ops need floats", id=identifier)

    arguments = _parse_arguments(op, operation, expect_object(fields.get("args", {}), "args"))
    taken = [shapes[source] for source in sources]
    cost = operation.measure(taken, arguments)
    work, batch_work = cost.compute_work(taken), cost.batch_work
    if engine.is_legacy and engine.is_bit_exact:
        work = operation.price.compute_work(cost, taken)
        batch_work = operation.price.compute_batch_work(cost, arguments)
    return Node(identifier, op, sources, arguments, cost, work, batch_work, owner=identifier)


def _with_float32_cost(node: Node, shapes: Mapping[str, Shape], layouts: Mapping[str, Layout]) -> Node:
    inputs, given = [shapes[name] for name in node.sources], [layouts[name] for name in node.sources]
    usage, layout = estimate_usage(node.op, node.arguments, node.cost, inputs=inputs, layouts=given)
    cost = replace(node.cost, workspace=usage.workspace)
    return replace(
        node, cost=cost, work=usage.work, batch_work=usage.batch_work, resident=usage.resident, layout=layout
    )


def _find_weights_owner(node: Node, fields: dict[str, object], nodes: list[Node]) -> str:
    """Return the id of the node that owns this node's tensors: itself, unless `weights` ties it to another."""
    if "weights" not in fields:
        return node.id
    owner = next((one for one in nodes if one.id == fields["weights"]), None)
    if owner is None or owner.owner != owner.id or not node.cost.tensors or owner.cost.tensors != node.cost.tensors:
        raise Invalid(Reason.BAD_GRAPH, "weights must name an earlier node with tensors of the same shapes", id=node.id)
    return owner.id


def _parse_sources(value: object, operation: Operation, shapes: Mapping[str, Shape]) -> tuple[str, ...]:
    low = operation.min_inputs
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
            return parse_shape(value, name)
        case PerAxis() if isinstance(value, list) and len(value) in (1, 2):
            if all(_is_integer(one) and kind.low <= one <= MAX_DIMENSION for one in value):
                return tuple(value)
        case Flag() if isinstance(value, bool):
            return value
        case Integer() if _is_integer(value) and kind.low <= value <= kind.high:
            return value
        case Number() if (_is_integer(value) or isinstance(value, float)) and kind.low <= value <= kind.high:
            return float(value)
    raise Invalid(Reason.BAD_ARGUMENT, f"{name} is out of range")


def parse_shape(value: object, name: str) -> Shape:
    """Parse the shape of one sample. Raises Invalid."""
    if not isinstance(value, list) or not 1 <= len(value) <= MAX_RANK - 1:
        raise Invalid(Reason.BAD_ARGUMENT, f"{name} is not a list of 1 to {MAX_RANK - 1} sizes")
    if not all(_is_integer(size) and 1 <= size <= MAX_DIMENSION for size in value):
        raise Invalid(Reason.BAD_ARGUMENT, f"{name} has a size out of range")
    if prod(value) > BATCH_ELEMENTS:
        raise Invalid(Reason.TOO_EXPENSIVE, f"{name} has too many elements", elements=prod(value))
    return tuple(value)


def parse_count(value: object, name: str, *, high: int) -> int:
    """Return an integer from 1 to `high`. Raises Invalid(BAD_ARGUMENT)."""
    if not _is_integer(value) or not 1 <= value <= high:
        raise Invalid(Reason.BAD_ARGUMENT, f"{name} must be an integer from 1 to {high}")
    return value


def _is_integer(value: object) -> TypeGuard[int]:
    """Return whether the JSON value is an integer. Python's bool is an int; JSON's is not."""
    return isinstance(value, int) and not isinstance(value, bool)


def parse_identifier(value: object) -> str:
    """Parse the id of an input, a node or an output. Raises Invalid(BAD_GRAPH)."""
    if not isinstance(value, str) or not _IDENTIFIER.fullmatch(value):
        raise Invalid(Reason.BAD_GRAPH, "id is not 1 to 64 letters, digits and underscores")
    return value


def parse_node_ids(value: object, name: str, nodes: tuple[Node, ...], *, high: int) -> tuple[str, ...]:
    """Parse a list of distinct ids of `nodes`. Raises Invalid."""
    items = expect_list(value, name, low=1, high=high)
    known = {node.id for node in nodes}
    found = tuple(item for item in items if isinstance(item, str) and item in known)
    if len(set(found)) != len(items):
        raise Invalid(Reason.BAD_GRAPH, f"{name} are not distinct node ids")
    return found


def validate_used(nodes: tuple[Node, ...], outputs: tuple[str, ...], inputs: tuple[Input, ...] = ()) -> None:
    """Raise Invalid if the graph has dead code: a node, or one of `inputs`, that affects no output.

    Dead nodes waste compute and mislead readers.
    """
    used = set(outputs)
    for node in reversed(nodes):
        if node.id not in used:
            raise Invalid(Reason.BAD_GRAPH, "dead node", id=node.id)
        used.update(node.sources)
    for item in inputs:
        if item.id not in used:
            raise Invalid(Reason.BAD_GRAPH, "dead input", id=item.id)


def compute_live_elements(inputs: tuple[Input, ...], nodes: tuple[Node, ...], outputs: tuple[str, ...]) -> int:
    """Return the peak number of elements in memory per sample, if each value is freed after its last use."""
    last_use = compute_last_uses(nodes, outputs)
    sizes = {item.id: prod(item.shape) for item in inputs} | {node.id: prod(node.cost.shape) for node in nodes}
    held, peak = sum(sizes[item.id] for item in inputs), 0
    for index, node in enumerate(nodes):
        held += sizes[node.id]
        peak = max(peak, held + node.cost.workspace)
        held -= sum(sizes[name] for name in set(node.sources) if last_use[name] == index)
    return peak


def compute_last_uses(nodes: tuple[Node, ...], outputs: tuple[str, ...]) -> dict[str, int]:
    """Return, for each value in a graph, the index of the last node that reads it, after which it can be freed.

    The graph's outputs are never freed.
    """
    last_use = {source: index for index, node in enumerate(nodes) for source in node.sources}
    return last_use | dict.fromkeys(outputs, len(nodes))


def enforce_limit(name: str, value: int, limit: int) -> int:
    """Return `value`. Raises Invalid(TOO_EXPENSIVE) if it exceeds the limit."""
    if value > limit:
        raise Invalid(Reason.TOO_EXPENSIVE, f"too many {name}", count=value, limit=limit)
    return value
