"""Tests that published projects from the first torch converter are still scored, trained, submitted to and exported."""

from pathlib import Path
from typing import Any

import numpy as np
import onnxruntime
import pytest
import torch
from safetensors.torch import load
from torch import Tensor

from tests.kit.first_converter import load_converted, read_saved
from tests.kit.scoring.adapters import ADAPTED, BASE, build_adapter
from zarathustra import Invalid, build_module, encode_model, load_module, save_parameters, to_torch
from zarathustra.files.weights import fit_parameters
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.causality import validate_causality
from zarathustra.formats.parameters import parse_model
from zarathustra.kinds.export import export_network
from zarathustra.scoring.engines import build_graph

MODELS = ["mlp", "cnn", "language model", "adapted language model"]


def load_sample(model: str) -> tuple[Tensor, Tensor]:
    """Return inputs, and the original module's outputs for them."""
    sample = load(read_saved(model, "sample.safetensors"))
    return sample["inputs"], sample["outputs"]


def run_engine(model: str, weights: bytes, inputs: Tensor) -> Any:
    raw, _, base = load_converted(model)
    architecture = parse_architecture(raw)
    graph = build_graph(architecture, parse_model(architecture, base, weights))
    values = inputs.double() if inputs.is_floating_point() else inputs
    (outputs,) = graph.run({architecture.inputs[0].id: values.numpy()}).values()
    return outputs.reshape(-1, *architecture.output_shapes[0])


@pytest.mark.parametrize("model", MODELS)
def test_engine_torch_and_onnx_compute_the_outputs_of_the_original(model: str) -> None:
    (raw, weights, base), (inputs, expected) = load_converted(model), load_sample(model)
    architecture = parse_architecture(raw)
    session = onnxruntime.InferenceSession(export_network(architecture, parse_model(architecture, base, weights)))
    (exported,) = session.run(None, {architecture.inputs[0].id: inputs.numpy()})
    for found in (run_engine(model, weights, inputs), to_torch(raw, weights, base)(inputs).detach(), exported):
        np.testing.assert_allclose(found, expected, atol=1e-4, rtol=1e-4)


@pytest.mark.parametrize("model", MODELS)
def test_pulled_module_trains_and_is_submitted_in_every_form(model: str, tmp_path: Path) -> None:
    (raw, weights, base), (inputs, before) = load_converted(model), load_sample(model)
    for name, content in {"architecture.json": raw, "champion.safetensors": weights, "base.safetensors": base}.items():
        if content:
            (tmp_path / name).write_bytes(content)
    for module in (load_module(tmp_path), build_module(raw, base)):
        module.eval()(inputs).square().mean().backward()
        torch.optim.Adam([one for one in module.parameters() if one.requires_grad], lr=0.01).step()
        after = module(inputs).detach()
        assert not torch.allclose(after, before, atol=1e-3)
        for saved in (save_parameters(module), encode_model(module), encode_model(module.state_dict())):
            submitted = fit_parameters(saved, module.architecture)
            np.testing.assert_allclose(run_engine(model, submitted, inputs), after, atol=1e-4, rtol=1e-4)


def test_tied_weights_are_stored_once_and_trained_together() -> None:
    architecture, weights, _ = load_converted("language model")
    module: Any = to_torch(architecture, weights)
    validate_causality(module.architecture)
    with torch.no_grad():
        module.layers[0].weight += 1
    assert torch.equal(module.layers[0].weight, module.layers[-1].weight)
    assert len(save_parameters(module)) == len(weights)


def test_adapter_converted_to_torch_runs_with_its_base() -> None:
    x = torch.linspace(-2, 2, 9).reshape(-1, 1)
    with torch.no_grad():
        torch.testing.assert_close(to_torch(ADAPTED, build_adapter(1.0), BASE)(x), x * x, atol=0.1, rtol=0)


def test_adapter_saves_only_its_trainable_tensors() -> None:
    module = to_torch(*load_converted("adapted language model"))
    assert {*load(save_parameters(module))} == {"block_up.weight", "block_up.bias"}


LIBRARY: dict[str, Any] = {"num_attention_heads": 4, "num_hidden_layers": 2, "hidden_size": 64, "vocab_size": 50}
LIBRARY |= {"pad_token_id": 0, "bos_token_id": 1, "eos_token_id": 2, "initializer_range": 0.1}
GROUPED = {**LIBRARY, "num_key_value_heads": 2, "intermediate_size": 96}
SCALED = {"rope_theta": 500_000.0, "factor": 32.0, "original_max_position_embeddings": 8192}
LLAMA_3 = {"rope_parameters": SCALED | {"rope_type": "llama3", "low_freq_factor": 1.0, "high_freq_factor": 4.0}}
YARN = {"rope_parameters": SCALED | {"rope_type": "yarn"}}
LONG = {**GROUPED, "max_position_embeddings": 32 * 8192}
# The last value says whether `save_pretrained` can be submitted.
FAMILIES = {
    "GPT-2": ("gpt2", LIBRARY, True),
    "Llama": ("llama", GROUPED | {"tie_word_embeddings": True}, True),
    "Llama 3.2": ("llama", LONG | LLAMA_3 | {"num_hidden_layers": 16, "head_dim": 64, "initializer_range": 0.02}, True),
    "Mistral": ("mistral", GROUPED, True),
    "Qwen2": ("qwen2", GROUPED, True),
    "Qwen2 with YaRN": ("qwen2", LONG | YARN, False),
    "Qwen3": ("qwen3", GROUPED | {"head_dim": 16}, True),
    "Phi-3": ("phi3", GROUPED, True),
    "Phi-3 with a partial rotation": ("phi3", GROUPED | {"partial_rotary_factor": 0.75}, True),
    "Gemma": ("gemma", GROUPED | {"head_dim": 16}, False),
    "Gemma 3": ("gemma3_text", GROUPED | {"head_dim": 16}, False),
    "OLMo 2": ("olmo2", GROUPED, True),
    "SmolLM3": ("smollm3", GROUPED, True),
    "StarCoder2": ("starcoder2", GROUPED, True),
}


@pytest.mark.usefixtures("hub")
@pytest.mark.parametrize("family", FAMILIES)
def test_saved_transformers_model_is_submitted(family: str, tmp_path: Path) -> None:
    from transformers import AutoConfig, AutoModelForCausalLM

    name, options, takes_checkpoints = FAMILIES[family]
    torch.manual_seed(0)
    model = AutoModelForCausalLM.from_config(AutoConfig.for_model(name, **options)).eval()
    tokens, architecture = torch.randint(50, (2, 24)), load_converted(family)[0]
    parsed = parse_architecture(architecture)
    for parameter in model.parameters():
        parameter.data += 0.01 * torch.randn_like(parameter)
    model.save_pretrained(tmp_path)
    if not takes_checkpoints:
        with pytest.raises(Invalid, match="train the module that `load_module` builds"):
            fit_parameters(encode_model(tmp_path), parsed)
        return
    trained = to_torch(architecture, fit_parameters(encode_model(tmp_path), parsed))
    torch.testing.assert_close(trained(tokens), model(tokens).logits, atol=1e-4, rtol=1e-3)
