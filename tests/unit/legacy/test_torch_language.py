"""Tests for converting language models: handwritten norms, rotary positions, grouped heads and tied weights."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import torch
from safetensors.torch import load
from torch import Tensor, nn
from torch.nn import functional

from zarathustra.core.errors import Invalid
from zarathustra.files.weights import encode_model, fit_parameters
from zarathustra.formats.architecture import LARGE, parse_architecture
from zarathustra.formats.causality import validate_causality
from zarathustra.legacy.torch_converter import from_adapted, from_torch, to_torch
from zarathustra.scoring.model import save_parameters

pytestmark = pytest.mark.filterwarnings("ignore:.*zarathustra.create_continuous")

VOCABULARY, WIDTH, HEADS, GROUPS = 50, 32, 4, 2
SIZE = WIDTH // HEADS


class Norm(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.weight = nn.Parameter(1 + torch.rand(WIDTH))
        self.epsilon = 1e-4

    def forward(self, x: Tensor) -> Tensor:
        return self.weight * (x * torch.rsqrt(x.pow(2).mean(-1, keepdim=True) + self.epsilon))


def turn(x: Tensor) -> Tensor:
    angles = torch.arange(x.shape[2])[:, None] / 500 ** (torch.arange(0, SIZE, 2) / SIZE)
    angles = torch.cat([angles, angles], 1)
    first, second = x.chunk(2, -1)
    return x * angles.cos() + torch.cat((-second, first), -1) * angles.sin()


class Block(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.first, self.second = Norm(), Norm()
        self.query, self.leave = nn.Linear(WIDTH, WIDTH), nn.Linear(WIDTH, WIDTH, bias=False)
        self.key, self.value = (nn.Linear(WIDTH, GROUPS * SIZE, bias=False) for _ in range(2))
        self.gate, self.up, self.down = nn.Linear(WIDTH, 40), nn.Linear(WIDTH, 40), nn.Linear(40, WIDTH)

    def forward(self, x: Tensor) -> Tensor:
        y = self.first(x)
        query, key, value = (
            layer(y).view(*x.shape[:2], -1, SIZE).transpose(1, 2) for layer in (self.query, self.key, self.value)
        )
        key, value = turn(key).repeat_interleave(HEADS // GROUPS, 1), value.repeat_interleave(HEADS // GROUPS, 1)
        mixed = functional.scaled_dot_product_attention(turn(query), key, value, is_causal=True)
        x = x + self.leave(mixed.transpose(1, 2).reshape(x.shape))
        y = self.second(x)
        return x + self.down(functional.silu(self.gate(y)) * self.up(y))


class Language(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.tokens, self.block, self.norm = nn.Embedding(VOCABULARY, WIDTH), Block(), Norm()
        self.head = nn.Linear(WIDTH, VOCABULARY, bias=False)
        self.head.weight = self.tokens.weight

    def forward(self, tokens: Tensor) -> Tensor:
        return self.head(self.norm(self.block(self.tokens(tokens))))


def list_ops(architecture: bytes) -> list[str]:
    return [node["op"] for node in json.loads(architecture)["nodes"]]


def test_primitive_operations_are_fused_into_the_equivalent_ops() -> None:
    torch.manual_seed(1)
    model, tokens = Language(), torch.randint(VOCABULARY, (2, 20))

    architecture, parameters = from_torch(model, tokens)

    attention = ["Linear", "Linear", "Linear", "Rotary", "Rotary", "Attention", "Linear", "Add"]
    gated = ["RMSNorm", "Linear", "SiLU", "Linear", "Mul", "Linear", "Add"]
    assert list_ops(architecture) == ["Embedding", "RMSNorm", *attention, *gated, "RMSNorm", "Linear"]
    turns = {node["args"]["base"] for node in json.loads(architecture)["nodes"] if node["op"] == "Rotary"}
    assert turns == {500.0}
    validate_causality(replace(parse_architecture(architecture), engine="float32"))
    torch.testing.assert_close(to_torch(architecture, parameters)(tokens), model(tokens), atol=1e-4, rtol=1e-4)


def test_tied_weights_are_stored_once_and_trained_together() -> None:
    model = Language()
    architecture, parameters = from_torch(model, torch.zeros(1, 9, dtype=torch.int64))
    assert parse_architecture(architecture).parameters == sum(one.numel() for one in model.parameters())

    module = to_torch(architecture, parameters)
    with torch.no_grad():
        module.layers[0].weight += 1  # type: ignore[operator]
    assert torch.equal(module.layers[0].weight, module.layers[-1].weight)  # type: ignore[arg-type]
    assert len(save_parameters(module)) == len(parameters)


def test_adapter_parameters_contain_only_trainable_tensors() -> None:
    model, tokens = Language().requires_grad_(False), torch.randint(VOCABULARY, (2, 9))
    model.block.up.requires_grad_(True)

    architecture, parameters, base = from_adapted(model, tokens)

    assert {*load(parameters)} == {"block_up.weight", "block_up.bias"}
    torch.testing.assert_close(to_torch(architecture, parameters, base)(tokens), model(tokens), atol=1e-4, rtol=1e-4)


def test_fully_trainable_module_is_rejected_as_an_adapter() -> None:
    with pytest.raises(Invalid, match=r"^bad_data:"):
        from_adapted(Language(), torch.zeros(1, 9, dtype=torch.int64))


SLOW = 500 ** -(torch.arange(0, SIZE, 2) / SIZE)


class Rotated(nn.Module):
    """An attention-only model with rotary positions, a Phi-3-style fused projection and a zero padding token."""

    def __init__(self, rotate: Callable[[Tensor], Tensor], layers: int = 1) -> None:
        super().__init__()
        self.rotate = rotate
        self.tokens = nn.Embedding(VOCABULARY, WIDTH, padding_idx=0)
        self.fused = nn.ModuleList(nn.Linear(WIDTH, WIDTH + 2 * GROUPS * SIZE, bias=False) for _ in range(layers))

    def forward(self, tokens: Tensor) -> Tensor:
        x = self.tokens(tokens)
        for layer in self.fused:
            parts = layer(x).split([WIDTH, GROUPS * SIZE, GROUPS * SIZE], 2)
            query, key, value = (one.unflatten(2, (-1, SIZE)).transpose(1, 2) for one in parts)
            key, value = (one.repeat_interleave(HEADS // GROUPS, 1) for one in (self.rotate(key), value))
            mixed = functional.scaled_dot_product_attention(self.rotate(query), key, value, is_causal=True)
            x = x + mixed.transpose(1, 2).flatten(2)
        return x


def rotate(x: Tensor, frequencies: Tensor, *, gain: float = 1, start: int = 0, sign: int = -1) -> Tensor:
    """Apply rotary position embedding to the features that `frequencies` covers, and pass the rest through."""
    angles = (start + torch.arange(x.shape[2]))[:, None] * frequencies.repeat(2)
    turned, passed = x[..., : angles.shape[1]], x[..., angles.shape[1] :]
    first, second = turned.chunk(2, -1)
    turned = turned * (gain * angles.cos()) + torch.cat((sign * second, first), -1) * (gain * angles.sin())
    return torch.cat([turned, passed], -1)


@pytest.mark.parametrize(
    ("frequencies", "options", "added"),
    [
        (SLOW, {}, 0),
        (SLOW**1.2345678, {}, 0),
        (SLOW / torch.tensor([1, 1, 3, 32]), {}, 0),
        (SLOW * torch.tensor([1, 1, 1.02, 1]), {}, 0),
        (SLOW / 4, {}, 0),
        (SLOW / torch.tensor([1, 2, 4, 1e6]), {"gain": 1.2}, 1),
        (SLOW[::2], {}, 0),
        (SLOW, {"start": 5}, None),
        (SLOW, {"sign": 1}, None),
    ],
    ids=["plain", "odd base", "llama 3", "nearly plain", "linear", "yarn", "partial", "offset", "no rotation"],
)
def test_rotary_embedding_traced_on_padding_works_for_other_tokens(
    frequencies: Tensor, options: dict[str, Any], added: int | None
) -> None:
    torch.manual_seed(2)
    model, tokens = Rotated(lambda x: rotate(x, frequencies, **options)), torch.randint(VOCABULARY, (4, 40))

    architecture, parameters = from_torch(model, torch.zeros(1, 40, dtype=torch.int64))

    torch.testing.assert_close(to_torch(architecture, parameters)(tokens), model(tokens), atol=1e-5, rtol=1e-4)
    validate_causality(replace(parse_architecture(architecture), engine="float32"))
    if added is not None:
        assert parse_architecture(architecture).parameters == sum(one.numel() for one in model.parameters()) + added


def test_scaled_rotary_embedding_shares_its_matrices_across_layers() -> None:
    model = Rotated(lambda x: rotate(x, SLOW / 4), layers=3)
    assert list_ops(from_torch(model, torch.zeros(1, 8, dtype=torch.int64))[0]).count("Rotary") == len(SLOW)


class OffsetNorm(Norm):
    """Gemma's RMSNorm, which scales by 1 + weight. The weight starts at zero, so a plain norm would output zeros."""

    def __init__(self) -> None:
        super().__init__()
        nn.init.zeros_(self.weight)

    def forward(self, x: Tensor) -> Tensor:
        return (1 + self.weight) * x * torch.rsqrt(x.pow(2).mean(-1, keepdim=True) + self.epsilon)


def test_norm_with_an_offset_becomes_one_op() -> None:
    model, x = nn.Sequential(OffsetNorm()), torch.randn(3, 2, WIDTH)
    architecture, parameters = from_torch(model, x)
    assert list_ops(architecture) == ["RMSNorm"]
    torch.testing.assert_close(to_torch(architecture, parameters)(x), model(x))


LIBRARY: dict[str, Any] = {"num_attention_heads": 4, "num_hidden_layers": 2, "hidden_size": 64, "vocab_size": 50}
LIBRARY |= {"pad_token_id": 0, "bos_token_id": 1, "eos_token_id": 2, "initializer_range": 0.1}
GROUPED = {**LIBRARY, "num_key_value_heads": 2, "intermediate_size": 96}
SCALED = {"rope_theta": 500_000.0, "factor": 32.0, "original_max_position_embeddings": 8192}
LLAMA_3 = {"rope_parameters": SCALED | {"rope_type": "llama3", "low_freq_factor": 1.0, "high_freq_factor": 4.0}}
YARN = {"rope_parameters": SCALED | {"rope_type": "yarn"}}
LONG = {**GROUPED, "max_position_embeddings": 32 * 8192}
# docs/guides/model-formats.md#converting-a-torch-module lists these families.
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
@pytest.mark.parametrize("length", [24, 300])
def test_transformers_model_converts_without_changes(family: str, length: int, tmp_path: Path) -> None:
    from transformers import AutoConfig, AutoModelForCausalLM

    name, options, takes_checkpoints = FAMILIES[family]
    torch.manual_seed(0)
    model = AutoModelForCausalLM.from_config(AutoConfig.for_model(name, **options)).eval()
    tokens = torch.randint(50, (2, length))

    architecture, parameters = from_torch(model, torch.zeros_like(tokens), engine=LARGE)

    parsed = parse_architecture(architecture)
    validate_causality(replace(parsed, engine="float32"))
    assert parsed.parameters <= 1.01 * sum(one.numel() for one in model.parameters())
    torch.testing.assert_close(to_torch(architecture, parameters)(tokens), model(tokens).logits, atol=1e-4, rtol=1e-3)

    for parameter in model.parameters():
        parameter.data += 0.01 * torch.randn_like(parameter)
    model.save_pretrained(tmp_path)
    if not takes_checkpoints:
        with pytest.raises(Invalid, match="convert the trained module"):
            fit_parameters(encode_model(tmp_path), parsed)
        return
    trained = to_torch(architecture, fit_parameters(encode_model(tmp_path), parsed))
    torch.testing.assert_close(trained(tokens), model(tokens).logits, atol=1e-4, rtol=1e-3)
