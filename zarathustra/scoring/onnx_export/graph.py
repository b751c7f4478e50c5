"""Builder for ONNX graphs with a dynamic batch dimension."""

from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any, Final

import numpy as np
from numpy.typing import DTypeLike, NDArray
from onnx import NodeProto, TensorProto, ValueInfoProto, helper, numpy_helper
from onnx.checker import MAXIMUM_PROTOBUF

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

# Opset 20 is the first with Gelu and RegexFullMatch. Both versions are fixed, so that a newer `onnx` package does not
# write files that older runtimes refuse.
OPSET: Final = 20
IR_VERSION: Final = 9
ML_DOMAIN, ML_OPSET = "ai.onnx.ml", 3  # declared only if a node uses it
BATCH: Final = "rows"

# The name of a value, or a constant: an array keeps its dtype, a float becomes float32, and a list becomes int64.
Operand = str | NDArray[Any] | float | list[int]


class GraphBuilder:
    """Collects ONNX nodes in execution order. Equal constants, such as tied weights, are stored once."""

    def __init__(self) -> None:
        self.scope = "graph"  # prefix of generated names, shown by graph viewers
        self._nodes: list[NodeProto] = []
        self._inputs: list[ValueInfoProto] = []
        self._outputs: list[ValueInfoProto] = []
        self._constants: dict[object, TensorProto] = {}
        self._names: set[str] = set()

    def add_input(self, name: str, dtype: DTypeLike, shape: Sequence[int | None] = (), *, doc: str = "") -> str:
        """Declare an input and return its name. `shape` is that of one row; the dtype `object` means strings."""
        self._inputs.append(_build_value_info(self._reserve_unique_name(name), dtype, shape, doc))
        return self._inputs[-1].name

    def add_output(self, name: str, value: str, dtype: DTypeLike, shape: Sequence[int] = (), *, doc: str = "") -> None:
        """Declare `value` as an output. Underscores are appended to the name if an input already has it."""
        self._outputs.append(_build_value_info(self._reserve_unique_name(name), dtype, shape, doc))
        self._nodes.append(helper.make_node("Identity", [value], [self._outputs[-1].name]))

    def add(self, op: str, *operands: Operand, **attributes: Any) -> str:
        """Append a node and return the name of its first output."""
        return self.add_with_outputs(1, op, *operands, **attributes)[0]

    def add_with_outputs(self, count: int, op: str, *operands: Operand, **attributes: Any) -> list[str]:
        """Append a node and return the names of its first `count` outputs."""
        inputs = [one if isinstance(one, str) else self._add_constant(one) for one in operands]
        names = [self._reserve_unique_name(f"{self.scope}/{op}_{len(self._nodes)}") for _ in range(count)]
        self._nodes.append(helper.make_node(op, inputs, names, name=names[0], **attributes))
        return names

    def cast(self, value: str, dtype: DTypeLike) -> str:
        """Append a Cast to a numpy dtype."""
        return self.add("Cast", value, to=helper.np_dtype_to_tensor_dtype(np.dtype(dtype)))

    def serialize(self, properties: Mapping[str, str]) -> bytes:
        """Return the ONNX file, with `properties` as its metadata. Raises Invalid(OVERSIZE) above protobuf's limit."""
        size = sum(one.ByteSize() for one in (*self._constants.values(), *self._nodes))
        if size >= MAXIMUM_PROTOBUF:
            raise Invalid(
                Reason.OVERSIZE, "the model is too large for an ONNX file", bytes=size, limit=MAXIMUM_PROTOBUF
            )
        graph = helper.make_graph(self._nodes, "model", self._inputs, self._outputs, [*self._constants.values()])
        opsets = [helper.make_opsetid("", OPSET)]
        if any(node.domain == ML_DOMAIN for node in self._nodes):
            opsets.append(helper.make_opsetid(ML_DOMAIN, ML_OPSET))
        model = helper.make_model(graph, opset_imports=opsets, ir_version=IR_VERSION, producer_name="zarathustra")
        helper.set_model_props(model, dict(properties))
        return model.SerializeToString()

    def _add_constant(self, value: NDArray[Any] | float | list[int]) -> str:
        if not isinstance(value, np.ndarray):
            value = np.array(value, np.int64 if isinstance(value, list) else np.float32)
        content = tuple(value.flat) if value.dtype == object else sha256(value.tobytes()).digest()
        key = value.dtype, value.shape, content
        if key not in self._constants:
            name = self._reserve_unique_name(f"{self.scope}/constant_{len(self._constants)}")
            self._constants[key] = numpy_helper.from_array(value, name)
        return self._constants[key].name

    def _reserve_unique_name(self, name: str) -> str:
        while name in self._names:
            name += "_"
        self._names.add(name)
        return name


def _build_value_info(name: str, dtype: DTypeLike, shape: Sequence[int | None], doc: str) -> ValueInfoProto:
    return helper.make_tensor_value_info(name, helper.np_dtype_to_tensor_dtype(np.dtype(dtype)), [BATCH, *shape], doc)
