"""Finds out how a module's library saves it, by calling `save_pretrained` and recognizing the tensors by value."""

import inspect
import json
import warnings
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import redirect_stderr, suppress
from hashlib import sha256
from io import StringIO
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from torch import nn

from zarathustra.converters.modules.configs import is_config, select_settings
from zarathustra.converters.modules.seeding import copy_with_seeded_weights
from zarathustra.converters.modules.state import list_tensors, read_values
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.adapters import compare_settings, list_adapters
from zarathustra.files.arrays import decode_arrays
from zarathustra.files.saved_folders import (
    MODEL_CONFIG,
    UNUSED,
    Layout,
    SavedFile,
    list_changed_settings,
    read_stage_settings,
)
from zarathustra.formats.metadata import ADAPTER_CONFIG
from zarathustra.formats.module_state import COUNTER, StateTensor


def record_layout(module: nn.Module, weights: Sequence[StateTensor], fixed: Sequence[StateTensor]) -> Layout | None:
    """Return the layout of a module's saved folder. It is empty if saving fails, and None without `save_pretrained`."""
    if len(_find_saveable_parts(module)) != 1:
        return None
    known = {name for tensor in (*weights, *fixed) for name in tensor.names}
    with suppress(Exception), TemporaryDirectory() as folder:  # a library may raise anything
        copy = copy_with_seeded_weights(module, weights)
        _save_quietly(_find_saveable_parts(copy)[0], folder)
        layout = []
        for path in sorted(Path(folder).rglob("*.safetensors")):
            names = _match_tensors(decode_arrays(path.read_bytes()), list_tensors(copy), known)
            adapter = _find_adapter(path, module)
            settings = _find_settings(path, module) | read_stage_settings(path.parent)
            layout.append(SavedFile(path.relative_to(folder).as_posix(), names, adapter, settings))
        return layout
    return []


def _find_settings(file: Path, module: nn.Module) -> dict[str, object]:
    """Return the public settings of the transformers model in a file, if it has one."""
    if not (path := file.with_name(MODEL_CONFIG)).exists():
        return {}
    saved = json.loads(path.read_bytes())
    for layer in module.modules():
        if is_config(config := getattr(layer, "config", None)):
            public = json.loads(json.dumps(select_settings(config), default=str))
            if not list_changed_settings(saved, public):  # a module can contain several models
                return dict(public)
    return {}


def _find_saveable_parts(module: nn.Module) -> list[Any]:
    if hasattr(type(module), "save_pretrained"):
        return [module]
    return [part for child in module.children() for part in _find_saveable_parts(child)]


def _save_quietly(model: Any, folder: str) -> None:
    # sentence-transformers would run the model, and query the Hub, to write its card.
    writes_card = "create_model_card" in inspect.signature(model.save_pretrained).parameters
    with warnings.catch_warnings(action="ignore"), redirect_stderr(StringIO()):
        model.save_pretrained(folder, **({"create_model_card": False} if writes_card else {}))


def _match_tensors(saved: Mapping[str, Any], own: Mapping[str, Any], known: set[str]) -> dict[str, str | None]:
    shapes = {tensor.shape for tensor in saved.values()}
    by_digest = defaultdict(list)
    for name, tensor in own.items():
        if tuple(tensor.shape) in shapes:
            by_digest[_digest(tensor)].append(name)
    return {
        name: _choose_name(name, by_digest[_digest(tensor)], known)
        for name, tensor in saved.items()
        if not name.endswith(COUNTER)
    }


def _choose_name(saved: str, equal: Sequence[str], known: set[str]) -> str | None:
    """Choose the most similar name. Tensors are equal only if they are tied or fixed, so any of them would do."""
    if not equal:
        return None
    parts = set(saved.split("."))
    closest = saved if saved in equal else max(equal, key=lambda name: len(parts.intersection(name.split("."))))
    return next((name for name in (closest, *equal) if name in known), UNUSED)


def _digest(tensor: Any) -> tuple[tuple[int, ...], bytes]:
    return tuple(tensor.shape), sha256(read_values(tensor).data).digest()


def _find_adapter(file: Path, module: nn.Module) -> str:
    """Return the settings of the adapter in a file. Those beside the file have local paths, so they stay private."""
    config, adapters = file.with_name(ADAPTER_CONFIG), list_adapters(module)
    if not adapters or not config.exists():
        return ""
    for adapter in adapters:
        with suppress(Invalid):
            compare_settings(config.read_bytes(), adapter)
            return adapter.decode()
    raise Invalid(Reason.BAD_SHAPE, "the library saves other settings than the adapter has")
