"""Packs a peft folder or model into the one file that a project on a pinned base takes."""

import json
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import numpy as np
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import read_file
from zarathustra.formats.decoder.adapter import (
    CONFIG_FILE,
    MAX_SETTINGS_BYTES,
    PATTERNS,
    TENSORS_FILE,
    pack_adapter,
    parse_adapter,
)
from zarathustra.formats.language_model import PinnedModel
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.parameters import get_adapter_rules


def encode_adapter(adapter: Any, model: PinnedModel) -> bytes:
    """Return a peft model, its saved folder or a packed adapter as a file that operators accept. Raises Invalid."""
    packed = pack_any_adapter(adapter)
    parse_adapter(packed, get_adapter_rules(model))
    return packed


def pack_any_adapter(adapter: Any) -> bytes:
    """Like `encode_adapter`, without checking the adapter against a project."""
    if isinstance(adapter, bytes):
        return adapter
    if isinstance(adapter, str | Path):
        return _pack_path(Path(adapter))
    if not hasattr(adapter, "peft_config"):
        why = f"this project takes a LoRA adapter, not a {type(adapter).__name__}"
        raise _refuse(f"{why}: pass a peft model that is not merged, or the folder of its `save_pretrained`")
    if len(adapter.peft_config) != 1:
        raise _refuse("the model has several adapters: save them, and pass the folder of the one that you mean")
    with TemporaryDirectory() as folder:
        adapter.save_pretrained(folder, save_embedding_layers=False)
        for path in Path(folder).rglob(CONFIG_FILE):
            _restore_pattern_order(path, *adapter.peft_config.values())
        return _pack_path(next(Path(folder).rglob(TENSORS_FILE), Path(folder)))


def build_empty_adapter(model: PinnedModel) -> bytes:
    """Return the smallest adapter that leaves the base as it is."""
    projection, (outputs, inputs) = next(iter(model.config.projections.items()))
    shapes = {"A": (1, inputs), "B": (outputs, 1)}
    tensors = {
        f"base_model.model.model.layers.0.{projection}.lora_{factor}.weight": np.zeros(shape, np.float32)
        for factor, shape in shapes.items()
    }
    settings = {"peft_type": "LORA", "r": 1, "lora_alpha": 1}
    return pack_adapter(json.dumps(settings).encode(), save(tensors, metadata={"format": "pt"}))


def _restore_pattern_order(path: Path, config: Any) -> None:
    """Undo peft's sorting of a saved pattern's keys. The first that matches decides, so it can change the model."""
    patterns = {name: getattr(config, name, None) for name in PATTERNS.values()}
    path.write_text(json.dumps(json.loads(path.read_bytes()) | patterns), encoding="utf-8")


def _pack_path(path: Path) -> bytes:
    folder = path if path.is_dir() else path.parent
    if not path.is_dir() and path.name not in (TENSORS_FILE, CONFIG_FILE):
        return read_file(path, max_bytes=STANDARD_MODEL_BYTES)
    if missing := [name for name in (CONFIG_FILE, TENSORS_FILE) if not (folder / name).is_file()]:
        raise _refuse(f"{folder} has no {missing[0]}: pass the folder that a peft model's `save_pretrained` wrote")
    config = read_file(folder / CONFIG_FILE, max_bytes=MAX_SETTINGS_BYTES)
    return pack_adapter(config, read_file(folder / TENSORS_FILE, max_bytes=STANDARD_MODEL_BYTES))


def _refuse(why: str) -> Invalid:
    return Invalid(Reason.BAD_SHAPE, why).with_own_remedy()
