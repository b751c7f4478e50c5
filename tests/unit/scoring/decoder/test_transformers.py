"""Compares the decoder with the installed transformers and peft, on files that they save and load."""

import json

import numpy as np
import pytest

from tests.golden.make_decoder import FILE, record
from tests.kit.scoring.decoders import (
    MODELS,
    build_decoder,
    draw_texts,
    run_decoder,
    run_transformers,
    write_checkpoint,
)
from tools.models import MODELS as PINNED
from zarathustra.core.errors import Invalid
from zarathustra.files.lora import pack_any_adapter
from zarathustra.formats.decoder.adapter import (
    CONFIG_FILE,
    TENSORS_FILE,
    AdapterRules,
    pack_adapter,
    parse_adapter,
    unpack_adapter,
)
from zarathustra.formats.decoder.config import parse_config
from zarathustra.scoring.decoder.base import open_base, prepare_weights

pytestmark = pytest.mark.usefixtures("model_packages")

SMOLLM2 = "HuggingFaceTB/SmolLM2-135M-Instruct"


def save_with_peft(source, folder, **options):
    """Save the base again in shards, and return a random adapter as a packed file."""
    import peft
    import torch
    import transformers

    torch.manual_seed(0)
    base = transformers.AutoModelForCausalLM.from_pretrained(source)
    base.save_pretrained(folder, max_shard_size=base.num_parameters() // 2)
    model = peft.get_peft_model(base, peft.LoraConfig(task_type="CAUSAL_LM", **options))
    for name, weight in model.named_parameters():
        if "lora_B" in name:
            torch.nn.init.normal_(weight, std=0.02)
    model.save_pretrained(folder / "saved")
    return pack_adapter(*((folder / "saved" / name).read_bytes() for name in (CONFIG_FILE, TENSORS_FILE)))


def score_and_export(folder, packed):
    """Return the decoder of a saved base, and export its adapter next to peft's own folder."""
    prepare_weights(folder, folder)
    base = open_base(folder)
    rules = AdapterRules(base.config, SMOLLM2, PINNED[SMOLLM2][0], max_rank=8)
    (folder / "exported").mkdir()
    for name, content in unpack_adapter(packed, rules).items():
        (folder / "exported" / name).write_bytes(content)
    return build_decoder(base, parse_adapter(packed, rules))


def assert_close(ours, theirs, error):
    assert ours["answers"] == theirs["answers"]
    assert np.concatenate(ours["losses"]) == pytest.approx(np.concatenate(theirs["losses"]), abs=error)


@pytest.mark.parametrize("name", MODELS)
def test_transformers_still_computes_the_recorded_results(name):
    assert_close(json.loads(FILE.read_text())[name], record(name), 5e-5)


@pytest.mark.parametrize("name", MODELS)
@pytest.mark.parametrize(
    "options",
    [
        {"target_modules": "all-linear", "use_rslora": True, "lora_dropout": 0.1},
        {"target_modules": r".*\.1\..*(k|down)_proj", "r": 3, "init_lora_weights": "gaussian"},
        {
            "target_modules": "all-linear",
            "use_rslora": True,
            "r": 3,
            "rank_pattern": {"k_proj": 1, r"^model\.layers\.1\.mlp\..*": 8, "up_proj": 5},
            "alpha_pattern": {"v_proj": 40, r"0\..*": 2.5},
        },
    ],
    ids=["all", "pattern", "ranks"],
)
def test_saved_and_exported_adapters_score_as_in_peft(tmp_path, name, options):
    packed = save_with_peft(write_checkpoint(tmp_path / "source", *MODELS[name][:2]), tmp_path, **options)
    decoder, texts = score_and_export(tmp_path, packed), draw_texts(150, seed=1)

    for folder in ("saved", "exported"):
        assert_close(run_decoder(decoder, texts), run_transformers(tmp_path, texts, folder), 5e-5)


def test_model_in_memory_keeps_the_order_of_its_patterns(tmp_path):
    import peft
    import transformers

    base = transformers.AutoModelForCausalLM.from_pretrained(write_checkpoint(tmp_path, *MODELS["llama"][:2]))
    config = peft.LoraConfig(target_modules="all-linear", alpha_pattern={"v_proj": 40, ".*": 2})  # saved the other way
    model = peft.get_peft_model(base, config)
    rules = AdapterRules(parse_config((tmp_path / "config.json").read_bytes()), "", "", max_rank=8)

    adapter = parse_adapter(pack_any_adapter(model), rules)

    scales = {module: base.get_submodule(module).scaling["default"] for module in adapter.modules}
    assert {module: adapter.get_scale(module) for module in adapter.modules} == scales
    assert set(scales.values()) == {5, 0.25}


@pytest.mark.parametrize(("name", "value"), [("use_dora", True), ("init_lora_weights", "pissa")])
def test_variant_that_peft_saved_is_refused_by_name(tmp_path, name, value):
    packed = save_with_peft(write_checkpoint(tmp_path / "source", MODELS["llama"][0], "F32"), tmp_path, **{name: value})

    with pytest.raises(Invalid, match=name):
        score_and_export(tmp_path, packed)


@pytest.mark.usefixtures("hub")
def test_real_model_scores_as_in_peft(tmp_path):
    import transformers

    tokenizer = transformers.AutoTokenizer.from_pretrained(SMOLLM2)
    chats = [[{"role": "user", "content": question}] for question in ("Why is the sky blue?", "Name a prime number.")]
    texts = tokenizer.apply_chat_template(chats, add_generation_prompt=True, return_dict=False)
    decoder = score_and_export(tmp_path, save_with_peft(SMOLLM2, tmp_path, target_modules="all-linear"))

    assert_close(run_decoder(decoder, texts), run_transformers(tmp_path, texts, "exported"), 1e-3)
