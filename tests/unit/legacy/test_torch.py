"""Tests that torch modules round-trip through `from_torch`, and that unsupported layers are named in errors."""

import json
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import pytest
import torch
from torch import Tensor, nn
from torch.nn import functional

from tests.kit.scoring.adapters import ADAPTED, BASE, build_adapter
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.legacy.torch_converter import from_torch, to_torch

pytestmark = pytest.mark.filterwarnings("ignore:.*zarathustra.create_continuous")


class Classifier(nn.Module):
    """A small image classifier with a residual connection and functional calls instead of layers."""

    def __init__(self) -> None:
        super().__init__()
        self.first = nn.Conv2d(1, 8, 3, padding=1, bias=False)
        self.norm = nn.BatchNorm2d(8, eps=1e-3)
        self.second = nn.Conv2d(8, 8, 3, padding=1)
        self.drop = nn.Dropout(0.5)
        self.head = nn.Linear(8 * 4, 10)

    def forward(self, x: Tensor) -> Tensor:
        x = functional.relu(self.norm(self.first((x - torch.tensor([[[0.1]]])) / torch.full((1, 8, 8), 255.0))))
        left, right = x.chunk(2, dim=1)
        x = torch.cat([right, left], dim=1) + functional.gelu(self.second(x))
        x = functional.adaptive_avg_pool2d(functional.max_pool2d(x, 2), 2)
        return functional.log_softmax(self.head(self.drop(x.view(x.size(0), -1))), dim=1)


class LanguageModel(nn.Module):
    """A causal transformer that predicts the next token."""

    mask: Tensor

    def __init__(self, *, norm_first: bool) -> None:
        super().__init__()
        self.embed = nn.Embedding(50, 16)
        self.position = nn.Parameter(torch.randn(1, 12, 16))
        layer = nn.TransformerEncoderLayer(16, 4, 32, batch_first=True, norm_first=norm_first, activation="gelu")
        self.blocks = nn.TransformerEncoder(layer, 2, enable_nested_tensor=False)
        self.head = nn.Linear(16, 50)
        self.register_buffer("mask", nn.Transformer.generate_square_subsequent_mask(8))

    def forward(self, tokens: Tensor) -> Tensor:
        x = self.embed(tokens) * 4.0 + self.position[:, : tokens.shape[1]]
        return self.head(self.blocks(x, mask=self.mask, is_causal=True)[:, -1])  # type: ignore[no-any-return]  # modules return Any


class Attention(nn.Module):
    """Multi-head attention written with plain tensor operations."""

    def __init__(self) -> None:
        super().__init__()
        self.query, self.key, self.value = (nn.Linear(8, 8) for _ in range(3))

    def forward(self, x: Tensor) -> Tensor:
        heads = [one(x).reshape(-1, 5, 2, 4).permute(0, 2, 1, 3) for one in (self.query, self.key, self.value)]
        weights = torch.softmax(torch.matmul(heads[0], heads[1].transpose(-2, -1)), -1)
        return (weights @ heads[2]).transpose(1, 2).flatten(2)


class Recurrent(nn.Module):
    """A two-layer LSTM or GRU classifier that uses the top layer's final state."""

    def __init__(self, kind: type[nn.LSTM] | type[nn.GRU]) -> None:
        super().__init__()
        self.read = kind(4, 8, 2, batch_first=True)
        self.head = nn.Linear(8, 3)

    def forward(self, x: Tensor) -> Tensor:
        sequence, state = self.read(x)
        last = state[0] if isinstance(self.read, nn.LSTM) else state
        return self.head(last[-1] - sequence.mean(1))  # type: ignore[no-any-return]  # modules return Any


class Table(nn.Module):
    """A tabular model with a categorical input and a numeric input."""

    def __init__(self) -> None:
        super().__init__()
        self.embed = nn.Embedding(5, 3)
        self.head = nn.Sequential(nn.Linear(7, 8), nn.SiLU(), nn.Linear(8, 1))

    def forward(self, category: Tensor, numbers: Tensor) -> Tensor:
        return self.head(torch.cat([self.embed(category).squeeze(1), numbers], dim=-1))  # type: ignore[no-any-return]


class Sentences(nn.Module):
    """A library-style attention block: custom layers around torch's attention function, with optional settings."""

    def __init__(self, *, is_causal: bool) -> None:
        super().__init__()
        self.embed, self.positions = nn.Embedding(50, 8), nn.Embedding(12, 8)
        self.query, self.key, self.value, self.output = (nn.Linear(8, 8) for _ in range(4))
        self.norm = nn.LayerNorm(8, eps=1e-12)
        self.is_causal = is_causal

    def forward(self, tokens: Tensor, mask: Tensor | None = None) -> Tensor:
        batch, length = tokens.shape
        mask = torch.ones(batch, 1, length, length) if mask is None else mask
        places = torch.arange(length).expand(batch, -1)
        x = self.norm(self.embed(tokens) * 0.01 + self.positions(places) * 0.01)
        heads = [one(x).view(batch, length, -1, 4).transpose(1, 2) for one in (self.query, self.key, self.value)]
        mixed = functional.scaled_dot_product_attention(
            heads[0], heads[1], heads[2], attn_mask=None if mask.all() else mask, is_causal=self.is_causal, scale=0.3
        )
        return x + self.output(mixed.transpose(1, 2).reshape(batch, length, -1))  # type: ignore[no-any-return]


class Patches(nn.Module):
    """A vision transformer with a fused QKV projection, a class token and per-channel scale factors."""

    def __init__(self) -> None:
        super().__init__()
        self.cut = nn.Conv2d(3, 8, 4, stride=4)
        self.token = nn.Parameter(torch.randn(1, 1, 8))
        self.position = nn.Parameter(torch.randn(1, 5, 8))
        self.norm = nn.LayerNorm(8, eps=1e-6)
        self.heads, self.output = nn.Linear(8, 24, bias=False), nn.Linear(8, 8)
        self.factors = nn.Parameter(torch.randn(8))

    def forward(self, images: Tensor) -> Tensor:
        x = self.cut(images).flatten(2).transpose(1, 2)
        x = torch.cat([self.token.expand(len(x), -1, -1), x], dim=1) + self.position
        heads = self.heads(self.norm(x)).reshape(len(x), 5, 3, 2, 4).permute(2, 0, 3, 1, 4)
        query, key, value = heads.unbind(0)
        mixed = functional.scaled_dot_product_attention(query, key, value, dropout_p=0.0)
        x = x + self.output(mixed.transpose(1, 2).reshape(x.shape)) * self.factors
        return x[:, 0]


class Mobile(nn.Module):
    """A MobileNet-style model with clipped activations and a squeeze-and-excitation block."""

    def __init__(self) -> None:
        super().__init__()
        self.start = nn.Sequential(nn.Conv2d(1, 4, 3, padding=1), nn.BatchNorm2d(4), nn.ReLU6(), nn.Hardswish())
        self.squeeze = nn.Sequential(nn.Conv2d(4, 4, 1), nn.Hardsigmoid())
        self.end = nn.Sequential(nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(4, 2))

    def forward(self, x: Tensor) -> Tensor:
        x = self.start(x * 4)
        return self.end(1 - x * self.squeeze(x.mean((2, 3), keepdim=True)))  # type: ignore[no-any-return]


MODULES: list[tuple[nn.Module, tuple[Tensor, ...]]] = [
    (nn.Sequential(nn.Linear(4, 8), nn.BatchNorm1d(8), nn.Tanh(), nn.Linear(8, 1)), (torch.ones(1, 4),)),
    (Classifier(), (torch.ones(1, 1, 8, 8),)),
    (LanguageModel(norm_first=True), (torch.arange(8).reshape(1, 8),)),
    (LanguageModel(norm_first=False), (torch.arange(8).reshape(1, 8),)),
    (Attention(), (torch.ones(1, 5, 8),)),
    (Sentences(is_causal=False), (torch.arange(8).reshape(1, 8),)),
    (Sentences(is_causal=True), (torch.arange(8).reshape(1, 8),)),
    (Patches(), (torch.ones(1, 3, 8, 8),)),
    (Mobile(), (torch.ones(1, 1, 16, 16),)),
    (Recurrent(nn.LSTM), (torch.ones(1, 6, 4),)),
    (Recurrent(nn.GRU), (torch.ones(1, 6, 4),)),
    (nn.Sequential(nn.LayerNorm([1, 6]), nn.Conv1d(1, 2, 3)), (torch.ones(1, 1, 6),)),
    (
        nn.Sequential(nn.ConvTranspose1d(4, 4, 3, 3, 1, 2, groups=2), nn.Conv1d(4, 2, 3, 2, 1, dilation=2, groups=2)),
        (torch.ones(1, 4, 6),),
    ),
    (Table(), (torch.ones(1, 1, dtype=torch.int64), torch.ones(1, 4))),
    (
        nn.Sequential(nn.ConvTranspose2d(2, 4, 3, stride=2), nn.GroupNorm(2, 4), nn.LeakyReLU(0.2), nn.AvgPool2d(2)),
        (torch.ones(1, 2, 4, 4),),
    ),
]


@pytest.mark.parametrize(("module", "example"), MODULES, ids=lambda value: type(value).__name__)
def test_module_round_trips_with_the_same_outputs(module: nn.Module, example: tuple[Tensor, ...]) -> None:
    converted = to_torch(*from_torch(module, example))
    module.eval()
    inputs = [one.repeat(4, *(1 for _ in one.shape[1:])) for one in example]
    inputs = [one + torch.randn(one.shape) if one.is_floating_point() else one for one in inputs]
    with torch.no_grad():
        torch.testing.assert_close(converted(*inputs), module(*inputs), atol=1e-4, rtol=1e-4)


def test_adapter_converted_to_torch_runs_with_its_base() -> None:
    x = torch.linspace(-2, 2, 9).reshape(-1, 1)
    with torch.no_grad():
        torch.testing.assert_close(to_torch(ADAPTED, build_adapter(1.0), BASE)(x), x * x, atol=0.1, rtol=0)


class Doing(nn.Module):
    """A module whose `forward` is the given function, with optional named layers for it to use."""

    def __init__(self, do: Callable[..., Any], **layers: nn.Module) -> None:
        super().__init__()
        self.do = do
        for name, layer in layers.items():
            self.add_module(name, layer)

    def forward(self, *inputs: Tensor) -> Any:
        return self.do(self, *inputs)


@pytest.mark.parametrize(
    ("module", "example", "readers"),
    [
        (Sentences(is_causal=True), torch.ones(1, 8).long(), ["Add"]),
        (Patches(), torch.ones(1, 3, 8, 8), ["Sub", "Mul"]),
    ],
    ids=["sentences", "patches"],
)
def test_attention_and_its_four_projections_are_fused_into_one_op(
    module: nn.Module, example: Tensor, readers: list[str]
) -> None:
    nodes = json.loads(from_torch(module, example)[0])["nodes"]
    [attention] = [node["id"] for node in nodes if node["op"] in {"SelfAttention", "MatMul", "Softmax"}]
    assert [node["op"] for node in nodes if attention in node["in"]] == readers


def test_nodes_are_named_after_their_submodules() -> None:
    module = nn.Sequential(nn.Linear(4, 4), Doing(lambda self, x: self.head(x).tanh(), head=nn.Linear(4, 1)), nn.Tanh())
    nodes = json.loads(from_torch(module, torch.ones(1, 4))[0])["nodes"]
    assert [node["id"] for node in nodes] == ["_0", "_1_head", "_1", "_2"]
    assert json.loads(from_torch(Doing(lambda _, x: x.tanh()), torch.ones(1, 4))[0])["outputs"] == ["Tanh"]


def test_scalar_tensor_costs_no_more_than_a_python_number() -> None:
    for do in (lambda _, x: x * torch.tensor([2.0]), lambda _, x: x + torch.tensor(2.0)):
        assert len(json.loads(from_torch(Doing(do), torch.ones(1, 4))[0])["nodes"]) == 3


def test_code_that_no_output_depends_on_may_use_any_op() -> None:
    module = Doing(lambda _, x: {"sorted": x.sort(), "sum": x + 1}["sum"])
    assert len(json.loads(from_torch(module, torch.ones(1, 4))[0])["nodes"]) == 3


def test_batch_norm_with_out_of_range_variance_gives_the_same_outputs() -> None:
    norm = nn.BatchNorm1d(2).eval()
    norm.running_var.copy_(torch.tensor([1e5, 0.0]))  # type: ignore[union-attr]  # it has one
    inputs = torch.tensor([[300.0, 0.01]])
    with torch.no_grad():
        torch.testing.assert_close(to_torch(*from_torch(norm, inputs))(inputs), norm(inputs))


def test_scalar_constants_act_the_same_in_training_and_eval_mode() -> None:
    module = to_torch(*from_torch(Doing(lambda _, x: (x - 3) * 2), torch.ones(1, 4)))
    torch.testing.assert_close(module.train()(torch.ones(2, 4)), torch.full((2, 4), -4.0))


@pytest.mark.parametrize(
    ("module", "place", "op"),
    [
        (nn.Sequential(nn.Linear(4, 4), nn.Sequential(nn.Tanh(), nn.ELU())), "1.1", "elu"),
        (nn.Sequential(nn.Linear(4, 4), Doing(lambda _, x: x - x.flip(0))), "1", "flip"),
        (nn.Sequential(nn.LayerNorm(4, eps=0.0)), "0", "LayerNorm"),
        (nn.Sequential(nn.LSTM(4, 4, bidirectional=True, batch_first=True)), "0", "LSTM"),
        (Doing(lambda _, x: {"answer": x}), "the outermost module", "dict"),
        (Doing(lambda _, x: x if x.sum() > 0 else -x), "the outermost module", "__bool__"),
    ],
)
def test_unsupported_op_is_rejected_with_its_location_and_name(module: nn.Module, place: str, op: str) -> None:
    error = refuse(module, torch.ones(1, 4))
    assert (error.reason, error.details["module"], error.details["op"]) == (Reason.UNKNOWN_OP, place, op)


def attend(query: Tensor, key: Tensor, value: Tensor, **options: Any) -> Tensor:
    return functional.scaled_dot_product_attention(query[:, None], key[:, None], value[:, None], **options)[:, 0]


def build(do: Callable[..., Any]) -> nn.Module:
    layers = {"read": nn.LSTM(4, 4, batch_first=True), "attend": nn.MultiheadAttention(4, 1, batch_first=True)}
    return Doing(do, **layers, up=nn.Linear(4, 4), wide=nn.Linear(4, 8)).eval()


@pytest.mark.parametrize(
    "do",
    [
        lambda self, x: -x,
        lambda self, x: torch.arange(4.0) * (torch.arange(4.0) + x),
        lambda self, x: torch.tensor([2.0]) - x,
        lambda self, x: x.unflatten(2, (4, 1)) + torch.arange(20.0).reshape(5, 4, 1),
        lambda self, x: x @ torch.arange(8.0).reshape(4, 2),
        lambda self, x: x[..., 1:] * x[..., :3],
        lambda self, x: x.unbind(1)[2],
        lambda self, x: self.read(x)[1][0].squeeze(0),
        lambda self, x: self.read(x)[1][0].unbind()[0],
        lambda self, x: x + self.read(torch.ones(1, 5, 4))[0],
        lambda self, x: self.up(attend(*[self.up(x)] * 3)[:, 0]),
        lambda self, x: attend(*[self.up(x)] * 3, attn_mask=torch.ones(5, 5).triu(1) * -1e38),
        lambda self, x: attend(*[self.up(x)] * 3, attn_mask=torch.zeros(5, 5)),
        lambda self, x: self.attend(x, x, x, attn_mask=torch.ones(5, 5).triu(1) > 0)[0],
        lambda self, x: self.attend(x, x, x, attn_mask=torch.ones(5, 5).triu(1) * -1e38)[0],
        lambda self, x: self.up(self.up(attend(*[self.up(x)] * 3))),
    ],
)
def test_converted_function_call_gives_the_same_outputs(do: Callable[..., Any]) -> None:
    module, inputs = build(do), torch.randn(4, 5, 4)
    converted = to_torch(*from_torch(module, inputs))
    with torch.no_grad():
        torch.testing.assert_close(converted(inputs), module(inputs), atol=1e-5, rtol=1e-4)


@pytest.mark.parametrize(
    ("do", "cause"),
    [
        (lambda self, x: self.read(x)[1][0].relu(), "the states of all layers cannot be used together"),
        (lambda self, x: self.read(x)[1][1][0], "its cell state is not available"),
        (lambda self, x: self.read(x, (torch.ones(1, 3, 4),) * 2)[0], "an initial state is not supported"),
        (lambda self, x: self.attend(x, x + 1, x)[0], "query, key and value must be the same"),
        (lambda self, x: self.attend(x, x, x + 1)[0], "query, key and value must be the same"),
        (lambda self, x: self.attend(x, x, x, key_padding_mask=torch.zeros(3, 5) > 0)[0], "no key_padding_mask"),
        (lambda self, x: functional.dropout(x + 1), "computes something else"),
        (lambda self, x: self.attend(x, x, x)[1], "its attention weights are not available"),
        (lambda self, x: x.unflatten(2, (2, 2)) * x[:, :, :2, None], "the operands must have the same shape"),
        (lambda self, x: x[..., None] * x[:, :, :1, None], "the operands must have the same shape"),
        (
            lambda self, x: attend(*[self.up(x)] * 3, attn_mask=torch.eye(5) > 0),
            "may hide all later positions, or nothing",
        ),
        (lambda self, x: attend(*[self.up(x)] * 3, attn_mask=torch.eye(5)), "its mask may not add numbers"),
        (
            lambda self, x: attend(*[self.up(x)] * 3, attn_mask=(x @ x.mT)[:, None]),
            "its mask must not depend on an input",
        ),
        (lambda self, x: x + x[:, :1], "the operands must have the same shape"),
        (lambda self, x: x + torch.arange(3).reshape(3, 1, 1), "the same for all samples"),
        (lambda self, x: torch.cat([x, torch.ones(3, 6, 4)], 1), "must not be larger"),
        (lambda self, x: x.reshape(-1, 4), "the first dimension is the batch"),
        (
            lambda self, x: functional.linear(torch.ones(2, 4), x[:, 0]),
            "only its first, positional argument may depend",
        ),
        (lambda self, x: torch.ones(4)[x.long()], "convert long: it has no counterpart"),
        (lambda self, x: torch.flatten(input=x, start_dim=1), "only its first, positional argument may depend"),
        (lambda self, x: torch.add(x, x, alpha=2), "alpha is not supported"),
        (lambda self, x: x.mean(), "dim must be given"),
        (lambda self, x: torch.cat([x, x]), "the first dimension is the batch"),
        (lambda self, x: x[0], "the first dimension is the batch"),
        (lambda self, x: x.transpose(0, 1), "the first dimension is the batch"),
        (lambda self, x: x.permute(1, 0, 2), "the first dimension is the batch"),
        (lambda self, x: x[:, [0, 2]], "an index must be a number or a slice"),
        (lambda self, x: torch.matmul(x, torch.ones(3, 4, 2)), "a stored matrix must have two dimensions"),
        (lambda self, x: torch.matmul(x, torch.eye(4), out=torch.empty(3, 5, 4)), "unsupported arguments"),
        (lambda self, x: torch.tanh(x, out=torch.empty(3, 5, 4)), "only the arguments inplace are supported"),
        (lambda self, x: 1 / x, "__rdiv__: it has no counterpart"),
        (lambda self, x: x / x, "the divisor must not depend on an input"),
        (lambda self, x: torch.ones(4) - x, "can be subtracted only from a scalar"),
        (lambda self, x: functional.hardtanh(x), "only limits of 0 and 6"),
    ],
)
def test_unsupported_call_is_rejected_with_the_cause(do: Callable[..., Any], cause: str) -> None:
    assert cause in refuse(build(do), torch.ones(1, 5, 4)).message


@pytest.mark.parametrize(
    ("layer", "cause"),
    [
        (nn.Conv1d(5, 5, (1,), padding="same"), "padding must be one number"),
        (nn.MaxPool2d(2, ceil_mode=True), "only kernel_size, stride and padding are supported"),
        (nn.AvgPool2d(2, divisor_override=3), "only kernel_size, stride and padding are supported"),
        (nn.MaxPool2d(2, dilation=2), "only kernel_size, stride and padding are supported"),
        (nn.AvgPool2d(2, count_include_pad=False), "only kernel_size, stride and padding are supported"),
        pytest.param(
            nn.LSTM(4, 4, proj_size=2, batch_first=True),
            "must be batch_first and unidirectional",
            marks=pytest.mark.filterwarnings("ignore:LSTM with projections"),
        ),
        (nn.GRU(4, 4), "must be batch_first and unidirectional"),
        (nn.BatchNorm1d(5, track_running_stats=False), "a score would depend on the batch"),
        (nn.LayerNorm([5, 4]), "only the last dimension can be normalized"),
        pytest.param(nn.Softmax(), "dim must be given", marks=pytest.mark.filterwarnings("ignore:Implicit dimension")),
        (nn.Unflatten(0, (1, 3)), "the first dimension is the batch"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_unsupported_setting_is_rejected_with_the_cause(layer: nn.Module, cause: str) -> None:
    size = (1, 1, 5, 4) if "Pool" in type(layer).__name__ else (1, 5, 4)
    assert cause in refuse(layer, torch.ones(size)).message


def add_to_a_view(self: nn.Module, x: Tensor) -> Tensor:
    """Modify `y` in place through a view, which tracing cannot see."""
    y = self.first(x)
    y[:, :2].add_(self.second(x))
    return y


def build_zero_layer() -> nn.Module:
    layer = nn.Linear(4, 2, bias=False)
    nn.init.zeros_(layer.weight)
    return layer


@pytest.mark.parametrize(
    ("module", "example"),
    [
        (Doing(lambda self, x: functional.dropout(self.rows(x)), rows=nn.Embedding(9, 4, 0)), torch.zeros(1, 5).long()),
        (Doing(add_to_a_view, first=nn.Linear(4, 4), second=build_zero_layer()), torch.ones(1, 4)),
        (Doing(lambda _, x: functional.dropout(x * 1e-6)), torch.ones(1, 4)),
        (Doing(lambda _, x: x.to(torch.int64).float().tanh()), torch.zeros(1, 4)),
    ],
    ids=["padding token", "zero weights", "small outputs", "rounding"],
)
def test_mismatch_hidden_by_the_example_input_is_rejected(module: nn.Module, example: Tensor) -> None:
    assert "computes something else" in refuse(module, example).message


def test_too_many_layers_give_a_clear_error() -> None:
    assert "too many ops" in refuse(nn.Sequential(*[nn.Tanh()] * 513), torch.ones(1, 1)).message


def test_attention_with_an_unsupported_layout_is_rejected() -> None:
    for layer, cause in (
        (nn.MultiheadAttention(4, 1, bias=False, batch_first=True), "it needs one size and a bias"),
        (nn.MultiheadAttention(4, 1, kdim=4, vdim=4, add_bias_kv=True, batch_first=True), "no added keys"),
        (nn.MultiheadAttention(4, 1, add_zero_attn=True, batch_first=True), "no added keys"),
        (nn.MultiheadAttention(4, 1), "needs batch_first"),
    ):
        assert (
            cause in refuse(Doing(lambda self, x: self.attend(x, x, x)[0], attend=layer), torch.ones(1, 5, 4)).message
        )


def test_non_square_kernel_is_rejected() -> None:
    error = refuse(nn.Sequential(nn.Conv2d(1, 1, (1, 2))), torch.ones(1, 1, 4, 4))
    assert "kernel_size must be one number for all dimensions" in error.message


def test_too_many_parameters_error_names_the_largest_submodule() -> None:
    rows = nn.Embedding.from_pretrained(torch.zeros(1, 1).expand(50_001, 1_000))
    error = refuse(nn.Sequential(rows, nn.Linear(1_000, 1)), torch.ones(1, 1, dtype=torch.int64))
    assert (error.reason, error.details["module"]) == (Reason.TOO_EXPENSIVE, "0")
    assert "too many parameters: use a smaller model" in error.message


def test_oversized_input_error_suggests_a_fix() -> None:
    error = refuse(nn.ReLU(), torch.ones(1, 2_100, 2_000))
    assert error.reason is Reason.TOO_EXPENSIVE
    assert "smaller inputs" in error.message


def test_module_in_training_mode_is_left_unchanged() -> None:
    module = nn.Sequential(nn.Linear(4, 4), nn.BatchNorm1d(4)).double()
    before = {name: tensor.clone() for name, tensor in module.state_dict().items()}
    from_torch(module, torch.ones(1, 4))
    assert module.training
    assert all(torch.equal(tensor, before[name]) for name, tensor in module.state_dict().items())


def test_importing_the_sdk_does_not_load_torch() -> None:
    program = "import sys, zarathustra.sdk, zarathustra.sdk.publishing.owner; sys.exit('torch' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == 0  # noqa: S603


def refuse(module: nn.Module, example: Any) -> Invalid:
    with pytest.raises(Invalid) as caught:
        from_torch(module, example)
    return caught.value


def test_from_torch_warns_when_it_defaults_to_the_legacy_engine() -> None:
    with pytest.warns(UserWarning, match='from_torch defaults to the legacy engine "exact"') as caught:
        architecture, _ = from_torch(nn.Linear(2, 1), torch.ones(1, 2))
    assert json.loads(architecture)["engine"] == "exact"
    assert caught[0].filename == __file__


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("engine", ["exact", "float32"])
def test_from_torch_does_not_warn_about_a_chosen_engine(engine: str) -> None:
    from_torch(nn.Linear(2, 1), torch.ones(1, 2), engine=engine)
