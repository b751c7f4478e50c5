"""Strict reader for model weights: a safetensors file with an architecture's tensors, named `<node>.<tensor>`.

Tensors may be F32, F16 or BF16, and are converted losslessly to float32. All values must be finite and within ±1000. A
base model uses the same format for its frozen tensors.

In `architecture/4`, weights have the names of the owner's module and may have any finite value. The base has every
node's tensors, each as constants or as I32 positions in the concatenated weights, and the module's fixed state. In
`architecture/5`, the base's floats may have 16 bits, and a node's constants may be a view of the fixed state.
"""

from collections.abc import Iterator, Mapping
from math import prod
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TASK_BYTES, MAX_TEST_SET_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.base_views import resolve_view
from zarathustra.formats.chat_rows import ADAPTER
from zarathustra.formats.decoder.adapter import AdapterRules, compute_max_adapter_bytes, parse_adapter
from zarathustra.formats.float_types import DTYPES, upcast_to_float32
from zarathustra.formats.language_model import PinnedModel
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES, STANDARD_MODEL_BYTES
from zarathustra.formats.module_state import FIXED_PREFIX, StateTensor
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture
from zarathustra.formats.ops.contents import validate_tensors
from zarathustra.formats.ops.costs import TensorSpec
from zarathustra.formats.tensor_file import LENGTH_BYTES, MAX_HEADER_BYTES, Dtypes, read_metadata, read_tensors

MAX_MAGNITUDE = 1e3  # larger weights are only useful if they cancel, which loses precision
MAX_ELEMENTS_BESIDE_LARGE_TEST_SET = 2**26  # of the weights and the base: 256 MiB as float32
POSITIONS: Dtypes = {"I32": np.dtype("<i4")}  # they count from 1, and 0 stands for the number 0
FIXED_DTYPES: Dtypes = {"F32": DTYPES["F32"], "F64": np.dtype("<f8"), "I64": np.dtype("<i8"), "BOOL": np.dtype(bool)}

Tensors = dict[str, NDArray[Any]]  # float32, except for the integer tensors of a model file


def compute_max_bytes(expected: Mapping[str, TensorSpec], *, limit: int = STANDARD_MODEL_BYTES) -> int:
    """Return the largest size, at most `limit`, that a valid file with exactly these tensors can have."""
    elements = sum(prod(spec.shape) for spec in expected.values())
    item_bytes = max(dtype.itemsize for dtype in DTYPES.values())
    return min(limit, LENGTH_BYTES + MAX_HEADER_BYTES + item_bytes * elements)


def compute_max_parameters_bytes(architecture: AnyArchitecture) -> int:
    """Return the largest size that a valid submission to this architecture can have."""
    if isinstance(architecture, OpenArchitecture):
        return architecture.max_bytes
    if model := architecture.language:
        return min(STANDARD_MODEL_BYTES, compute_max_adapter_bytes(model.config, model.rank))
    return compute_max_bytes(architecture.tensors, limit=compute_parameters_limit(architecture))


def get_adapter_rules(model: PinnedModel) -> AdapterRules:
    """Return what a project accepts."""
    base = model.base
    # Given a folder's bare name, peft would download whichever model has that name on the Hub.
    source = base.repository if base.commit else f"./{base.repository}"
    return AdapterRules(model.config, source, base.commit, model.rank)


def compute_parameters_limit(architecture: AnyArchitecture) -> int:
    """Return the maximum file size of a submitted model, in bytes, as set by the project or its inference engine.

    An operator must hold two such models in memory (champion and challenger), plus any frozen base model.
    """
    if isinstance(architecture, OpenArchitecture):
        return architecture.max_bytes
    if architecture.engine_spec.is_legacy or not architecture.engine_spec.is_large:
        return STANDARD_MODEL_BYTES
    base = _measure_base(architecture, MAX_PARAMETERS_BYTES) if architecture.frozen else 0
    return MAX_PARAMETERS_BYTES - base // 2


def compute_max_base_bytes(architecture: AnyArchitecture) -> int:
    """Return the maximum file size, in bytes, of a project's frozen base model.

    The limit is MAX_DATA_BYTES, or higher if the base model's tensors need more and the inference engine allows that.
    """
    if isinstance(architecture, OpenArchitecture):
        return MAX_DATA_BYTES
    return max(MAX_DATA_BYTES, _measure_base(architecture, architecture.price.max_base_bytes))


def compute_max_test_set_bytes(architecture: AnyArchitecture) -> int:
    """Return the largest hidden test set, in bytes, that may be combined with this architecture.

    The largest models need nearly all of a worker's memory and of a request to the evaluator service, so only smaller
    ones leave room for more than MAX_DATA_BYTES.
    """
    if isinstance(architecture, OpenArchitecture):
        return MAX_DATA_BYTES
    specs = (*architecture.tensors.values(), *architecture.base_tensors.values())
    fits_worker = sum(prod(spec.shape) for spec in specs) <= MAX_ELEMENTS_BESIDE_LARGE_TEST_SET
    model_files = 2 * compute_max_parameters_bytes(architecture) + compute_max_base_bytes(architecture)
    fits_request = model_files + MAX_TEST_SET_BYTES <= MAX_TASK_BYTES
    return MAX_TEST_SET_BYTES if fits_worker and fits_request else MAX_DATA_BYTES


def _measure_base(architecture: Architecture, limit: int) -> int:
    fixed_bytes = FIXED_DTYPES["F64"].itemsize * sum(one.size for one in architecture.fixed)
    return min(limit, compute_max_bytes(architecture.base_tensors, limit=limit) + fixed_bytes)


def parse_model(architecture: Architecture, base: bytes, parameters: bytes) -> Tensors:
    """Return all of a model's tensors: the submitted weights plus those of the base model, if there is one.

    Raises Invalid if a file is too large or does not match the architecture. The base model is checked first.
    """
    frozen, trained = parse_base(architecture, base), parse_trained(architecture, parameters)
    if not architecture.weights:
        return frozen | trained
    flat = np.concatenate([np.zeros(1, np.float32), *(trained[one.name].ravel() for one in architecture.weights)])
    return {
        name: flat[frozen[name]] if holds_positions(frozen[name], spec) else frozen[name]
        for name, spec in architecture.base_tensors.items()
    }


def holds_positions(stored: NDArray[Any], spec: TensorSpec) -> bool:
    """Return whether a tensor in the base of an `architecture/4` refers to weights, instead of holding constants."""
    return spec.dtype == "F32" and stored.dtype.kind == "i"


def parse_trained(architecture: Architecture, raw: bytes) -> Tensors:
    """Parse a submission's trainable weights into float32 tensors.

    Raises Invalid if the file exceeds the engine's size limit, does not match the architecture, or has values that are
    not finite or out of range.
    """
    if architecture.language:  # `open_decoder` reads an adapter's tensors
        parse_adapter(raw, get_adapter_rules(architecture.language))
        return {ADAPTER: np.frombuffer(raw, np.uint8)}
    limit, max_magnitude = compute_parameters_limit(architecture), np.inf if architecture.weights else MAX_MAGNITUDE
    return parse_parameters(raw, architecture.tensors, limit=limit, max_magnitude=max_magnitude)


def parse_base(architecture: Architecture, raw: bytes) -> Tensors:
    """Parse the base model's frozen tensors. Returns an empty dict if the architecture has no base.

    Raises Invalid(OVERSIZE), or Invalid(BAD_DATA) if the file does not match the architecture.
    """
    if not architecture.frozen:
        return {}
    limit = compute_max_base_bytes(architecture)
    if len(raw) > limit:
        raise Invalid(Reason.OVERSIZE, "base is too large", length=len(raw), limit=limit)
    try:
        if architecture.weights:
            return _parse_module_base(architecture, raw)
        return parse_parameters(raw, architecture.base_tensors, limit=limit)
    except Invalid as error:
        raise Invalid(Reason.BAD_DATA, f"base: {error.message}", **error.details) from error


def iter_fixed_state(architecture: Architecture, raw: bytes) -> Iterator[tuple[StateTensor, NDArray[Any]]]:
    """Yield a module's fixed tensors from its base, with 16-bit floats as float32. Raises Invalid(BAD_DATA)."""
    try:
        tensors = _read_module_base(architecture, raw, _read_views(architecture, raw))
    except Invalid as error:
        raise Invalid(Reason.BAD_DATA, f"base: {error.message}", **error.details) from error
    for one in architecture.fixed:
        stored = tensors[FIXED_PREFIX + one.name]
        yield one, upcast_to_float32(stored) if stored.dtype in DTYPES.values() else stored


def read_positions(architecture: Architecture, raw: bytes) -> Tensors:
    """Return those of the nodes' tensors in a valid base that refer to weights."""
    specs, tensors = architecture.base_tensors, _read_module_base(architecture, raw, _read_views(architecture, raw))
    return {name: one for name, one in tensors.items() if name in specs and holds_positions(one, specs[name])}


def _parse_module_base(architecture: Architecture, raw: bytes) -> Tensors:
    """Parse the base of a converted module. With a valid base, all valid weights make a valid model.

    The fixed state stays as it is stored, because the memory limits count only the nodes' tensors.
    """
    specs, views = architecture.base_tensors, _read_views(architecture, raw)
    tensors = _read_module_base(architecture, raw, views)
    floats = {name: one for name, one in tensors.items() if one.dtype in DTYPES.values()}
    ends = np.cumsum([0, *(one.size for one in architecture.weights)])
    is_variance = np.array([True, *(spec.name == "running_var" for spec in architecture.tensors.values())])
    for name, spec in specs.items():
        stored = resolve_view(views[name], floats, spec.shape) if name in views else tensors[name]
        if spec.name != "weight":  # products pack a transposed view directly, but other ops would make a third copy
            stored = np.ascontiguousarray(stored)
        if stored.dtype in DTYPES.values():
            tensors[name] = convert_floats(name, stored, spec, max_magnitude=np.inf)
        elif holds_positions(stored, spec) and not 0 <= stored.min() <= stored.max() <= ends[-1]:
            raise Invalid(Reason.OUT_OF_RANGE, "a position is outside of the weights", name=name)
        elif spec.name == "running_var" and not is_variance[ends.searchsorted(stored)].all():
            raise Invalid(Reason.OUT_OF_RANGE, "a variance refers to a weight that may be negative", name=name)
    validate_structure(architecture, tensors)
    return tensors


def _read_views(architecture: Architecture, raw: bytes) -> dict[str, str]:
    """Return the metadata entries that replace a node's tensor. The other entries are notes for clients."""
    if not architecture.has_compact_base:
        return {}
    specs = architecture.base_tensors
    views = {name: view for name, view in read_metadata(raw).items() if name in specs}
    if any(specs[name].dtype != "F32" for name in views):
        raise Invalid(Reason.BAD_HEADER, "a view cannot replace indices")
    return views


def _read_module_base(architecture: Architecture, raw: bytes, views: Mapping[str, str]) -> Tensors:
    specs = architecture.base_tensors
    shapes = {name: spec.shape for name, spec in specs.items() if name not in views}
    shapes |= {FIXED_PREFIX + one.name: one.stored_shape for one in architecture.fixed}
    constants = DTYPES if architecture.has_compact_base else {"F32": DTYPES["F32"]}
    return read_tensors(raw, shapes, lambda name: _get_base_dtypes(specs.get(name), constants))


def _get_base_dtypes(spec: TensorSpec | None, constants: Dtypes) -> Dtypes:
    if spec is None:
        return {**FIXED_DTYPES, **constants}
    if spec.dtype in POSITIONS:
        return POSITIONS
    return constants if spec.name == "key" else {**constants, **POSITIONS}  # a Lookup's keys must stay sorted


def validate_structure(graph: Architecture, tensors: Tensors) -> None:
    """Raise Invalid(BAD_GRAPH) if the trees, indices or keys of a node are malformed."""
    shapes = {item.id: item.shape for item in graph.inputs} | {node.id: node.cost.shape for node in graph.nodes}
    for node in graph.nodes:
        own = {spec.name: tensors[f"{node.owner}.{spec.name}"] for spec in node.cost.tensors}
        validate_tensors(node.op, node.arguments, [shapes[source] for source in node.sources], own)


def parse_parameters(
    raw: bytes,
    expected: Mapping[str, TensorSpec],
    *,
    limit: int = STANDARD_MODEL_BYTES,
    max_magnitude: float = MAX_MAGNITUDE,
) -> Tensors:
    """Parse a weights file into float32 tensors. Those stored as float32 are read-only views of `raw`.

    Raises Invalid unless the names and shapes match `expected` exactly and all values are finite and in range.
    """
    if len(raw) > limit:
        raise Invalid(Reason.OVERSIZE, "parameters are too large", length=len(raw), limit=limit)
    stored = read_tensors(raw, {name: spec.shape for name, spec in expected.items()}, DTYPES)
    return {
        name: convert_floats(name, values, expected[name], max_magnitude=max_magnitude)
        for name, values in stored.items()
    }


def convert_floats(
    name: str, stored: NDArray[Any], spec: TensorSpec, *, max_magnitude: float = MAX_MAGNITUDE
) -> NDArray[np.float32]:
    """Return a stored tensor as float32. Raises Invalid unless all its values are finite and in range."""
    values = upcast_to_float32(stored)
    low, high = values.min(), values.max()  # no temporary arrays; both are NaN if any value is
    if not (np.isfinite(low) and np.isfinite(high)):
        raise Invalid(Reason.NOT_FINITE, "tensor holds NaN or infinity", name=name)
    if max(-low, high) > max_magnitude:
        raise Invalid(Reason.OUT_OF_RANGE, f"tensor holds a value beyond ±{max_magnitude:g}", name=name)
    if spec.name == "running_var" and low < 0:
        raise Invalid(Reason.OUT_OF_RANGE, "variance is negative", name=name)
    return values
