"""ONNX's convolutions and pools.

The engine's windows are square, with one stride and one padding. Other windows are built from padding and slicing.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from zarathustra.sdk.converters.arithmetic import add, affine, total
from zarathustra.sdk.converters.builder import Array, Value, apply, require
from zarathustra.sdk.converters.onnx.ops.elementwise import align_channels
from zarathustra.sdk.converters.onnx.ops.movement import pad
from zarathustra.sdk.converters.onnx.ops.reductions import MAX_WINDOW, maximum
from zarathustra.sdk.converters.onnx.registry import Call, converts
from zarathustra.sdk.converters.shaping import concatenate, take


@dataclass(frozen=True)
class Window:
    """A sliding window along one axis. `before` and `after` are the padding."""

    kernel: int
    stride: int
    dilation: int
    before: int
    after: int

    @property
    def reach(self) -> int:
        return self.dilation * (self.kernel - 1) + 1

    def list_positions(self, size: int, *, ceil_mode: int = 0) -> Array:
        """Return the input positions of each window, as windows × kernel. Those in the padding are out of range."""
        room = size + self.before + self.after - self.reach + (self.stride - 1 if ceil_mode else 0)
        starts = np.arange(0, room + 1, self.stride) - self.before
        starts = starts[starts < size] if ceil_mode else starts
        return starts[:, None] + self.dilation * np.arange(self.kernel)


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
            before, after = sorted((missing // 2, missing - missing // 2), reverse=auto_pad == "SAME_LOWER")
        windows.append(Window(kernel, stride, dilation, before, after))
    return windows


def _is_square(windows: Sequence[Window]) -> bool:
    return len(set(windows)) == 1 and windows[0].before == windows[0].after


def _apply_to_images(op: str, x: Value, **arguments: Any) -> Value:
    """Apply an op to each image. A sample has several if the model folds an axis, such as time, into the batch."""
    images = [apply(op, take(x, number, 0), **arguments) for number in range(x.shape[0])]
    return concatenate([image.reshape((1, *image.shape)) for image in images], 0)


@converts("Conv")
def convert_convolution(x: Value, weight: Array, bias: Array | None = None, *, group: int = 1, **options: Any) -> Value:
    require(weight.ndim in (3, 4), "only one or two spatial dimensions are supported")
    windows = read_windows(x, **options | {"kernel_shape": weight.shape[2:]})
    first, op = windows[0], f"Conv{len(windows)}d"
    common = {"in_channels": x.shape[1], "out_channels": len(weight), "groups": group, "bias": bias is not None}
    if _is_square(windows):
        window = {"kernel_size": first.kernel, "stride": first.stride, "dilation": first.dilation}
        return _apply_to_images(
            op, x, tensors={"weight": weight, "bias": bias}, padding=first.before, **common, **window
        )

    side, stride = max(one.reach for one in windows), int(np.gcd.reduce([one.stride for one in windows]))
    square = np.zeros((*weight.shape[:2], *[side] * len(windows)), weight.dtype)
    square[:, :, *(slice(0, one.reach, one.dilation) for one in windows)] = weight
    for axis, one in enumerate(windows, 2):
        x = pad(x, axis, (one.before, one.after + side - one.reach))
    y = _apply_to_images(op, x, tensors={"weight": square, "bias": bias}, kernel_size=side, stride=stride, **common)
    for axis, one in enumerate(windows, 2):
        y = take(y, range(0, y.shape[axis], one.stride // stride), axis)
    return y


@converts("ConvTranspose")
def convert_transposed_convolution(
    x: Value,
    weight: Array,
    bias: Array | None = None,
    *,
    group: int = 1,
    output_padding: Sequence[int] = (),
    **options: Any,
) -> Value:
    require(weight.ndim in (3, 4), "only one or two spatial dimensions are supported")
    require(not options.get("auto_pad", "").startswith("SAME"), "auto_pad is not supported")
    windows = read_windows(x, **options | {"kernel_shape": weight.shape[2:]})
    shapes = {(one.kernel, one.stride, one.dilation) for one in windows}
    require(len(shapes) == 1, "kernel, stride and dilation must be the same in both directions")
    window = dict(zip(("kernel_size", "stride", "dilation"), shapes.pop(), strict=True))
    channels = {"in_channels": x.shape[1], "out_channels": weight.shape[1] * group, "groups": group}
    y = _apply_to_images(
        f"ConvTranspose{len(windows)}d", x, tensors={"weight": weight}, bias=False, **channels, **window
    )
    for axis, (one, extra) in enumerate(zip(windows, output_padding or [0] * len(windows), strict=True), 2):
        y = pad(y, axis, (-one.before, extra - one.after))
    return y if bias is None else add(y, align_channels(bias, y))


@converts("MaxPool", "AveragePool")
def convert_pool(
    x: Value, *, ceil_mode: int = 0, count_include_pad: int = 0, storage_order: int = 0, call: Call, **options: Any
) -> Value:
    windows, is_max = read_windows(x, **options), call.op == "MaxPool"
    first = windows[0]
    is_plain = len(windows) == 2 and _is_square(windows) and first.dilation == 1 and not ceil_mode
    fits = max(first.kernel, first.stride) <= MAX_WINDOW and 2 * first.before <= first.kernel
    if is_plain and fits and (is_max or count_include_pad or not first.before):
        op = "MaxPool2d" if is_max else "AvgPool2d"
        return _apply_to_images(op, x, kernel_size=first.kernel, stride=first.stride, padding=first.before)
    for axis, window in enumerate(windows, 2):
        size = x.shape[axis]
        positions = window.list_positions(size, ceil_mode=ceil_mode)
        is_inside = (positions >= 0) & (positions < size)
        require(is_inside.any(axis=1).all(), "a window lies in the padding only")
        is_disputed = count_include_pad and window.dilation > 1 and positions.max() >= size + window.after
        require(not is_disputed, "runtimes disagree on the mean of a dilated window that reaches beyond the padding")
        inside = positions[np.arange(len(positions)), is_inside.argmax(axis=1), None]
        cells = take(x, np.where(is_inside, positions, inside), axis)  # a repeated cell does not change a maximum
        counts = (positions < size + window.after if count_include_pad else is_inside).sum(axis=1, keepdims=True)
        weights = (is_inside / counts).reshape(*positions.shape, *[1] * (x.ndim - 1 - axis))
        pooled = maximum(cells, [axis + 1]) if is_max else total(affine(cells, weights), [axis + 1])
        x = pooled.reshape((*x.shape[:axis], len(positions), *x.shape[axis + 1 :]))
    return x
