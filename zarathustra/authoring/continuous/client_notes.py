"""Records in a module's base what clients need to know about the owner's class. Operators ignore these notes."""

import inspect
import json
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from typing import Any

import torch
from torch import nn

from zarathustra.authoring.continuous.torch_model import replace_forward
from zarathustra.converters.modules import ConvertedModule, convert_module
from zarathustra.converters.modules.configs import record_configs
from zarathustra.converters.modules.probes import describe_call, observe_calls, record_probes
from zarathustra.converters.modules.saving import record_layout
from zarathustra.converters.patched_methods import view_as
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.files.adapters import MODEL_NAME, describe_adapter, describe_first_adapter, has_experts, list_adapters
from zarathustra.files.saved_folders import encode_layout, explain_unusable_folder
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.metadata import ADAPTER_CONFIG
from zarathustra.formats.module_state import ADAPTERS_NOTE, CALL_NOTE, CONFIGS_NOTE, LAYOUT_NOTE, PROBES_NOTE
from zarathustra.formats.parameters import compute_max_base_bytes
from zarathustra.formats.tensor_file import add_metadata, read_metadata
from zarathustra.store.unixfs import compute_cid


def convert_with_notes(
    view: nn.Module, example: Sequence[Any], *, method: str, inputs: int, reserved_ids: Collection[str] = ()
) -> ConvertedModule:
    """Convert a module, or a view of it from `replace_forward`, which may pass its first `inputs` to a `method`."""
    module, notes = _get_original_module(view), {}
    if type(module) is not type(view):
        notes[CALL_NOTE] = "custom"
    if adapter := describe_adapter(module):
        notes[ADAPTER_CONFIG] = adapter.decode()
    if adapters := list_adapters(module):
        notes[ADAPTERS_NOTE] = json.dumps([config.decode() for config in adapters])
    converted = convert_module(view, tuple(example), notes, reserved_ids=reserved_ids)

    architecture, observed = parse_architecture(converted.architecture), {}
    # Clients can do without each of these notes, and the owner's code may raise anything.
    with torch.random.fork_rng(devices=[]), torch.inference_mode(False):
        with suppress(Exception):
            observed[CONFIGS_NOTE] = record_configs(module)
        with suppress(Exception):
            if (layout := record_layout(module, architecture.weights, architecture.fixed)) is not None:
                observed[LAYOUT_NOTE] = encode_layout(layout)
        with suppress(Exception):
            batch = [torch.as_tensor(rows[[0, -1]]) for rows in example]
            calls = [describe_call("", method, batch[:inputs], {})] if method else []
            observed[PROBES_NOTE] = record_probes(module, architecture.weights, calls + observe_calls(view, batch))
    return _add_notes(converted, observed)


def get_method_name(call: object) -> str:
    """Return the name of the method that the option `call` stands for, or "" if it is a function or None."""
    if inspect.ismethod(call):
        return call.__name__
    return call if isinstance(call, str) else ""


def _get_original_module(view: nn.Module) -> nn.Module:
    """Return the module with the owner's own class and `forward`, sharing the view's weights.

    Each use of `replace_forward` derives a subclass whose `__call__` is defined in that function's file. The first
    base class with another `__call__` is therefore the owner's.
    """
    own_class = type(view)
    while own_class.__call__.__module__ == replace_forward.__module__:
        own_class = own_class.__bases__[0]
    return view if own_class is type(view) else view_as(view, own_class)


def _add_notes(converted: ConvertedModule, notes: dict[str, str]) -> ConvertedModule:
    """Add notes to the base, unless the file or its header would exceed its limit. Clients can do without them."""
    base = add_metadata(converted.base, notes)
    with suppress(Invalid):
        read_metadata(base)
        if len(base) <= compute_max_base_bytes(parse_architecture(converted.architecture)):
            document = json.loads(converted.architecture) | {"base": {"cid": compute_cid(base)}}
            return ConvertedModule(json.dumps(document, separators=(",", ":")).encode(), converted.weights, base)
    return converted


def check_saving(module: nn.Module, converted: ConvertedModule) -> Iterator[Finding]:
    """Warn if contributors could not submit a saved folder, or could not find an adapter's base model."""
    if problem := explain_unusable_folder(parse_architecture(converted.architecture), converted.base):
        why = f"{problem}, so contributors must submit the module itself, or its state dict."
        yield Finding(Rule.INCOMPLETE_KIT, why)
    if (adapter := describe_first_adapter(module)) and not json.loads(adapter).get(MODEL_NAME):
        remedy = f"Set {MODEL_NAME} in {ADAPTER_CONFIG}, so that contributors find it."
        yield Finding(Rule.INCOMPLETE_KIT, "Your base model has no public name.", remedy)
    if adapter and has_experts(adapter):
        why = "peft needs your experts' folders. Contributors who lack them must train with `load_module`."
        yield Finding(Rule.INCOMPLETE_KIT, why)
