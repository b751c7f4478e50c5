"""Converts torch calls that only rearrange elements, such as reshape, transpose and slicing, to architecture nodes.

Each converter takes the draft, the call's result on the example, and the call's arguments. It returns the output's id.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import torch
from torch import Tensor

from zarathustra.legacy.torch_converter.draft import Draft, Value


def add_slices(draft: Draft, result: Tensor, value: Value, index: Any) -> str:
    """Convert `value[index]`: a Slice for each dimension that is cut, and a Reshape if dimensions are dropped."""
    if isinstance(value.meaning, tuple) and isinstance(index, int):
        return value.meaning[index]
    items = [item for item in (index if isinstance(index, tuple) else (index,)) if item is not None]
    if Ellipsis in items:
        place = items.index(Ellipsis)
        items[place : place + 1] = [slice(None)] * (value.example.dim() - len(items) + 1)
    if items[0] != slice(None):
        draft.refuse("getitem", "the first dimension is the batch")

    source, shape = value.id, list(value.shape)
    for dimension, item in enumerate(items[1:], start=1):
        if not isinstance(item, int | slice):
            draft.refuse("getitem", "an index must be a number or a slice")
        part = range(shape[dimension - 1])[item if isinstance(item, slice) else slice(item, item + 1 or None)]
        if len(part) != shape[dimension - 1]:
            arguments = {"dim": dimension, "start": part.start, "stop": part.stop, "step": part.step}
            source = draft.add("Slice", [source], arguments, {})
            shape[dimension - 1] = len(part)
    return draft.reshape(source, shape, get_shape(result))


def _split(draft: Draft, results: Sequence[Tensor], value: Value, sizes: object, dim: int = 0) -> list[str]:
    """Convert `chunk` or `split`, with one Slice for each part."""
    index = [slice(None)] * value.example.dim()
    dimension, start, identifiers = dim % value.example.dim(), 0, []
    for part in results:
        index[dimension] = slice(start, start + part.shape[dimension])
        identifiers.append(add_slices(draft, part, value, tuple(index)))
        start += part.shape[dimension]
    return identifiers


def _unbind(draft: Draft, results: Sequence[Tensor], value: Value, dim: int = 0) -> list[str]:
    before = (slice(None),) * (dim % value.example.dim())
    return [add_slices(draft, part, value, (*before, index) if before else index) for index, part in enumerate(results)]


def keep(draft: Draft, result: Tensor, value: Value, *arguments: object, **options: object) -> str:
    """Converter for calls that are no-ops at inference, such as dropout or `contiguous`."""
    return value.id


def _reshape(draft: Draft, result: Tensor, value: Value, *arguments: object, **options: object) -> str:
    if isinstance(value.meaning, tuple) and result.shape == value.example.shape[1:]:
        return value.meaning[0]
    if result.shape[0] != value.example.shape[0]:
        draft.refuse("reshape", "the first dimension is the batch")
    origin = value.origin
    if value.moved and draft.shapes.get(origin.node) == result.shape:
        places = torch.arange(result.numel()).reshape(result.shape)
        if torch.equal(origin.places.reshape(result.shape), places):  # this undoes earlier rearrangements
            return origin.node
    return draft.reshape(value.id, value.shape, get_shape(result))


def _transpose(draft: Draft, result: Tensor, value: Value, *dimensions: int) -> str:
    first, second = (dimension % result.dim() for dimension in dimensions)
    if 0 in (first, second):
        draft.refuse("transpose", "the first dimension is the batch")
    return draft.add("Transpose", [value.id], {"a": first, "b": second}, {})


def _permute(draft: Draft, result: Tensor, value: Value, *given: Any) -> str:
    """Append one Transpose for each dimension that is not in its place yet."""
    wanted = [dimension % result.dim() for dimension in (given[0] if len(given) == 1 else given)]
    if wanted[0] != 0:
        draft.refuse("permute", "the first dimension is the batch")
    order, source = list(range(len(wanted))), value.id
    for place, dimension in enumerate(wanted):
        other = order.index(dimension)
        if other != place:
            source = draft.add("Transpose", [source], {"a": place, "b": other}, {})
            order[place], order[other] = order[other], order[place]
    return source


def _expand(draft: Draft, result: Tensor, value: Value, *arguments: object, **options: object) -> str:
    """Convert `expand` or `repeat_interleave` to a reshape if no element is repeated.

    Real repetition is supported only for attention heads.
    """
    if result.numel() != value.example.numel():
        draft.refuse("expand", "only attention heads can be repeated")
    return _reshape(draft, result, value)


def get_shape(result: Tensor) -> tuple[int, ...]:
    return tuple(result.shape[1:]) or (1,)  # a sample has at least one dimension


PARTING: Mapping[str, Callable[..., Sequence[str]]] = {
    "chunk": _split,
    "split": _split,
    "unbind": _unbind,
}  # multi-output
MOVING: Mapping[str, Callable[..., Any]] = {
    **PARTING,
    **dict.fromkeys(("contiguous", "clone", "detach", "data"), keep),
    **dict.fromkeys(("flatten", "unflatten", "reshape", "view", "squeeze", "unsqueeze"), _reshape),
    **dict.fromkeys(("expand", "repeat_interleave"), _expand),
    "__getitem__": add_slices,
    "transpose": _transpose,
    "permute": _permute,
}
