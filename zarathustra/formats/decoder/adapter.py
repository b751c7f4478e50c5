"""A LoRA adapter as one file: peft's `adapter_model.safetensors`, with `adapter_config.json` in its metadata.

The file's tensors decide which projections are adapted. `target_modules` and the like can be regular expressions, which
operators must not run, so `unpack_adapter` writes them again from the tensors. peft then computes what was scored.
"""

import json
import math
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath, PureWindowsPath
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.decoder.config import MAX_CONFIG_BYTES, DecoderConfig
from zarathustra.formats.float_types import DTYPES, upcast_to_float32
from zarathustra.formats.strict_json import encode_document, parse_object
from zarathustra.formats.tensor_file import (
    LENGTH_BYTES,
    MAX_HEADER_BYTES,
    Shape,
    add_metadata,
    find_shapes,
    read_metadata,
    read_tensors,
)

CONFIG_FILE: Final = "adapter_config.json"
TENSORS_FILE: Final = "adapter_model.safetensors"
CONFIG_KEY: Final = "adapter_config"  # in the packed file's metadata

# Any other setting must be off (null, false or empty), so a feature that peft adds later is refused too.
_READ_SETTINGS: Final = ("peft_type", "r", "lora_alpha", "use_rslora", "base_model_name_or_path", "revision")
_IGNORED_SETTINGS: Final = (
    *("target_modules", "exclude_modules", "layers_to_transform", "layers_pattern"),
    *("lora_dropout", "inference_mode", "peft_version", "auto_mapping", "eva_config", "runtime_config"),
    *("megatron_core", "qalora_group_size", "ensure_weight_tying"),  # these only qualify settings that must be off
)
_ALLOWED_VALUES: Final[Mapping[str, tuple[object, ...]]] = {
    "task_type": ("CAUSAL_LM",),
    "bias": ("none",),
    "init_lora_weights": (True, "gaussian", "eva", "orthogonal"),  # PiSSA and others also change the base
}


@dataclass(frozen=True)
class AdapterRules:
    """What a project accepts: adapters for the base in a Hugging Face repository at a commit, up to a rank."""

    config: DecoderConfig
    repository: str
    revision: str
    max_rank: int


@dataclass(frozen=True)
class Lora:
    """The factors of one projection's update: A is rank × inputs, and B is outputs × rank."""

    a: NDArray[np.float32]
    b: NDArray[np.float32]


@dataclass(frozen=True)
class Adapter:
    """A parsed adapter. `modules` has names such as `model.layers.0.self_attn.q_proj`."""

    rank: int
    alpha: float
    is_rank_stabilized: bool
    modules: Mapping[str, Lora]

    @property
    def scale(self) -> float:
        return self.alpha / (math.sqrt(self.rank) if self.is_rank_stabilized else self.rank)


def pack_adapter(config_file: bytes, tensors_file: bytes) -> bytes:
    """Join the two files of a peft folder. Only `parse_adapter` checks the result. Raises Invalid if one is malformed.

    If the base was loaded from a local folder, its path is dropped: it names no repository, and may be private.
    """
    settings = parse_object(config_file, max_bytes=MAX_CONFIG_BYTES)
    if _is_local_path(str(settings.get("base_model_name_or_path"))):
        settings["base_model_name_or_path"] = None
    return add_metadata(tensors_file, {CONFIG_KEY: json.dumps(settings, separators=(",", ":"), sort_keys=True)})


def unpack_adapter(raw: bytes, rules: AdapterRules) -> dict[str, bytes]:
    """Return the files of a peft folder by name, with the base and its revision filled in. Raises Invalid."""
    adapter = parse_adapter(raw, rules)
    projections = {module.rpartition(".")[2] for module in adapter.modules}
    is_in_every_layer = len(adapter.modules) == len(projections) * rules.config.layers
    settings = {
        "peft_type": "LORA",
        "task_type": "CAUSAL_LM",
        "base_model_name_or_path": rules.repository,
        "revision": rules.revision or None,
        "r": adapter.rank,
        "lora_alpha": adapter.alpha,
        "use_rslora": adapter.is_rank_stabilized,
        "target_modules": sorted(projections if is_in_every_layer else adapter.modules),
    }
    return {CONFIG_FILE: encode_document(settings), TENSORS_FILE: raw}


def parse_adapter(raw: bytes, rules: AdapterRules) -> Adapter:
    """Parse a packed adapter. Raises Invalid, with the name of the setting or tensor that is not accepted."""
    metadata = read_metadata(raw)
    if CONFIG_KEY not in metadata:
        raise _refuse(Reason.BAD_HEADER, f"lacks its {CONFIG_FILE}: submit the whole folder that peft saved")
    settings: dict[str, Any] = parse_object(metadata[CONFIG_KEY].encode(), max_bytes=MAX_CONFIG_BYTES)
    _validate_features(settings)
    _validate_base(settings, rules)
    rank, alpha = settings.get("r", 8), settings.get("lora_alpha", 8)  # peft's defaults
    if type(rank) is not int or not 1 <= rank <= rules.max_rank:
        raise _refuse(Reason.BAD_ARGUMENT, f"has {_show('r', rank)}, but the project allows 1 to {rules.max_rank}")
    if type(alpha) not in (int, float):
        raise _refuse(Reason.BAD_ARGUMENT, f"has {_show('lora_alpha', alpha)}, which is not a number")
    return Adapter(rank, alpha, bool(settings.get("use_rslora")), _read_modules(raw, rules.config, rank))


def count_adapter_weights(config: DecoderConfig, rank: int) -> int:
    """Return the number of weights in an adapter of this rank on all projections."""
    return config.layers * rank * sum(outputs + inputs for outputs, inputs in config.projections.values())


def compute_max_adapter_bytes(config: DecoderConfig, rank: int) -> int:
    """Return the largest size that a valid packed adapter of up to this rank can have."""
    return LENGTH_BYTES + MAX_HEADER_BYTES + DTYPES["F32"].itemsize * count_adapter_weights(config, rank)


def _is_local_path(name: str) -> bool:
    return name.startswith((".", "~")) or PurePosixPath(name).is_absolute() or PureWindowsPath(name).is_absolute()


def _validate_features(settings: Mapping[str, Any]) -> None:
    if settings.get("peft_type") != "LORA":
        raise _refuse(Reason.BAD_ARGUMENT, f"has {_show('peft_type', settings.get('peft_type'))}, and is not a LoRA")
    for name, value in settings.items():
        is_off = value in (None, False, {}, [])
        if not (is_off or name in (*_READ_SETTINGS, *_IGNORED_SETTINGS) or value in _ALLOWED_VALUES.get(name, ())):
            raise _refuse(Reason.BAD_ARGUMENT, f"has {_show(name, value)}, which operators do not compute")


def _validate_base(settings: Mapping[str, Any], rules: AdapterRules) -> None:
    for name, expected in (("base_model_name_or_path", rules.repository), ("revision", rules.revision)):
        if expected and settings.get(name) and str(settings[name]).lower() != expected.lower():  # the Hub ignores case
            raise _refuse(Reason.BAD_ARGUMENT, f"has {_show(name, settings[name])}, but the project's is {expected}")


def _read_modules(raw: bytes, config: DecoderConfig, rank: int) -> dict[str, Lora]:
    found = find_shapes(raw).keys()
    modules: list[str] = []
    expected: dict[str, Shape] = {}
    for layer in range(config.layers):
        for projection, (outputs, inputs) in config.projections.items():
            module = f"model.layers.{layer}.{projection}"
            shapes = dict(zip(_name_factors(module), ((rank, inputs), (outputs, rank)), strict=True))
            if not found.isdisjoint(shapes):
                modules.append(module)
                expected |= shapes
    if unknown := found - expected.keys():
        raise _refuse(Reason.BAD_SHAPE, f"has {min(unknown)[:128]}, which is no LoRA factor of the base's projections")
    if not modules:
        raise _refuse(Reason.BAD_SHAPE, "has no tensors")
    tensors = {name: _to_finite(name, stored) for name, stored in read_tensors(raw, expected, DTYPES).items()}
    return {module: Lora(*(tensors[name] for name in _name_factors(module))) for module in modules}


def _name_factors(module: str) -> tuple[str, str]:
    return f"base_model.model.{module}.lora_A.weight", f"base_model.model.{module}.lora_B.weight"


def _to_finite(name: str, stored: NDArray[Any]) -> NDArray[np.float32]:
    values = upcast_to_float32(stored)
    if not np.isfinite(values).all():
        raise _refuse(Reason.NOT_FINITE, f"has a NaN or an infinity in {name}")
    return values


def _show(name: str, value: object) -> str:
    return f"{name[:64]} = {repr(value)[:96]}"


def _refuse(reason: Reason, problem: str) -> Invalid:
    return Invalid(reason, f"the adapter {problem}").with_own_remedy()
