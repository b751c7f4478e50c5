"""Converts torch's layer functions, such as `conv2d` and `layer_norm`, to architecture nodes.

Modules such as `nn.Conv2d` call these functions, and so do the layers of other libraries.
"""

from collections.abc import Callable, Mapping
from math import prod, sqrt
from typing import Any

import torch
from torch import Tensor, nn

from zarathustra.formats.parameters import MAX_MAGNITUDE
from zarathustra.legacy.torch_converter.arithmetic import add_affine
from zarathustra.legacy.torch_converter.attention import add_projection
from zarathustra.legacy.torch_converter.draft import Draft, Value
from zarathustra.legacy.torch_converter.shapes import get_shape

EPSILON = 1e-5  # fixed in the normalization ops

# A converter takes the draft, the call's result on the example, and torch's arguments. It returns the output's id.
Convert = Callable[..., str]
Given = Mapping[str, Any]  # the arguments after the first, by name


def add_recurrence(draft: Draft, layer: nn.LSTM | nn.GRU, value: Value, state: object = None) -> list[str]:
    """Append one node for each layer of an LSTM or a GRU. Return the ids of their output sequences."""
    name = type(layer).__name__
    if layer.bidirectional or layer.proj_size or not layer.batch_first:
        draft.refuse(name, "it must be batch_first and unidirectional, without a projection")
    if state is not None:
        draft.refuse(name, "an initial state is not supported; it is always zero")
    sequences: list[str] = []
    for index in range(layer.num_layers):
        names = [f"{kind}_{side}_l" for kind in ("weight", "bias") for side in ("ih", "hh")]
        tensors = {f"{one}0": getattr(layer, f"{one}{index}", None) for one in names}
        size = layer.hidden_size if index else layer.input_size
        arguments = {"input_size": size, "hidden_size": layer.hidden_size, "bias": layer.bias}
        sequences.append(draft.add(name, [sequences[-1] if sequences else value.id], arguments, tensors))
    return sequences


def _with_named_arguments(names: str, add: Callable[[Draft, Tensor, Value, Given], str]) -> Convert:
    """Wrap a converter so that it receives torch's arguments by name. Unknown arguments are rejected."""

    def convert(draft: Draft, result: Tensor, value: Value, *arguments: Any, **options: Any) -> str:
        given = dict(zip(names.split(), arguments, strict=False)) | options
        if len(given) < len(arguments) + len(options) or not given.keys() <= set(names.split()):
            draft.refuse("a call", f"only the arguments {names} are supported")
        return add(draft, result, value, given)

    return convert


def _add_linear(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    weight, bias = given["weight"], given.get("bias")
    if attention := add_projection(draft, value, weight, bias):
        return attention
    arguments = {"in_features": weight.shape[1], "out_features": weight.shape[0], "bias": bias is not None}
    return draft.add("Linear", [value.id], arguments, {"weight": weight, "bias": bias})


def _make_conv_converter(op: str) -> Convert:
    sizes = {"stride": 1, "padding": 0, "dilation": 1, **({"output_padding": 0} if "Transpose" in op else {})}

    def add(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
        weight, bias = given["weight"], given.get("bias")
        arguments = {
            "in_channels": value.shape[0],
            "out_channels": result.shape[1],
            "kernel_size": _get_size(draft, op, "kernel_size", tuple(weight.shape[2:])),
            "groups": given.get("groups", 1),
            "bias": bias is not None,
            **{name: _get_size(draft, op, name, given.get(name, default)) for name, default in sizes.items()},
        }
        return draft.add(op, [value.id], arguments, {"weight": weight, "bias": bias})

    order = "output_padding groups dilation" if "Transpose" in op else "dilation groups"
    return _with_named_arguments(f"weight bias stride padding {order}", add)


def _get_size(draft: Draft, op: str, argument: str, value: int | str | tuple[int, ...]) -> int:
    """Return a size argument as one integer. Raises Invalid unless it is the same for all spatial dimensions."""
    sizes = {value} if isinstance(value, int) else set(value)
    if isinstance(value, str) or len(sizes) != 1:
        draft.refuse(op, f"{argument} must be one number for all dimensions")
    return sizes.pop()  # type: ignore[return-value]  # strings are rejected above


def _make_pool_converter(op: str, names: str) -> Convert:
    fixed = {"dilation": 1, "ceil_mode": False, "return_indices": False, "count_include_pad": True}

    def add(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
        if any(given.get(name, default) != default for name, default in fixed.items()) or given.get("divisor_override"):
            draft.refuse(op, "only kernel_size, stride and padding are supported")
        sizes = {"stride": given["kernel_size"], "padding": 0} | {name: one for name, one in given.items() if one}
        names = ("kernel_size", "stride", "padding")
        return draft.add(op, [value.id], {name: _get_size(draft, op, name, sizes[name]) for name in names}, {})

    return _with_named_arguments(f"kernel_size stride padding {names}", add)


def _add_adaptive_pool(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    size = _get_size(draft, "AdaptiveAvgPool2d", "output_size", tuple(result.shape[2:]))
    return draft.add("AdaptiveAvgPool2d", [value.id], {"output_size": size}, {})


def _add_batch_norm(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    mean, variance = given["running_mean"], given["running_var"]
    if mean is None:
        draft.refuse("BatchNorm", "without running statistics a score would depend on the batch")
    # Only √(variance + ε) matters, so a custom ε is folded into the variance. If the variance is then out of range, the
    # excess is folded into the weight.
    scale = _get_scale(value.shape[0], given)
    total = variance.double() + given.get("eps", EPSILON)
    stored = total.clamp(EPSILON, MAX_MAGNITUDE)
    scale["weight"] = scale["weight"] * (stored / total).sqrt()
    tensors = {"running_mean": mean, "running_var": stored - EPSILON, **scale}
    op = "BatchNorm2d" if len(value.shape) == 3 else "BatchNorm1d"
    return draft.add(op, [value.id], {"num_features": value.shape[0]}, tensors)


def _add_layer_norm(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    *others, size = given["normalized_shape"]
    if prod(others) != 1:
        draft.refuse("LayerNorm", "only the last dimension can be normalized")
    source = _set_epsilon(draft, "LayerNorm", value, given)
    return draft.add("LayerNorm", [source], {"normalized_shape": size}, _get_scale(size, given))


def _add_rms_norm(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    (size,) = given["normalized_shape"]
    weight, epsilon = given.get("weight"), given.get("eps") or torch.finfo(torch.float32).eps
    tensors = {"weight": torch.ones(size) if weight is None else weight}
    return draft.add("RMSNorm", [value.id], {"normalized_shape": size, "eps": epsilon}, tensors)


def _add_group_norm(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    arguments = {"num_groups": given["num_groups"], "num_channels": value.shape[0]}
    source = _set_epsilon(draft, "GroupNorm", value, given)
    return draft.add("GroupNorm", [source], arguments, _get_scale(value.shape[0], given))


def _set_epsilon(draft: Draft, op: str, value: Value, given: Given) -> str:
    """Emulate a custom ε by rescaling the norm's input, and return the id of the rescaled input.

    Normalization is invariant to the input's scale, except that scaling by s has the effect of dividing ε by s².
    """
    epsilon = given.get("eps", EPSILON)
    if epsilon == EPSILON:
        return value.id
    if not epsilon > 0:
        draft.refuse(op, "eps must be more than 0")
    return add_affine(draft, value, min(sqrt(EPSILON / epsilon), MAX_MAGNITUDE), 0.0)


def _get_scale(size: int, given: Given) -> dict[str, Tensor]:
    weight, bias = given.get("weight"), given.get("bias")
    return {
        "weight": torch.ones(size) if weight is None else weight.flatten(),
        "bias": torch.zeros(size) if bias is None else bias.flatten(),
    }


def _add_embedding(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    if given.get("max_norm") is not None:
        draft.refuse("Embedding", "max_norm is not supported")
    weight = given["weight"]
    arguments = {"num_embeddings": weight.shape[0], "embedding_dim": weight.shape[1]}
    return draft.add("Embedding", [value.id], arguments, {"weight": weight})


def _make_activation_converter(op: str) -> Convert:
    return _with_named_arguments("inplace", lambda draft, result, value, given: draft.add(op, [value.id], {}, {}))


def _add_gelu(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    op = "GELU" if given.get("approximate", "none") == "none" else "FastGELU"
    return draft.add(op, [value.id], {}, {})


def _add_leaky_relu(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    return draft.add("LeakyReLU", [value.id], {"negative_slope": given.get("negative_slope", 0.01)}, {})


def _make_clip_converter(limit: float, factor: float = 1.0, shift: float = 0.0) -> Convert:
    """Build a converter for clip(x · factor + shift, 0, limit), expressed as the difference of two ReLUs."""

    def add(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
        if (given.get("min_val", 0.0), given.get("max_val", limit)) != (0.0, limit):
            draft.refuse("hardtanh", f"only limits of 0 and {limit:.0f} are supported")
        lines = [add_affine(draft, value, factor, one) for one in (shift, shift - limit)]
        return draft.add("Sub", [draft.add("ReLU", [line], {}, {}) for line in lines], {}, {})

    return _with_named_arguments("min_val max_val inplace", add)


def _add_hardswish(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    return draft.add("Mul", [value.id, LAYERS["hardsigmoid"](draft, result, value)], {}, {})


def _add_mean(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
    """Append one MeanPool for each dimension, the last one first."""
    count, dim = value.example.dim(), given.get("dim")
    dimensions = sorted((one % count for one in (dim if isinstance(dim, tuple | list) else (dim or 0,))), reverse=True)
    if dimensions[-1] == 0 or len(dimensions) == len(value.shape):
        draft.refuse("mean", "dim must be given, and leave the batch and one more dimension")
    source, shape = value.id, list(value.shape)
    for dimension in dimensions:
        source = draft.add("MeanPool", [source], {"dim": dimension}, {})
        del shape[dimension - 1]
    return draft.reshape(source, shape, get_shape(result))


def _multiply_matrices(draft: Draft, result: Tensor, value: Value, second: Value | Tensor) -> str:
    if isinstance(second, Value):
        return draft.add("MatMul", [value.id, second.id], {}, {})
    if second.dim() != 2:
        draft.refuse("matmul", "a stored matrix must have two dimensions")
    return _add_linear(draft, result, value, {"weight": second.T})


def _make_softmax_converter(op: str) -> Convert:
    def add(draft: Draft, result: Tensor, value: Value, given: Given) -> str:
        if given.get("dim") is None:
            draft.refuse(op, "dim must be given")
        return draft.add(op, [value.id], {"dim": given["dim"] % result.dim()}, {})

    return _with_named_arguments("dim _stacklevel dtype", add)


LAYERS: Mapping[str, Convert] = {
    "linear": _with_named_arguments("weight bias", _add_linear),
    "conv1d": _make_conv_converter("Conv1d"),
    "conv2d": _make_conv_converter("Conv2d"),
    "conv_transpose1d": _make_conv_converter("ConvTranspose1d"),
    "conv_transpose2d": _make_conv_converter("ConvTranspose2d"),
    "max_pool2d": _make_pool_converter("MaxPool2d", "dilation ceil_mode return_indices"),
    "avg_pool2d": _make_pool_converter("AvgPool2d", "ceil_mode count_include_pad divisor_override"),
    "adaptive_avg_pool2d": _with_named_arguments("output_size", _add_adaptive_pool),
    "batch_norm": _with_named_arguments("running_mean running_var weight bias training momentum eps", _add_batch_norm),
    "layer_norm": _with_named_arguments("normalized_shape weight bias eps", _add_layer_norm),
    "rms_norm": _with_named_arguments("normalized_shape weight eps", _add_rms_norm),
    "group_norm": _with_named_arguments("num_groups weight bias eps", _add_group_norm),
    "embedding": _with_named_arguments(
        "weight padding_idx max_norm norm_type scale_grad_by_freq sparse", _add_embedding
    ),
    **dict.fromkeys(("relu", "relu_"), _make_activation_converter("ReLU")),
    **dict.fromkeys(("silu", "silu_"), _make_activation_converter("SiLU")),
    **dict.fromkeys(("tanh", "tanh_"), _make_activation_converter("Tanh")),
    **dict.fromkeys(("sigmoid", "sigmoid_"), _make_activation_converter("Sigmoid")),
    **dict.fromkeys(("hardtanh", "relu6"), _make_clip_converter(6.0)),
    "hardsigmoid": _make_clip_converter(1.0, 1 / 6, 1 / 2),
    "hardswish": _with_named_arguments("inplace", _add_hardswish),
    "gelu": _with_named_arguments("approximate", _add_gelu),
    "leaky_relu": _with_named_arguments("negative_slope inplace", _add_leaky_relu),
    "softmax": _make_softmax_converter("Softmax"),
    "log_softmax": _make_softmax_converter("LogSoftmax"),
    "mean": _with_named_arguments("dim keepdim dtype", _add_mean),
    **dict.fromkeys(("matmul", "bmm"), _multiply_matrices),
}
