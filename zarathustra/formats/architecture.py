"""Parser for `architecture/1`, `/4` and `/5`, which describe a neural network as a flat list of typed ops.

    {"format": "architecture/1",
     "inputs":  [{"id": "x", "shape": [1], "dtype": "float32"}],
     "nodes":   [{"id": "h", "op": "Linear", "in": ["x"], "args": {"in_features": 1, "out_features": 16}}, …],
     "outputs": ["y"]}

It may name a base model: a file with frozen weights for some nodes. Contributors then submit only the other weights.

     "base": {"cid": "bafk…", "nodes": ["h"]}

Two nodes may have tied weights, like the first and last layers of a language model. The later names the earlier:

    {"id": "logits", "op": "Linear", "in": ["h"], "args": {…, "bias": false}, "weights": "tokens"}

It may also name its inference engine. `float32` is bit-exact on every machine, and `float32-large` is the same engine
with higher limits, which not all operators serve. The others are legacy engines: `exact` and `exact-large` are
bit-exact too, while `cpu` (the default) and `cuda` use PyTorch and need operators with similar CPUs or GPUs.

`architecture/4` is a converted torch module. Its weights file has the names of the module's state dict, and its base
says where each weight goes in the graph. See `module_state` and `parameters`. `architecture/5` has the same keys, but
its base stores each frozen tensor once, so that a pretrained model fits. See `base_views`.

`architecture/6` has no graph, but names a pretrained decoder. See `language_model`.

Shapes, costs and limits are checked with closed-form formulas in pure Python, before any tensor is allocated.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from math import prod

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.engines import (
    CPU,
    CUDA,
    ENGINE_SPECS,
    ENGINES,
    EXACT,
    FLOAT32,
    FLOAT32_LARGE,
    LARGE,
    EngineSpec,
    find_engine,
)
from zarathustra.formats.language_model import ARCHITECTURE_6, LOSS, MASK, TOKENS, PinnedModel, parse_pinned_model
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.module_state import BUFFER, BatchType, StateTensor, parse_batch_types, parse_state
from zarathustra.formats.nodes import (
    BATCH_ELEMENTS,
    MAX_INPUTS,
    MAX_OUTPUTS,
    GraphRules,
    Input,
    Node,
    compute_last_uses,
    compute_live_elements,
    enforce_limit,
    parse_inputs,
    parse_node_ids,
    parse_nodes,
    validate_used,
)
from zarathustra.formats.ops.costs import Shape, TensorSpec, get_integer
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.formats.ops.prices import ScorePrice
from zarathustra.formats.strict_json import expect_object, parse_object, validate_keys

__all__ = [
    "ARCHITECTURE_3",
    "ARCHITECTURE_4",
    "ARCHITECTURE_5",
    "BATCH_ELEMENTS",
    "CPU",
    "CUDA",
    "ENGINES",
    "EXACT",
    "FLOAT32",
    "FLOAT32_LARGE",
    "FORMAT",
    "LARGE",
    "MAX_BATCH",
    "MAX_INPUTS",
    "MAX_MODULE_NODES",
    "MAX_NODES",
    "MAX_OUTPUTS",
    "MODULE_FORMATS",
    "MODULE_KEYS",
    "MODULE_OPERATIONS",
    "OPEN_FORMAT",
    "OPEN_FORMATS",
    "REQUIRED_KEYS",
    "Architecture",
    "Input",
    "Node",
    "build_architecture",
    "compute_last_uses",
    "parse_architecture",
]

FORMAT = "architecture/1"
OPEN_FORMAT = "architecture/2"  # see `open_architecture`
ARCHITECTURE_3 = "architecture/3"  # the same, with more ops
ARCHITECTURE_4 = "architecture/4"
ARCHITECTURE_5 = "architecture/5"
MODULE_FORMATS = (ARCHITECTURE_4, ARCHITECTURE_5)
OPEN_FORMATS = (OPEN_FORMAT, ARCHITECTURE_3)
REQUIRED_KEYS = ("format", "inputs", "nodes", "outputs")
MODULE_KEYS = (*REQUIRED_KEYS, "engine", "base", "weights", "fixed", "takes", "returns")
MODULE_OPERATIONS = {name: op for name, op in OPEN_OPERATIONS.items() if name != "Trees" and not op.is_indexed}
MAX_MODULE_NODES = 3072  # about as many as the file can hold; unrolled solvers need them
LEAST_BATCH_ELEMENTS = 2**19  # minimum for bit-exact engines; larger models get bigger batches to reuse their weights
MAX_BATCH = 4096  # samples; larger batches are no faster

MAX_NODES = max(engine.price.max_nodes for engine in ENGINE_SPECS.values())


@dataclass(frozen=True)
class Architecture:
    """A validated neural network architecture, with its size and estimated compute cost.

    The counts are per sample, except `parameters` (per model) and `batch_work` (per batch).
    """

    inputs: tuple[Input, ...]
    nodes: tuple[Node, ...]
    outputs: tuple[str, ...]
    frozen: frozenset[str]  # the nodes whose weights come from the base model
    engine: str
    parameters: int
    flops: int
    activations: int
    live_elements: int
    work: int
    batch_work: int
    has_lazy_logits: bool  # the final logits are computed a few positions at a time, as the loss needs them
    output_bounds: tuple[float, ...] = ()  # in an open-architecture project, outputs are clipped to ± these
    # Only a converted module has these four. Its graph computes in float32, whatever the module takes and returns.
    weights: tuple[StateTensor, ...] = ()
    fixed: tuple[StateTensor, ...] = ()  # the module's other tensors, which contributors cannot change
    takes: tuple[BatchType, ...] = ()
    returns: tuple[BatchType, ...] = ()
    has_compact_base: bool = False  # an `architecture/5`, whose base may have views and 16-bit floats
    language: PinnedModel | None = None  # an `architecture/6`, which has no nodes

    @property
    def engine_spec(self) -> EngineSpec:
        return ENGINE_SPECS[self.engine]

    @property
    def price(self) -> ScorePrice:
        """The inference engine's resource limits, and its cost estimates for everything other than the ops."""
        return self.engine_spec.price

    @property
    def is_bit_exact(self) -> bool:
        return self.engine_spec.is_bit_exact

    @property
    def batch_size(self) -> int:
        """The number of samples per batch, chosen so that the activations fit the memory budget.

        For `cpu` and `cuda` this is the largest power of two that fits. With bit-exact engines it does not affect the
        score, and large models get bigger batches so that each weight is reused for many samples.
        """
        if self.is_bit_exact:
            elements = min(max(self.parameters, LEAST_BATCH_ELEMENTS), BATCH_ELEMENTS)
            return max(1, elements // self.live_elements)
        return min(MAX_BATCH, 1 << (BATCH_ELEMENTS // self.live_elements).bit_length() - 1)

    @property
    def output_shapes(self) -> tuple[Shape, ...]:
        shapes = {LOSS: (1,)} if self.language else {node.id: node.cost.shape for node in self.nodes}
        return tuple(shapes[name] for name in self.outputs)

    @property
    def returned_shapes(self) -> tuple[Shape, ...]:
        """The per-sample shapes that the owner's module returns. A squeezed output has the shape ()."""
        return tuple(one.shape for one in self.returns) or self.output_shapes

    @property
    def taken_shapes(self) -> tuple[Shape, ...]:
        """The per-sample shapes that the owner's module takes. One number for each sample has the shape ()."""
        return tuple(one.shape for one in self.takes or self.inputs)

    @property
    def tensors(self) -> dict[str, TensorSpec]:
        """The tensors expected in a weights file, in order, keyed by `<node id>.<tensor>` or the module's names."""
        if self.weights:
            return {
                one.name: TensorSpec(one.name.rpartition(".")[2], one.stored_shape, is_buffer=one.role == BUFFER)
                for one in self.weights
            }
        return _index_tensor_specs(node for node in self.nodes if node.id not in self.frozen)

    @property
    def base_tensors(self) -> dict[str, TensorSpec]:
        """The frozen tensors expected in the base model file, keyed by `<node id>.<tensor>`."""
        return _index_tensor_specs(node for node in self.nodes if node.id in self.frozen)

    def count_rows(self, input_id: str) -> int:
        """Return the size of the smallest Embedding table that an int64 input indexes. Valid values are below it."""
        if self.language:
            return self.language.config.vocabulary
        return min(get_integer(node.arguments, "num_embeddings") for node in self.nodes if input_id in node.sources)


def parse_architecture(raw: bytes) -> Architecture:
    """Parse and validate a fixed architecture. Raises Invalid with the reason if it is rejected."""
    document = parse_object(raw, max_bytes=MAX_ARCHITECTURE_BYTES)
    if document.get("format") in OPEN_FORMATS:
        raise Invalid(Reason.BAD_FORMAT, "this needs a fixed architecture, but the project has an open architecture")
    if document.get("format") in MODULE_FORMATS:
        return _parse_module(document)
    if document.get("format") == ARCHITECTURE_6:
        return _build_language_architecture(parse_pinned_model(document))
    if document.get("format") != FORMAT:
        raise Invalid(Reason.BAD_FORMAT, "format is not architecture/1")
    validate_keys(document, "architecture", required=REQUIRED_KEYS, optional=("base", "engine"))

    engine = _parse_engine(document.get("engine", CPU))
    inputs = parse_inputs(document["inputs"])
    nodes = parse_nodes(document["nodes"], inputs, GraphRules(engine.name, OPERATIONS, engine.price.max_nodes))
    outputs = parse_node_ids(document["outputs"], "outputs", nodes, high=MAX_OUTPUTS)
    validate_used(nodes, outputs, inputs)
    frozen = _parse_base(document["base"], nodes) if "base" in document else frozenset[str]()
    ends_in_logits = len(outputs) == 1 and nodes[-1].op == "Linear" and len(nodes[-1].cost.shape) == 2
    has_lazy_logits = engine.has_lazy_logits and ends_in_logits
    return replace(
        build_architecture(inputs, nodes, outputs, engine=engine.name, has_lazy_logits=has_lazy_logits), frozen=frozen
    )


def _build_language_architecture(model: PinnedModel) -> Architecture:
    """Return an architecture whose samples are tokens. Its evaluator declares how many of them a round has."""
    flops = 2 * model.config.weights
    chat = tuple(Input(name, (model.max_length,), is_integer=True) for name in (TOKENS, MASK))
    return Architecture(
        inputs=chat if model.max_length else (),
        nodes=(),
        outputs=(LOSS,) if model.max_length else (),
        frozen=frozenset(),
        engine=FLOAT32,
        parameters=model.adapter_weights,
        flops=flops,
        activations=0,
        live_elements=1,
        work=flops,
        batch_work=0,
        has_lazy_logits=False,
        language=model,
    )


def _parse_module(document: dict[str, object]) -> Architecture:
    """Parse an `architecture/4` or `architecture/5`."""
    validate_keys(document, "architecture", required=MODULE_KEYS)
    engine, inputs = _parse_engine(document["engine"]), parse_inputs(document["inputs"])
    if engine.is_legacy or any(item.is_integer for item in inputs):
        raise Invalid(Reason.BAD_ARGUMENT, f"{document['format']} needs a float32 engine and float32 inputs")
    _parse_base_fields(document["base"], "cid")
    is_compact = document["format"] == ARCHITECTURE_5
    rules = GraphRules(engine.name, MODULE_OPERATIONS, MAX_MODULE_NODES, counts_parameters=not is_compact)
    nodes = parse_nodes(document["nodes"], inputs, rules)
    outputs = parse_node_ids(document["outputs"], "outputs", nodes, high=MAX_OUTPUTS)
    validate_used(nodes, outputs)  # a module may ignore an input
    graph = build_architecture(inputs, nodes, outputs, engine=engine.name)
    weights, fixed = parse_state(document["weights"], document["fixed"])
    count = enforce_limit("parameters", sum(one.size for one in weights + fixed), engine.price.max_parameters)
    # Loading a model concatenates its weights, and copies them into the nodes' tensors.
    if is_compact:  # a node's `resident` pays for its tensor and a packed copy, and the fixed state stays in the file
        copies = sum(one.size for one in weights)
    else:
        copies = count + sum(prod(spec.shape) for spec in graph.tensors.values())
    resident = copies + sum(node.resident for node in nodes)
    enforce_limit("weights, counted for each copy", resident, engine.price.max_resident_elements)
    return replace(
        graph,
        frozen=frozenset(node.id for node in nodes),
        weights=weights,
        fixed=fixed,
        has_compact_base=is_compact,
        takes=parse_batch_types(document["takes"], "takes", graph.taken_shapes),
        returns=parse_batch_types(document["returns"], "returns", graph.output_shapes),
    )


def build_architecture(
    inputs: tuple[Input, ...],
    nodes: tuple[Node, ...],
    outputs: tuple[str, ...],
    *,
    engine: str,
    has_lazy_logits: bool = False,
) -> Architecture:
    """Build an `Architecture` from parsed nodes. Raises Invalid(TOO_EXPENSIVE) if a sample needs too much memory."""
    held = (nodes[:-1], nodes[-1].sources) if has_lazy_logits and len(nodes) > 1 else (nodes, outputs)
    live_elements = compute_live_elements(inputs, *held)
    return Architecture(
        inputs=inputs,
        nodes=nodes,
        outputs=outputs,
        frozen=frozenset(),
        engine=engine,
        parameters=sum(node.parameters for node in nodes),
        flops=sum(node.cost.flops for node in nodes),
        activations=sum(node.activations for node in nodes),
        live_elements=enforce_limit("live activations", live_elements, ENGINE_SPECS[engine].price.max_live_elements),
        work=sum(node.work for node in nodes),
        batch_work=sum(node.batch_work for node in nodes),
        has_lazy_logits=has_lazy_logits,
    )


def _parse_engine(value: object) -> EngineSpec:
    if (engine := find_engine(value)) is None:
        raise Invalid(Reason.BAD_ARGUMENT, "unknown engine", engine=str(value)[:64])
    return engine


def _parse_base(value: object, nodes: tuple[Node, ...]) -> frozenset[str]:
    """Parse an architecture's `base` entry and return the ids of the frozen nodes."""
    fields = _parse_base_fields(value, "cid", "nodes")
    return frozenset(parse_node_ids(fields["nodes"], "the base's nodes", nodes, high=MAX_NODES))


def _parse_base_fields(value: object, *keys: str) -> dict[str, object]:
    fields = expect_object(value, "base")
    validate_keys(fields, "base", required=keys)
    if not isinstance(fields["cid"], str):
        raise Invalid(Reason.BAD_ARGUMENT, "the base's cid is not a string")
    return fields


def _index_tensor_specs(nodes: Iterable[Node]) -> dict[str, TensorSpec]:
    return {f"{node.id}.{spec.name}": spec for node in nodes if node.owner == node.id for spec in node.cost.tensors}
