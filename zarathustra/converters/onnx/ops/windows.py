"""ONNX's convolutions and pools.

Only the ops Conv and MaxPool have a window for each axis. In a project without them, windows that are not small and
square are built from padding, slicing and gathering, which costs more.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import reduce
from math import prod
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import add, affine, total
from zarathustra.converters.graph.builder import Array, Node, Value, apply, require
from zarathustra.converters.graph.shaping import concatenate, take, transpose
from zarathustra.converters.onnx.ops.elementwise import align_channels
from zarathustra.converters.onnx.ops.movement import pad
from zarathustra.converters.onnx.ops.reductions import maximum
from zarathustra.converters.onnx.registry import ALL_OPS, Call, converts
from zarathustra.converters.onnx.views import read_constant
from zarathustra.formats.ops.costs import get_integer
from zarathustra.formats.ops.operations import MAX_DIMENSION, OPERATIONS, Integer
from zarathustra.formats.ops.windows import WINDOW_ARGUMENTS, Window

MAX_PADDED_ELEMENTS: Final = 2**21  # a quarter of what a sample may hold in memory


def read_windows(
    x: Value,
    kernel_shape: Sequence[int],
    *,
    auto_pad: str = "NOTSET",
    pads: Sequence[int] = (),
    strides: Sequence[int] = (),
    dilations: Sequence[int] = (),
    **unknown: object,
) -> list[Window]:
    require(not unknown, f"its attribute {next(iter(unknown), '')} is not supported")
    rank, windows = len(kernel_shape), []
    for axis, (size, kernel) in enumerate(zip(x.shape[2:], kernel_shape, strict=True)):
        stride, dilation = strides[axis] if strides else 1, dilations[axis] if dilations else 1
        before, after = pads[axis::rank] if pads and auto_pad == "NOTSET" else (0, 0)
        if auto_pad.startswith("SAME"):
            missing = max(0, (size - 1) // stride * stride + dilation * (kernel - 1) + 1 - size)
            before, after = _split_padding(missing, auto_pad)
        windows.append(Window(kernel, stride, dilation, before, after))
    return windows


def _split_padding(width: int, auto_pad: str) -> list[int]:
    return sorted((width // 2, width - width // 2), reverse=auto_pad == "SAME_LOWER")


def _describe_square(op: str, windows: Sequence[Window]) -> dict[str, int]:
    """Return the window as arguments of an op with square windows, or nothing if it is not square or is too large."""
    first, kinds = windows[0], OPERATIONS[op].arguments
    given = {"kernel_size": first.kernel, "stride": first.stride, "dilation": first.dilation, "padding": first.before}
    limits = {name: kind.high for name, kind in kinds.items() if isinstance(kind, Integer)}
    fits = all(value <= limits.get(name, 1) for name, value in given.items())
    return given if fits and len(set(windows)) == 1 and first.before == first.after else {}


def _describe_per_axis(windows: Sequence[Window]) -> dict[str, list[int]]:
    return {name: [getattr(one, name) for one in windows] for name in WINDOW_ARGUMENTS}


def _apply_to_images(op: str, x: Value, **arguments: Any) -> Value:
    """Apply an op to each image. A sample has several if the model folds an axis, such as time, into the batch."""
    images = [apply(op, take(x, number, 0), **arguments) for number in range(x.shape[0])]
    return concatenate([image.reshape((1, *image.shape)) for image in images], 0)


@dataclass(frozen=True)
class _Convolution:
    weight: Array
    bias: Array | None
    groups: int
    windows: Sequence[Window]

    @property
    def square_op(self) -> str:
        return f"Conv{len(self.windows)}d"

    @property
    def square(self) -> dict[str, int]:
        return _describe_square(self.square_op, self.windows)

    def apply(self, op: str, x: Value, **window: Any) -> Value:
        channels = {"in_channels": x.shape[1], "out_channels": len(self.weight), "groups": self.groups}
        tensors = {"weight": self.weight, "bias": self.bias}
        return _apply_to_images(op, x, tensors=tensors, bias=self.bias is not None, **channels, **window)


@converts("Conv")
def convert_convolution(
    x: Value,
    weight: Array,
    bias: Array | None = None,
    *,
    group: int = 1,
    ops: Collection[str] = ALL_OPS,
    **options: Any,
) -> Value:
    require(weight.ndim in (3, 4), "only one or two spatial dimensions are supported")
    options["kernel_shape"] = weight.shape[2:]
    layer = _Convolution(weight, bias, group, read_windows(x, **options))
    if "Conv" in ops:
        x, layer = _absorb_padding(x, layer)
    trimmed = _trim(layer, x.shape[2:]) if any(one.dilation > 1 for one in layer.windows) else layer
    loses_its_op = "Conv" not in ops and layer.square and not trimmed.square
    return _convolve(x, layer if loses_its_op else trimmed, ops)


def _convolve(x: Value, layer: _Convolution, ops: Collection[str]) -> Value:
    """Apply a convolution with the cheapest ops that the project allows."""
    channels, windows = x.shape[1], layer.windows
    padded = prod(size + one.before + one.after for size, one in zip(x.shape[2:], windows, strict=True))
    is_mostly_padding = padded > 2 * prod(x.shape[2:])  # as in DeepLab's atrous convolutions
    may_split = layer.groups == 1 < channels and ("Conv" in ops or not layer.square)  # as 0.3.0 priced a square one
    if is_mostly_padding and channels * padded > MAX_PADDED_ELEMENTS and may_split:
        halves = zip(np.array_split(range(channels), 2), (layer.bias, None), strict=True)
        parts = [(take(x, half, 1), replace(layer, weight=layer.weight[:, half], bias=bias)) for half, bias in halves]
        return add(*(_convolve(part, own, ops) for part, own in parts))
    if layer.square:
        return layer.apply(layer.square_op, x, **layer.square)
    if "Conv" in ops:
        return layer.apply("Conv", x, **_describe_per_axis(windows))
    side, stride = max(one.reach for one in windows), int(np.gcd.reduce([one.stride for one in windows]))
    if _describe_square(layer.square_op, [Window(side, stride, 1, 0, 0)]):
        return _convolve_with_square_kernel(x, layer, side, stride)
    return _convolve_unfolded(x, layer)


def _absorb_padding(x: Value, layer: _Convolution) -> tuple[Value, _Convolution]:
    """Move zeros that were joined to the input, as by the Pad of a causal convolution, into the windows' padding."""
    windows, axes = list(layer.windows), [axis for axis, size in enumerate(x.shape) if size > 1]
    while x.node.op == "Concat" and x.node.shape == tuple(x.shape[axis] for axis in axes):
        dim, parts = get_integer(x.node.arguments, "dim") - 1, x.node.sources
        axis, sizes = axes[dim], [part.shape[dim] for part in parts]
        kept = [number for number, part in enumerate(parts) if not _is_zero(part)]
        if axis < 2 or len(kept) != 1:
            break
        (number,), one = kept, windows[axis - 2]
        before, after = one.before + sum(sizes[:number]), one.after + sum(sizes[number + 1 :])
        if max(before, after) > MAX_DIMENSION or x.shape[axis] > 2 * sizes[number] + one.reach:  # the op's limits
            break
        windows[axis - 2] = replace(one, before=before, after=after)
        x = Value(parts[number], (*x.shape[:axis], sizes[number], *x.shape[axis + 1 :]))
    return x, replace(layer, windows=windows)


def _is_zero(node: Node) -> bool:
    with np.errstate(all="ignore"):  # a constant may be infinite
        return (constant := read_constant(node)) is not None and not constant.any()


def _trim(layer: _Convolution, space: Sequence[int]) -> _Convolution:
    """Drop the outer weights of a kernel that only ever meet the padding, as they do with a large dilation."""
    weight, windows = layer.weight, []
    for axis, (size, one) in enumerate(zip(space, layer.windows, strict=True), 2):
        travel = (size + one.before + one.after - one.reach) // one.stride * one.stride
        first = max(0, min((one.before - travel + one.dilation - 1) // one.dilation, one.before // one.dilation))
        last = max((one.before + size - 1) // one.dilation, one.kernel - 1 - one.after // one.dilation)
        kept = range(one.kernel)[first : last + 1] or range(one.kernel)
        before, after = one.before - kept[0] * one.dilation, one.after - (one.kernel - 1 - kept[-1]) * one.dilation
        windows.append(Window(len(kept), one.stride, one.dilation if len(kept) > 1 else 1, before, after))
        weight = weight.take(kept, axis)
    return replace(layer, weight=weight, windows=windows)


def _convolve_with_square_kernel(x: Value, layer: _Convolution, side: int, stride: int) -> Value:
    """Fill the kernel up with zeros, and drop the outputs that a smaller stride adds."""
    square = np.zeros((*layer.weight.shape[:2], *[side] * len(layer.windows)), layer.weight.dtype)
    square[:, :, *(slice(0, one.reach, one.dilation) for one in layer.windows)] = layer.weight
    for axis, one in enumerate(layer.windows, 2):
        x = pad(x, axis, (one.before, one.after + side - one.reach))
    y = replace(layer, weight=square).apply(layer.square_op, x, kernel_size=side, stride=stride)
    for axis, one in enumerate(layer.windows, 2):
        y = take(y, range(0, y.shape[axis], one.stride // stride), axis)
    return y


def _convolve_unfolded(x: Value, layer: _Convolution) -> Value:
    """Gather the elements of each window as channels (im2col), and apply a convolution of size 1 to them."""
    for axis, one in enumerate(layer.windows, 2):
        positions = one.list_positions(x.shape[axis]) + one.before
        x = pad(x, axis, (one.before, one.after))
        x = take(x, positions.T, axis)
        x = transpose(x, [0, 1, axis, *range(2, axis), *range(axis + 1, x.ndim)])
        x = x.reshape((x.shape[0], x.shape[1] * one.kernel, *x.shape[3:]))
    weight = layer.weight.reshape(len(layer.weight), -1, *[1] * len(layer.windows))
    return replace(layer, weight=weight).apply(layer.square_op, x, kernel_size=1)


@converts("ConvTranspose")
def convert_transposed_convolution(
    x: Value,
    weight: Array,
    bias: Array | None = None,
    *,
    group: int = 1,
    output_padding: Sequence[int] = (),
    ops: Collection[str] = ALL_OPS,
    **options: Any,
) -> Value:
    require(weight.ndim in (3, 4), "only one or two spatial dimensions are supported")
    options["kernel_shape"] = weight.shape[2:]
    windows = read_windows(x, **options)
    op = f"ConvTranspose{len(windows)}d"
    if square := _describe_square(op, [replace(one, before=0, after=0) for one in windows]):
        channels = {"in_channels": x.shape[1], "out_channels": weight.shape[1] * group, "groups": group}
        y = _apply_to_images(op, x, tensors={"weight": weight}, bias=False, **channels, **square)
    else:
        y = _convolve_spread_input(x, _Convolution(weight, None, group, windows), ops)
    for axis, (one, extra) in enumerate(zip(windows, output_padding or [0] * len(windows), strict=True), 2):
        before, after, surplus = one.before, one.after, one.reach + extra - one.stride
        if (mode := options.get("auto_pad", "")).startswith("SAME"):  # the output is `stride` times the input
            require(surplus >= 0, "auto_pad needs a kernel that is at least as long as the stride")
            before, after = _split_padding(surplus, mode)
        y = pad(y, axis, (-before, extra - after))
    return y if bias is None else add(y, align_channels(bias, y))


def _convolve_spread_input(x: Value, layer: _Convolution, ops: Collection[str]) -> Value:
    """Compute a transposed convolution by its definition: put zeros between the inputs, and flip the kernel."""
    for axis, one in enumerate(layer.windows, 2):
        if one.stride > 1:
            sources, offsets = np.divmod(np.arange((x.shape[axis] - 1) * one.stride + 1), one.stride)
            x = take(pad(x, axis, (0, 1)), np.where(offsets, -1, sources), axis)
    flipped = np.flip(layer.weight, tuple(range(2, x.ndim)))
    weight = np.concatenate([part.swapaxes(0, 1) for part in np.split(flipped, layer.groups)])
    windows = [replace(one, stride=1, before=one.reach - 1, after=one.reach - 1) for one in layer.windows]
    return _convolve(x, replace(layer, weight=weight, windows=windows), ops)


@converts("MaxPool", "AveragePool")
def convert_pool(
    x: Value, *, ceil_mode: int = 0, count_include_pad: int = 0, storage_order: int = 0, call: Call, **options: Any
) -> Value:
    windows, is_max = read_windows(x, **options), call.op == "MaxPool"
    op, first = "MaxPool2d" if is_max else "AvgPool2d", windows[0]
    is_plain = len(windows) == 2 and not ceil_mode and 2 * first.before <= first.kernel
    if is_plain and (is_max or count_include_pad or not first.before) and (square := _describe_square(op, windows)):
        return _apply_to_images(op, x, **square)
    pools = [
        _Pool.create(one, size, ceil_mode, count_include_pad) for one, size in zip(windows, x.shape[2:], strict=True)
    ]
    windows = [pool.window for pool in pools]
    if (
        len(windows) <= 2
        and all(one.dilation == 1 for one in windows)
        and ("MaxPool" if is_max else "Conv") in call.ops
    ):
        return _apply_to_images("MaxPool", x, **_describe_per_axis(windows)) if is_max else _average(x, pools)
    for axis, pool in enumerate(pools, 2):
        x = _pool_gathered(x, axis, pool, is_max=is_max)
    return x


@dataclass(frozen=True)
class _Pool:
    """A pool along one axis. `window` has just the padding that it reads, and `counts` are the divisors of a mean."""

    window: Window
    positions: Array
    is_inside: Array
    counts: Array

    @classmethod
    def create(cls, window: Window, size: int, ceil_mode: int, count_include_pad: int) -> "_Pool":
        positions = window.list_positions(size, ceil_mode=ceil_mode)
        is_inside = (positions >= 0) & (positions < size)
        require(is_inside.any(axis=1).all(), "a window lies in the padding only")
        is_disputed = count_include_pad and window.dilation > 1 and positions.max() >= size + window.after
        require(not is_disputed, "runtimes disagree on the mean of a dilated window that reaches beyond the padding")
        counts = (positions < size + window.after if count_include_pad else is_inside).sum(axis=1)
        return cls(replace(window, after=max(0, int(positions.max()) + 1 - size)), positions, is_inside, counts)


def _average(x: Value, pools: Sequence[_Pool]) -> Value:
    """Compute an average pool as a depthwise convolution, and correct the windows that count fewer elements."""
    windows, channels = [pool.window for pool in pools], x.shape[1]
    kernel = [one.kernel for one in windows]
    layer = _Convolution(np.full((channels, 1, *kernel), 1 / prod(kernel)), None, channels, windows)
    counts = reduce(np.multiply.outer, [pool.counts for pool in pools])
    return affine(layer.apply("Conv", x, **_describe_per_axis(windows)), prod(kernel) / counts)


def _pool_gathered(x: Value, axis: int, pool: _Pool, *, is_max: bool) -> Value:
    """Pool along one axis, from a copy of each window."""
    positions, is_inside = pool.positions, pool.is_inside
    inside = positions[np.arange(len(positions)), is_inside.argmax(axis=1), None]
    cells = take(x, np.where(is_inside, positions, inside), axis)  # a repeated cell does not change a maximum
    weights = (is_inside / pool.counts[:, None]).reshape(*positions.shape, *[1] * (x.ndim - 1 - axis))
    pooled = maximum(cells, [axis + 1]) if is_max else total(affine(cells, weights), [axis + 1])
    return pooled.reshape((*x.shape[:axis], len(positions), *x.shape[axis + 1 :]))
