"""Walks an ONNX graph: folds constants, inlines functions and constant branches, and converts all other nodes."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

import numpy as np
from onnx import AttributeProto, FunctionProto, GraphProto, ModelProto, NodeProto, defs, helper, numpy_helper

from zarathustra.converters.graph.builder import ReshapeError, Value, require
from zarathustra.converters.loading import summarize
from zarathustra.converters.onnx.fixed_batch import shrink_batch, take_first_sample
from zarathustra.converters.onnx.loading import normalize_domain, read_opsets
from zarathustra.converters.onnx.ops import CONVERTERS
from zarathustra.converters.onnx.origins import add_origin
from zarathustra.converters.onnx.registry import ALL_OPS, Call, Tensor, Vocabulary, run_converter
from zarathustra.converters.onnx.runtime import evaluate_node
from zarathustra.converters.onnx.selections import Operand, Selection, convert_selecting, is_selecting
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

RANDOM_OPS: Final = frozenset(
    {"Bernoulli", "Multinomial", "RandomNormal", "RandomNormalLike", "RandomUniform", "RandomUniformLike"}
)
# What numpy and the converters raise for shapes or attributes that break ONNX's rules.
MALFORMED: Final = (ValueError, LookupError, TypeError, ArithmeticError, AttributeError, RecursionError)

# A conversion error is stored like a result, and raised only if an output needs it, because graphs have unused
# branches.
Result = Tensor | Selection | Invalid | None
Scope = dict[str, Result]


@dataclass(frozen=True)
class Interpreter:
    opsets: Mapping[str, int]
    functions: Mapping[tuple[str, str, str], FunctionProto]
    vocabulary: Vocabulary
    batch_size: int  # the batch size that the graph's constants assume
    ops: Collection[str] = ALL_OPS  # those that the project allows

    @classmethod
    def for_model(
        cls, model: ModelProto, vocabulary: Vocabulary, batch_size: int, ops: Collection[str] = ALL_OPS
    ) -> "Interpreter":
        functions = {(one.domain, one.name, one.overload): one for one in model.functions}
        return cls(read_opsets(model.opset_import), functions, vocabulary, batch_size, ops)

    def run_graph(self, graph: GraphProto, given: Mapping[str, Result]) -> Scope:
        """Return every tensor of a graph by its name."""
        stored = {tensor.name: numpy_helper.to_array(tensor) for tensor in graph.initializer}
        return self._run_nodes(graph.node, {**given, **stored})

    def _run_nodes(self, nodes: Sequence[NodeProto], scope: Scope) -> Scope:
        for number, node in enumerate(nodes):
            inputs = [get_result(scope, name) for name in node.input]
            refusal = next((given for given in inputs if isinstance(given, Invalid)), None)
            if refusal is not None:
                scope.update(dict.fromkeys(node.output, refusal))
                continue
            results = self._try_node(node, [given for given in inputs if not isinstance(given, Invalid)], scope)
            for position, name in enumerate(node.output):
                result = results[position] if position < len(results) else None
                if result is None:
                    result = Invalid(Reason.UNKNOWN_OP, f"its output {position + 1} is not supported")
                scope[name] = add_origin(result, node, number) if isinstance(result, Invalid) else result
        return scope

    def _try_node(self, node: NodeProto, inputs: list[Operand], scope: Scope) -> Sequence[Result]:
        advice = ". Try exporting with a dynamic batch size" if self.batch_size > 1 else ""
        try:
            if is_selecting(node, inputs):
                return self._run_selecting(node, inputs, scope)
            return self._run_node(node, [given for given in inputs if not isinstance(given, Selection)], scope)
        except Invalid as error:
            is_misfit = advice and isinstance(error, ReshapeError) and not error.details
            return [Invalid(error.reason, error.message + advice) if is_misfit else error] * len(node.output)
        except (*MALFORMED, defs.SchemaError) as error:
            why = f"the node is malformed: {summarize(error)}{advice}"
            return [Invalid(Reason.BAD_GRAPH, why)] * len(node.output)

    def _run_selecting(self, node: NodeProto, inputs: list[Operand], scope: Scope) -> Sequence[Result]:
        """Convert a node that works on the rows that a mask selects. Their number never includes the batch size."""
        if node.op_type == "ScatterND" and isinstance(inputs[0], np.ndarray):
            inputs = [take_first_sample(inputs[0], self.batch_size), *inputs[1:]]
        return convert_selecting(node, inputs, lambda dense: replace(self, batch_size=1)._run_node(node, dense, scope))

    def _run_node(self, node: NodeProto, inputs: list[Tensor | None], scope: Scope) -> Sequence[Result]:
        if function := self.functions.get((node.domain, node.op_type, node.overload)):
            return self._run_function(function, node, inputs)
        domain, op = normalize_domain(node.domain), node.op_type
        require(defs.has(op, domain), f"it is a custom op of the domain {domain or 'ai.onnx'}")
        require(op not in RANDOM_OPS, "its output is random")
        require(not op.endswith("Loss"), "it is a training loss: export the model without it")
        if op == "If":
            return self._run_branch(node, inputs[0], scope)
        require(not any(one.HasField("g") for one in node.attribute), "loops are not supported")
        constants = [given for given in inputs if not isinstance(given, Value)]
        if len(constants) == len(inputs):
            return self._fold_constant(node, constants)
        schema = defs.get_schema(op, self.opsets[domain], domain)
        if op not in CONVERTERS:
            return self._expand_standard_function(schema, node, inputs)
        given = shrink_batch(op, inputs, self.batch_size)
        outputs = run_converter(Call(node, self.opsets, self.vocabulary, self.ops), given)
        return [_set_dtype(output, schema, position, inputs) for position, output in enumerate(outputs)]

    def _fold_constant(self, node: NodeProto, inputs: Sequence[np.ndarray | None]) -> Sequence[Result]:
        if node.op_type == "Constant" and node.attribute[0].name == "value":  # fast path: half of all nodes
            return [numpy_helper.to_array(node.attribute[0].t)]
        require("Sequence" not in node.op_type and "Optional" not in node.op_type, "only tensors are supported")
        return evaluate_node(node, inputs, self.opsets)

    def _run_branch(self, node: NodeProto, condition: Tensor | None, scope: Scope) -> Sequence[Result]:
        require(not isinstance(condition, Value), "its condition depends on the model's input")
        branch = helper.get_node_attr_value(node, "then_branch" if condition else "else_branch")
        inner = self.run_graph(branch, scope)
        return [get_result(inner, output.name) for output in branch.output]

    def _expand_standard_function(
        self, schema: defs.OpSchema, node: NodeProto, inputs: list[Tensor | None]
    ) -> Sequence[Result]:
        """Convert an op by expanding the function that defines it in the ONNX standard."""
        function = _find_definition(schema, node, inputs)
        results = self._run_function(function, node, inputs)
        # Drop the inner node's location from errors, so that they name the op in the user's model.
        return [Invalid(one.reason, one.message) if isinstance(one, Invalid) else one for one in results]

    def _run_function(self, function: FunctionProto, node: NodeProto, inputs: list[Tensor | None]) -> Sequence[Result]:
        attributes = {one.name: one for one in (*function.attribute_proto, *node.attribute)}
        scope: Scope = dict.fromkeys(function.input) | dict(zip(function.input, inputs, strict=False))
        inner = replace(self, opsets={**self.opsets, **read_opsets(function.opset_import)})
        inner._run_nodes([_bind_attributes(one, attributes) for one in function.node], scope)
        return [get_result(scope, name) for name in function.output]


def get_result(scope: Scope, name: str) -> Result:
    """Look up a tensor by name. An empty name is an omitted optional input, and gives None."""
    if name and name not in scope:
        return Invalid(Reason.BAD_GRAPH, "the ONNX graph uses a tensor before it is defined", tensor=name)
    return scope[name] if name else None


def _find_definition(schema: Any, node: NodeProto, inputs: Sequence[Tensor | None]) -> FunctionProto:
    """Return the function by which ONNX defines an op, with the defaults of its attributes."""
    is_dependent = schema.has_context_dependent_function  # an OpSchema, whose stubs lack these members
    require(is_dependent or schema.has_function, "this op is not supported")
    if is_dependent:
        types = [b"" if given is None else _encode_type(given) for given in inputs]
        version = schema.context_dependent_function_opset_versions[0]
        raw = schema.get_context_dependent_function_with_opset_version(version, node.SerializeToString(), types)
    else:
        raw = schema.get_function_with_opset_version(schema.function_opset_versions[0])
    function = FunctionProto.FromString(raw)
    require(function.node, "ONNX has no definition for this form of the op")
    function.attribute_proto.extend(one.default_value for one in schema.attributes.values() if one.default_value.name)
    return function


def _encode_type(tensor: Tensor) -> bytes:
    kind = helper.np_dtype_to_tensor_dtype(tensor.dtype)
    return helper.make_tensor_type_proto(kind, tensor.shape).SerializeToString()


def _bind_attributes(node: NodeProto, given: Mapping[str, AttributeProto]) -> NodeProto:
    """Return a node of a function, with the caller's attributes in place of the references to them."""
    bound = NodeProto.FromString(node.SerializeToString())
    del bound.attribute[:]
    for attribute in node.attribute:
        if not attribute.ref_attr_name or attribute.ref_attr_name in given:
            bound.attribute.append(given[attribute.ref_attr_name] if attribute.ref_attr_name else attribute)
            bound.attribute[-1].name = attribute.name
    return bound


def _set_dtype(output: Tensor | None, schema: defs.OpSchema, position: int, inputs: Sequence[Tensor | None]) -> Result:
    """Give an output the type that the op's schema implies. If it implies none, the converter has set it."""
    if not isinstance(output, Value):
        return output
    formal = schema.outputs[min(position, len(schema.outputs) - 1)]
    for declared, given in zip(schema.inputs, inputs, strict=False):
        if given is not None and declared.type_str == formal.type_str:
            return replace(output, dtype=given.dtype)
    known = {"tensor(bool)": np.bool_, "tensor(int64)": np.int64, "tensor(float)": np.float32}
    (only, *others) = formal.types
    return output if others or only not in known else replace(output, dtype=np.dtype(known[only]))
