"""Encodes a traced module as an `architecture/5`, for the smallest engine that can hold it."""

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from itertools import product
from string import ascii_letters, digits
from typing import Any, Final

import numpy as np
import torch
from safetensors.torch import save
from torch import Tensor, nn

from zarathustra.converters.graph.builder import POSITION, Array
from zarathustra.converters.modules.state import read_values
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_MODEL_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import (
    ARCHITECTURE_5,
    FLOAT32,
    FLOAT32_LARGE,
    Architecture,
    parse_architecture,
)
from zarathustra.formats.base_views import VIEW_KINDS, apply_view
from zarathustra.formats.module_state import FIXED_PREFIX, StateTensor
from zarathustra.formats.ops.prices import FLOAT32_LARGE_PRICE, FLOAT32_PRICE
from zarathustra.formats.parameters import compute_max_base_bytes
from zarathustra.formats.tensor_file import add_metadata
from zarathustra.store.unixfs import compute_cid

# Enough for the largest graph. Inputs and outputs start with x and y.
SHORT_IDS: Final = [first + second for first in ascii_letters if first not in "xy" for second in digits + ascii_letters]
FEWER_BYTES: Final = (
    "Frozen 16-bit weights take half the space: load the model with dtype='float16' or call `.half()`, and train only "
    "an adapter or a few layers"
)

Document = dict[str, Any]


@dataclass(frozen=True)
class TracedModule:
    """An architecture without its format, engine and base, and the contents of that base."""

    document: Document
    tensors: Mapping[str, Array]  # of the nodes
    fixed: Mapping[StateTensor, Any]
    notes: Mapping[str, str]  # for clients; operators ignore them


def require_size(module: nn.Module) -> None:
    """Raise Invalid if a module has too many weights for any format. This neither copies nor runs it."""
    parameters = list(module.parameters())
    count, limit = sum(one.numel() for one in parameters), FLOAT32_LARGE_PRICE.max_parameters
    if count <= FLOAT32_PRICE.max_parameters:
        return
    if count > limit:
        why = f"the module has {count:,} weights, and the limit is {limit:,}"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}. Choose a smaller model, or remove some of its layers")
    trainable = sum(one.numel() for one in parameters if one.requires_grad)
    # A submission may take the size of a file, less half of the base. See `compute_parameters_limit`.
    base_limit = min(MAX_MODEL_BYTES, 4 * trainable + 8 * (count - trainable))
    if trainable > (most := (MAX_MODEL_BYTES - base_limit // 2) // 4):
        why = f"the module has {trainable:,} trainable weights, and the limit at its size is {most:,}"
        raise Invalid(Reason.OVERSIZE, f"{why}. Freeze layers with `requires_grad_(False)`, or use a peft adapter")
    frozen_bytes = sum(_narrow(one).nbytes for one in parameters if not one.requires_grad)
    _require_base_size(4 * trainable + frozen_bytes, MAX_MODEL_BYTES)


def encode_module(traced: TracedModule, reserved_ids: Collection[str] = ()) -> tuple[bytes, bytes]:
    """Return the architecture and the base. The large engine comes last, because not every network has it."""
    shortened = _shorten_ids(traced, reserved_ids)
    for engine in (FLOAT32, FLOAT32_LARGE):
        try:
            return _encode(shortened, engine)
        except Invalid as error:
            if error.reason not in (Reason.TOO_EXPENSIVE, Reason.OVERSIZE):
                raise
            reason, message, details = error.reason, error.message, error.details
    why = f"the module is too large for operators ({message}): use fewer layers or smaller inputs"
    raise Invalid(reason, why, **details)


def _encode(traced: TracedModule, engine: str) -> tuple[bytes, bytes]:
    def encode_architecture(base: bytes) -> bytes:
        document = {"format": ARCHITECTURE_5, "engine": engine, **traced.document, "base": {"cid": compute_cid(base)}}
        return json.dumps(document, separators=(",", ":")).encode()

    base = _encode_base(traced, parse_architecture(encode_architecture(b"")))
    return encode_architecture(base), base


def _shorten_ids(traced: TracedModule, reserved_ids: Collection[str]) -> TracedModule:
    """Give the inner nodes ids of two characters, so that more of them fit in the file."""
    old, outputs = traced.document["nodes"], traced.document["outputs"]
    free = [name for name in SHORT_IDS if name not in reserved_ids]
    ids = {node["id"]: free[number] for number, node in enumerate(old) if node["id"] not in outputs}
    nodes = [
        node
        | {key: ids.get(node[key], node[key]) for key in ("id", "weights") if key in node}
        | {"in": [ids.get(source, source) for source in node["in"]]}
        for node in old
    ]
    tensors = {}
    for name, tensor in traced.tensors.items():
        owner, _, key = name.partition(".")
        tensors[f"{ids[owner]}.{key}"] = tensor
    return TracedModule(traced.document | {"nodes": nodes}, tensors, traced.fixed, traced.notes)


def _encode_base(traced: TracedModule, architecture: Architecture) -> bytes:
    def to_stored(array: Array) -> Tensor:
        return _narrow(torch.from_numpy(array.copy()))

    stored = {}
    views: dict[str, str] = {}
    for one, tensor in traced.fixed.items():
        name, values = FIXED_PREFIX + one.name, _cast_fixed(read_values(tensor).reshape(one.stored_shape))
        stored[name] = to_stored(values)
        if values.dtype == np.float32:
            views |= _find_views(name, values, traced.tensors)
    for name, array in traced.tensors.items():
        if name not in views:
            stored[name] = to_stored(array.view(np.int32) if array.dtype == POSITION else array)
    base = bytes(save(stored))
    del stored
    if metadata := {**views, **traced.notes}:
        base = add_metadata(base, metadata)  # the library would write them in a random order
    _require_base_size(len(base), compute_max_base_bytes(architecture))
    return base


def _cast_fixed(values: Array) -> Array:
    dtype = {"f": np.promote_types(values.dtype, np.float32), "b": values.dtype}.get(values.dtype.kind, np.int64)
    return values.astype(dtype, copy=False)


def _find_views(source: str, values: Array, tensors: Mapping[str, Array]) -> dict[str, str]:
    """Return a view for each of the nodes' tensors that repeats a fixed tensor. All kinds keep the first element."""
    first, views = values.flat[0], {}
    similar = {name: one for name, one in tensors.items() if one.dtype == np.float32 and one.flat[0] == first}
    for (name, tensor), kind in product(similar.items(), VIEW_KINDS):
        view = None if name in views else apply_view(kind, values, tensor.shape)
        if view is not None and np.array_equal(view.view(np.uint32), tensor.view(np.uint32)):
            views[name] = f"{kind} {source}"
    return views


def _narrow(tensor: Tensor) -> Tensor:
    """Return a float32 tensor in 16 bits if that changes no value."""
    if tensor.dtype != torch.float32:
        return tensor
    halves = (tensor.to(dtype) for dtype in (torch.bfloat16, torch.float16))
    return next((half for half in halves if torch.equal(half.float(), tensor)), tensor)


def _require_base_size(size: int, limit: int) -> None:
    if size > limit:
        why = f"the module's weights need {size / 2**20:.1f} MiB, and the limit is {limit >> 20} MiB"
        raise Invalid(Reason.OVERSIZE, f"{why}. {FEWER_BYTES}")
