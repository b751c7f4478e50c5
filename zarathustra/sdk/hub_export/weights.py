"""Converts a champion to the files that its library loads, without torch or peft."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import numpy as np
from safetensors import SafetensorError
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.adapters import HUB_NAME, MODEL_NAME, require_same_settings, to_saved_name
from zarathustra.formats.metadata import ADAPTER_CONFIG, LINKED_FILES, MODEL_SOURCE
from zarathustra.formats.module_state import ATTRIBUTE, StateTensor
from zarathustra.formats.parameters import iter_fixed_state, parse_trained
from zarathustra.formats.strict_json import parse_object
from zarathustra.formats.tensor_file import read_metadata
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import ARCHITECTURE, BASE, CHAMPION, PREPROCESSING

FROZEN: Final = "frozen.safetensors"


@dataclass(frozen=True)
class ModelFiles:
    """A model's files by name, the library that loads them, and the code and the note that say how."""

    files: Mapping[str, bytes]
    library: str
    code: str
    note: str
    base_model: str = ""


def convert_champion(artefacts: Artefacts) -> ModelFiles:
    """Return a peft adapter, a state dict for the owner's class, or else the project's own model files."""
    if not artefacts.spec.has_own_module:
        return _copy_graph(artefacts)
    recorded = read_metadata(artefacts.base).get(ADAPTER_CONFIG, "") if artefacts.base else ""
    if recorded:  # the owner may have added the base model's name to the published file
        return _convert_adapter(artefacts, artefacts.attachments.get(ADAPTER_CONFIG) or recorded.encode())
    return _convert_module(artefacts)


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


def _convert_adapter(artefacts: Artefacts, config: bytes) -> ModelFiles:
    require_same_settings(config, artefacts.base)
    settings = parse_object(config, max_bytes=LINKED_FILES[ADAPTER_CONFIG]) | {"inference_mode": True}
    tensors = {to_saved_name(name): values for name, values in _read_trained(artefacts).items()}
    frozen = {}
    for tensor, values in iter_fixed_state(artefacts.spec.fixed_architecture, artefacts.base):
        if tensor.role != ATTRIBUTE:
            frozen[tensor.name] = _restore(tensor, values)
        # peft renames only an adapter's own tensors, of which some may be frozen.
        tensors |= {
            to_saved_name(name): _restore(tensor, values) for name in tensor.names if to_saved_name(name) != name
        }
    base_model = settings.get(MODEL_NAME)
    return ModelFiles(
        {
            "adapter_model.safetensors": _encode(tensors),
            FROZEN: _encode(frozen),
            ADAPTER_CONFIG: json.dumps(settings, indent=2).encode(),
        },
        library="peft",
        code="model = peft.PeftModel.from_pretrained(base_model, folder)\n"
        f'model.load_state_dict(safetensors.torch.load_file(f"{{folder}}/{FROZEN}"), strict=False)',
        note=f"The score holds for the base weights in `{FROZEN}`. They can differ from the Hub's, for example if the "
        "owner's model has a layer that the checkpoint lacks, so do not leave out the second line.",
        base_model=base_model if isinstance(base_model, str) and HUB_NAME.fullmatch(base_model) else "",
    )


def _convert_module(artefacts: Artefacts) -> ModelFiles:
    architecture, tensors = artefacts.spec.fixed_architecture, _read_trained(artefacts)
    for tensor, values in iter_fixed_state(architecture, artefacts.base):
        if tensor.role != ATTRIBUTE:
            tensors |= dict.fromkeys(tensor.names, _restore(tensor, values))
    files, note = {"model.safetensors": _encode(tensors)}, "`model` is an instance of the owner's class."
    if source := artefacts.attachments.get(MODEL_SOURCE):
        files[MODEL_SOURCE] = source
        note += f" Nobody has checked its source, `{MODEL_SOURCE}`, so read it before you import it."
    if any(tensor.role == ATTRIBUTE for tensor in architecture.fixed):
        note += (
            " The class also has tensors outside its state dict. If it creates them at random, pull the project and"
            " use `zarathustra.load_champion`, which restores them."
        )
    code = 'model.load_state_dict(safetensors.torch.load_file(f"{folder}/model.safetensors"))'
    return ModelFiles(files, library="pytorch", code=code, note=note)


def _read_trained(artefacts: Artefacts) -> dict[str, np.ndarray]:
    architecture = artefacts.spec.fixed_architecture
    stored = parse_trained(architecture, artefacts.parameters)
    return {name: _restore(tensor, stored[tensor.name]) for tensor in architecture.weights for name in tensor.names}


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
