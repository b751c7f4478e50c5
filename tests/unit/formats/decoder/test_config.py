"""Tests the parser of a base's `config.json`."""

import json

import pytest

from tests.kit.scoring.decoders import LLAMA3, SIZES
from zarathustra.core.errors import Invalid
from zarathustra.formats.decoder.config import RopeScaling, parse_config

LLAMA_3_8B = {
    "vocab_size": 128_256,
    "hidden_size": 4096,
    "intermediate_size": 14_336,
    "num_hidden_layers": 32,
    "num_attention_heads": 32,
    "num_key_value_heads": 8,
}


def parse(**settings):
    return parse_config(json.dumps({"model_type": "llama", **SIZES, **settings}).encode())


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("model_type", "gemma3"),
        ("model_type", ["llama"]),
        ("architectures", ["LlamaForSequenceClassification"]),
        ("hidden_act", "gelu"),
        ("is_causal", False),
        ("partial_rotary_factor", 0.5),
        ("quantization_config", {"quant_method": "awq"}),
        ("auto_map", {"AutoModelForCausalLM": "own.Model"}),
        ("transformers_weights", "other.safetensors"),
        ("per_layer_config", {"1": {"intermediate_size": 8}}),
        ("layer_types", ["full_attention", "linear_attention"]),
        ("num_key_value_heads", 3),
        ("num_hidden_layers", 10**6),
        ("head_dim", 7),
        ("hidden_size", 48.0),
        ("vocab_size", None),
        ("rms_norm_eps", 0),
        ("rope_theta", "1e4"),
        ("tie_word_embeddings", "false"),
    ],
)
def test_unsupported_setting_is_refused_by_name(name, value):
    with pytest.raises(Invalid, match=f"has {name} = "):
        parse(**{name: value})


@pytest.mark.parametrize("key", ["rope_scaling", "rope_parameters"])
@pytest.mark.parametrize(
    ("rope", "name"),
    [
        ({"rope_type": "yarn", "factor": 4}, "rope_type"),
        ({"type": "linear", "factor": 4}, "rope_type"),
        ({"rope_type": "default", "partial_rotary_factor": 0.5}, "partial_rotary_factor"),
        ({"full_attention": {"rope_type": "default"}}, "full_attention"),
        ({"rope_type": "llama3", **LLAMA3, "high_freq_factor": 1}, "high_freq_factor"),
        ({"rope_type": "llama3"}, "factor"),
    ],
)
def test_unsupported_rotary_setting_is_refused_by_name(key, rope, name):
    with pytest.raises(Invalid, match=f"{name} = "):
        parse(**{key: rope})


def test_rotary_settings_of_transformers_4_and_5_mean_the_same():
    earlier = parse(rope_theta=5e5, rope_scaling={"rope_type": "llama3", **LLAMA3})

    assert parse(rope_parameters={"rope_type": "llama3", "rope_theta": 5e5, **LLAMA3}) == earlier
    assert (earlier.rope_theta, earlier.rope_scaling) == (5e5, RopeScaling(8, 1, 4, 32))


def test_keys_that_transformers_ignores_are_ignored():
    assert parse(is_llama_config=True, rope_interleaved=False, pretraining_tp=2, torch_dtype="bfloat16") == parse()


@pytest.mark.parametrize(
    ("settings", "length", "name"),
    [
        ({}, 128, "max_position_embeddings"),
        ({"model_type": "mistral", "sliding_window": 16}, 16, "sliding_window"),
        ({"model_type": "mistral", "max_position_embeddings": 9000}, 4096, "sliding_window"),
        ({"model_type": "mistral", "sliding_window": None}, 128, "max_position_embeddings"),
        ({"model_type": "qwen2", "sliding_window": 16}, 128, "max_position_embeddings"),
        ({"model_type": "qwen3", "sliding_window": 16, "use_sliding_window": True}, 16, "sliding_window"),
    ],
)
def test_text_beyond_a_window_or_the_positions_is_refused_by_name(settings, length, name):
    config = parse(**settings)

    config.validate_length(length)
    with pytest.raises(Invalid, match=f"{name} allows texts of at most {length} tokens"):
        config.validate_length(length + 1)


def test_base_may_have_nine_billion_weights():
    assert parse(**LLAMA_3_8B).weights == 8_029_995_008
    with pytest.raises(Invalid, match="the limit is 9,000,000,000"):
        parse(**LLAMA_3_8B | {"num_hidden_layers": 37})
