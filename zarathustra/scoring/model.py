"""Builds a PyTorch module from an `architecture/1` file. `equivalent` does so for `architecture/4`.

`build_module` returns an ordinary float32 `torch.nn.Module` for training. The legacy PyTorch workers score with the
same class.
"""

import math
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Self, cast

import torch
from safetensors.torch import save
from torch import Tensor, nn
from torch.nn import functional
from torch.overrides import TorchFunctionMode

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture, compute_last_uses, parse_architecture
from zarathustra.formats.ops.costs import Arguments, get_integer, get_shape
from zarathustra.formats.parameters import Tensors, compute_parameters_limit, parse_base
from zarathustra.formats.tensor_file import MAX_HEADER_BYTES

LAYERS = "layers"  # the attribute of GraphModule that holds one layer per node


class GraphModule(nn.Module):
    """PyTorch module that runs an architecture's nodes in order, freeing each value after its last use.

    Its `state_dict` uses the tensor names of a weights file, so saving it produces a valid weights file.
    """

    def __init__(self, architecture: Architecture) -> None:
        super().__init__()
        self.register_state_dict_post_hook(_keys_to_node_ids)  # type: ignore[no-untyped-call]
        self.register_load_state_dict_pre_hook(_keys_to_indices)  # type: ignore[no-untyped-call]
        self.architecture = architecture
        # A list, not a ModuleDict: a node may be called "keys" or "forward".
        self.layers = nn.ModuleList(BUILDERS[node.op](node.arguments) for node in architecture.nodes)
        places = {node.id: layer for node, layer in zip(architecture.nodes, self.layers, strict=True)}
        for node in architecture.nodes:
            for spec in node.cost.tensors if node.owner != node.id else ():
                setattr(places[node.id], spec.name, getattr(places[node.owner], spec.name))
        last_use = compute_last_uses(architecture.nodes, architecture.outputs)
        self._droppable = [
            tuple(name for name in dict.fromkeys(node.sources) if last_use[name] == index)
            for index, node in enumerate(architecture.nodes)
        ]
        self._frozen = tuple(
            layer for node, layer in zip(architecture.nodes, self.layers, strict=True) if node.id in architecture.frozen
        )
        for layer in self._frozen:
            layer.requires_grad_(False)
        self.train()

    def train(self, mode: bool = True) -> Self:
        """Set training or evaluation mode. Frozen layers stay in evaluation mode so BatchNorm keeps its statistics."""
        super().train(mode)
        for layer in self._frozen:
            layer.eval()
        return self

    def forward(self, *inputs: Tensor) -> Tensor | tuple[Tensor, ...]:
        """Compute the output for a batch, given one tensor per input. Returns a tuple if there are several outputs."""
        names = (item.id for item in self.architecture.inputs)
        values = dict(zip(names, inputs, strict=True))
        for node, layer, droppable in zip(self.architecture.nodes, self.layers, self._droppable, strict=True):
            values[node.id] = layer(*(values[source] for source in node.sources))
            for name in droppable:
                del values[name]
        outputs = tuple(values[name] for name in self.architecture.outputs)
        return outputs[0] if len(outputs) == 1 else outputs


def _keys_to_node_ids(module: nn.Module, state: dict[str, Tensor], prefix: str, _metadata: object) -> None:
    """State-dict hook that names tensors by node id: `layers.0.weight` becomes `h.weight` if node 0 is `h`."""
    for number, node in enumerate(cast(GraphModule, module).architecture.nodes):
        _replace_key_prefix(state, f"{prefix}{LAYERS}.{number}.", f"{prefix}{node.id}.")


def _keys_to_indices(module: nn.Module, state: dict[str, Tensor], prefix: str, *_: object) -> None:
    """Load hook that renames tensors from node ids back to layer indices.

    It also accepts the state dicts of release 0.1.0, which already use layer indices.
    """
    for number, node in enumerate(cast(GraphModule, module).architecture.nodes):
        _replace_key_prefix(state, f"{prefix}{node.id}.", f"{prefix}{LAYERS}.{number}.")


def _replace_key_prefix(state: dict[str, Tensor], before: str, after: str) -> None:
    for name in [name for name in state if name.startswith(before) and not name[len(before)].isdigit()]:
        state[after + name.removeprefix(before)] = state.pop(name)


def build_module(architecture: bytes, base: bytes = b"") -> GraphModule:
    """Build a trainable float32 module with PyTorch's default initialization and the base model's frozen weights.

    `base` is the base model file, if the architecture names one. Raises Invalid if either file is invalid. Save the
    trained weights with `save_parameters`.
    """
    if (parsed := parse_architecture(architecture)).weights:
        why = "only the owner's class can initialize this model: call `to_torch` with the champion's weights"
        raise Invalid(Reason.BAD_FORMAT, why)
    module = GraphModule(validate_count(parsed))
    load_tensors(module, parse_base(module.architecture, base))
    return module


def load_tensors(module: GraphModule, tensors: Tensors) -> None:
    """Copy tensors into the module, matching them by their names in the weights or base file."""
    named = name_tensors(module)
    with torch.no_grad():
        for name, values in tensors.items():
            named[name].copy_(torch.tensor(values))


def save_parameters(module: GraphModule) -> bytes:
    """Serialize the module's weights, excluding the base model's, as a safetensors file for submission.

    Uses float32, or 16 bits if the file would otherwise be too large.
    """
    named, max_bytes = name_tensors(module), compute_parameters_limit(module.architecture)
    tensors = {name: named[name].detach().cpu() for name in module.architecture.tensors}
    dtype = torch.float32
    if 4 * sum(one.numel() for one in tensors.values()) > max_bytes - MAX_HEADER_BYTES:
        is_lossless = all(torch.equal(one.bfloat16().to(one.dtype), one) for one in tensors.values())
        dtype = torch.bfloat16 if is_lossless else torch.float16
    return save({name: one.to(dtype).contiguous().clone() for name, one in tensors.items()})


def name_tensors(module: GraphModule) -> dict[str, Tensor]:
    """Return the module's tensors, keyed by their names in the weights or base file."""
    if weights := module.architecture.weights:
        state = module.state_dict(keep_vars=True)
        return {
            one.name: torch.view_as_real(state[one.name]) if one.is_complex else state[one.name].view(one.stored_shape)
            for one in weights
        }
    named: dict[str, Tensor] = {}
    for node, layer in zip(module.architecture.nodes, module.layers, strict=True):
        if node.owner != node.id:
            continue
        state = layer.state_dict(keep_vars=True)
        named |= {f"{node.id}.{spec.name}": state[spec.name] for spec in node.cost.tensors}
    return named


def validate_count(architecture: Architecture) -> Architecture:
    """Check that PyTorch builds the tensors that the parsed architecture predicts, and return the architecture.

    The parser's shape formulas and the module are written separately, and a mismatch would mean that limits are checked
    against wrong numbers. Builds on the meta device, so nothing is allocated. Raises Invalid(BAD_SHAPE).
    """
    module = _build_on_meta(architecture)
    count = sum(parameter.numel() for parameter in module.parameters())
    shapes = {name: tuple(tensor.shape) for name, tensor in name_tensors(module).items()}
    expected = architecture.tensors | architecture.base_tensors
    if count != architecture.parameters or shapes != {name: spec.shape for name, spec in expected.items()}:
        raise Invalid(Reason.BAD_SHAPE, "torch builds other tensors", count=count, expected=architecture.parameters)
    return architecture


def build_with(architecture: Architecture, tensors: Mapping[str, Tensor], dtype: torch.dtype) -> GraphModule:
    """Build a module in evaluation mode on the engine's device (CPU or GPU), with `tensors` cast to `dtype`."""
    module = _build_on_meta(architecture)
    device = "cuda" if architecture.engine_spec.needs_gpu else "cpu"
    for node, layer in zip(architecture.nodes, module.layers, strict=True):
        stored = {spec.name: tensors[f"{node.owner}.{spec.name}"] for spec in node.cost.tensors}
        state = {name: tensor.to(device, dtype) for name, tensor in stored.items()}
        # Not strict: BatchNorm also has a counter of batches, which no evaluation reads.
        layer.load_state_dict(state, strict=False, assign=True)
    return module.eval()


def _build_on_meta(architecture: Architecture) -> GraphModule:
    with torch.device("meta"), _SkipInitialization():
        return GraphModule(architecture)


class _SkipInitialization(TorchFunctionMode):
    """Context that skips PyTorch's random weight initialization.

    On the meta device, initialization has no effect except to import a compiler, which takes 6 s and 170 MB.
    """

    def __torch_function__(
        self,
        func: Callable[..., Any],
        types: Iterable[type],
        args: tuple[Any, ...] = (),
        kwargs: Mapping[str, Any] | None = None,
    ) -> Any:
        named = kwargs or {}
        if getattr(func, "__module__", "") == nn.init.__name__:
            return named["tensor"]
        return func(*args, **named)


class PositionEmbedding(nn.Module):
    """Learned positional embedding: adds a trainable vector to each position."""

    def __init__(self, length: int, dim: int) -> None:
        super().__init__()
        self.weight = nn.Parameter(torch.zeros(length, dim))

    def forward(self, x: Tensor) -> Tensor:
        return x + self.weight[: x.shape[1]]


class SelfAttention(nn.Module):
    """Multi-head self-attention built from basic ops, because PyTorch's fused kernels vary with the CPU."""

    def __init__(self, embed_dim: int, num_heads: int, causal: bool) -> None:
        super().__init__()
        self.qkv = nn.Linear(embed_dim, 3 * embed_dim)
        self.projection = nn.Linear(embed_dim, embed_dim)
        self.num_heads = num_heads
        self.causal = causal

    def forward(self, x: Tensor) -> Tensor:
        batch, length, size = x.shape
        heads = self.qkv(x).view(batch, length, 3, self.num_heads, size // self.num_heads)
        query, key, value = heads.permute(2, 0, 3, 1, 4)
        weights = (query @ key.transpose(-1, -2)) * (1 / math.sqrt(size // self.num_heads))
        if self.causal:
            future = torch.ones(length, length, dtype=torch.bool, device=x.device).triu(1)
            weights = weights.masked_fill(future, float("-inf"))
        mixed = weights.softmax(-1) @ value
        return cast(Tensor, self.projection(mixed.transpose(1, 2).reshape(batch, length, size)))


class Attention(nn.Module):
    """Scaled dot-product attention over given queries, keys and values, with support for grouped-query attention."""

    def __init__(self, size: int, causal: bool) -> None:
        super().__init__()
        self.size = size
        self.causal = causal

    def forward(self, query: Tensor, key: Tensor, value: Tensor) -> Tensor:
        q, k, v = (one.reshape(*one.shape[:2], -1, self.size).transpose(1, 2) for one in (query, key, value))
        mixed = functional.scaled_dot_product_attention(q, k, v, is_causal=self.causal, enable_gqa=True)
        return mixed.transpose(1, 2).flatten(2)


class Rotary(nn.Module):
    """Rotary position embedding (RoPE)."""

    def __init__(self, size: int, base: float) -> None:
        super().__init__()
        self.size = size
        self.base = base

    def forward(self, x: Tensor) -> Tensor:
        frequency = self.base ** (-2 / self.size * torch.arange(self.size // 2, device=x.device, dtype=torch.float64))
        angles = torch.arange(x.shape[1], device=x.device)[:, None, None] * frequency
        cosines, sines = angles.cos().to(x.dtype), angles.sin().to(x.dtype)
        first, second = x.reshape(*x.shape[:2], -1, 2, self.size // 2).unbind(3)
        turned = first * cosines - second * sines, second * cosines + first * sines
        return torch.stack(turned, 3).reshape(x.shape)


class Stateless(nn.Module):
    """Wraps a function without weights as a layer."""

    def __init__(self, function: Callable[..., Tensor]) -> None:
        super().__init__()
        self.function = function

    def forward(self, *inputs: Tensor) -> Tensor:
        return self.function(*inputs)


def _build_reshape(arguments: Arguments) -> nn.Module:
    shape = get_shape(arguments, "shape")
    return Stateless(lambda x: x.reshape(x.shape[0], *shape))


def _build_transpose(arguments: Arguments) -> nn.Module:
    first, second = get_integer(arguments, "a"), get_integer(arguments, "b")
    return Stateless(lambda x: x.transpose(first, second))


def _build_mean_pool(arguments: Arguments) -> nn.Module:
    dimension = get_integer(arguments, "dim")
    return Stateless(lambda x: x.mean(dimension))


def _build_recurrence(layer: Callable[..., nn.Module]) -> Callable[[Arguments], nn.Module]:
    def build(arguments: Arguments) -> nn.Module:
        module = layer(**arguments, batch_first=True)
        module.register_forward_hook(lambda _module, _inputs, output: output[0])  # without the last state
        return module

    return build


def _build_slice(arguments: Arguments) -> nn.Module:
    dimension = get_integer(arguments, "dim")
    part = slice(*(get_integer(arguments, name) for name in ("start", "stop", "step")))
    return Stateless(lambda x: x[(slice(None),) * dimension + (part,)])


def _build_concatenation(arguments: Arguments) -> nn.Module:
    dimension = get_integer(arguments, "dim")
    return Stateless(lambda *inputs: torch.cat(inputs, dimension))


def _add(first: Tensor, *others: Tensor) -> Tensor:
    for other in others:
        first = first + other
    return first


def _multiply(first: Tensor, *others: Tensor) -> Tensor:
    for other in others:
        first = first * other
    return first


def _layer_factory(layer: Callable[..., nn.Module]) -> Callable[[Arguments], nn.Module]:
    """Return a factory that constructs a PyTorch layer, passing the op's arguments as keyword arguments."""
    return lambda arguments: layer(**arguments)


BUILDERS: Mapping[str, Callable[[Arguments], nn.Module]] = {
    "Linear": _layer_factory(nn.Linear),
    "Conv1d": _layer_factory(nn.Conv1d),
    "Conv2d": _layer_factory(nn.Conv2d),
    "MaxPool2d": _layer_factory(nn.MaxPool2d),
    "AvgPool2d": _layer_factory(nn.AvgPool2d),
    "AdaptiveAvgPool2d": _layer_factory(nn.AdaptiveAvgPool2d),
    "BatchNorm1d": _layer_factory(nn.BatchNorm1d),
    "BatchNorm2d": _layer_factory(nn.BatchNorm2d),
    "LayerNorm": _layer_factory(nn.LayerNorm),
    "Embedding": _layer_factory(nn.Embedding),
    "PosEmbedding": _layer_factory(PositionEmbedding),
    "SelfAttention": _layer_factory(SelfAttention),
    "ReLU": _layer_factory(nn.ReLU),
    "GELU": _layer_factory(nn.GELU),
    "SiLU": _layer_factory(nn.SiLU),
    "Tanh": _layer_factory(nn.Tanh),
    "Sigmoid": _layer_factory(nn.Sigmoid),
    "LeakyReLU": _layer_factory(nn.LeakyReLU),
    "Softmax": _layer_factory(nn.Softmax),
    "LogSoftmax": _layer_factory(nn.LogSoftmax),
    "Flatten": _layer_factory(nn.Flatten),
    "Reshape": _build_reshape,
    "Transpose": _build_transpose,
    "MeanPool": _build_mean_pool,
    "Add": lambda _: Stateless(_add),
    "Mul": lambda _: Stateless(_multiply),
    "Concat": _build_concatenation,
    "LSTM": _build_recurrence(nn.LSTM),
    "GRU": _build_recurrence(nn.GRU),
    "ConvTranspose1d": _layer_factory(nn.ConvTranspose1d),
    "ConvTranspose2d": _layer_factory(nn.ConvTranspose2d),
    "GroupNorm": _layer_factory(nn.GroupNorm),
    "Sub": lambda _: Stateless(torch.sub),
    "MatMul": lambda _: Stateless(torch.matmul),
    "Slice": _build_slice,
    "Attention": _layer_factory(Attention),
    "RMSNorm": _layer_factory(nn.RMSNorm),
    "Rotary": _layer_factory(Rotary),
    "FastGELU": lambda _: nn.GELU("tanh"),
}
