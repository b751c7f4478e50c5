"""The layout of the folder that a model's `save_pretrained` writes: its weight files, and their names for our tensors.

Creation saves the owner's model once, and records the layout in the base. Reading a folder then needs no library.
"""

import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import to_real_array
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.metadata import ADAPTER_CONFIG
from zarathustra.formats.module_state import LAYOUT_NOTE
from zarathustra.formats.tensor_file import read_list_note
from zarathustra.telemetry.user_warnings import warn_user

ADAPTER_FILE: Final = "adapter_model.safetensors"
MODEL_CONFIG: Final = "config.json"
STAGES_FILE: Final = "modules.json"
SHORT_VALUE: Final = re.compile(r"[^/\\]{0,100}")  # neither a path nor a vocabulary
# Trainers and `save_pretrained` change these settings, and the outputs in evaluation mode do not depend on them.
HARMLESS_SETTINGS: Final = re.compile(
    r"drop|initializer|^output_|^(bos|eos)_token_id$|^(use_cache|dtype|problem_type|architectures|return_dict)$|_version$"
)
LANGUAGE_MODEL: Final = re.compile("ForCausalLM|LMHeadModel")
PRETRAINED_FILES: Final = (
    "model.safetensors",
    "model.safetensors.index.json",
    ADAPTER_FILE,
    "adapter_model.bin",
    "pytorch_model.bin",
    "pytorch_model.bin.index.json",
    "diffusion_pytorch_model.safetensors",
    "diffusion_pytorch_model.safetensors.index.json",
    "diffusion_pytorch_model.bin",
    "diffusion_pytorch_model.bin.index.json",
)
INNER_PATH: Final = re.compile(r"(\w[\w .-]*/){0,4}\w[\w.-]*")  # the owner must not lead us out of a user's folder
TRAINER_FOLDER: Final = re.compile(r"checkpoint-\d+|ref")  # a trainer's earlier steps, and TRL's reference adapter
UNUSED: Final = ""  # stands for a tensor of the module that the project's model does not read
OWNERS_SETTINGS: Final = "Operators use the owner's settings, so your score may differ from the one in torch."
SUBMIT_MODULE: Final = "Submit the module itself, or its state dict"


@dataclass(frozen=True)
class SavedFile:
    """A weights file in a saved folder. `adapter` has the settings that must lie beside it, if peft wrote it.

    `names` maps each of its tensors to the module's, or to None if the library computes it while saving.
    `settings` are those of the transformers config beside it, and of any stages of sentence-transformers.
    """

    path: str
    names: Mapping[str, str | None]
    adapter: str = ""
    settings: Mapping[str, object] = field(default_factory=dict)

    @property
    def is_state_dict(self) -> bool:
        return self.path == PRETRAINED_FILES[0] and all(saved == own for saved, own in self.names.items())


Layout = Sequence[SavedFile]


def encode_layout(layout: Layout) -> str:
    return json.dumps([asdict(file) for file in layout], separators=(",", ":"), sort_keys=True)


def read_layout(base: bytes) -> Layout | None:
    """Return a project's layout. It has none if its module cannot save itself, or it was created before 0.9.0."""
    entries = read_list_note(base, LAYOUT_NOTE)
    if entries is None:
        return None
    files = [file for entry in entries if (file := _parse_file(entry))]
    return files if len(files) == len(entries) else None


def _parse_file(entry: object) -> SavedFile | None:
    match entry:
        case {"path": str(path), "names": dict(names), "adapter": str(adapter), "settings": dict(settings)}:
            are_names = all(own is None or isinstance(own, str) for own in names.values())
            if are_names and adapter.isascii() and INNER_PATH.fullmatch(path):
                return SavedFile(path, names, adapter, settings)
    return None


def explain_unusable_folder(architecture: Architecture, base: bytes) -> str:
    """Return why a saved folder cannot be submitted to a project, or "" if nothing is known against it."""
    layout = read_layout(base)
    if layout is None:
        return ""
    if not layout:
        return "`save_pretrained` writes no readable safetensors file for this model"
    saved = {own for file in layout for own in file.names.values()}
    if missing := [weight.name for weight in architecture.weights if saved.isdisjoint(weight.names)]:
        more = f" and {len(missing) - 1} more" if missing[1:] else ""
        return f"`save_pretrained` leaves out or converts this model's weight `{missing[0]}`{more}"
    return "`save_pretrained` converts some of this model's tensors" if None in saved else ""


def find_weights_file(path: Path) -> Path:
    """Return the file with a usual name in a folder, or else the path itself."""
    return next((path / name for name in PRETRAINED_FILES if os.path.exists(path / name)), path)


def locate_files(path: Path, layout: Layout) -> list[Path]:
    """Return the path of each of a layout's files, or [] unless `path` is such a folder or its only weights file."""
    if len(layout) == 1 and os.path.isfile(path):
        config = path.with_name(ADAPTER_CONFIG if layout[0].adapter else MODEL_CONFIG)
        return [path] if path in _list_variants(path.parent / Path(layout[0].path).name) and config.exists() else []
    located = []
    for file in layout:
        candidates = _list_variants(path / file.path)
        if len(layout) == 1:  # only an adapter that is not named "default" gets a subfolder
            candidates += _list_variants(path / Path(file.path).name)
        located += [candidate for candidate in candidates if os.path.isfile(candidate)][:1]
    # A state dict comes before an adapter in the same folder, as in a project without a layout.
    state_dict = path / PRETRAINED_FILES[0]
    has_other_model = os.path.isfile(state_dict) and state_dict not in located
    return located if len(located) == len(layout) and not has_other_model else []


def _list_variants(file: Path) -> list[Path]:
    """Return the names that a safetensors file has by default and in torch's format, whole or sharded."""
    pickled = "pytorch_model.bin" if file.stem == "model" else f"{file.stem}.bin"
    return [file.with_name(name + suffix) for name in (file.name, pickled) for suffix in ("", ".index.json")]


def report_other_adapters(folder: Path, taken: Sequence[Path]) -> None:
    """Say which weights are taken from a folder that has further adapters. Raises Invalid if it has no default."""
    if not os.path.isdir(folder):
        return
    adapters = [*folder.glob("adapter_model.*"), *sorted(folder.glob("*/adapter_model.*"))]
    if adapters and folder in taken:
        choices = ", ".join(map(str, adapters))
        raise Invalid(Reason.BAD_SHAPE, f"{folder} has adapters only in subfolders: pass one of {choices}")
    untaken = [file for file in adapters if file not in taken]
    if not (others := [str(file) for file in untaken if not TRAINER_FOLDER.fullmatch(file.parent.name)]):
        return
    names = ['the adapter "default"' if file == folder / ADAPTER_FILE else str(file) for file in taken]
    warn_user(f"Taking {' and '.join(names)} from {folder}. To take another one, pass its path: {', '.join(others)}")


def list_changed_settings(found: object, owners: object, *, generates_text: bool = False) -> list[str]:
    """Describe the settings that differ between two configs. Library versions differ in which ones they have."""
    if not (isinstance(found, dict) and isinstance(owners, dict)):
        return []
    changes = []
    # Trainers set the padding token. A classifier finds the end of a text by it, but a language model ignores it.
    ignored = {"pad_token_id"} if generates_text or LANGUAGE_MODEL.search(str(found.get("architectures"))) else set()
    for name in sorted((found.keys() & owners.keys()) - ignored):
        if isinstance(found[name], dict) and isinstance(owners[name], dict):
            changes += list_changed_settings(found[name], owners[name])
        elif found[name] != owners[name] and not HARMLESS_SETTINGS.search(name):
            changes.append(f"{name}={found[name]!a:.60} instead of {owners[name]!a:.60}")
    return changes


def report_changed_settings(paths: Sequence[Path], layout: Layout) -> None:
    """Warn if a saved model was built with other settings than the owner's, such as another activation."""
    for path, file in zip(paths, layout, strict=False):  # there are no paths for a file that is not in the layout
        config = path.with_name(MODEL_CONFIG)
        for source, found in ((config, _read_json(config)), (path.parent, read_stage_settings(path.parent))):
            if changes := list_changed_settings(found, file.settings):
                warn_user(f"{source} has {', '.join(changes)}. {OWNERS_SETTINGS}")


def read_stage_settings(folder: Path) -> dict[str, object]:
    """Return the stages of a sentence-transformers folder, such as its pooling, and their settings without paths."""
    if not isinstance(stages := _read_json(folder / STAGES_FILE), list):
        return {}
    kinds = [str(stage.get("type")).rpartition(".")[2] for stage in stages if isinstance(stage, dict)]
    settings: dict[str, object] = {"stages": kinds}
    for path in folder.glob(f"[0-9]*_*/{MODEL_CONFIG}"):
        if isinstance(config := _read_json(path), dict):
            settings[path.parent.name] = {
                name: value for name, value in config.items() if SHORT_VALUE.fullmatch(str(value))
            }
    return settings


def _read_json(path: Path) -> object:
    """Return a file's content, or None if it is missing or malformed. The weights need no settings."""
    with suppress(OSError, ValueError):
        return json.loads(path.read_bytes())
    return None


def restore_names(files: Sequence[Mapping[str, Any]], layout: Layout) -> dict[str, Any]:
    """Return the tensors of a layout's files by the module's names. Unknown names stay as they are."""
    restored: dict[str, Any] = {}
    for tensors, file in zip(files, layout, strict=True):
        for saved, tensor in tensors.items():
            own = file.names.get(saved, saved)
            if own is None:
                raise Invalid(Reason.BAD_SHAPE, f"`{saved}` is computed by `save_pretrained`, and cannot be loaded")
            if own in restored and not np.array_equal(to_real_array(restored[own]), to_real_array(tensor)):
                raise Invalid(Reason.BAD_SHAPE, f"`{saved}` must equal {own!a:.200}, as it does in the project's model")
            if own != UNUSED:
                restored[own] = tensor
    return restored
