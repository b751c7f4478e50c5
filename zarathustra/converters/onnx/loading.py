"""Reads an ONNX file, with the external data that lies next to it."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from graphlib import TopologicalSorter
from pathlib import Path
from typing import Final

import onnx
from google.protobuf.message import DecodeError
from onnx import ModelProto, NodeProto, TensorProto, version_converter
from onnx.checker import ValidationError

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MIN_OPSET: Final = 7  # earlier ones broadcast differently, and ONNX Runtime does not run them
UPGRADED_OPSET: Final = 13

Source = Path | bytes | ModelProto


def load_model(source: Source) -> ModelProto:
    """Return a model with all its tensors. Raises Invalid(BAD_HEADER) if it is damaged or incomplete."""
    try:
        if isinstance(source, Path):  # `onnx` refuses external data that is outside the file's folder
            model = onnx.load(source, format="protobuf")
        else:
            model = source if isinstance(source, ModelProto) else onnx.load_from_string(source)
    except DecodeError as error:
        raise Invalid(Reason.BAD_HEADER, "the ONNX file is damaged or cut off") from error
    except (ValidationError, OSError, ValueError) as error:
        raise Invalid(Reason.BAD_HEADER, f"cannot read the ONNX file or its external data: {error}") from error
    if not model.graph.output or not model.opset_import:
        raise Invalid(Reason.BAD_HEADER, "the ONNX file is incomplete: it has no outputs or no opset")
    if any(tensor.data_location == TensorProto.EXTERNAL for tensor in iter_tensors(model)):
        raise Invalid(Reason.BAD_HEADER, "the ONNX model keeps its weights in another file: pass the model's path")
    return _upgrade_opset(_sort_nodes(model))


def _sort_nodes(model: ModelProto) -> ModelProto:
    """Return the model with each node after its inputs. The standard demands that, but float16 converters ignore it."""
    nodes = model.graph.node
    producers = {name: number for number, node in enumerate(nodes) for name in node.output if name}
    needs = {
        number: {producers[name] for inner in _walk_with_subgraphs([node]) for name in inner.input if name in producers}
        for number, node in enumerate(nodes)
    }
    if all(source < number for number, sources in needs.items() for source in sources):
        return model
    ordered = copy_model(model)
    del ordered.graph.node[:]
    ordered.graph.node.extend(nodes[number] for number in TopologicalSorter(needs).static_order())
    return ordered


def copy_model(model: ModelProto) -> ModelProto:
    copy = ModelProto()
    copy.CopyFrom(model)
    return copy


def _upgrade_opset(model: ModelProto) -> ModelProto:
    opset, newest = read_opsets(model.opset_import).get("", MIN_OPSET), onnx.defs.onnx_opset_version()
    if opset > newest:
        why = f"the model has opset {opset}, but the installed `onnx` ends at {newest}: export an older opset"
        raise Invalid(Reason.UNKNOWN_OP, why)
    if opset < MIN_OPSET:
        with suppress(Exception):  # its errors have no base class; old attributes are then refused by name
            return version_converter.convert_version(model, UPGRADED_OPSET)
    return model


def read_opsets(imports: Iterable[onnx.OperatorSetIdProto]) -> dict[str, int]:
    """Return the opset version of each ONNX operator domain."""
    return {normalize_domain(item.domain): item.version for item in imports}


def normalize_domain(domain: str) -> str:
    return "" if domain == "ai.onnx" else domain


def iter_nodes(model: ModelProto) -> Iterator[NodeProto]:
    """Yield all nodes, including those of subgraphs and local functions."""
    return _walk_with_subgraphs([*model.graph.node, *(node for function in model.functions for node in function.node)])


def _walk_with_subgraphs(pending: list[NodeProto]) -> Iterator[NodeProto]:
    for node in pending:
        yield node
        pending += [inner for attribute in node.attribute for inner in attribute.g.node]


def iter_tensors(model: ModelProto) -> Iterator[TensorProto]:
    yield from model.graph.initializer
    defaults = [attribute for function in model.functions for attribute in function.attribute_proto]
    for attribute in (*defaults, *(attribute for node in iter_nodes(model) for attribute in node.attribute)):
        sparse = attribute.sparse_tensor
        yield from (attribute.t, *attribute.tensors, *attribute.g.initializer, sparse.values, sparse.indices)
