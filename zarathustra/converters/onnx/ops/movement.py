"""ONNX ops that only move elements: reshapes, slices, padding and resizing."""

from dataclasses import replace
from itertools import pairwise
from math import prod
from typing import Any, Final

import numpy as np
from onnx import helper

from zarathustra.converters.graph.arithmetic import find_value, linear, to_value
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.shaping import broadcast, concatenate, move_axis, take, transpose
from zarathustra.converters.onnx.registry import Call, Integers, Tensor, converts

# Ops that are converted by running them on element indices, which shows where each element goes.
TRACED_OPS: Final = ("DepthToSpace", "SpaceToDepth", "Trilu", "Compress")


@converts("Shape")
def convert_shape(x: Value, *, start: int = 0, end: int | None = None) -> Array:
    return np.array(x.shape[start:end], np.int64)


@converts("Size")
def convert_size(x: Value) -> Array:
    return np.array(x.size, np.int64)


@converts("Reshape")
def convert_reshape(x: Value, shape: Array, *, allowzero: int = 0) -> Value:
    sizes = [x.shape[axis] if size == 0 and not allowzero else size for axis, size in enumerate(shape.tolist())]
    return x.reshape([x.size // -prod(sizes) if size == -1 else size for size in sizes])


@converts("Flatten")
def convert_flatten(x: Value, *, axis: int = 1) -> Value:
    return x.reshape((prod(x.shape[:axis]), prod(x.shape[axis:])))


@converts("Squeeze", "Unsqueeze")
def convert_squeeze(x: Value, axes: Integers | None = None, *, call: Call) -> Value:
    if call.op == "Squeeze" and axes is not None:  # torch ignores longer axes, and may export them by mistake
        axes = [axis for axis in np.ravel(axes) if x.shape[axis] == 1]
    change: Any = np.squeeze if call.op == "Squeeze" else np.expand_dims
    return x.reshape(change(np.broadcast_to(0, x.shape), None if axes is None else tuple(np.ravel(axes))).shape)


@converts("Expand")
def convert_expand(x: Value, shape: Array) -> Value:
    require(shape.all(), "the result is an empty tensor")
    return broadcast(x, np.broadcast_shapes(x.shape, tuple(shape.tolist())))


@converts("Tile")
def convert_tile(x: Value, repeats: Array) -> Value:
    for axis, count in enumerate(repeats):
        if x.shape[axis] == 1 and count:
            x = broadcast(x, (*x.shape[:axis], int(count), *x.shape[axis + 1 :]))
        else:
            x = take(x, np.tile(np.arange(x.shape[axis]), count), axis)
    return x


@converts("Transpose")
def convert_transpose(x: Value, *, perm: list[int] | None = None) -> Value:
    return transpose(x, perm or range(x.ndim)[::-1])


@converts("Slice")
def convert_slice(
    x: Value, starts: Integers, ends: Integers, axes: Integers | None = None, steps: Integers | None = None
) -> Tensor:
    kept = [range(size) for size in x.shape]
    for number, axis in enumerate(range(len(starts)) if axes is None else axes):
        kept[axis] = kept[axis][starts[number] : ends[number] : 1 if steps is None else steps[number]]
    return _take_ranges(x, kept)


@converts("Split")
def convert_split(
    x: Value, split: Integers | None = None, *, axis: int = 0, num_outputs: int = 0, call: Call
) -> list[Tensor]:
    count, whole, axis = len(call.node.output), [range(size) for size in x.shape], axis % x.ndim
    ends = np.cumsum([0, *([-(-x.shape[axis] // count)] * count if split is None else split)])
    return [
        _take_ranges(x, [*whole[:axis], whole[axis][start:end], *whole[axis + 1 :]]) for start, end in pairwise(ends)
    ]


def _take_ranges(x: Value, kept: list[range]) -> Tensor:
    if not all(kept):
        return np.empty([len(part) for part in kept], x.dtype)
    for axis, part in enumerate(kept):
        x = take(x, part, axis)
    return x


@converts("Concat")
def convert_concat(*parts: Tensor, axis: int) -> Value:
    like = find_value(*parts)
    return concatenate([to_value(part, like) for part in parts if part.size], axis)


@converts(*TRACED_OPS)
def convert_traced(*inputs: Tensor, call: Call, **attributes: object) -> Value:
    x, *others = inputs
    require(not any(isinstance(given, Value) for given in others), "all its inputs but the first must be constants")
    elements = find_value(x).reshape((x.size,))
    places = call.evaluate(1 + np.arange(x.size).reshape(x.shape), *map(np.asarray, others))  # Trilu fills in 0
    return take(elements if places.all() else concatenate([elements, to_value([0], elements)]), places - 1)


@converts("Pad")
def convert_pad(
    x: Value, pads: Integers, value: Array | float = 0.0, axes: Integers | None = None, *, mode: str = "constant"
) -> Value:
    chosen = range(x.ndim) if axes is None else axes
    for axis, before, after in zip(chosen, pads[: len(chosen)], pads[len(chosen) :], strict=True):
        x = pad(x, axis % x.ndim, (before, after), mode=mode, value=np.asarray(value, np.float64).item())
    return x


def pad(x: Value, axis: int, widths: tuple[int, int], *, mode: Any = "constant", value: float = 0.0) -> Value:
    """Pad one axis as `numpy.pad` does. A negative width crops."""
    x = take(x, range(max(0, -widths[0]), x.shape[axis] - max(0, -widths[1])), axis)
    before, after = (max(0, width) for width in widths)
    if mode != "constant":
        return take(x, np.pad(np.arange(x.shape[axis]), (before, after), mode), axis)
    fill = to_value(value, x)
    left, right = (
        [broadcast(fill, (*x.shape[:axis], width, *x.shape[axis + 1 :]))] if width else [] for width in (before, after)
    )
    return concatenate([*left, x, *right], axis)


@converts("Resize")
def convert_resize(
    x: Value, roi: Array | None, scales: Array | None = None, sizes: Array | None = None, *, call: Call, **options: Any
) -> Value:
    """Resize one axis at a time. Resizing an identity matrix gives the weights of the interpolation."""
    if call.opset == 10:  # its second input was the scales
        return convert_upsample(x, np.asarray(roi), call=call, **options)
    is_plain = "axes" not in options and options.get("keep_aspect_ratio_policy", "stretch") == "stretch"
    require(is_plain, "`axes` and `keep_aspect_ratio_policy` are not supported")
    require(options.get("coordinate_transformation_mode") != "tf_crop_and_resize", "cropping is not supported")
    has_sizes, empty = sizes is not None and sizes.size > 0, np.empty(0, np.float32) if call.opset < 13 else None
    for axis, (size, target) in enumerate(zip(x.shape, np.asarray(sizes if has_sizes else scales), strict=True)):
        if target != (size if has_sizes else 1):
            given = (empty, np.array([size, target])) if has_sizes else (np.array([1, target], np.float32),)
            x = apply_linear_along(x, axis, call.evaluate(np.eye(size, dtype=np.float32), empty, *given).T)
    return x


@converts("Upsample")
def convert_upsample(x: Value, scales: Array | list[float], *, mode: str = "nearest", call: Call) -> Value:
    require(min(scales) >= 1, "shrinking needs opset 11")
    options: dict[str, Any] = {"mode": mode, "coordinate_transformation_mode": "asymmetric", "nearest_mode": "floor"}
    resize = replace(call, node=helper.make_node("Resize", [], ["y"], **options), opsets={"": 13})
    return convert_resize(x, None, np.array(scales, np.float32), call=resize)


def apply_linear_along(x: Value, axis: int, weight: Array) -> Value:
    """Apply a linear map along one axis of `x`. `weight` is outputs × inputs."""
    if np.array_equal(weight, np.eye(weight.shape[1])[weight.argmax(axis=1)]):
        return take(x, weight.argmax(axis=1), axis)
    return move_axis(linear(move_axis(x, axis, -1), weight), -1, axis)
