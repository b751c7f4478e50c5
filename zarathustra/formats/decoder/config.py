"""A base model's `config.json`, reduced to the settings that decide its outputs.

A setting that changes transformers' outputs and that the decoder does not compute is refused by name. transformers
ignores keys that it does not know, and so does this parser.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.strict_json import expect_object, parse_object

MAX_CONFIG_BYTES: Final = 2**16
MAX_WEIGHTS: Final = 9 * 10**9
MAX_LAYERS: Final = 128  # each one costs calls and tensor names, however few weights it has
MAX_SIZE: Final = 2**24  # of a width, a vocabulary or a text

ATTENTION_PROJECTIONS: Final = ("self_attn.q_proj", "self_attn.k_proj", "self_attn.v_proj", "self_attn.o_proj")
MLP_PROJECTIONS: Final = ("mlp.gate_proj", "mlp.up_proj", "mlp.down_proj")

_COMMON_DEFAULTS: Final = {"rms_norm_eps": 1e-6, "rope_theta": 10_000.0, "tie_word_embeddings": False}
_QWEN_DEFAULTS: Final = {"max_position_embeddings": 32_768, "num_key_value_heads": 32, "sliding_window": 4096}
# The supported values of `model_type`, each with transformers' defaults for the keys that a file may omit.
FAMILIES: Final[Mapping[str, Mapping[str, object]]] = {
    "llama": {"max_position_embeddings": 2048},
    "mistral": {"max_position_embeddings": 131_072, "num_key_value_heads": 8, "sliding_window": 4096},
    "qwen2": _QWEN_DEFAULTS,
    "qwen3": {**_QWEN_DEFAULTS, "head_dim": 128},
}
# Settings that must be missing or have one of these values.
_FIXED_SETTINGS: Final[Mapping[str, tuple[object, ...]]] = {
    "hidden_act": ("silu", "swish"),
    "is_causal": (None, True),
    "is_encoder_decoder": (None, False),
    "partial_rotary_factor": (None, 1),
    "quantization_config": (None,),
    "auto_map": (None,),  # the model's own code
    "transformers_weights": (None,),  # another file of weights
    "per_layer_config": (None, {}),
    "attention_chunk_size": (None,),
    "kv_sharing_modes": (None,),
}
_LLAMA3_KEYS: Final = ("factor", "low_freq_factor", "high_freq_factor", "original_max_position_embeddings")


@dataclass(frozen=True)
class RopeScaling:
    """Llama 3's scaled rotary embeddings, which slow down the low frequencies by `factor`."""

    factor: float
    low_frequency_factor: float
    high_frequency_factor: float
    original_length: float


@dataclass(frozen=True)
class DecoderConfig:
    """The shape and the settings of a base model."""

    family: str
    vocabulary: int
    layers: int
    hidden_size: int
    intermediate_size: int
    heads: int
    key_heads: int
    head_size: int
    epsilon: float
    rope_theta: float
    rope_scaling: RopeScaling | None
    biased_projections: tuple[str, ...]
    has_tied_embeddings: bool
    max_positions: int
    sliding_window: int | None

    @property
    def has_head_norms(self) -> bool:
        """Whether each head's query and key are normalized."""
        return self.family == "qwen3"

    @property
    def query_width(self) -> int:
        return self.heads * self.head_size

    @property
    def key_width(self) -> int:
        return self.key_heads * self.head_size

    @property
    def projections(self) -> dict[str, tuple[int, int]]:
        """The outputs and inputs of a layer's seven linear projections, by name."""
        hidden, inner = self.hidden_size, self.intermediate_size
        queries, keys = self.query_width, self.key_width
        attention = ((queries, hidden), (keys, hidden), (keys, hidden), (hidden, queries))
        mlp = ((inner, hidden), (inner, hidden), (hidden, inner))
        return dict(zip((*ATTENTION_PROJECTIONS, *MLP_PROJECTIONS), (*attention, *mlp), strict=True))

    @property
    def layer_weights(self) -> int:
        """The number of weights in the projections of all layers."""
        return self.layers * sum(outputs * inputs for outputs, inputs in self.projections.values())

    @property
    def weights(self) -> int:
        """The number of weights in all matrices."""
        tables = 1 if self.has_tied_embeddings else 2
        return self.layer_weights + tables * self.vocabulary * self.hidden_size

    @property
    def max_length(self) -> int:
        """The most tokens in a text. Up to this length, a sliding window hides nothing."""
        return min(self.max_positions, self.sliding_window or self.max_positions)

    def validate_length(self, length: int) -> None:
        """Raise Invalid(BAD_ARGUMENT), naming the setting, if the base cannot run texts of this many tokens."""
        if length > self.max_length:
            setting = "max_position_embeddings" if self.max_length == self.max_positions else "sliding_window"
            message = f"the base's {setting} allows texts of at most {self.max_length} tokens, not {length}"
            raise Invalid(Reason.BAD_ARGUMENT, message)


def parse_config(raw: bytes) -> DecoderConfig:
    """Parse a `config.json`. Raises Invalid, with the name of the setting that is wrong or not supported."""
    return read_config(parse_object(raw, max_bytes=MAX_CONFIG_BYTES))


def read_config(given: Mapping[str, object]) -> DecoderConfig:
    """Like `parse_config`, for the JSON object of a `config.json`."""
    family = given.get("model_type")
    if not isinstance(family, str) or family not in FAMILIES:
        raise _refuse("model_type", family, f"supported are {', '.join(FAMILIES)}")
    settings: dict[str, Any] = {**_COMMON_DEFAULTS, **FAMILIES[family], **given}
    _validate_fixed_settings(settings)
    hidden_size, heads = _get_size(settings, "hidden_size"), _get_size(settings, "num_attention_heads")
    rope = _merge_rope_settings(settings)
    config = DecoderConfig(
        family=family,
        vocabulary=_get_size(settings, "vocab_size"),
        layers=_get_size(settings, "num_hidden_layers", limit=MAX_LAYERS),
        hidden_size=hidden_size,
        intermediate_size=_get_size(settings, "intermediate_size"),
        heads=heads,
        key_heads=_get_size(settings, "num_key_value_heads", default=heads),
        head_size=_get_size(settings, "head_dim", default=hidden_size // heads),
        epsilon=_get_number(settings, "rms_norm_eps"),
        rope_theta=_get_number(rope, "rope_theta", low=1),
        rope_scaling=_parse_rope_scaling(rope),
        biased_projections=_list_biased_projections(settings),
        has_tied_embeddings=_get_flag(settings, "tie_word_embeddings"),
        max_positions=_get_size(settings, "max_position_embeddings"),
        sliding_window=_find_sliding_window(settings),
    )
    _validate_shape(config)
    return config


def _validate_fixed_settings(settings: Mapping[str, Any]) -> None:
    for name, allowed in _FIXED_SETTINGS.items():
        if name in settings and settings[name] not in allowed:
            raise _refuse(name, settings[name], "operators do not compute it")
    classes = settings.get("architectures") or []
    if not isinstance(classes, list) or not all(str(name).endswith("ForCausalLM") for name in classes):
        raise _refuse("architectures", classes, "a base must be a causal language model")


def _validate_shape(config: DecoderConfig) -> None:
    if config.heads % config.key_heads:
        raise _refuse("num_key_value_heads", config.key_heads, "it must divide num_attention_heads")
    if config.head_size % 2:
        raise _refuse("head_dim", config.head_size, "rotary embeddings need an even size")
    if config.weights > MAX_WEIGHTS:
        message = f"the base has {config.weights:,} weights, and the limit is {MAX_WEIGHTS:,}"
        raise Invalid(Reason.TOO_EXPENSIVE, message)


def _merge_rope_settings(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return the rotary settings as transformers 5 names them. Earlier versions wrote `rope_scaling` and `type`."""
    rope = expect_object(settings.get("rope_scaling") or settings.get("rope_parameters") or {}, "rope_parameters")
    merged = {"rope_theta": settings["rope_theta"], "rope_type": rope.get("type", "default"), **rope}
    original = "original_max_position_embeddings"
    merged[original] = settings.get(original, rope.get(original, settings["max_position_embeddings"]))
    return merged


def _parse_rope_scaling(rope: Mapping[str, Any]) -> RopeScaling | None:
    if rope["rope_type"] not in ("default", "llama3"):
        raise _refuse("rope_type", rope["rope_type"], "supported are default and llama3")
    for name in sorted(rope.keys() - {"rope_theta", "rope_type", "type", *_LLAMA3_KEYS}):
        if name != "partial_rotary_factor" or rope[name] != 1:
            raise _refuse(f"rope_parameters.{name[:64]}", rope[name], "operators do not compute it")
    if rope["rope_type"] == "default":
        return None
    scaling = RopeScaling(*(_get_number(rope, name) for name in _LLAMA3_KEYS))
    if scaling.factor < 1:
        raise _refuse("factor", scaling.factor, "it must be at least 1")
    if scaling.high_frequency_factor <= scaling.low_frequency_factor:
        raise _refuse("high_freq_factor", scaling.high_frequency_factor, "it must exceed low_freq_factor")
    return scaling


def _list_biased_projections(settings: Mapping[str, Any]) -> tuple[str, ...]:
    family = settings["model_type"]
    if family == "qwen2":
        return ATTENTION_PROJECTIONS[:3]
    has_attention_bias = family != "mistral" and _get_flag(settings, "attention_bias")
    has_mlp_bias = family == "llama" and _get_flag(settings, "mlp_bias")
    return (*(ATTENTION_PROJECTIONS if has_attention_bias else ()), *(MLP_PROJECTIONS if has_mlp_bias else ()))


def _find_sliding_window(settings: Mapping[str, Any]) -> int | None:
    """Return the window that any layer may have. transformers' cache applies one even to a Llama."""
    kinds = settings.get("layer_types") or []
    if not isinstance(kinds, list) or any(kind not in ("full_attention", "sliding_attention") for kind in kinds):
        raise _refuse("layer_types", kinds, "supported are full_attention and sliding_attention")
    is_switched_off = settings["model_type"].startswith("qwen") and not _get_flag(settings, "use_sliding_window")
    if is_switched_off or settings.get("sliding_window") is None:
        return None
    return _get_size(settings, "sliding_window")


def _get_size(settings: Mapping[str, Any], name: str, *, default: int | None = None, limit: int = MAX_SIZE) -> int:
    value = default if settings.get(name) is None else settings[name]
    if type(value) is not int or not 1 <= value <= limit:
        raise _refuse(name, value, f"it must be an integer from 1 to {limit}")
    return value


def _get_number(settings: Mapping[str, Any], name: str, *, low: float = 1e-30) -> float:
    value: Any = settings.get(name)
    if type(value) not in (int, float) or not low <= value <= 1e30:
        raise _refuse(name, value, f"it must be a number from {low:g} to 1e+30")
    return float(value)


def _get_flag(settings: Mapping[str, Any], name: str) -> bool:
    value = settings.get(name, False)
    if not isinstance(value, bool):
        raise _refuse(name, value, "it must be true or false")
    return value


def _refuse(name: str, value: object, why: str) -> Invalid:
    message = f"the base's config.json has {name} = {repr(value)[:64]}, but {why}"
    return Invalid(Reason.BAD_ARGUMENT, message).with_own_remedy()
