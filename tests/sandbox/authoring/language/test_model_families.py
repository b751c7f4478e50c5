"""The usual language models are provably causal, so text tests score them in one pass, and competitions take them."""

from importlib import import_module

import numpy as np
import pytest
import torch

from zarathustra.authoring.continuous.torch_model import apply_call
from zarathustra.authoring.language.traced import select_logits
from zarathustra.authoring.module_competitions.leaks import require_causality
from zarathustra.authoring.module_competitions.pipeline import Pipeline, convert_pipeline
from zarathustra.converters.modules import convert_module
from zarathustra.converters.modules.causality import CausalityProof

IDS = torch.randint(2, 200, (4, 6), generator=torch.Generator().manual_seed(0))
PLACES = torch.tensor([[0, 1], [2, 3], [4, 5], [5, 5]])
SMALL = {"intermediate_size": 16, "num_key_value_heads": 1}
OPTIONS = {"gptj": {"rotary_dim": 4}, "llama": SMALL, "qwen2": SMALL, "qwen3": SMALL | {"head_dim": 8}}
FAMILIES = [
    ("gpt2", "eager"),
    ("llama", "sdpa"),
    *(pytest.param(name, "eager", marks=pytest.mark.slow) for name in ("gptj", "llama", "qwen2", "qwen3")),
    *(pytest.param(name, "sdpa", marks=pytest.mark.slow) for name in ("gpt2", "qwen2")),
]


def is_proved(model):
    converted = convert_module(apply_call(model, select_logits), (IDS, PLACES))
    return CausalityProof(converted, "x0").is_causal_at_places("x1")


def next_token(logits, labels):
    return torch.nn.functional.cross_entropy(logits[:, :-1].mT, labels[:, 1:], reduction="none").mean(1)


@pytest.mark.parametrize(("family", "attention"), FAMILIES)
def test_family_is_proved_in_a_text_test_and_with_padding_in_a_competition(kit, family, attention):
    model = kit.build_family(kit.build_tokenizer(), family, attention, **OPTIONS.get(family, {}))
    assert is_proved(model)

    is_real = np.arange(6) < np.array([[6], [5], [3], [6]])
    rows = {"input_ids": IDS.numpy(), "attention_mask": is_real.astype(int), "labels": np.where(is_real, IDS, -100)}
    pipeline = Pipeline(model, next_token, ["input_ids", "attention_mask"], ["labels"], None, has_keywords=True)
    require_causality(pipeline, convert_pipeline(pipeline, rows, method=""), rows, None, None)


@pytest.mark.slow
def test_large_vocabulary_is_proved_through_the_loss(kit):
    model = kit.build_family(range(2000), "gpt2", "eager")
    rows = {"input_ids": IDS.numpy(), "labels": IDS.numpy()}
    pipeline = Pipeline(model, next_token, ["input_ids"], ["labels"], None, has_keywords=True)
    require_causality(pipeline, convert_pipeline(pipeline, rows, method=""), rows, None, None)


@pytest.mark.slow
@pytest.mark.usefixtures("kit")
def test_decoder_of_t5_is_proved():
    transformers = import_module("transformers")
    sizes = {"vocab_size": 200, "d_model": 16, "d_kv": 8, "d_ff": 16, "num_layers": 1, "num_heads": 2}
    model = transformers.T5ForConditionalGeneration(transformers.T5Config(**sizes)).eval()
    rows = {"input_ids": IDS.flip(0).numpy(), "decoder_input_ids": IDS[:, :-1].numpy(), "labels": IDS[:, 1:].numpy()}

    def loss(logits, labels):
        return torch.nn.functional.cross_entropy(logits.mT, labels, reduction="none").mean(1)

    pipeline = Pipeline(model, loss, ["input_ids", "decoder_input_ids"], ["labels"], None, has_keywords=True)
    require_causality(pipeline, convert_pipeline(pipeline, rows, method=""), rows, None, None)


def test_model_that_normalizes_over_the_text_is_not_proved(kit):
    model = kit.build_model(kit.build_tokenizer())
    model.transformer.ln_f.register_forward_hook(lambda _, __, hidden: hidden - hidden.mean(1, keepdim=True))
    assert not is_proved(model)


@pytest.mark.slow
def test_virtual_tokens_of_prompt_tuning_are_skipped(kit):
    peft = import_module("peft")
    config = peft.PromptTuningConfig(task_type="CAUSAL_LM", num_virtual_tokens=3)
    model = peft.get_peft_model(kit.build_model(kit.build_tokenizer()), config).eval()
    expected = model(IDS).logits[:, 3:].take_along_dim(PLACES[..., None], 1)
    torch.testing.assert_close(select_logits(model, IDS, PLACES), expected)
    assert is_proved(model)
