"""A LoRA adapter as one file: peft's `adapter_model.safetensors`, with `adapter_config.json` in its metadata.

The file's tensors decide which projections are adapted. `target_modules` and the like can be regular expressions, which
operators must not run, so `unpack_adapter` writes them again from the tensors. peft then computes what was scored.
So can the keys of `rank_pattern` and `alpha_pattern`, which `pack_adapter` replaces with the modules that they match.
"""

import json
import math
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import PurePosixPath, PureWindowsPath
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.decoder.config import DecoderConfig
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
MAX_SETTINGS_BYTES: Final = 2**18  # enough to name a rank and an alpha for each projection of 128 layers
PATTERNS: Final = {"r": "rank_pattern", "lora_alpha": "alpha_pattern"}  # each overrides its setting for some modules

# Any other setting must be off (null, false or empty), so a feature that peft adds later is refused too.
_READ_SETTINGS: Final = (
    "peft_type",
    "use_rslora",
    "base_model_name_or_path",
    "revision",
    *PATTERNS,
    *PATTERNS.values(),
)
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
    """What a project accepts: adapters for the base in a Hugging Face repository at a commit, up to a rank.

    A base that is not on the Hub has a relative path as its repository, and no revision.
    """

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
    """A parsed adapter. `modules` has names such as `model.layers.0.self_attn.q_proj`.

    `rank` and `alpha` are the defaults. A module's own rank is that of its factors, and `alphas` has any other alpha.
    """

    rank: int
    alpha: float
    is_rank_stabilized: bool
    modules: Mapping[str, Lora]
    alphas: Mapping[str, float] = field(default_factory=dict)

    @property
    def ranks(self) -> dict[str, int]:
        return {module: len(lora.a) for module, lora in self.modules.items()}

    def get_scale(self, module: str) -> float:
        rank = len(self.modules[module].a)
        return self.alphas.get(module, self.alpha) / (math.sqrt(rank) if self.is_rank_stabilized else rank)


def pack_adapter(config_file: bytes, tensors_file: bytes) -> bytes:
    """Join the two files of a peft folder. Only `parse_adapter` checks the result. Raises Invalid if one is malformed.

    If the base was loaded from a local folder, its path is dropped: it names no repository, and may be private.
    This runs the config's regular expressions, so only the adapter's own author may call it.
    """
    settings = parse_object(config_file, max_bytes=MAX_SETTINGS_BYTES)
    for name in PATTERNS.values():
        if isinstance(pattern := settings.get(name), dict) and pattern:
            settings[name] = _resolve_pattern(name, pattern, find_shapes(tensors_file))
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
        "rank_pattern": {module: rank for module, rank in adapter.ranks.items() if rank != adapter.rank},
        "alpha_pattern": dict(adapter.alphas),
        "use_rslora": adapter.is_rank_stabilized,
        "target_modules": sorted(projections if is_in_every_layer else adapter.modules),
    }
    return {CONFIG_FILE: encode_document(settings), TENSORS_FILE: raw}


def parse_adapter(raw: bytes, rules: AdapterRules) -> Adapter:
    """Parse a packed adapter. Raises Invalid, with the name of the setting or tensor that is not accepted."""
    metadata = read_metadata(raw)
    if CONFIG_KEY not in metadata:
        raise _refuse(Reason.BAD_HEADER, f"lacks its {CONFIG_FILE}: submit the whole folder that peft saved")
    settings: dict[str, Any] = parse_object(metadata[CONFIG_KEY].encode(), max_bytes=MAX_SETTINGS_BYTES)
    _validate_features(settings)
    _validate_base(settings, rules)
    rank, alpha = settings.get("r", 8), settings.get("lora_alpha", 8)  # peft's defaults
    sizes = _find_modules(raw, rules.config)
    ranks, alphas = (_read_pattern(settings, name, sizes) for name in PATTERNS.values())
    if type(rank) is not int or rank < 1 or len(ranks) < len(sizes):  # an unused default may exceed the limit
        _validate_rank("r", rank, rules)
    _validate_alpha("lora_alpha", alpha)
    for module, own_rank in ranks.items():
        _validate_rank(f"rank_pattern[{module}]", own_rank, rules)
    for module, own_alpha in alphas.items():
        _validate_alpha(f"alpha_pattern[{module}]", own_alpha)
    modules = _read_modules(raw, sizes, dict.fromkeys(sizes, rank) | ranks)
    return Adapter(rank, alpha, bool(settings.get("use_rslora")), modules, alphas)


def count_adapter_weights(config: DecoderConfig, rank: int) -> int:
    """Return the number of weights in an adapter of this rank on all projections."""
    return config.layers * rank * sum(outputs + inputs for outputs, inputs in config.projections.values())


def compute_max_adapter_bytes(config: DecoderConfig, rank: int) -> int:
    """Return the largest size that a valid packed adapter of up to this rank can have."""
    return LENGTH_BYTES + MAX_HEADER_BYTES + DTYPES["F32"].itemsize * count_adapter_weights(config, rank)


def _is_local_path(name: str) -> bool:
    return name.startswith((".", "~")) or PurePosixPath(name).is_absolute() or PureWindowsPath(name).is_absolute()


def _resolve_pattern(name: str, pattern: Mapping[str, object], tensors: Collection[str]) -> dict[str, object]:
    """Return a pattern's value for each module that it matches. As in peft, the first key that matches decides."""
    try:
        matchers = [(re.compile(rf"(.*\.)?({key})$"), value) for key, value in pattern.items()]
    except re.error as error:
        raise _refuse(Reason.BAD_ARGUMENT, f"has {_show(name, pattern)}, with a bad expression: {error}") from error
    resolved: dict[str, object] = {}
    for tensor in tensors:
        module = tensor.removeprefix("base_model.model.").rpartition(".lora_")[0]
        for matcher, value in matchers:
            if matcher.match(module):
                resolved.setdefault(module, value)
    return resolved


def _read_pattern(settings: Mapping[str, Any], name: str, modules: Collection[str]) -> dict[str, Any]:
    pattern = settings.get(name) or {}
    if not isinstance(pattern, dict) or not all(key in modules for key in pattern):
        why = f"has {_show(name, pattern)}, whose keys are not its modules: submit the whole folder that peft saved"
        raise _refuse(Reason.BAD_ARGUMENT, why)
    return pattern


def _validate_rank(name: str, rank: object, rules: AdapterRules) -> None:
    if type(rank) is not int or not 1 <= rank <= rules.max_rank:
        raise _refuse(Reason.BAD_ARGUMENT, f"has {_show(name, rank)}, but the project allows 1 to {rules.max_rank}")


def _validate_alpha(name: str, alpha: object) -> None:
    if type(alpha) not in (int, float):
        raise _refuse(Reason.BAD_ARGUMENT, f"has {_show(name, alpha)}, which is not a number")


def _validate_features(settings: Mapping[str, Any]) -> None:
    if settings.get("peft_type") != "LORA":
        raise _refuse(Reason.BAD_ARGUMENT, f"has {_show('peft_type', settings.get('peft_type'))}, and is not a LoRA")
    for name, value in settings.items():
        is_off = value in (None, False, {}, [])
        if not (is_off or name in (*_READ_SETTINGS, *_IGNORED_SETTINGS) or value in _ALLOWED_VALUES.get(name, ())):
            raise _refuse(Reason.BAD_ARGUMENT, f"has {_show(name, value)}, which operators do not compute")


def _validate_base(settings: Mapping[str, Any], rules: AdapterRules) -> None:
    if not rules.revision:  # a local folder may be a copy of any repository, and its own copies may have any name
        return
    for name, expected in (("base_model_name_or_path", rules.repository), ("revision", rules.revision)):
        if settings.get(name) and str(settings[name]).lower() != expected.lower():  # the Hub ignores case
            raise _refuse(Reason.BAD_ARGUMENT, f"has {_show(name, settings[name])}, but the project's is {expected}")


def _find_modules(raw: bytes, config: DecoderConfig) -> dict[str, tuple[int, int]]:
    """Return the outputs and inputs of each projection that has a factor in the file."""
    found, modules = find_shapes(raw).keys(), {}
    for layer in range(config.layers):
        for projection, sizes in config.projections.items():
            if not found.isdisjoint(_name_factors(module := f"model.layers.{layer}.{projection}")):
                modules[module] = sizes
    if unknown := found - {name for module in modules for name in _name_factors(module)}:
        raise _refuse(Reason.BAD_SHAPE, f"has {min(unknown)[:128]}, which is no LoRA factor of the base's projections")
    if not modules:
        raise _refuse(Reason.BAD_SHAPE, "has no tensors")
    return modules


def _read_modules(raw: bytes, modules: Mapping[str, tuple[int, int]], ranks: Mapping[str, int]) -> dict[str, Lora]:
    expected: dict[str, Shape] = {}
    for module, (outputs, inputs) in modules.items():
        first, second = _name_factors(module)
        expected |= {first: (ranks[module], inputs), second: (outputs, ranks[module])}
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
