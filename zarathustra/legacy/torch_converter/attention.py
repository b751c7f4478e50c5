"""Converts torch attention to the op SelfAttention, which includes its four linear layers, or the bare op Attention.

Models call `scaled_dot_product_attention` between their own linear layers, and rearrange the heads before and after it.
Tracking the origin of each element shows which rows of which layer produce the query, key and value, and which columns
of the next layer read each head, however a library arranges them.
"""

from contextlib import suppress
from math import sqrt

import torch
from torch import Tensor, nn

from zarathustra.core.errors import Invalid
from zarathustra.legacy.torch_converter.arithmetic import add_affine
from zarathustra.legacy.torch_converter.draft import Draft, Value
from zarathustra.legacy.torch_converter.heads import find_sequence

LONGEST = 256  # maximum sequence length for SelfAttention, whose cost assumes the full attention matrix
ROUNDING = 1e-6
HIDDEN = -1e30  # an additive mask at or below this hides a position; some libraries avoid infinity


def add_attention(
    draft: Draft,
    query: Value,
    key: Value,
    value: Value,
    attn_mask: object = None,
    dropout_p: float = 0.0,
    is_causal: bool = False,
    **options: float,
) -> str:
    """Append scaled dot-product attention over tensors of shape (heads, length, size).

    Returns the id of the output sequence (length, heads · size). `add_projection` adds the output projection later.
    """
    causal = is_causal or _is_causal(draft, attn_mask)
    size = query.shape[2]
    scale = (options.get("scale") or 1 / sqrt(size)) * sqrt(size)  # relative to the ops' built-in scale
    if query.shape[1] <= LONGEST:
        with suppress(Invalid):
            return _add_self_attention(draft, query, key, value, causal, scale)
    sequences = [find_sequence(draft, one) for one in (query, key, value)]
    if abs(scale - 1) > ROUNDING:
        whole = Value(sequences[0], query.example.transpose(1, 2).flatten(2))
        sequences[0] = add_affine(draft, whole, scale, 0.0)
    return draft.add("Attention", sequences, {"size": size, "causal": causal}, {})


def _add_self_attention(draft: Draft, query: Value, key: Value, value: Value, causal: bool, scale: float) -> str:
    """Append one SelfAttention node that fuses the attention with its query, key and value layers."""
    sources, weights, biases = zip(*(_find_projection(draft, one) for one in (query, key, value)), strict=True)
    heads, _, size = query.shape
    factors = (scale, 1.0, 1.0)
    if len(set(sources)) != 1 or any(weight.shape != (heads * size, heads * size) for weight in weights):
        draft.refuse("attention", "query, key and value must come from one sequence, and be as wide as it")
    tensors = {
        "qkv.weight": torch.cat([one * factor for one, factor in zip(weights, factors, strict=True)]),
        "qkv.bias": torch.cat([one * factor for one, factor in zip(biases, factors, strict=True)]),
        "projection.weight": torch.eye(heads * size),
        "projection.bias": torch.zeros(heads * size),
    }
    arguments = {"embed_dim": heads * size, "num_heads": heads, "causal": causal}
    identifier = draft.add("SelfAttention", [sources[0]], arguments, tensors)
    draft.unprojected.add(identifier)
    return identifier


def add_projection(draft: Draft, value: Value, weight: Tensor, bias: Tensor | None) -> str | None:
    """Fuse a linear layer, as the output projection, into the SelfAttention node that produced `value`.

    Returns the id of the fused node, or None if `value` does not come from a node that can take this layer.
    """
    attention, places = draft.trace(value, "SelfAttention")
    columns = _find_columns(places, len(weight))
    if attention is None or columns is None:
        return None
    if value.origin.node not in draft.unprojected or attention.arguments["embed_dim"] != len(weight):
        return None
    projection = torch.zeros(len(weight), len(weight))
    projection.index_add_(1, columns, weight)
    bias = torch.zeros(len(weight)) if bias is None else bias
    tensors = {**attention.tensors, "projection.weight": projection, "projection.bias": bias}
    return draft.add("SelfAttention", attention.sources, attention.arguments, tensors)


def add_multihead_attention(
    draft: Draft,
    layer: nn.MultiheadAttention,
    query: Value,
    key: Value,
    value: Value,
    *,
    attn_mask: Tensor | None = None,
    key_padding_mask: Tensor | None = None,
    **options: bool,
) -> str:
    """Append a `torch.nn.MultiheadAttention` layer. In its boolean masks, True means hidden."""
    if layer.in_proj_weight is None or layer.in_proj_bias is None or layer.bias_k is not None or layer.add_zero_attn:
        draft.refuse("MultiheadAttention", "it needs one size and a bias, and no added keys")
    if not layer.batch_first or key_padding_mask is not None:
        draft.refuse("MultiheadAttention", "it needs batch_first, and no key_padding_mask")
    if key is not query or value is not query:
        draft.refuse("MultiheadAttention", "query, key and value must be the same")
    seen = ~attn_mask if isinstance(attn_mask, Tensor) and attn_mask.dtype == torch.bool else attn_mask
    arguments = {"embed_dim": layer.embed_dim, "num_heads": layer.num_heads, "causal": _is_causal(draft, seen)}
    tensors = {
        "qkv.weight": layer.in_proj_weight,
        "qkv.bias": layer.in_proj_bias,
        "projection.weight": layer.out_proj.weight,
        "projection.bias": layer.out_proj.bias,
    }
    return draft.add("SelfAttention", [query.id], arguments, tensors)


def _is_causal(draft: Draft, mask: object) -> bool:
    """Return whether an attention mask is causal. Raises Invalid unless it is causal or hides nothing."""
    if mask is None:
        return False
    if not isinstance(mask, Tensor):
        draft.refuse("attention", "its mask must not depend on an input")
    seen = mask if mask.dtype == torch.bool else mask > HIDDEN
    if mask.dtype != torch.bool and mask[seen].any():
        draft.refuse("attention", "its mask may not add numbers")
    is_causal = torch.equal(seen, torch.ones_like(seen).tril())
    if not is_causal and not seen.all():
        draft.refuse("attention", "its mask may hide all later positions, or nothing")
    return is_causal


def _find_projection(draft: Draft, value: Value) -> tuple[str, Tensor, Tensor]:
    """Find the linear layer that produced `value`. Return its input's id, and its weight and bias in head order."""
    linear, places = draft.trace(value, "Linear")
    if linear is not None and places.dim() == 4:
        weight = linear.tensors["weight"]
        rows = _find_columns(places.transpose(1, 2).flatten(2), len(weight))
        if rows is not None:
            return linear.sources[0], weight[rows], linear.tensors.get("bias", torch.zeros(len(weight)))[rows]
    return draft.refuse("attention", "query, key and value must be outputs of linear layers")


def _find_columns(places: Tensor, width: int) -> Tensor | None:
    """Return the source columns that a tensor's elements were taken from, or None if it is not a column selection."""
    if places.dim() != 3:
        return None
    positions = torch.arange(places.shape[0] * places.shape[1]).reshape(*places.shape[:2], 1)
    columns = places[0, 0]
    return columns if torch.equal(places, positions * width + columns) else None
