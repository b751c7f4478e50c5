"""Traces a torch module, and writes the three files of an `architecture/4` or `architecture/5`."""

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Any, Final, NamedTuple

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.graph.builder import (
    FEWER_NODES,
    POSITION,
    Array,
    Value,
    declare_input,
    serialize_nodes,
)
from zarathustra.converters.modules.calls import Squeezes, WholeCalls, call_module, pretend_to_compile
from zarathustra.converters.modules.elements import Elements
from zarathustra.converters.modules.fusion import fuse_rms_norm
from zarathustra.converters.modules.masks import harden_masks
from zarathustra.converters.modules.refusals import BRANCHING, RefusalError
from zarathustra.converters.modules.state import (
    copy_for_evaluation,
    get_float_type,
    list_tensors,
    require_initialized,
    require_unscripted,
    sort_state,
)
from zarathustra.converters.modules.storage import Document, TracedModule, encode_module, require_size
from zarathustra.converters.modules.tracer import Tracer
from zarathustra.converters.modules.verification import (
    MIXES_ROWS,
    build_test_batch,
    encode_own_weights,
    require_independent_rows,
    verify,
)
from zarathustra.converters.onnx.optimization import apply_rule
from zarathustra.converters.torch_utils import copy_module
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.adapters import list_adapters
from zarathustra.files.arrays import to_real_array
from zarathustra.formats.architecture import (
    MAX_INPUTS,
    MAX_MODULE_NODES,
    MODULE_OPERATIONS,
    Input,
    parse_architecture,
)
from zarathustra.formats.module_state import PARAMETER, StateTensor

MAX_INTEGER: Final = 2**24  # float32 holds all integers up to here


class ConvertedModule(NamedTuple):
    """The contents of a project's architecture file, initial weights and base."""

    architecture: bytes
    weights: bytes
    base: bytes


class _Trace(NamedTuple):
    """A module's graph, and the descriptions of the batches that it takes and returns."""

    inputs: Sequence[Input]
    outputs: Sequence[Value]
    takes: Sequence[Document]
    returns: Sequence[Document]


def convert_module(
    module: nn.Module,
    example: object,
    notes: Mapping[str, str] | None = None,
    *,
    reserved_ids: Collection[str] = (),
) -> ConvertedModule:
    """Convert a torch module in evaluation mode, and verify the result against it. The module is not changed.

    `example` is a batch, as a tensor or a NumPy array, or a tuple with a batch for each argument of `forward`. Raises
    Invalid if operators cannot compute the module. For an unsupported call, the message quotes its line. `notes` go
    into the base's metadata. No inner node gets one of the `reserved_ids`.
    """
    with torch.random.fork_rng(devices=[]), torch.inference_mode(False), _suggesting_lora(module):
        torch.default_generator.manual_seed(0)
        own = _prepare(module)
        batch = build_test_batch(own, _read_example(example, own))
        weights, fixed = sort_state(own, batch)
        traced = _trace_without_branches(own, batch, weights)
        require_independent_rows(own, batch)

        def encode(outputs: Sequence[Value]) -> ConvertedModule:
            document, tensors = _write_graph(traced._replace(outputs=outputs), weights, fixed)
            state = list_tensors(own)
            module = TracedModule(document, tensors, {one: state[one.name] for one in fixed}, notes or {})
            raw, base = encode_module(module, reserved_ids)
            architecture = parse_architecture(raw)
            verify(own, batch, architecture, base)
            return ConvertedModule(raw, encode_own_weights(own, architecture), base)

        dtypes = {item.id: batch["dtype"] for item, batch in zip(traced.inputs, traced.takes, strict=True)}
        if hardened := harden_masks(traced.outputs, dtypes):
            with suppress(Invalid):  # the module really attends to masked keys, or the graph has outgrown a limit
                return encode(hardened)
        return encode(traced.outputs)


@contextmanager
def _suggesting_lora(module: nn.Module) -> Iterator[None]:
    """Add a way out to a refusal that may concern peft's code, which the owner cannot rewrite."""
    try:
        yield
    except Invalid as error:
        if not isinstance(error, RefusalError) and error.message != MIXES_ROWS:
            raise
        methods = {json.loads(config).get("peft_type") for config in list_adapters(module)} - {"LORA", None}
        if not methods:
            raise
        advice = f"If peft's method {min(methods)} is the cause, choose another one, such as LoRA"
        raise Invalid(error.reason, f"{error.message}. {advice}", **error.details) from error


def _prepare(module: nn.Module) -> nn.Module:
    """Return the copy to convert. Raises Invalid for the mistakes that show without running it."""
    if not isinstance(module, nn.Module):
        raise Invalid(Reason.BAD_ARGUMENT, f"expected an instance of torch.nn.Module, not a {type(module).__name__}")
    require_unscripted(module)
    if isinstance(module, nn.DataParallel | nn.parallel.DistributedDataParallel):
        return _prepare(module.module)
    require_initialized(module)
    require_size(module)
    return copy_for_evaluation(module)


def _read_example(example: object, module: nn.Module) -> list[Tensor]:
    """Return the example's batches as bool, int64 or the module's floating-point type."""
    given: list[Any] = list(example) if isinstance(example, tuple) else [example]
    are_batches = all(isinstance(one, Tensor | np.ndarray) and one.ndim and all(one.shape) for one in given)
    if not are_batches or len(given) > MAX_INPUTS or len({len(one) for one in given}) != 1:
        why = f"the example must be a tensor or an array with a row for each sample, or a tuple of up to {MAX_INPUTS}"
        raise Invalid(Reason.BAD_SHAPE, f"{why} with equally many rows. Make an input that all samples share a buffer")
    return [_cast_batch(one, get_float_type(module)) for one in given]


def _cast_batch(batch: Tensor | Array, floats: torch.dtype) -> Tensor:
    values = to_real_array(batch)
    if values.ndim != batch.ndim or values.dtype.kind not in "fiub":
        why = f"an input has the dtype {batch.dtype}. Pass real numbers, such as the two parts of complex ones"
        raise Invalid(Reason.BAD_SHAPE, why)
    if values.dtype.kind in "iu" and np.abs(values).max() > MAX_INTEGER:
        raise Invalid(Reason.OUT_OF_RANGE, f"an integer input exceeds {MAX_INTEGER:,}, so float32 would round it")
    return torch.tensor(values.copy()).to({"f": floats, "b": torch.bool}.get(values.dtype.kind, torch.int64))


def _trace_without_branches(module: nn.Module, batch: Sequence[Tensor], weights: Sequence[StateTensor]) -> _Trace:
    """Trace a module's usual path, which has the fastest ops. If that branches on data, trace its compiled path."""
    try:
        return _trace(module, batch, weights)
    except RefusalError as error:
        if error.why != BRANCHING:
            raise
    return _trace(module, batch, weights, pretend_to_compile())


def _trace(
    module: nn.Module, batch: Sequence[Tensor], weights: Sequence[StateTensor], *modes: AbstractContextManager[Any]
) -> _Trace:
    """Run a copy of the module on one sample, and record its graph."""
    squeezes = Squeezes()
    call_module(copy_module(module), batch, squeezes)
    squeezes.is_replaying = True
    traced, sample = copy_module(module), [one[:1].clone() for one in batch]
    inputs = [Input(name, tuple(one.shape[1:]) or (1,), is_integer=False) for name, one in _number("x", sample).items()]
    values, tensors = list(map(declare_input, inputs)), list_tensors(traced)
    elements = Elements([tensors[one.name].detach() for one in weights], min(values, key=lambda value: value.size))
    for tensor, value in zip(sample, values, strict=True):
        elements.set_ids(tensor, elements.add_value(value).ids)
    tracer = Tracer(elements)
    outputs = call_module(traced, sample, *modes, tracer, WholeCalls(tracer), squeezes)
    takes, returns = list(map(_describe_batch, sample)), list(map(_describe_batch, outputs))
    return _Trace(inputs, [elements.read(one)[0].value for one in outputs], takes, returns)


def _write_graph(
    traced: _Trace, weights: Sequence[StateTensor], fixed: Sequence[StateTensor]
) -> tuple[Document, dict[str, Array]]:
    """Return the architecture's graph, and the nodes' tensors."""
    named = _number("y", traced.outputs)
    nodes, stored = _serialize(named)
    document = {
        "takes": traced.takes,
        "returns": traced.returns,
        "inputs": [{"id": item.id, "shape": item.shape} for item in traced.inputs],
        "outputs": list(named),
        "nodes": nodes,
        "weights": list(map(_describe_tensor, weights)),
        "fixed": list(map(_describe_tensor, fixed)),
    }
    return document, stored


def _number[T](letter: str, tensors: Sequence[T]) -> dict[str, T]:
    return {f"{letter}{number}" if len(tensors) > 1 else letter: one for number, one in enumerate(tensors)}


def _serialize(outputs: Mapping[str, Value]) -> tuple[list[Document], dict[str, Array]]:
    nodes, ids, tensors = serialize_nodes([one.node for one in apply_rule(list(outputs.values()), fuse_rms_norm)])
    for node in nodes:  # without defaults, the largest graph fits in the file
        kinds = MODULE_OPERATIONS[node["op"]].arguments
        if given := {name: value for name, value in node.pop("args").items() if value != kinds[name].default}:
            node["args"] = given
    for (name, output), source in zip(outputs.items(), ids, strict=True):
        nodes.append({"id": name, "op": "Reshape", "in": [source], "args": {"shape": output.shape or (1,)}})
    if len(nodes) > MAX_MODULE_NODES:
        why = f"the module needs {len(nodes):,} ops, and the limit is {MAX_MODULE_NODES:,}. {FEWER_NODES}"
        raise Invalid(Reason.TOO_EXPENSIVE, why)
    if all(one.dtype != POSITION for one in tensors.values()):
        raise Invalid(Reason.BAD_GRAPH, "no output depends on a trainable parameter, so nobody could improve it")
    return nodes, tensors


def _describe_batch(batch: Tensor) -> Document:
    dtype = "float32" if batch.is_floating_point() else "bool" if batch.dtype == torch.bool else "int64"
    return {"shape": list(batch.shape[1:]), "dtype": dtype}


def _describe_tensor(one: StateTensor) -> Document:
    role = {} if one.role == PARAMETER else {"role": one.role}
    return {"names": one.names, "shape": one.shape, **role, **({"complex": True} if one.is_complex else {})}
