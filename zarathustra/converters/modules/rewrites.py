"""Expresses torch operators by simpler ones, where torch has no decomposition or one that the engine cannot run well.

A rewrite is ordinary torch code with its ATen operator's parameters, and is traced like the module itself.
"""

from collections.abc import Sequence
from functools import partial
from math import inf, log, pi, sqrt
from typing import Any, Final

import torch
from torch import Tensor
from torch.nn import functional

from zarathustra.converters.graph.builder import require
from zarathustra.converters.modules.convolutions import convolve
from zarathustra.converters.modules.matrices import MATRIX_REWRITES
from zarathustra.converters.modules.ops import Function, Table
from zarathustra.converters.modules.refusals import MASKED

NEUTRAL: Final = {"sum": 0, "mean": 0, "prod": 1, "amax": -inf, "amin": inf}
RESAMPLING: Final = (
    *(f"upsample_{mode}" for mode in ("linear1d", "bilinear2d", "bicubic2d", "trilinear3d")),
    *("_upsample_bilinear2d_aa", "_upsample_bicubic2d_aa", "_adaptive_avg_pool2d", "_adaptive_avg_pool3d"),
)

REWRITES: Final = Table(
    MATRIX_REWRITES,
    add=lambda a, b, alpha: a + b * alpha,
    sub=lambda a, b, alpha: a - b * alpha,
    rsqrt=lambda x: x.sqrt().reciprocal(),
    exp2=lambda x: (x * log(2)).exp(),
    log2=lambda x: x.log() / log(2),
    log10=lambda x: x.log() / log(10),
    erfc=lambda x: 1 - x.erf(),
    tan=lambda x: x.sin() / x.cos(),
    sinh=lambda x: (x.expm1() - (-x).expm1()) / 2,
    cosh=lambda x: (x.exp() + (-x).exp()) / 2,
    asin=lambda x: 2 * (x / (1 + ((1 - x) * (1 + x)).sqrt())).atan(),
    acos=lambda x: 2 * ((1 - x) / (1 + x)).sqrt().atan(),
    acosh=lambda x: (x + ((x - 1) * (x + 1)).sqrt()).log(),
    hypot=lambda a, b: (a * a + b * b).sqrt(),
    log_sigmoid_forward=lambda x: -functional.softplus(-x),
    _prelu_kernel=lambda x, weight: x.relu() + weight * x.clamp(max=0),
    softshrink=lambda x, limit=0.5: x - x.clamp(-limit, limit),
    floor_divide=partial(torch.div, rounding_mode="floor"),
    remainder=lambda a, b: a - b * torch.div(a, b, rounding_mode="floor"),
    fmod=lambda a, b: a - b * torch.div(a, b, rounding_mode="trunc"),
    signbit=lambda x: x < 0,
    logical_not=lambda x: x == 0,
    logical_and=lambda a, b: a.bool() * b.bool(),
    logical_or=lambda a, b: a.bool() + b.bool(),
    logical_xor=lambda a, b: a.bool() != b.bool(),
    bitwise_not=lambda x: x == 0 if x.dtype == torch.bool else -1 - x,
    __lshift__=lambda x, bits: x * 2**bits,
    __rshift__=lambda x, bits: x // 2**bits,
    any=lambda x, *axes: x.bool().sum(*axes) > 0,
    all=lambda x, *axes: (x == 0).sum(*axes) == 0,
    _is_all_true=torch.all,
    argmin=lambda x, *axes: (-x).argmax(*axes),
    max=lambda x, *axes: (x.amax(*axes), x.argmax(*axes)) if axes else x.amax(),
    min=lambda x, *axes: (x.amin(*axes), x.argmin(*axes)) if axes else x.amin(),
    sort=lambda x, dim=-1, descending=False, **_: x.topk(x.shape[dim], dim, descending),
    median=lambda x, dim=None, *_: (
        x.flatten().median(0)[0] if dim is None else x.kthvalue((x.shape[dim] + 1) // 2, dim)
    ),
    kthvalue=lambda x, k, dim=-1, *_: [one.select(dim, -1) for one in x.topk(k, dim, largest=False)],
    var_mean=lambda x, dim=None, **options: (x.var(dim, **options), x.mean(dim)),
    mv=lambda matrix, x: matrix @ x[:, None],
    addmm=lambda c, a, b, beta=1, alpha=1: (a @ b) * alpha + (c * beta if beta else 0),
    _cdist_forward=lambda a, b, p, _: torch.linalg.vector_norm(a.unsqueeze(-2) - b.unsqueeze(-3), p, -1),
    convolution=convolve,
    embedding=lambda table, index, *_: table.index_select(0, index.flatten()),
    scatter=lambda x, dim, index, value, **options: x.scatter(dim, index, x.new_full(index.shape, value), **options),
    scatter_add=lambda x, dim, index, source: x.scatter_reduce(dim, index, source, "sum"),
    bucketize=lambda x, edges, **options: torch.searchsorted(edges, x.flatten().contiguous(), **options),
)
REWRITES["_sparse_addmm"] = REWRITES["addmm"]
rewrites = REWRITES.register


def _combine_bits(name: str, a: Tensor, b: Tensor | bool) -> Any:
    combine, other = REWRITES[f"logical_{name}"], torch.as_tensor(b)
    if torch.result_type(a, b) == torch.bool:
        return combine(a, other)
    places = 2 ** torch.arange(25)  # the bits of every integer that float32 holds, in two's complement
    shifted = [(one[..., None] / places).floor() for one in (a, other)]
    bits = combine(*(one - 2 * (one / 2).floor() for one in shifted))
    return (bits[..., :-1] * places[:-1]).sum(-1) - bits[..., -1] * places[-1]


REWRITES.update({f"bitwise_{name}": partial(_combine_bits, name) for name in ("and", "or", "xor")})


@rewrites("atan2")
def compute_angle(y: Tensor, x: Tensor) -> Tensor:
    is_origin = (x == 0) * (y == 0)  # its angle is 0, and not that of 0 / 0
    half_turn = torch.where(y < 0, -pi, pi)  # `atan` covers only the right half-plane
    return (y / (x + is_origin)).atan() + (x < 0) * half_turn


@rewrites("asinh")
def compute_inverse_sinh(x: Tensor) -> Tensor:
    """Return log(|x| + √(1 + x²)) with the sign of x, in a form that stays precise near 0."""
    sign = torch.where(x < 0, -1, 1)
    magnitude = torch.where(x < 0, -x, x)  # `abs` has no gradient at 0
    root_minus_one = x * x / (1 + (1 + x * x).sqrt())
    return sign * (magnitude + root_minus_one).log1p()


@rewrites("atanh")
def compute_inverse_tanh(x: Tensor) -> Tensor:
    series = x + x**3 / 3  # near 0, the logarithm loses digits
    return torch.where(x.abs() < 0.01, series, ((1 + x) / (1 - x)).log() / 2)


@rewrites("pow")
def raise_to_computed_power(base: Tensor | float, exponent: Tensor) -> Tensor:
    x = torch.as_tensor(base)
    magnitude = torch.where((x == 0) * (exponent == 0), 1, (exponent * x.abs().log()).exp())
    sign = torch.where(exponent == exponent.round(), 1 - 2 * (exponent % 2), torch.nan)
    y = magnitude * torch.where(x < 0, sign, 1)
    return y if x.is_floating_point() or exponent.is_floating_point() else y.round()


@rewrites("lgamma")
def compute_log_gamma(x: Tensor) -> Tensor:
    """Evaluate Stirling's series four steps further on, and reflect negative arguments."""
    positive = torch.where(x < 0, 1 - x, x)
    z = positive + 4
    series = (z - 0.5) * z.log() - z + log(2 * pi) / 2 + (1 / 12 - (1 / 360 - 1 / (1260 * z * z)) / (z * z)) / z
    y = series - (positive[..., None] + torch.arange(4)).log().sum(-1)
    return torch.where(x < 0, log(pi) - (pi * x).sin().abs().log() - y, y)


@rewrites("clamp")
def clamp_to_tensors(x: Tensor, low: Tensor | None = None, high: Tensor | None = None) -> Tensor:
    y = x if low is None else x.maximum(low)
    return y if high is None else y.minimum(high)


@rewrites("var")
def compute_variance(x: Tensor, dim: list[int] | None = None, *, correction: float | None = None, **_: bool) -> Tensor:
    y = (x - x.mean(dim, keepdim=True)).square().mean(dim)
    count = torch.tensor(x.numel() / y.numel())
    return y * (count / (count - (1 if correction is None else correction)))


@rewrites("argmax")
def locate_maximum(x: Tensor, dim: int | None = None, *_: bool) -> Tensor:
    rows = x.flatten() if dim is None else x.movedim(dim, -1)
    size = rows.shape[-1]
    return size - ((rows == rows.amax(-1, keepdim=True)) * torch.arange(size, 0, -1)).amax(-1)


def _accumulate(combine: Function, neutral: float, x: Tensor, dim: int, **_: object) -> Tensor:
    """Compute a running product or extremum in a logarithmic number of steps."""
    y = x.movedim(dim, -1)
    for power in range((y.shape[-1] - 1).bit_length()):
        y = combine(y, functional.pad(y, (2**power, -(2**power)), value=neutral))
    return y.movedim(-1, dim)


REWRITES.update(
    cumprod=partial(_accumulate, torch.mul, 1),
    cummax=partial(_accumulate, torch.maximum, -inf),
    cummin=partial(_accumulate, torch.minimum, inf),
)


@rewrites("searchsorted")
def count_smaller_edges(
    edges: Tensor, x: Tensor, *, right: bool = False, side: str = "", out_int32: bool = False
) -> Tensor:
    compare = torch.le if right or side == "right" else torch.lt
    return compare(edges.unsqueeze(-2), x.unsqueeze(-1)).sum(-1)


# --- indexing ---


@rewrites("index")
def read_at_computed_indices(x: Tensor, indices: Sequence[Tensor | None]) -> Tensor:
    given = {axis: index for axis, index in enumerate(indices) if index is not None}
    require(all(index.dtype != torch.bool for index in given.values()), MASKED)
    axes, flat = list(given), torch.tensor(0)
    for axis, index in given.items():
        flat = flat * x.shape[axis] + (index - x.shape[axis] * index.clamp(-1, 0))
    first = axes[0] if axes[-1] - axes[0] < len(axes) else 0  # NumPy's rule for indices that are not adjacent
    rows = x.movedim(axes, list(range(first, first + len(axes)))).flatten(first, first + len(axes) - 1)
    return rows.index_select(first, flat.flatten())


@rewrites("index_put", "_index_put_impl")
def write_at_indices(
    x: Tensor, indices: Sequence[Tensor | None], values: Tensor, accumulate: bool = False, *_: bool
) -> Tensor:
    *others, last = indices
    if last is not None and last.dtype == torch.bool and all(one is None for one in others) and not accumulate:
        rest = x.ndim - len(others) - last.ndim
        require(values.ndim <= rest or values.numel() == 1, MASKED)
        return torch.where(last.reshape(*last.shape, *[1] * rest), values, x)
    places = torch.ops.aten.index(torch.arange(x.numel()).reshape(x.shape), indices)
    write = torch.index_add if accumulate else torch.scatter
    return write(x.flatten(), 0, places.flatten(), (values + torch.zeros_like(places, dtype=x.dtype)).flatten())


@rewrites("index_add")
def add_at_computed_indices(x: Tensor, dim: int, index: Tensor, source: Tensor, *, alpha: float = 1) -> Tensor:
    incidence = (index.reshape(-1, 1) == torch.arange(x.shape[dim])).to(x.dtype)
    return x + alpha * (source.movedim(dim, -1) @ incidence).movedim(-1, dim)


@rewrites("scatter_reduce")
def scatter_and_reduce(
    x: Tensor, dim: int, index: Tensor, source: Tensor, reduce: str, *, include_self: bool = True
) -> Tensor:
    x, index, source = (one.movedim(dim, -1) for one in (x, index, source[tuple(map(slice, index.shape))]))
    require(x.shape[:-1] == index.shape[:-1], "the index must have the target's size on all other axes")
    index = index[tuple(slice(None if stride else 1) for stride in index.stride()[:-1])]  # undoes `expand`
    hits = index.unsqueeze(-2) == torch.arange(x.shape[-1])[:, None]
    counts = hits.sum(-1)
    start = x if include_self else torch.where(counts > 0, NEUTRAL[reduce], x)
    name = "sum" if reduce == "mean" else reduce
    if name == "sum" and index.numel() == index.shape[-1]:
        y = start.movedim(-1, dim).index_add(dim, index.flatten(), source.movedim(-1, dim)).movedim(dim, -1)
    else:
        terms = torch.where(hits, source.unsqueeze(-2), NEUTRAL[reduce])
        y = getattr(torch, name)(torch.cat([start.unsqueeze(-1), terms], -1), -1)
    return (y / (counts + include_self).clamp(min=1) if reduce == "mean" else y).movedim(-1, dim)


@rewrites("index_reduce")
def reduce_at_indices(x: Tensor, dim: int, index: Tensor, source: Tensor, reduce: str, **options: bool) -> Tensor:
    expanded = index.expand_as(source.movedim(dim, -1)).movedim(-1, dim)
    return scatter_and_reduce(x, dim, expanded, source, reduce, **options)


# --- layers ---


@rewrites("native_batch_norm")
def normalize_channels(x: Tensor, *given: Any) -> Tensor:
    *stored, is_training, _, eps = given
    weight, bias, center, variance = (None if one is None else one.reshape(-1, *[1] * (x.ndim - 2)) for one in stored)
    if is_training or center is None or variance is None:  # as InstanceNorm calls it
        variance, center = torch.var_mean(x, [0, *range(2, x.ndim)], correction=0, keepdim=True)
    y: Tensor = (x - center) * ((variance + eps).rsqrt() * (1 if weight is None else weight))
    return y if bias is None else y + bias


@rewrites("_scaled_dot_product_flash_attention_for_cpu")
def attend_with_mask(
    query: Tensor,
    key: Tensor,
    value: Tensor,
    _: float = 0,
    is_causal: bool = False,
    *,
    attn_mask: Tensor | None = None,
    scale: float | None = None,
) -> Tensor:
    key, value = (one.repeat_interleave(query.shape[1] // one.shape[1], 1) for one in (key, value))
    logits = query * (1 / sqrt(query.shape[-1]) if scale is None else scale) @ key.mT
    mask = torch.full(logits.shape[-2:], -inf if is_causal else 0.0).triu(1) + (0 if attn_mask is None else attn_mask)
    has_keys = mask.amax(-1, keepdim=True) > -inf
    # A query without keys gives zeros. Meanwhile it attends to the first key, so later ones stay provably masked.
    first_key = torch.where(torch.arange(mask.shape[-1]) == 0, 0.0, -inf)
    return (logits + torch.where(has_keys, mask, first_key)).softmax(-1) @ value * has_keys


@rewrites("_trilinear")
def apply_bilinear(a: Tensor, weight: Tensor, b: Tensor, *axes: Any) -> Tensor | None:
    is_layer = axes[:4] == ([1, 3], [0], [1, 2], [2, 3])
    return (a[:, :, None] * b[:, None]).flatten(1) @ weight.flatten(1).T if is_layer else None


@rewrites("adaptive_max_pool2d", "adaptive_max_pool3d")
def pool_adaptively(x: Tensor, counts: Sequence[int]) -> Tensor:
    for axis, count in enumerate(counts, x.ndim - len(counts)):
        bounds = torch.arange(count + 1)[:, None] * x.shape[axis]
        first, last = bounds[:-1] // count, (bounds[1:] - 1) // count
        places = last.minimum(first + torch.arange(int((last - first).max()) + 1))
        x = torch.unflatten(x.index_select(axis, places.flatten()), axis, places.shape).amax(axis + 1)
    return x


def _resample(name: str, x: Tensor, sizes: Sequence[int], *settings: Any) -> Tensor:
    """Interpolate or average one axis at a time. Resampling an identity matrix gives the weights."""
    rank = len(sizes)
    for axis in range(-rank, 0):
        size, only = x.shape[axis], [sizes[axis] if other == axis else 1 for other in range(-rank, 0)]
        units = torch.eye(size, dtype=x.dtype).reshape(1, size, *[1] * (rank - 1), size).movedim(-1, axis)
        matrix = getattr(torch.ops.aten, name).default(units, only, *settings).reshape(size, -1)
        x = (x.movedim(axis, -1) @ matrix).movedim(-1, axis)
    return x


REWRITES.update({name: partial(_resample, name) for name in RESAMPLING})
