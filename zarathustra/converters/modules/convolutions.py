"""Reduces any convolution to the engine's, which takes one image in 1D or 2D and stores its kernel."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional

from zarathustra.converters.modules.layers import per_axis
from zarathustra.formats.ops.windows import Window


def convolve(x: Tensor, weight: Tensor, bias: Tensor | None, *settings: Any) -> Tensor:
    """Rewrite a convolution as a simpler one, which is traced in turn. Computed kernels end as a matrix product."""
    *sizes, is_transposed, extra, groups = settings
    strides, padding, dilations, added = (per_axis(one, x.ndim - 2) for one in (*sizes, extra))
    layer = _Layer(weight, bias, groups, list(map(Window, weight.shape[2:], strides, dilations, padding, padding)))
    if is_transposed:
        return _convolve_spread(x, layer, added)
    if x.ndim == 5:
        return _convolve_slices(x, layer)
    return _convolve_stacked(x, layer) if len(x) > 1 else _convolve_unfolded(x, layer)


@dataclass(frozen=True)
class _Layer:
    weight: Tensor
    bias: Tensor | None
    groups: int
    windows: Sequence[Window]

    def run(self, x: Tensor) -> Tensor:
        stride, padding, dilation = zip(*((one.stride, one.before, one.dilation) for one in self.windows), strict=True)
        return torch.convolution(x, self.weight, self.bias, stride, padding, dilation, False, [0], self.groups)


def _convolve_spread(x: Tensor, layer: _Layer, added: Sequence[int]) -> Tensor:
    """Compute a transposed convolution by its definition: put zeros between the inputs, and flip the kernel."""
    for axis, (one, extra) in enumerate(zip(layer.windows, added, strict=True), 2):
        places = _pad(torch.arange(1, x.shape[axis] + 1)[:, None], 1, one.stride - 1, 0).flatten()[one.stride - 1 :]
        margin = one.reach - 1 - one.before
        x = _pad(x, axis, 1, 0).index_select(axis, _pad(places, 0, margin, margin + extra))
    weight = torch.cat([one.transpose(0, 1) for one in layer.weight.chunk(layer.groups)]).flip(list(range(2, x.ndim)))
    windows = [replace(one, stride=1, before=0, after=0) for one in layer.windows]
    return replace(layer, weight=weight, windows=windows).run(x)


def _convolve_slices(x: Tensor, layer: _Layer) -> Tensor:
    """Convolve each slice of a volume as an image, with its neighbours as more channels."""
    images = _unfold(x, 2, layer.windows[0]).transpose(1, 2).flatten(0, 1)
    y = replace(layer, weight=layer.weight.flatten(1, 2), windows=layer.windows[1:]).run(images)
    return y.reshape(len(x), -1, *y.shape[1:]).transpose(1, 2)


def _convolve_stacked(x: Tensor, layer: _Layer) -> Tensor:
    """Convolve several images as one tall image, and drop the rows that straddle two of them."""
    first, *others = layer.windows
    height = x.shape[2] + first.before + first.after
    padded = _pad(x, 2, first.before, first.after + -height % first.stride)
    y = replace(layer, windows=[replace(first, before=0), *others]).run(padded.transpose(0, 1).flatten(1, 2)[None])
    rows = y[0].unfold(1, (height - first.reach) // first.stride + 1, padded.shape[2] // first.stride)
    return rows.movedim(-1, 2).transpose(0, 1)


def _convolve_unfolded(x: Tensor, layer: _Layer) -> Tensor:
    for axis, window in enumerate(layer.windows, 2):
        x = _unfold(x, axis, window)
    kernels = layer.weight.reshape(layer.groups, len(layer.weight) // layer.groups, -1)
    y = (kernels @ x.reshape(layer.groups, kernels.shape[-1], -1)).flatten(0, 1)
    return y if layer.bias is None else y + layer.bias[:, None]


def _unfold(x: Tensor, axis: int, window: Window) -> Tensor:
    """Turn the elements of each window along one axis into channels."""
    cells = _pad(x, axis, window.before, window.after).unfold(axis, window.reach, window.stride)
    return cells[..., :: window.dilation].movedim(-1, 2).flatten(1, 2)


def _pad(x: Tensor, axis: int, before: int, after: int) -> Tensor:
    return functional.pad(x, (*[0, 0] * (x.ndim - 1 - axis), before, after))
