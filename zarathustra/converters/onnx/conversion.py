"""Converts an ONNX model for a project, and prepares the original model for verifying the result."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from math import prod
from typing import Final

import numpy as np
from onnx import GraphProto, ModelProto, TensorProto, helper

from zarathustra.converters.graph.builder import INPUT, Array, Value, sort_nodes
from zarathustra.converters.loading import summarize
from zarathustra.converters.onnx.inputs import Binding, bind_inputs, bind_tokens, list_declarations
from zarathustra.converters.onnx.interpreter import MALFORMED, Interpreter, Result, get_result
from zarathustra.converters.onnx.loading import (
    UPGRADED_OPSET,
    Source,
    copy_model,
    iter_nodes,
    iter_tensors,
    load_model,
    read_opsets,
)
from zarathustra.converters.onnx.optimization import optimize_convolutions, optimize_transformer
from zarathustra.converters.onnx.outputs import (
    choose_outputs,
    ends_in_probabilities,
    find_classes,
    has_reversed_scores,
    list_predictions,
    require_value,
)
from zarathustra.converters.onnx.registry import ALL_OPS, Vocabulary
from zarathustra.converters.onnx.runtime import open_session
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.preprocessing import Preprocessing, RawPreprocessing, SentencePreprocessing

ROUNDING: Final[Mapping[int, float]] = {TensorProto.FLOAT16: 1e-3, TensorProto.BFLOAT16: 1e-2}
FLOAT32_ROUNDING: Final = 1e-7
QUANTIZED_ROUNDING: Final = 1e-2  # an activation that is halfway between two levels may take either
COUPLING_ROUNDING: Final = 1e-3  # libsvm stops iterating for its class probabilities at about this error
EXACT_OPS: Final = frozenset({INPUT, "Reshape", "Flatten", "Slice", "Gather", "Concat", "Lookup", "FillNaN"})
BATCH_SIZE: Final = 32  # for running the original; more than one, to detect a model that mixes samples

Run = Callable[[Sequence[Array]], list[Array]]


@dataclass(frozen=True)
class Conversion:
    """A converted ONNX model, with a function that runs the original for comparison."""

    outputs: list[Value]  # in the project's order, without sizes of 1
    run: Run  # maps a batch for each input of the project to the original's outputs, or raises the runtime's error
    classes: tuple[object, ...]  # the labels of a classifier's columns
    is_probabilities: bool  # of the first output
    precision: float  # the original's relative rounding error

    @property
    def is_exact(self) -> bool:
        """Whether all trees split on raw columns. A split on a computed feature can flip because of rounding."""
        forests = [node for node in sort_nodes([output.node for output in self.outputs]) if node.op == "Trees"]
        features = sort_nodes([node.sources[0] for node in forests])
        return all(node.op in EXACT_OPS for node in features)


@contextmanager
def _translate_malformed_errors() -> Iterator[None]:
    """Raise Invalid for a file that protobuf can parse, but whose names, tensors or attributes make no sense."""
    try:
        yield
    except MALFORMED as error:
        raise Invalid(Reason.BAD_HEADER, f"the ONNX file is damaged: {summarize(error)}") from error


@_translate_malformed_errors()
def convert_onnx(
    source: Source, architecture: OpenArchitecture, preprocessing: Preprocessing | None = None
) -> Conversion:
    """Convert a model for a project. Raises Invalid, with the op's name and place if one is not supported."""
    model = load_model(source)
    bindings, results = _convert_graph(model, architecture.inputs, preprocessing, architecture.ops)
    names = choose_outputs(results, architecture)
    outputs = optimize_transformer([require_value(name, results[name]) for name in names], architecture)
    outputs = optimize_convolutions(outputs, architecture)
    run = partial(_run_original, _prepare_original(model, names), bindings, [output.shape for output in outputs])
    classes = find_classes(model.graph, outputs[0].size)
    is_probabilities = ends_in_probabilities(outputs[0]) or _sums_to_one(
        run, architecture.inputs, default=bool(classes)
    )
    if not is_probabilities and any(map(has_reversed_scores, model.graph.node)):
        classes = classes[::-1]
    return Conversion(outputs, run, classes, is_probabilities, _estimate_precision(model))


@_translate_malformed_errors()
def describe_onnx(source: Source) -> tuple[tuple[Input, ...], dict[str, Shape], bool]:
    """Return an ONNX model's inputs, the shapes of its outputs, and whether it is a classifier."""
    model = load_model(source)
    inputs = _describe_inputs(model)
    _, results = _convert_graph(model, inputs, None, ALL_OPS)
    first, *others = outputs = [require_value(name, result) for name, result in results.items()]
    shapes = {f"y{number}" if others else "y": output.shape for number, output in enumerate(outputs)}
    has_classes = first.ndim == 1 < first.size and ends_in_probabilities(first)
    return inputs, shapes, has_classes or bool(find_classes(model.graph, first.size))


def _describe_inputs(model: ModelProto) -> tuple[Input, ...]:
    """Derive a project's inputs from those of an ONNX model. Several scalar inputs become the columns of one table."""
    declared = list_declarations(model)
    if len(declared) > 1 and all(one.width == 1 for one in declared):
        return (Input("x", (len(declared),), False),)
    inputs = []
    for number, one in enumerate(declared):
        if one.sizes is None or None in one.sizes[1:]:
            why = f"the model's input {one.name!r} has a dynamic size besides the batch: export it with fixed sizes"
            raise Invalid(Reason.BAD_SHAPE, why)
        shape = tuple(size or 1 for size in one.sizes[1:] or one.sizes[:1]) or (1,)
        rows = _count_embeddings(model.graph, one.name) if len(shape) == 1 else 0
        inputs.append(Input("x" if len(declared) == 1 else f"x{number}", shape, rows > 0, rows))
    return tuple(inputs)


def _count_embeddings(graph: GraphProto, name: str) -> int:
    """Return the number of rows of the smallest embedding table that an input indexes, or 0 if it indexes none."""
    rows = {tensor.name: tensor.dims[0] for tensor in graph.initializer if tensor.dims}
    tables = [node.input[0] for node in graph.node if node.op_type == "Gather" and node.input[1:] == [name]]
    return min((rows[table] for table in tables if table in rows), default=0)


def _convert_graph(
    model: ModelProto, inputs: Sequence[Input], preprocessing: Preprocessing | None, ops: Collection[str]
) -> tuple[list[Binding], dict[str, Result]]:
    """Convert an ONNX graph symbolically. Return how its inputs map to the project's, and its non-label outputs."""
    if isinstance(preprocessing, SentencePreprocessing):
        bindings = bind_tokens(model, inputs[0], preprocessing.padding)
    else:
        bindings = bind_inputs(
            model, inputs, preprocessing.columns if isinstance(preprocessing, RawPreprocessing) else ()
        )
    vocabulary = Vocabulary()
    values = {one.declared.name: one.to_value(inputs[one.source], vocabulary) for one in bindings}
    interpreter = Interpreter.for_model(model, vocabulary, _get_fixed_batch_size(bindings) or 1, ops)
    scope = interpreter.run_graph(model.graph, values)
    return bindings, {name: get_result(scope, name) for name in list_predictions(model.graph)}


def _get_fixed_batch_size(bindings: Sequence[Binding]) -> int | None:
    return next((one.batch_size for one in bindings if one.batch_size), None)


def _sums_to_one(run: Run, inputs: Sequence[Input], *, default: bool) -> bool:
    """Return whether the original model outputs probabilities, judged by whether two test rows sum to 1."""
    try:
        rows = run([np.stack([np.zeros(item.shape), np.ones(item.shape)]) for item in inputs])[0]
    except Exception:  # noqa: BLE001  the self-check reports it, unless only these rows are to blame
        return default
    rows = rows[np.isfinite(rows).reshape(len(rows), -1).all(axis=1)]
    return rows.shape[-1] > 1 and rows.size > 0 and rows.min() > -1e-3 and np.allclose(rows.sum(axis=-1), 1, atol=1e-3)


def _estimate_precision(model: ModelProto) -> float:
    nodes = list(iter_nodes(model))
    if any(node.op_type.endswith("QuantizeLinear") for node in nodes):
        return QUANTIZED_ROUNDING
    if any(one.name == "prob_a" and one.floats for node in nodes for one in node.attribute):
        return COUPLING_ROUNDING
    types = {tensor.data_type for tensor in iter_tensors(model)}
    types |= {info.type.tensor_type.elem_type for info in model.graph.input}
    types |= {one.i for node in nodes if node.op_type == "Cast" for one in node.attribute if one.name == "to"}
    return max(ROUNDING.get(kind, FLOAT32_ROUNDING) for kind in types)


def _prepare_original(model: ModelProto, names: Sequence[str]) -> ModelProto:
    """Copy an ONNX model for verification: keep only the named outputs, and make it accept unknown categories."""
    copy = copy_model(model)
    del copy.graph.output[:], copy.graph.value_info[:]
    copy.graph.output.extend(map(helper.make_empty_tensor_value_info, names))
    if "" not in read_opsets(model.opset_import):
        copy.opset_import.append(helper.make_opsetid("", UPGRADED_OPSET))
    for node in copy.graph.node:
        if node.op_type == "ZipMap":
            node.CopyFrom(helper.make_node("Identity", node.input, node.output))
        for attribute in node.attribute:
            if (node.op_type, attribute.name) == ("OneHotEncoder", "zeros"):
                attribute.i = 1
    return copy


def _run_original(
    model: ModelProto, bindings: Sequence[Binding], shapes: Sequence[Shape], batches: Sequence[Array]
) -> list[Array]:
    count, fixed = len(batches[0]), _get_fixed_batch_size(bindings)
    size = fixed or min(count, BATCH_SIZE)
    chunks = [np.arange(start, start + size) % count for start in range(0, count, size)]  # the last one is filled up
    feeds = [{one.declared.name: one.to_array(batches[one.source][rows]) for one in bindings} for rows in chunks]
    outputs = list(map(open_session(model), feeds))
    if any(one.size != size * prod(shape) for one, shape in zip(outputs[0], shapes, strict=True)):
        raise Invalid(Reason.BAD_SHAPE, "the model mixes samples: it does not return one output for each")
    return [
        np.concatenate([part.reshape(size, *shape) for part in parts]).astype(np.float64)[:count]
        for parts, shape in zip(zip(*outputs, strict=True), shapes, strict=True)
    ]
