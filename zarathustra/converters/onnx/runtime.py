"""Runs unconverted ONNX graphs: single nodes for constant folding, and the original model for verification."""

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import numpy as np
from onnx import ModelProto, NodeProto, helper
from onnx.reference import ReferenceEvaluator

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.loading import summarize
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

IR_VERSION: Final = 10  # ONNX Runtime lags behind the version that `onnx` writes by default
QUANTIZATION_OPSET: Final = 19  # the reference has no earlier QuantizeLinear and DequantizeLinear

Session = Callable[[Mapping[str, Array]], list[Array]]


def open_session(model: ModelProto) -> Session:
    """Return a function that runs the model: with ONNX Runtime if it can, else with ONNX's reference."""
    with suppress(Exception):  # it is not installed, or lacks an op or the opset; its errors have no base class
        return _open_runtime(model)
    return _open_reference(model)


def evaluate_node(node: NodeProto, inputs: Sequence[Array | None], opsets: Mapping[str, int]) -> list[Array]:
    """Return the outputs of one node for constant inputs. Raises Invalid if no runtime can compute them."""
    names = ["" if given is None else f"input{number}" for number, given in enumerate(inputs)]
    feeds = {name: given for name, given in zip(names, inputs, strict=True) if given is not None}
    outputs = [f"output{number}" for number in range(len(node.output))]
    single = helper.make_node(node.op_type, names, outputs, domain=node.domain)
    single.attribute.extend(node.attribute)
    types = {name: helper.np_dtype_to_tensor_dtype(given.dtype) for name, given in feeds.items()}
    declared = [helper.make_tensor_value_info(name, kind, None) for name, kind in types.items()]
    graph = helper.make_graph([single], "node", declared, list(map(helper.make_empty_tensor_value_info, outputs)))
    if node.op_type.endswith("uantizeLinear"):
        opsets = {"": max(opsets[""], QUANTIZATION_OPSET)}
    imports = [helper.make_opsetid(domain, version) for domain, version in opsets.items()]
    model = helper.make_model(graph, opset_imports=imports, ir_version=IR_VERSION)
    try:
        return _open_reference(model)(feeds)
    except Exception as error:
        with suppress(Exception):
            return _open_runtime(model)(feeds)
        raise Invalid(Reason.UNKNOWN_OP, f"ONNX's reference cannot compute it: {summarize(error)}") from error


def _open_runtime(model: ModelProto) -> Session:
    os.environ.setdefault("ORT_DISABLE_TELEMETRY", "1")
    import onnxruntime

    options = onnxruntime.SessionOptions()
    options.log_severity_level = 4  # errors are raised anyway
    # Fused kernels, such as the quantized ones, round differently from the graph.
    options.graph_optimization_level = onnxruntime.GraphOptimizationLevel.ORT_DISABLE_ALL
    session = onnxruntime.InferenceSession(model.SerializeToString(), options, providers=["CPUExecutionProvider"])
    return lambda feeds: list(map(np.asarray, session.run(None, dict(feeds))))


def _open_reference(model: ModelProto) -> Session:
    evaluator = ReferenceEvaluator(model)

    def run(feeds: Mapping[str, Array]) -> list[Array]:
        with np.errstate(all="ignore"):
            return list(map(np.asarray, evaluator.run(None, dict(feeds))))

    return run
