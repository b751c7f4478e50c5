"""The model file of an open-architecture project: a safetensors file that carries its own graph.

    "__metadata__": {"graph": "{\\"nodes\\": […], \\"outputs\\": [\\"y\\"]}"}

Nodes and tensor names are as in `architecture/1`, and the project supplies the inputs. `outputs` lists node ids in the
order of the project's outputs. If there are several, they must have the project's ids, which the evaluator uses.

A model file depends on no evaluator or data: if it is valid, it is valid in every task of its project.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats import parameters
from zarathustra.formats.architecture import Architecture, build_architecture
from zarathustra.formats.float_types import DTYPES
from zarathustra.formats.nodes import MAX_OUTPUTS, GraphRules, Node, parse_node_ids, parse_nodes, validate_used
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture
from zarathustra.formats.ops.costs import TensorSpec, get_integer
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.formats.parameters import Tensors
from zarathustra.formats.strict_json import parse_object, validate_keys
from zarathustra.formats.tensor_file import MAX_HEADER_BYTES, Dtypes, read_metadata, read_tensors

GRAPH_KEY: Final = "graph"
MAX_NODES: Final = 2048  # imported graphs have more nodes than handwritten ones
INTEGER_DTYPES: Final[Dtypes] = {"U8": np.dtype("u1"), "U16": np.dtype("<u2"), "I32": np.dtype("<i4")}


@dataclass(frozen=True)
class Usage:
    """A model's file size and estimated compute cost per sample ("work"), with the project's limits for both."""

    size: int
    max_bytes: int
    work: int
    max_work: int

    def describe(self) -> str:
        """Describe the model's file size and compute cost as percentages of the project's limits."""
        size = f"{self.size:,} bytes, {self.size / self.max_bytes:.1%} of the ceiling"
        return f"{size}; {self.work:,} work per sample, {self.work / self.max_work:.1%} of the ceiling"


def encode_model(
    nodes: Sequence[Mapping[str, object]], outputs: Sequence[str], tensors: Mapping[str, NDArray[Any]]
) -> bytes:
    """Encode a model file without validating it. `nodes` are JSON objects; tensors are named `<node id>.<tensor>`."""
    graph = json.dumps({"nodes": list(nodes), "outputs": list(outputs)}, separators=(",", ":"), allow_nan=False)
    # One key only: safetensors writes several keys in random order, which would change the file's CID.
    return save({name: np.ascontiguousarray(values) for name, values in tensors.items()}, {GRAPH_KEY: graph})


def is_model_file(raw: bytes) -> bool:
    """Return whether a file is a safetensors file with a graph. It may still be invalid."""
    try:
        return GRAPH_KEY in read_metadata(raw)
    except Invalid:
        return False


def read_model(architecture: AnyArchitecture, raw: bytes, base: bytes = b"") -> tuple[Architecture, Tensors]:
    """Parse a submitted file, and return the model's graph and all its tensors. Raises Invalid."""
    if isinstance(architecture, Architecture):
        return architecture, parameters.parse_model(architecture, base, raw)
    graph = read_graph(architecture, raw)
    return graph, _read_tensors(graph, raw)


def validate_submission(architecture: AnyArchitecture, raw: bytes) -> None:
    """Raise Invalid if operators would reject the submitted file. Unlike `read_model`, this needs no base model."""
    if isinstance(architecture, Architecture):
        parameters.parse_trained(architecture, raw)
    else:
        read_model(architecture, raw)


def measure_usage(architecture: OpenArchitecture, raw: bytes) -> Usage:
    """Return a model's file size and compute cost, together with the project's limits for both.

    Raises Invalid if the model's graph is malformed or exceeds a limit.
    """
    work = architecture.compute_sample_work(read_graph(architecture, raw))
    return Usage(len(raw), architecture.max_bytes, work, architecture.max_work)


def measure_work(architecture: AnyArchitecture, raw: bytes) -> int:
    """Return a model's work per sample, or 0 if the project's architecture fixes it. Raises Invalid."""
    return measure_usage(architecture, raw).work if isinstance(architecture, OpenArchitecture) else 0


def read_graph(architecture: OpenArchitecture, raw: bytes) -> Architecture:
    """Parse a model file's graph and check it against the project's limits, without reading tensors.

    Raises Invalid if the graph is malformed or exceeds a limit.
    """
    if len(raw) > architecture.max_bytes:
        why = "the model is larger than the project's max_bytes"
        raise Invalid(Reason.OVERSIZE, why, length=len(raw), limit=architecture.max_bytes)
    document = _read_document(raw)
    rules = GraphRules(architecture.engine, {op: OPEN_OPERATIONS[op] for op in architecture.ops}, MAX_NODES)
    nodes = parse_nodes(document["nodes"], architecture.inputs, rules)
    outputs = parse_node_ids(document["outputs"], "outputs", nodes, high=MAX_OUTPUTS)
    validate_used(nodes, outputs)  # a model may ignore an input
    _validate_embeddings(architecture, nodes)
    _validate_outputs(architecture, nodes, outputs)
    graph = build_architecture(architecture.inputs, nodes, outputs, engine=architecture.engine)
    if (work := architecture.compute_sample_work(graph)) > architecture.max_work:
        why = "the model needs more work per sample than the project's max_work"
        raise Invalid(Reason.TOO_EXPENSIVE, why, work=work, limit=architecture.max_work)
    return replace(graph, output_bounds=architecture.output_bounds)


def _read_document(raw: bytes) -> dict[str, object]:
    metadata = read_metadata(raw)
    if metadata.keys() != {GRAPH_KEY}:
        why = f"an open-architecture project needs a model file whose only metadata key is `{GRAPH_KEY}`"
        raise Invalid(Reason.BAD_HEADER, why)
    document = parse_object(metadata[GRAPH_KEY].encode(), max_bytes=MAX_HEADER_BYTES)
    validate_keys(document, GRAPH_KEY, required=("nodes", "outputs"))
    return document


def _validate_embeddings(architecture: OpenArchitecture, nodes: Sequence[Node]) -> None:
    for node in nodes:
        if OPEN_OPERATIONS[node.op].is_indexed:
            rows, needed = get_integer(node.arguments, "num_embeddings"), architecture.count_rows(node.sources[0])
            if rows < needed:
                why = "an Embedding has fewer rows than its input has values"
                raise Invalid(Reason.BAD_SHAPE, why, id=node.id, rows=rows, needed=needed)


def _validate_outputs(architecture: OpenArchitecture, nodes: Sequence[Node], outputs: tuple[str, ...]) -> None:
    shapes = {node.id: node.cost.shape for node in nodes}
    found, wanted = tuple(shapes[name] for name in outputs), architecture.output_shapes
    if found != wanted:
        raise Invalid(Reason.BAD_SHAPE, "the model's outputs differ from the project's", found=found, wanted=wanted)
    if len(outputs) > 1 and outputs != architecture.outputs:
        raise Invalid(Reason.BAD_GRAPH, "several outputs must have the project's ids", wanted=architecture.outputs)


def _read_tensors(graph: Architecture, raw: bytes) -> Tensors:
    specs = graph.tensors
    dtypes = {name: _get_dtypes(spec) for name, spec in specs.items()}
    tensors = read_tensors(raw, {name: spec.shape for name, spec in specs.items()}, dtypes.__getitem__)
    for name, spec in specs.items():
        if spec.dtype not in INTEGER_DTYPES:
            tensors[name] = parameters.convert_floats(name, tensors[name], spec, max_magnitude=np.inf)
    parameters.validate_structure(graph, tensors)
    return tensors


def _get_dtypes(spec: TensorSpec) -> Dtypes:
    return {spec.dtype: INTEGER_DTYPES[spec.dtype]} if spec.dtype in INTEGER_DTYPES else DTYPES
