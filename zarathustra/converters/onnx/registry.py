"""The table of converters for ONNX ops, and the rules by which they are called.

A converter is a function whose parameters are the op's inputs, followed by its attributes in snake case. Its
annotations say what an input may be: `Value` depends on the model's input (a constant is turned into one), `Tensor` is
either, and any other must be a constant. An input or attribute that it does not declare is refused, never ignored.
"""

import inspect
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, TypeVar, get_args

import numpy as np
from onnx import AttributeProto, NodeProto, helper, numpy_helper

from zarathustra.converters.graph.arithmetic import find_value, to_value
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.onnx.runtime import evaluate_node
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS

Tensor = Value | Array
Integers = Sequence[int] | Array  # many were attributes in old opsets, and are inputs now
Converter = Callable[..., Any]
ConverterT = TypeVar("ConverterT", bound=Converter)

ALL_OPS: Final = frozenset(OPEN_OPERATIONS)
CONVERTERS: Final[dict[str, Converter]] = {}


class Vocabulary:
    """Assigns an integer to each string, because the engine has no string tensors."""

    def __init__(self) -> None:
        self.numbers: dict[str, int] = {}

    def encode(self, strings: Sequence[str] | Array) -> Array:
        texts = np.asarray(strings, object)
        numbers = [self.numbers.setdefault(str(text), len(self.numbers)) for text in texts.flat]
        return np.array(numbers, np.int64).reshape(texts.shape)


@dataclass(frozen=True)
class Call:
    """The node that is being converted, and the engine's `ops` that the project allows.

    A converter gets the former if it has the keyword parameter `call`, and the latter if it has `ops`.
    """

    node: NodeProto
    opsets: Mapping[str, int]
    vocabulary: Vocabulary
    ops: Collection[str] = ALL_OPS

    @property
    def op(self) -> str:
        return self.node.op_type

    @property
    def opset(self) -> int:
        return self.opsets[""]

    def evaluate(self, *inputs: Array | None) -> Array:
        """Run this node on the given constant inputs, and return its first output."""
        return evaluate_node(self.node, inputs, self.opsets)[0]


def converts(*ops: str) -> Callable[[ConverterT], ConverterT]:
    """Decorator that registers a converter for these ONNX ops. A converter returns one output, or a list."""

    def register(converter: ConverterT) -> ConverterT:
        CONVERTERS.update(dict.fromkeys(ops, converter))
        return converter

    return register


def run_converter(call: Call, inputs: Sequence[Tensor | None]) -> list[Tensor | None]:
    """Convert a node that has a converter, and at least one `Value` among its inputs. Raises Invalid."""
    converter, like = CONVERTERS[call.op], find_value(*inputs)
    parameters = inspect.signature(converter).parameters
    positional = [one for one in parameters.values() if one.kind not in (one.KEYWORD_ONLY, one.VAR_KEYWORD)]
    if positional[-1].kind is inspect.Parameter.VAR_POSITIONAL:
        positional += positional[-1:] * len(inputs)
    require(all(given is None for given in inputs[len(positional) :]), "it has an input that is not supported")
    pairs = zip(positional, inputs, strict=False)
    arguments = [_prepare_input(parameter, given, like, call.vocabulary) for parameter, given in pairs]

    keywords: dict[str, Any] = {}
    takes_all = any(one.kind is one.VAR_KEYWORD for one in parameters.values())
    for attribute in call.node.attribute:
        name = re.sub("([A-Z])", r"_\1", attribute.name).lower()
        name += "_" if f"{name}_" in parameters else ""
        require(takes_all or name in parameters, f"its attribute {attribute.name} is not supported")
        keywords[name] = read_attribute(attribute)
    keywords |= {name: value for name, value in (("call", call), ("ops", call.ops)) if name in parameters}
    outputs = converter(*arguments, **keywords)
    return outputs if isinstance(outputs, list) else [outputs]


def _prepare_input(parameter: inspect.Parameter, given: Tensor | None, like: Value, vocabulary: Vocabulary) -> object:
    if given is None:
        return None if parameter.default is parameter.empty else parameter.default
    if isinstance(given, Value):
        is_allowed = Value in (parameter.annotation, *get_args(parameter.annotation))
        require(is_allowed, f"its input `{parameter.name.rstrip('_')}` must be a constant")
        return given
    constant = vocabulary.encode(given) if given.dtype.kind in "OU" else given
    return to_value(constant, like) if parameter.annotation is Value else constant


def read_attribute(attribute: AttributeProto) -> Any:
    """Return an attribute's value, with strings decoded and tensors as arrays."""
    value = helper.get_attribute_value(attribute)
    match attribute.type:
        case AttributeProto.TENSOR:
            return numpy_helper.to_array(value)
        case AttributeProto.STRING:
            return value.decode()
        case AttributeProto.STRINGS:
            return [text.decode() for text in value]
    return value
