"""A model is published in the state in which a trainer or peft leaves it, or the refusal says what to do."""

from importlib import import_module

import pytest
import torch
from torch import nn

from tests.kit.continuous import create, run_submission
from zarathustra.core.errors import Invalid

EVALUATOR = "CALLS = 1\ndef evaluate(model, rng):\n    x = rng.integers(2, 20, (4, 6))\n    return ({} - 1) ** 2\n"
LOGITS = EVALUATOR.format("model(x).logits")
IDS = torch.arange(24).reshape(4, 6) % 18 + 2


def build_model(*, has_adapter):
    transformers, peft = map(import_module, ("transformers", "peft"))
    torch.manual_seed(0)
    config = transformers.LlamaConfig(
        vocab_size=20, hidden_size=16, intermediate_size=32, num_hidden_layers=1, num_attention_heads=2
    )
    model = transformers.LlamaForCausalLM(config)
    return peft.get_peft_model(model, peft.LoraConfig(task_type="CAUSAL_LM")) if has_adapter else model


def train_with_trainer(model, **settings):
    transformers = import_module("transformers")
    rows = [{"input_ids": ids, "labels": ids} for ids in IDS]
    transformers.Trainer(model, transformers.TrainingArguments(**settings), train_dataset=rows).train()


def train_with_trl(model, **settings):
    transformers, trl, tokenizers, datasets = map(import_module, ("transformers", "trl", "tokenizers", "datasets"))
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel({str(token): token for token in range(20)}, "0"))
    tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=words, pad_token="0", eos_token="1")
    rows = datasets.Dataset.from_dict({"input_ids": IDS.tolist()})
    trl.SFTTrainer(model, trl.SFTConfig(**settings), train_dataset=rows, processing_class=tokenizer).train()


@pytest.mark.usefixtures("model_packages")
@pytest.mark.parametrize("has_adapter", [False, True])
@pytest.mark.parametrize("train", [train_with_trainer, train_with_trl])
@pytest.mark.parametrize("call", [None, lambda model, ids: model(input_ids=ids).logits], ids=["forward", "call"])
def test_model_fresh_from_a_trainer_is_published_and_can_be_trained_on(tmp_path, monkeypatch, train, has_adapter, call):
    monkeypatch.setenv("HF_HUB_DISABLE_TELEMETRY", "1")
    settings = {"output_dir": tmp_path / "run", "max_steps": 2, "learning_rate": 0.01, "save_strategy": "no"}
    settings |= {"bf16": True, "use_cpu": True, "report_to": []}
    model, reference = build_model(has_adapter=has_adapter), build_model(has_adapter=has_adapter)
    train(model, **settings)

    create(tmp_path, model, EVALUATOR.format("model(x)") if call else LOGITS, call=call)

    train(model, **settings)
    reference.load_state_dict(model.state_dict())
    found = torch.tensor(run_submission(tmp_path, model, IDS.numpy())).float()
    torch.testing.assert_close(found.flatten(), reference.eval()(IDS).logits.flatten())


@pytest.mark.usefixtures("model_packages")
def test_refusal_of_a_loaded_or_merged_adapter_names_the_cause(tmp_path):
    build_model(has_adapter=True).save_pretrained(tmp_path / "adapter")
    loaded = import_module("peft").PeftModel.from_pretrained(build_model(has_adapter=False), tmp_path / "adapter")
    with pytest.raises(Invalid, match="is_trainable=True"):
        create(tmp_path, loaded, LOGITS)
    merged = loaded.merge_and_unload()
    with pytest.raises(Invalid, match=r"merge_and_unload.*requires_grad_"):
        create(tmp_path, merged, LOGITS)
    draft = create(tmp_path, merged.requires_grad_(True), LOGITS)
    assert "adapter" not in " ".join(draft.warnings)


@pytest.mark.parametrize(
    ("module", "output", "names_call"),
    [
        (nn.ModuleDict({"encoder": nn.Linear(6, 1)}), "model(x)", True),
        (nn.Bilinear(6, 6, 1), "model(x)", True),
        (nn.Linear(6, 1), "model.encode(x)", True),
        (nn.Linear(6, 1), "model(x) + undefined", False),
    ],
)
def test_refusal_names_call_only_if_forward_is_unusable(tmp_path, module, output, names_call):
    with pytest.raises(Invalid) as refused:
        create(tmp_path, module, EVALUATOR.format(output))
    assert ("`call=`" in refused.value.message) == names_call
