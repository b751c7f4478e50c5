"""Converts a torch module to an architecture and weights by tracing it, and back.

The module is traced on an example. Each torch call that depends on an input becomes nodes; everything else is computed
during the trace and stored as constants. The result is then verified against the module on other inputs.
"""

import json
import warnings
from collections.abc import Callable, Mapping, Sequence
from functools import wraps
from math import prod
from textwrap import shorten
from typing import Any, ParamSpec, TypeVar

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.copy_check import check_copy_on_rows
from zarathustra.converters.torch_utils import copy_module, flatten_outputs
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import EXACT, FORMAT, Architecture, parse_architecture
from zarathustra.formats.engines import ENGINE_SPECS, ENGINES
from zarathustra.formats.parameters import Tensors, parse_model, parse_trained
from zarathustra.legacy.exact_engine.rounding import describe_small_columns
from zarathustra.legacy.torch_converter.draft import Draft
from zarathustra.legacy.torch_converter.libraries import simplify
from zarathustra.legacy.torch_converter.naming import choose_ids
from zarathustra.legacy.torch_converter.recorder import Recorder
from zarathustra.legacy.torch_converter.verification import SAMPLES, verify
from zarathustra.scoring.equivalent import to_torch as to_torch  # noqa: PLC0414  (released under this path)
from zarathustra.scoring.model import GraphModule, build_module, load_tensors, save_base, save_parameters
from zarathustra.store.unixfs import compute_cid

ADVICE = "use a smaller model, smaller inputs (fewer pixels or tokens), or the engine float32-large"
DEFAULT_ENGINE_WARNING = 'defaults to the legacy engine "exact": pass engine="float32" for a new project'
CONSTANTS_WARNING = (
    "constants or frozen tensors of the module become weights that contributors can change (nodes: {}). "
    "`zarathustra.create_continuous` keeps them fixed"
)
SHAPES_WARNING = (
    "the module returns samples of the shapes {}, but an evaluator will get {}, so its arithmetic may broadcast. "
    "`zarathustra.create_continuous` keeps the module's shapes"
)

Document = dict[str, Any]  # an architecture as JSON
P = ParamSpec("P")
T = TypeVar("T")


def _warn_on_default_engine(convert: Callable[P, T]) -> Callable[P, T]:
    """Decorator that warns if a call omits `engine`. The function itself cannot tell that from `engine="exact"`."""

    @wraps(convert)
    def warn_and_convert(*arguments: P.args, **options: P.kwargs) -> T:
        if "engine" not in options:
            warnings.warn(f"{convert.__name__} {DEFAULT_ENGINE_WARNING}", stacklevel=2)
        return convert(*arguments, **options)

    return warn_and_convert


@_warn_on_default_engine
def from_torch(module: nn.Module, example: Tensor | tuple[Tensor, ...], *, engine: str = EXACT) -> tuple[bytes, bytes]:
    """Convert a torch module, in evaluation mode, to an architecture file and a weights file.

    `example` is a batch of its input, or a tuple with one batch for each input. Only the first sample is traced. The
    module is not changed. Pass `engine="float32"` for a new project, or "float32-large" for a larger model, which fewer
    operators support. Without `engine`, it warns and uses the legacy engine "exact". With that engine, it also warns if
    columns of the example would be rounded to zero. It warns if constants become weights or an output changes its
    shape; `create_continuous` does neither, and converts many more modules.

    Raises Invalid(UNKNOWN_OP) for an unsupported op, naming it and its submodule, and Invalid(TOO_EXPENSIVE) if a limit
    is exceeded. Raises Invalid(BAD_SHAPE) if the engine does not reproduce the module's outputs, and Invalid if the
    resulting architecture breaks another rule of the format, or a copy of the module computes something else.
    """
    converted, architecture, trained = _convert(module, example, engine)
    if constant := sorted(set(map(_get_node, converted.architecture.tensors)) - trained):
        warnings.warn(CONSTANTS_WARNING.format(shorten(", ".join(constant), 80)), stacklevel=3)
    parameters = save_parameters(converted)
    parse_trained(converted.architecture, parameters)  # applies the operators' limits
    return architecture, parameters


@_warn_on_default_engine
def from_adapted(
    module: nn.Module, example: Tensor | tuple[Tensor, ...], *, engine: str = EXACT
) -> tuple[bytes, bytes, bytes]:
    """Convert a partly frozen module, such as one with LoRA. Return the architecture, trainable weights and base.

    The trainable weights are those with `requires_grad`; a submission holds only these. The frozen base is stored in
    16 bits if it would be too large otherwise. Raises Invalid(BAD_DATA) if all weights or none are trainable.
    Everything else is as in `from_torch`.
    """
    converted, architecture, trained = _convert(module, example, engine)
    nodes = [node.id for node in converted.architecture.nodes if node.owner == node.id and node.cost.tensors]
    frozen = [name for name in nodes if name not in trained]
    if not 0 < len(frozen) < len(nodes):
        raise Invalid(Reason.BAD_DATA, "some parameters must have `requires_grad`, and others must be frozen")
    document = json.loads(architecture) | {"base": {"cid": "", "nodes": frozen}}
    converted.architecture = parse_architecture(json.dumps(document).encode())
    base = save_base(converted)
    document["base"]["cid"] = compute_cid(base)
    parameters = save_parameters(converted)
    parse_model(converted.architecture, base, parameters)
    return json.dumps(document).encode(), parameters, base


def _convert(
    module: nn.Module, example: Tensor | tuple[Tensor, ...], engine: str
) -> tuple[GraphModule, bytes, frozenset[str]]:
    """Convert a module. Return the equivalent `GraphModule`, its architecture file, and the ids of trainable nodes."""
    if engine not in ENGINES:
        raise Invalid(Reason.BAD_ARGUMENT, f"unknown engine: choose one of {', '.join(ENGINES)}", engine=engine)
    batches = example if isinstance(example, tuple) else (example,)
    for batch in filter(Tensor.is_floating_point, batches):
        if warning := describe_small_columns(engine, batch.detach().cpu().float().numpy()):
            warnings.warn(warning, stacklevel=4)
    uncompared = check_copy_on_rows(module, [one if one.is_floating_point() else one.long() for one in batches])
    examples = [_repeat_first_sample(one) for one in batches]
    original = copy_module(module).to("cpu", torch.float32).eval()
    with torch.no_grad():
        document, tensors = _trace(original, examples, engine)
        # A second trace with perturbed weights exposes errors that zeros would hide, and finds the trainable nodes.
        _perturb(original)
        other_document, other_tensors = _trace(original, examples, engine)
        returned = tuple(tuple(one.shape[1:]) for one in flatten_outputs(original(*examples)))
    if other_document != document:
        raise Invalid(Reason.UNKNOWN_OP, "the control flow must not depend on the values of trainable parameters")

    ids = choose_ids(_parse(document), other_tensors, original)
    architecture = json.dumps(_rename(document, ids)).encode()
    converted = build_module(architecture).eval()
    for warning in uncompared:  # only now, because a module that cannot run at all has its own error
        warnings.warn(warning, stacklevel=4)
    if returned != converted.architecture.output_shapes:
        warnings.warn(SHAPES_WARNING.format(list(returned), list(converted.architecture.output_shapes)), stacklevel=4)
    load_tensors(converted, {ids[_get_node(name)] + name[name.index(".") :]: one for name, one in tensors.items()})
    changed = (name for name, values in tensors.items() if not np.array_equal(values, other_tensors[name]))
    return converted, architecture, frozenset(ids[_get_node(name)] for name in changed)


def _repeat_first_sample(example: Tensor) -> Tensor:
    """Build the batch for tracing by repeating the example's first sample. The trace does not depend on its values."""
    batch = example[:1].detach().cpu().repeat(SAMPLES, *(1 for _ in example.shape[1:]))
    return batch.float() if batch.is_floating_point() else batch.long()


def _trace(module: nn.Module, examples: Sequence[Tensor], engine: str) -> tuple[Document, Tensors]:
    """Trace a copy of the module. Return the architecture and its tensors, verified against the original."""
    traced, recorder = copy_module(module), Recorder()
    simplify(traced)
    outputs = flatten_outputs(recorder.run(traced, [one.clone() for one in examples]))
    _validate_parameter_count(recorder.parts, engine)
    document = _build_document(recorder, [recorder.get_id(output) for output in outputs], engine)
    architecture = _parse(document)
    tensors = _name_tensors(recorder.draft, architecture)
    del traced, recorder, outputs  # they hold every activation
    verify(architecture, tensors, module, examples)
    return document, tensors


def _perturb(module: nn.Module) -> None:
    """Add noise to each trainable parameter: a tenth of its RMS, or of 1/√fan-in if it is all zeros."""
    generator = torch.Generator().manual_seed(0)
    for parameter in module.parameters():
        if parameter.requires_grad and parameter.numel():
            size = float(parameter.square().mean().sqrt()) or prod(parameter.shape[1:]) ** -0.5
            parameter.data = parameter + 0.1 * size * torch.randn(parameter.shape, generator=generator)


def _validate_parameter_count(parts: Mapping[str, nn.Module], engine: str) -> None:
    """Raise Invalid(TOO_EXPENSIVE) if the traced layers have too many parameters.

    This is reported before other errors.
    """
    sizes = {one: (one.numel(), place) for place, part in parts.items() for one in part.parameters(recurse=False)}
    count = sum(size for size, _ in sizes.values())
    limit = ENGINE_SPECS[engine].price.max_parameters
    if count > limit:
        _, largest = max(sizes.values())
        raise Invalid(Reason.TOO_EXPENSIVE, f"too many parameters: {ADVICE}", count=count, limit=limit, module=largest)


def _parse(document: Document) -> Architecture:
    count, limit = len(document["nodes"]), ENGINE_SPECS[document["engine"]].price.max_nodes
    if count > limit:
        raise Invalid(Reason.TOO_EXPENSIVE, "too many ops: use a model with fewer layers", count=count, limit=limit)
    try:
        return parse_architecture(json.dumps(document).encode())
    except Invalid as error:
        if error.reason is not Reason.TOO_EXPENSIVE:
            raise
        raise Invalid(error.reason, f"{error.message}: {ADVICE}", **error.details) from error


def _build_document(recorder: Recorder, outputs: list[str], engine: str) -> Document:
    used = set(outputs)
    for name, node in reversed(recorder.draft.nodes.items()):  # drop nodes that no output depends on
        if name in used:
            used.update(node.sources)
    nodes: list[dict[str, object]] = []
    owners: dict[object, str] = {}  # keyed by memory address, to detect tied weights
    for name, node in recorder.draft.nodes.items():
        if name in used:
            places = frozenset((key, one.data_ptr(), one.shape, one.stride()) for key, one in node.tensors.items())
            owner = owners.setdefault(places, name) if places else name
            shared = {} if owner == name else {"weights": owner}
            nodes.append({"id": name, "op": node.op, "in": node.sources, "args": node.arguments, **shared})
    described = [
        {"id": one.id, "shape": list(one.shape), "dtype": "float32" if one.example.is_floating_point() else "int64"}
        for one in recorder.inputs
    ]
    return {"format": FORMAT, "engine": engine, "inputs": described, "nodes": nodes, "outputs": outputs}


def _rename(document: Document, ids: Mapping[str, str]) -> Document:
    def rename(names: Sequence[str]) -> list[str]:
        return [ids.get(name, name) for name in names]

    nodes = [
        node
        | {key: ids.get(node[key], node[key]) for key in ("id", "weights") if key in node}
        | {"in": rename(node["in"])}
        for node in document["nodes"]
    ]
    return document | {"nodes": nodes, "outputs": rename(document["outputs"])}


def _name_tensors(draft: Draft, architecture: Architecture) -> Tensors:
    return {
        f"{node.id}.{name}": tensor.numpy()
        for node in architecture.nodes
        if node.owner == node.id
        for name, tensor in draft.nodes[node.id].tensors.items()
    }


def _get_node(tensor_name: str) -> str:
    return tensor_name.partition(".")[0]
