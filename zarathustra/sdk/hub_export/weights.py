"""Converts a champion to the files that its library loads, without torch or peft."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from importlib.resources import files as package_files
from importlib.util import find_spec
from typing import Final

import numpy as np
from safetensors import SafetensorError
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.adapters import (
    HUB_NAME,
    MODEL_NAME,
    has_experts,
    read_settings,
    require_same_settings,
    to_saved_name,
)
from zarathustra.files.saved_folders import ADAPTER_FILE, explain_unusable_folder, read_layout
from zarathustra.files.sb3 import NORMALIZER, SOURCE_HEADER
from zarathustra.formats.decoder.adapter import unpack_adapter
from zarathustra.formats.language_model import PinnedModel
from zarathustra.formats.metadata import ADAPTER_CONFIG, LINKED_FILES, MODEL_SOURCE
from zarathustra.formats.module_state import ATTRIBUTE, CALL_NOTE, BatchType, StateTensor
from zarathustra.formats.parameters import get_adapter_rules, iter_fixed_state, parse_model, parse_trained
from zarathustra.formats.strict_json import parse_object
from zarathustra.formats.tensor_file import read_metadata
from zarathustra.formats.text_tasks import find_max_new_tokens, has_text_tasks
from zarathustra.sdk.hub_export import usage
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import ARCHITECTURE, BASE, CHAMPION, PREPROCESSING, PYTHON_EVALUATOR
from zarathustra.sdk.projects.tokenizer_files import build_tokenizer_files
from zarathustra.starter_kit.install_source import build_install_hint
from zarathustra.telemetry.user_warnings import warn_user

PROMPT_ENCODER: Final = "prompt_encoder."
PEFT_PREFIX: Final = "base_model.model."
SB3_LIBRARY: Final = "stable-baselines3"

State = Mapping[StateTensor, np.ndarray]


@dataclass(frozen=True)
class ModelFiles:
    """A model's files by name, the library that loads them, and the code and the note that say how."""

    files: Mapping[str, bytes]
    library: str
    code: str
    note: str
    base_model: str = ""
    onnx_code: str = ""
    onnx_note: str = ""


def convert_champion(artefacts: Artefacts) -> ModelFiles:
    """Return a peft adapter, a state dict for the owner's class, or else the project's own model files."""
    if pinned := artefacts.spec.pinned_model:
        return _add_text_files(_unpack_lora(pinned, artefacts), artefacts)
    if not artefacts.spec.has_own_module:
        return _copy_graph(artefacts)
    state, recorded = _read_state(artefacts), read_settings(artefacts.base)
    saved = {tensor: values for tensor, values in state.items() if tensor.role != ATTRIBUTE}
    if recorded and not has_experts(recorded) and not _has_second_adapter(list(_by_name(saved))):
        # The owner may have added the base model's name to the published file.
        model = _convert_adapter(artefacts, saved, artefacts.attachments.get(ADAPTER_CONFIG) or recorded)
    else:
        model = _convert_module(artefacts, saved)
    if source := artefacts.attachments.get(MODEL_SOURCE):
        model = replace(model, files={**model.files, MODEL_SOURCE: source}, note=model.note + usage.SOURCE_NOTE)
    if has_text_tasks(artefacts.evaluator):
        model = _add_text_files(model, artefacts)
    elif artefacts.base and CALL_NOTE in read_metadata(artefacts.base):
        model = replace(model, note=model.note + usage.CALL_WARNING)
    if attributes := {tensor: values for tensor, values in state.items() if tensor not in saved}:
        model = _add_attributes(model, attributes)
    if model.library != SB3_LIBRARY:  # whose `predict` does this itself
        model = replace(model, code=f"{model.code}\nmodel.eval()")
    # Anybody can rebuild a model of the Hub, and a graph that ends in the owner's loss cannot predict.
    ends_in_loss = artefacts.spec.is_competition and artefacts.spec.measure.is_own_loss
    return model if model.base_model or ends_in_loss else _add_onnx(model, artefacts)


def _unpack_lora(model: PinnedModel, artefacts: Artefacts) -> ModelFiles:
    """Return a peft folder. A pinned base's name has only letters, digits and `._-/@`, so it is safe in a card."""
    base, rules = model.base, get_adapter_rules(model)
    source = f'"{base.repository}", revision="{base.commit}"' if base.commit else "base_folder"
    tokenizer_source = source if artefacts.spec.is_competition else "folder"  # chats use the base's own tokenizer
    local_note = "" if base.commit else usage.LOCAL_BASE_NOTE.format(path=rules.repository)
    return ModelFiles(
        unpack_adapter(artefacts.parameters, rules),
        library="peft",
        code=usage.PINNED_CODE.format(source=source, tokenizer_source=tokenizer_source),
        note=usage.PINNED_NOTE.format(base=base.name) + local_note,
        base_model=base.repository if base.commit else "",
    )


def _add_text_files(model: ModelFiles, artefacts: Artefacts) -> ModelFiles:
    """Add the evaluator and the tokenizer of a test on text, and say how to generate as operators do."""
    if not (max_new_tokens := find_max_new_tokens(artefacts.evaluator)):
        return model
    note = model.note + usage.TEXT_NOTE.format(max_new_tokens=max_new_tokens)
    files = {PYTHON_EVALUATOR: artefacts.evaluator, **build_tokenizer_files(artefacts.evaluator, artefacts.data)}
    return replace(model, files={**model.files, **files}, note=note)


def _copy_graph(artefacts: Artefacts) -> ModelFiles:
    files = {
        ARCHITECTURE: artefacts.architecture,
        CHAMPION: artefacts.parameters,
        BASE: artefacts.base,
        PREPROCESSING: artefacts.preprocessing,
    }
    return ModelFiles(
        {name: content for name, content in files.items() if content},
        library="zarathustra",
        code="model = zarathustra.load_predictor(folder)",
        note="`zarathustra project export FOLDER model.onnx` converts the model to ONNX.",
    )


def _has_second_adapter(names: list[str]) -> bool:
    """Return whether a table of adapters has more than "default". A config does not say which of them are active."""
    tables = tuple({f"{name.partition('.default')[0]}." for name in names if ".default." in f"{name}."})
    return any(name.startswith(tables) and ".default" not in name for name in names)


def _convert_adapter(artefacts: Artefacts, state: State, config: bytes) -> ModelFiles:
    require_same_settings(config, artefacts.base)
    settings = parse_object(config, max_bytes=LINKED_FILES[ADAPTER_CONFIG]) | {"inference_mode": True}
    trained = {tensor: state[tensor] for tensor in artefacts.spec.fixed_architecture.weights}
    frozen = {tensor.name: values for tensor, values in state.items() if tensor not in trained}
    files = {
        "trained.safetensors": _encode(_by_name(trained)),
        "frozen.safetensors": _encode(frozen),
        ADAPTER_CONFIG: json.dumps(settings, indent=2).encode(),
    }
    build = _choose_constructor(state)
    if adapter := _name_as_recorded(artefacts) or _name_by_convention(state, trained, build):
        files[ADAPTER_FILE] = _encode(adapter)
    base_model = settings.get(MODEL_NAME)
    return ModelFiles(
        files,
        library="peft" if adapter else "pytorch",
        code=usage.ADAPTER_CODE.format(build=build),
        note=usage.ADAPTER_NOTE,
        base_model=base_model if isinstance(base_model, str) and HUB_NAME.fullmatch(base_model) else "",
    )


def _choose_constructor(state: State) -> str:
    """Return the code that gives a base model an adapter with these tensors."""
    if sum(tensor.name.startswith(PROMPT_ENCODER) for tensor in state) > 1:
        return usage.WRAP_WITH_ENCODER
    is_wrapped = any(tensor.name.startswith("base_model.") for tensor in state)
    return usage.WRAP if is_wrapped else usage.INJECT


def _name_as_recorded(artefacts: Artefacts) -> dict[str, np.ndarray]:
    """Return the tensors that peft saved at creation, or {} unless those are the whole adapter."""
    layout = read_layout(artefacts.base)
    if not layout or layout[0].path != ADAPTER_FILE:
        return {}
    if explain_unusable_folder(artefacts.spec.fixed_architecture, artefacts.base):
        return {}
    tensors = _by_name(_read_state(artefacts))
    return {saved: tensors[own] for saved, own in layout[0].names.items() if own in tensors}


def _name_by_convention(state: State, trained: State, constructor: str) -> dict[str, np.ndarray]:
    """Return the tensors of peft's file for a project without a usable layout."""
    if constructor == usage.WRAP_WITH_ENCODER:  # that file has the encoder's output, which only peft can compute
        return {}
    prefix = PEFT_PREFIX if constructor == usage.INJECT else ""
    # peft renames only an adapter's own tensors, of which some may be frozen.
    own = {name: values for name, values in _by_name(state).items() if to_saved_name(name) != name}
    return {prefix + to_saved_name(name): values for name, values in (_by_name(trained) | own).items()}


def _convert_module(artefacts: Artefacts, state: State) -> ModelFiles:
    files = {"model.safetensors": _encode(_by_name(state))}
    if config := artefacts.attachments.get(ADAPTER_CONFIG):
        files[ADAPTER_CONFIG] = config
    if artefacts.attachments.get(MODEL_SOURCE, b"").startswith(SOURCE_HEADER.encode()):
        is_normalized = any(tensor.name.startswith(f"{NORMALIZER}.") for tensor in state)
        code = usage.SB3_NORMALIZED_CODE if is_normalized else usage.SB3_CODE
        return ModelFiles(files, library=SB3_LIBRARY, code=code, note=usage.SB3_NOTE)
    return ModelFiles(files, library="pytorch", code=usage.STATE_DICT_CODE, note=usage.STATE_DICT_NOTE)


def _add_attributes(model: ModelFiles, attributes: State) -> ModelFiles:
    files = {
        "attributes.safetensors": _encode(_by_name(attributes)),
        "attributes.py": package_files(__package__).joinpath("attributes.py").read_bytes(),
    }
    setup, _, load = model.code.rpartition("\n")
    return replace(model, files={**model.files, **files}, code=usage.ATTRIBUTES_CODE.format(setup=setup, load=load))


def _add_onnx(model: ModelFiles, artefacts: Artefacts) -> ModelFiles:
    """Add the scored graph for those who lack the owner's class. If that fails, the weights are still exported."""
    consequence = "The folder gets no model.onnx, so its users need the owner's class"
    if find_spec("onnx") is None:
        warn_user(f"{consequence}. To add it: {build_install_hint('data')}")
        return model
    from zarathustra.kinds.export import export_network

    architecture = artefacts.spec.fixed_architecture
    try:
        graph = export_network(architecture, parse_model(architecture, artefacts.base, artefacts.parameters))
    except Invalid as error:
        warn_user(f"{consequence}: {error.message}")
        return model
    takes, returns = architecture.takes, architecture.returns
    dtypes = json.dumps([batch.dtype for batch in takes])
    return replace(
        model,
        files={**model.files, "model.onnx": graph},
        onnx_code=usage.ONNX_CODE.format(dtypes=dtypes, selection="[0]" if len(returns) == 1 else ""),
        onnx_note=usage.ONNX_NOTE.format(takes=_describe_batches(takes), returns=_describe_batches(returns)),
    )


def _describe_batches(batches: Iterable[BatchType]) -> str:
    return " and ".join(f"`{batch.dtype}[{', '.join(['rows', *map(str, batch.shape)])}]`" for batch in batches)


def _read_state(artefacts: Artefacts) -> State:
    architecture = artefacts.spec.fixed_architecture
    trained = parse_trained(architecture, artefacts.parameters)
    stored = {tensor: trained[tensor.name] for tensor in architecture.weights}
    stored |= dict(iter_fixed_state(architecture, artefacts.base))
    return {tensor: _restore(tensor, values) for tensor, values in stored.items()}


def _by_name(state: State) -> dict[str, np.ndarray]:
    return {name: values for tensor, values in state.items() for name in tensor.names}


def _restore(tensor: StateTensor, values: np.ndarray) -> np.ndarray:
    """Return a stored tensor as the owner's module has it, which may be complex or a scalar."""
    if tensor.is_complex:
        return np.ascontiguousarray(values, np.float32).view(np.complex64).reshape(tensor.shape)
    return np.ascontiguousarray(values).reshape(tensor.shape)


def _encode(tensors: dict[str, np.ndarray]) -> bytes:
    try:
        return save(tensors, metadata={"format": "pt"})
    except SafetensorError as error:  # older versions have no complex numbers
        raise Invalid(Reason.BAD_FORMAT, f"upgrade the package safetensors to write these weights: {error}") from error
