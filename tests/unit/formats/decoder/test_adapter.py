"""Tests packing, parsing and unpacking a peft folder."""

import json

import numpy as np
import pytest

from tests.kit.scoring.decoders import (
    MAX_RANK,
    REPOSITORY,
    REVISION,
    SIZES,
    build_rules,
    draw_lora,
    encode_tensors,
    pack,
)
from zarathustra.core.errors import Invalid
from zarathustra.formats.decoder.adapter import (
    CONFIG_FILE,
    CONFIG_KEY,
    TENSORS_FILE,
    compute_max_adapter_bytes,
    count_adapter_weights,
    pack_adapter,
    parse_adapter,
    unpack_adapter,
)
from zarathustra.formats.decoder.config import read_config
from zarathustra.formats.tensor_file import add_metadata

CONFIG = read_config({"model_type": "llama", **SIZES})
RULES = build_rules(CONFIG)
QUERY = "base_model.model.model.layers.0.self_attn.q_proj"
VALUE = "model.layers.1.self_attn.v_proj"


def parse(**changes):
    return parse_adapter(pack(*draw_lora(CONFIG, **changes)), RULES)


def test_scale_is_alpha_over_the_rank_or_its_root():
    assert parse(r=16, lora_alpha=8).get_scale(VALUE) == 0.5
    assert parse(r=16, lora_alpha=8, use_rslora=True).get_scale(VALUE) == 2


def test_first_matching_key_of_a_pattern_gives_a_module_its_rank_or_alpha():
    settings, tensors = draw_lora(CONFIG, target_modules=["q_proj", "v_proj"])
    tensors |= draw_lora(CONFIG, target_modules=["v_proj"], r=2)[1]
    patterns = {
        "rank_pattern": {"v_proj": 2, "proj": 1},
        "alpha_pattern": {r"^model\.layers\.1\..*": 1, "0.*v_proj": 3},
    }
    patterns["alpha_pattern"][".*v_proj"] = 100
    raw = pack(settings | patterns, tensors)
    files = unpack_adapter(raw, RULES)

    for packed in (raw, pack_adapter(files[CONFIG_FILE], files[TENSORS_FILE])):
        adapter = parse_adapter(packed, RULES)
        assert list(map(adapter.get_scale, adapter.modules)) == [8 / 4, 3 / 2, 1 / 4, 1 / 2]
    assert json.loads(files[CONFIG_FILE])["rank_pattern"] == {VALUE.replace("1", "0"): 2, VALUE: 2}


def test_only_the_ranks_in_use_must_be_within_the_limit():
    settings, tensors = draw_lora(CONFIG, target_modules=["v_proj"])

    assert parse_adapter(pack(settings | {"r": 1000, "rank_pattern": {"v_proj": 4}}, tensors), RULES).ranks[VALUE] == 4
    with pytest.raises(Invalid, match=rf"rank_pattern\[.*v_proj\] = {MAX_RANK + 1}, but the project allows"):
        parse(rank_pattern={"v_proj": MAX_RANK + 1})
    with pytest.raises(Invalid, match=r"alpha_pattern\[.*v_proj\] = '2', which is not a number"):
        parse(alpha_pattern={"v_proj": "2"})
    with pytest.raises(Invalid, match="different shape"):
        parse(rank_pattern={"v_proj": 2})


@pytest.mark.parametrize("name", ["rank_pattern", "alpha_pattern"])
def test_operator_runs_no_expression_of_a_pattern(name):
    settings, tensors = draw_lora(CONFIG)
    unresolved = add_metadata(encode_tensors(tensors), {CONFIG_KEY: json.dumps(settings | {name: {".*": 4}})})

    with pytest.raises(Invalid, match=f"{name} = .*whose keys are not its modules"):
        parse_adapter(unresolved, RULES)


@pytest.mark.parametrize(("dtype", "error"), [("F32", 0), ("F16", 1e-4), ("BF16", 1e-3)])
def test_factors_may_have_16_or_32_bits(dtype, error):
    settings, tensors = draw_lora(CONFIG)

    lora = parse_adapter(pack(settings, tensors, dtype), RULES).modules["model.layers.0.self_attn.q_proj"]

    assert lora.a == pytest.approx(tensors[f"{QUERY}.lora_A.weight"], abs=error)
    assert lora.b == pytest.approx(tensors[f"{QUERY}.lora_B.weight"], abs=error)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("peft_type", "IA3"),
        ("task_type", "SEQ_CLS"),
        ("r", MAX_RANK + 1),
        ("lora_alpha", "8"),
        ("use_dora", True),
        ("bias", "all"),
        ("lora_bias", True),
        ("fan_in_fan_out", True),
        ("modules_to_save", ["lm_head"]),
        ("rank_pattern", {"(": 2}),
        ("alpha_pattern", ["q_proj"]),
        ("init_lora_weights", "pissa"),
        ("layer_replication", [[0, 2], [1, 2]]),
        ("alora_invocation_tokens", [0]),
        ("feature_of_a_later_peft", True),
        ("base_model_name_or_path", "example/other"),
        ("revision", "cd" * 20),
    ],
)
def test_unsupported_setting_is_refused_by_name(name, value):
    with pytest.raises(Invalid, match=f"the adapter has {name} = "):
        parse(**{name: value})


@pytest.mark.parametrize("name", [None, REPOSITORY.upper(), "/home/me/tiny", "./tiny", r"C:\models\tiny"])
def test_base_may_be_unnamed_or_a_local_folder_whose_path_stays_private(name):
    raw = pack(*draw_lora(CONFIG, base_model_name_or_path=name, revision=REVISION))

    assert parse_adapter(raw, RULES).rank == 4
    assert b"tiny" not in raw


@pytest.mark.parametrize(
    ("name", "values", "message"),
    [
        ("base_model.model.lm_head.lora_A.weight", np.ones((4, 48)), "lm_head.lora_A.weight, which is no LoRA factor"),
        (QUERY.replace("layers.0", "layers.2") + ".lora_A.weight", np.ones((4, 48)), "layers.2"),
        (f"{QUERY}.lora_A.weight", np.ones((5, 48)), "different shape"),
        (f"{QUERY}.lora_B.weight", None, "q_proj.lora_B"),
        (f"{QUERY}.lora_B.weight", np.full((48, 4), np.inf), "an infinity in .*q_proj.lora_B"),
    ],
)
def test_wrong_tensor_is_refused_by_name(name, values, message):
    settings, tensors = draw_lora(CONFIG)
    changed = {key: x for key, x in (tensors | {name: values}).items() if x is not None}

    with pytest.raises(Invalid, match=message):
        parse_adapter(pack(settings, changed), RULES)


def test_incomplete_adapter_is_refused():
    settings, tensors = draw_lora(CONFIG)

    with pytest.raises(Invalid, match="submit the whole folder"):
        parse_adapter(encode_tensors(tensors), RULES)
    with pytest.raises(Invalid, match="has no tensors"):
        parse_adapter(pack(settings, {}), RULES)
    with pytest.raises(Invalid, match="cut off"):
        parse_adapter(pack(settings, tensors)[:-1], RULES)


@pytest.mark.parametrize(
    ("layers", "targets"), [(None, ["v_proj"]), ([1], ["model.layers.1.self_attn.v_proj"])], ids=["all", "one"]
)
def test_unpacked_config_names_the_base_and_the_scored_modules_whatever_was_submitted(layers, targets):
    settings, tensors = draw_lora(CONFIG, target_modules=["v_proj"], layers_to_transform=layers, use_rslora=True)
    misleading = {"target_modules": "(a+)+q_proj", "auto_mapping": {"parent_library": "os"}}
    raw = pack(settings | misleading | {"base_model_name_or_path": None}, tensors)

    files = unpack_adapter(raw, RULES)

    unpacked = json.loads(files[CONFIG_FILE])
    assert (unpacked["base_model_name_or_path"], unpacked["revision"]) == (REPOSITORY, REVISION)
    assert unpacked["target_modules"] == targets
    assert "auto_mapping" not in unpacked
    assert parse_adapter(pack_adapter(files[CONFIG_FILE], files[TENSORS_FILE]), RULES).get_scale(VALUE) == 4


def test_largest_adapter_fits_the_size_limit():
    settings, tensors = draw_lora(CONFIG, r=MAX_RANK)

    assert sum(x.size for x in tensors.values()) == count_adapter_weights(CONFIG, MAX_RANK)
    assert len(pack(settings, tensors)) <= compute_max_adapter_bytes(CONFIG, MAX_RANK)
