"""Exported weights load into the owner's class, or into peft, without Zarathustra."""

from copy import deepcopy
from importlib import import_module

import pytest
import safetensors.torch
import torch
from torch import nn

from tests.kit.continuous import create
from zarathustra.sdk.hub_export.weights import convert_champion
from zarathustra.sdk.projects.folder import load_artefacts, write_folder


class Mixed(nn.Module):
    """Has tied, frozen, scalar and complex tensors, and a random buffer."""

    def __init__(self):
        super().__init__()
        shared = nn.Linear(3, 3)
        self.layers = nn.Sequential(shared, nn.BatchNorm1d(3), shared, nn.Linear(3, 3).requires_grad_(False))
        self.scale = nn.Parameter(torch.rand(()))
        self.phase = nn.Parameter(torch.randn(3, dtype=torch.complex64))
        self.register_buffer("shift", torch.randn(3))

    def forward(self, x):
        return (self.layers(x + self.shift) * self.phase).imag * self.scale


def export(root, module, output, **options):
    create(root, module, f"CALLS = 1\ndef evaluate(model, rng):\n    return ({output} - 1) ** 2\n", **options)
    exported = convert_champion(load_artefacts(root / "project"))
    write_folder(root / "hub", exported.files)
    return exported


def test_cards_code_restores_the_whole_state_dict(tmp_path):
    torch.manual_seed(0)
    owners, fresh, x = Mixed().eval(), Mixed().eval(), torch.randn(5, 3)
    exported = export(tmp_path, owners, "model(rng.normal(size=(128, 3)))")

    exec(exported.code, {"model": fresh, "folder": tmp_path / "hub", "safetensors": safetensors})  # noqa: S102

    assert torch.equal(fresh(x), owners(x))
    assert b"class Mixed" in exported.files["model.py"]
    assert "plain `model(x)`" not in exported.note


def normalized(model, x):
    return model(x / 4)


def test_card_warns_that_the_score_is_that_of_the_owners_call(tmp_path):
    exported = export(tmp_path, nn.Linear(3, 3), "model(rng.normal(size=(128, 3)))", call=normalized)

    assert "plain `model(x)`" in exported.note
    assert b"def normalized(model, x)" in exported.files["model.py"]


@pytest.mark.usefixtures("hub")
def test_peft_loads_the_adapter_with_its_frozen_tensors(tmp_path):
    torch.manual_seed(0)
    peft, transformers = import_module("peft"), import_module("transformers")
    sizes = {"hidden_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2, "intermediate_size": 16}
    base = transformers.LlamaForCausalLM(transformers.LlamaConfig(vocab_size=20, name_or_path="example/tiny", **sizes))
    config = peft.LoraConfig(task_type="CAUSAL_LM", init_lora_weights=False, use_dora=True, modules_to_save=["lm_head"])
    owners = peft.get_peft_model(deepcopy(base), config).eval()
    next(tensor for name, tensor in owners.named_parameters() if "lora_A" in name).requires_grad_(False)
    exported = export(tmp_path, owners, "model(rng.integers(20, size=(128, 4))).logits")

    torch.nn.init.normal_(base.model.norm.weight)  # as for a layer that the base's checkpoint lacks
    names = {"peft": peft, "safetensors": safetensors, "base_model": base, "folder": tmp_path / "hub"}
    exec(exported.code, names)  # noqa: S102

    tokens = torch.randint(20, (2, 4))
    torch.testing.assert_close(names["model"](tokens).logits, owners(tokens).logits)
    saved = safetensors.torch.load(exported.files["adapter_model.safetensors"])
    assert saved.keys() == peft.get_peft_model_state_dict(owners, save_embedding_layers=False).keys()
    assert exported.base_model == "example/tiny"
