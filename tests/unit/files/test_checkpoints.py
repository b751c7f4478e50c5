"""Tests for loading a checkpoint of a project's original torch module as a submission, and for its errors."""

import argparse
import copy
from collections import defaultdict
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import safetensors.torch
import torch
from torch import Tensor, nn
from torch.nn import functional

from tests.kit.first_converter import load_converted, read_saved
from zarathustra.core.errors import Invalid
from zarathustra.files.weights import encode_model, fit_parameters
from zarathustra.formats.architecture import parse_architecture
from zarathustra.scoring.equivalent import to_torch

WIDTH = 8
X = torch.randn(4, 5, WIDTH, generator=torch.Generator().manual_seed(0))
State = dict[str, Tensor]


class Net(nn.Module):
    def __init__(self, do: Callable[[Any, Tensor], Tensor] = lambda self, x: self.layer(x), **parts: Any) -> None:
        super().__init__()
        self.do = do
        for name, part in parts.items():
            setattr(self, name, part)

    def forward(self, x: Tensor) -> Tensor:
        return self.do(self, x)


class Conv1D(nn.Module):
    """GPT-2's linear layer, whose weight is transposed (inputs × outputs). All-zero weights hide that."""

    def __init__(self, outputs: int = WIDTH) -> None:
        super().__init__()
        self.weight, self.bias = nn.Parameter(torch.zeros(WIDTH, outputs)), nn.Parameter(torch.zeros(outputs))

    def forward(self, x: Tensor) -> Tensor:
        return torch.addmm(self.bias, x.reshape(-1, WIDTH), self.weight).view(*x.shape[:2], -1)


def linear(outputs: int = WIDTH, *, bias: bool = True) -> nn.Module:
    return nn.Linear(WIDTH, outputs, bias)


def attend(*parts: Tensor, scale: float | None = None) -> Tensor:
    query, key, value = (one.unflatten(2, (2, -1)).transpose(1, 2) for one in parts)
    return functional.scaled_dot_product_attention(query, key, value, scale=scale).transpose(1, 2).flatten(2)


def build_fused(layer: Callable[[int], nn.Module], scale: float | None = None) -> nn.Module:
    def do(self: Any, x: Tensor) -> Tensor:
        return self.c_proj(attend(*self.c_attn(x).chunk(3, 2), scale=scale))

    return nn.Sequential(*(Net(do, c_attn=layer(3 * WIDTH), c_proj=layer(WIDTH)) for _ in range(2)))


def build_separate(**names: str) -> nn.Module:
    def do(self: Any, x: Tensor) -> Tensor:
        return self.output(attend(*(getattr(self.inner, names[part])(x) for part in "qkv")))

    inner = Net(**{name: linear(bias=part != "k") for part, name in names.items()})
    return Net(do, inner=inner, output=Net(layer=linear()))


def build_wide_norm() -> nn.Module:
    """Build a BatchNorm with variances beyond the weights file's value limit, as pretrained ResNets have."""
    norm = nn.BatchNorm1d(5)
    norm.get_buffer("running_var").copy_(torch.tensor([1, 0, 999.9, 5e3, 1e5]))
    return nn.Sequential(norm)


def build_tied() -> nn.Module:
    first, second = linear(bias=False), linear(bias=False)
    second.weight = first.weight
    return nn.Sequential(first, nn.Tanh(), second)


def build_lora(adapter: str = "default") -> nn.Module:
    def do(self: Any, x: Tensor) -> Tensor:
        return self.base_layer(x) + 2 * self.lora_B[adapter](self.lora_A[adapter](x))

    down, up = (nn.ModuleDict({adapter: linear(bias=False)}) for _ in range(2))
    return Net(do, base_layer=Conv1D().requires_grad_(False), lora_A=down, lora_B=up)


def train(module: nn.Module) -> nn.Module:
    """Simulate training: return a copy of the module with perturbed weights and running statistics."""
    trained, generator = copy.deepcopy(module).eval(), torch.Generator().manual_seed(1)
    statistics = [one for name, one in trained.named_buffers() if "running" in name]
    for tensor in [one for one in trained.parameters() if one.requires_grad] + statistics:
        tensor.data += 0.3 * torch.rand(tensor.shape, generator=generator)
    return trained


def assert_same_model(converted: tuple[bytes, ...], saved: Any, module: nn.Module) -> None:
    architecture, _, *base = converted
    parameters = fit_parameters(encode_model(saved), parse_architecture(architecture))
    with torch.no_grad():
        torch.testing.assert_close(to_torch(architecture, parameters, *base)(X), module(X), atol=1e-5, rtol=1e-4)


READABLE: Mapping[str, Callable[[], nn.Module]] = {
    "transposed square": lambda: Net(layer=Conv1D()),
    "transposed oblong": lambda: Net(layer=Conv1D(3)),
    "used by its parent": lambda: Net(lambda self, x: x @ self.layer.weight, layer=linear(bias=False)),
    "positions": lambda: Net(lambda self, x: x + self.wpe(torch.arange(5)), wpe=nn.Embedding(9, WIDTH)),
    "fused attention": lambda: build_fused(linear),
    "fused and transposed attention": lambda: build_fused(Conv1D),
    "separate attention": lambda: build_separate(v="value", k="key", q="query"),
    "torch's attention": lambda: nn.TransformerEncoderLayer(WIDTH, 2, 16, batch_first=True),
    "batch norm": lambda: Net(layer=nn.BatchNorm1d(5)),
    "batch norm with large variances": build_wide_norm,
    "tied": build_tied,
    "a name that is taken": lambda: Net(lambda s, x: s.fc_2(s.fc(s.fc(x))), fc=linear(), fc_2=linear()),
}
COMPUTED: Mapping[str, Callable[[], nn.Module]] = {
    "batch norm with another epsilon": lambda: Net(layer=nn.BatchNorm1d(5, eps=0.1)),
    "scaled weight": lambda: Net(lambda s, x: functional.linear(x, 2 * s.fc.weight), fc=linear(bias=False)),
    "masked weight": lambda: Net(lambda s, x: functional.linear(x, s.fc.weight.tril()), fc=linear(bias=False)),
    "scaled attention": lambda: build_fused(linear, scale=1.0),
    "misleading names": lambda: build_separate(q="key", k="query", v="value"),
}


@pytest.mark.parametrize("kind", READABLE)
def test_state_dict_of_the_trained_original_loads_as_the_same_model(kind: str) -> None:
    torch.manual_seed(0)
    module = READABLE[kind]()
    converted, trained = load_converted(kind), train(module)
    assert_same_model(converted, trained.state_dict(), trained)
    assert_same_model(converted, {f"module.{name}": one for name, one in trained.state_dict().items()}, trained)


@pytest.mark.parametrize("kind", COMPUTED)
def test_checkpoint_needing_derived_tensors_is_rejected_with_working_advice(kind: str) -> None:
    torch.manual_seed(0)
    module = COMPUTED[kind]()
    converted, trained = load_converted(kind), train(module)
    with pytest.raises(Invalid, match="train the module that `load_module` builds"):
        assert_same_model(converted, trained.state_dict(), trained)

    equivalent = train(to_torch(*converted))
    assert_same_model(converted, equivalent, equivalent)
    weights = safetensors.torch.load(encode_model(equivalent))
    assert_same_model(converted, {f"module.{name}": one for name, one in weights.items()}, equivalent)


def test_tensors_without_a_layer_name_are_also_transposed() -> None:
    trained = train(Conv1D())
    assert_same_model(load_converted("no layer name"), trained.state_dict(), trained)


def test_names_longer_than_a_node_id_are_matched_by_suffix() -> None:
    name = "a_block_with_a_very_long_name_" * 3
    module = Net(lambda self, x: getattr(self, name)(x), **{name: nn.Sequential(Conv1D(), Conv1D())})
    trained = train(module)
    assert_same_model(load_converted("long names"), trained.state_dict(), trained)


@pytest.mark.parametrize("adapter", ["default", "my_task"])
def test_peft_adapter_checkpoint_loads_as_the_same_model(adapter: str, tmp_path: Path) -> None:
    module = Net(lambda self, x: self.v(self.q(x)), q=build_lora(adapter), v=build_lora(adapter))
    module.load_state_dict(safetensors.torch.load(read_saved(f"adapter {adapter}", "original.safetensors")))
    converted, trained = load_converted(f"adapter {adapter}"), train(module)
    state = {name.replace(f".{adapter}.", "."): one for name, one in trained.state_dict().items() if "lora" in name}
    saved = {f"base_model.model.{name}": one for name, one in state.items()}
    safetensors.torch.save_file(saved, tmp_path / "adapter_model.safetensors")

    assert_same_model(converted, tmp_path, trained)
    assert_same_model(converted, trained.state_dict(), trained)


TWO_LAYERS = nn.Sequential(linear(bias=False), nn.Tanh(), linear(3))
RANDOM_STATE = {"torch": torch.get_rng_state(), "numpy": np.random.RandomState(0).get_state()}


@pytest.mark.parametrize(
    "wrap",
    [
        lambda state: {"model": state, "rng": torch.get_rng_state()},
        lambda state: {"model": state, "rng": RANDOM_STATE, "losses": torch.rand(9).double()},
        lambda state: {"model": state, "best": np.float64(0.9), "history": np.arange(3.0)},
        lambda state: {"model": state, "args": argparse.Namespace(out=Path("runs")), "log": defaultdict(list, a=[1])},
        lambda state: {"model": state, "criterion": nn.CrossEntropyLoss(torch.ones(3)).state_dict()},
        lambda state: {**state, "epoch": 3, "rng": torch.get_rng_state(), "position_ids": torch.arange(5)},
        lambda state: {**state, "loss_fn.weight": torch.ones(3)},
        lambda state: {"state_dict": {f"net.{name}": one for name, one in state.items()} | {"priors": torch.ones(3)}},
    ],
)
def test_extra_checkpoint_entries_are_ignored(wrap: Callable[[State], object], tmp_path: Path) -> None:
    trained = train(TWO_LAYERS)
    torch.save(wrap(trained.state_dict()), tmp_path / "last.pt")
    assert_same_model(load_converted("two layers"), tmp_path / "last.pt", trained)


@pytest.mark.parametrize("name", ["0.bias", "3.weight", "0.lora_A.weight", "scale", "metric_head.weight"])
def test_tensor_missing_from_the_architecture_is_rejected_by_name(name: str) -> None:
    extra = torch.ones((3, 3) if name.endswith("weight") else (WIDTH,))
    with pytest.raises(Invalid, match=f"architecture lacks.*{name}"):
        assert_same_model(load_converted("two layers"), TWO_LAYERS.state_dict() | {name: extra}, TWO_LAYERS)


def test_tied_weights_load_under_either_name_and_must_agree() -> None:
    module = build_tied()
    converted, state = load_converted("tied"), module.state_dict()
    assert_same_model(converted, {"2.weight": state["2.weight"]}, module)
    with pytest.raises(Invalid, match="ties weights that differ"):
        assert_same_model(converted, state | {"2.weight": state["2.weight"] + 1}, module)


class Touch:
    """An object that creates a file when unpickled, to detect code execution."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def __reduce__(self) -> tuple[Any, ...]:
        return open, (str(self.path), "w")


def test_function_referenced_by_a_checkpoint_is_not_called(tmp_path: Path) -> None:
    torch.save({"model": TWO_LAYERS.state_dict(), "note": Touch(tmp_path / "called")}, tmp_path / "last.pt")
    assert_same_model(load_converted("two layers"), tmp_path / "last.pt", TWO_LAYERS)
    assert not (tmp_path / "called").exists()
