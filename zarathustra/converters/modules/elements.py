"""Tracks where each element of a torch tensor comes from, with an integer id.

    id <= 0                 a constant: minus its bits as a float32, so the id 0 is the number 0
    1 to the weight count   a position in the concatenated weights
    above                   an element of a graph value

Ids are kept per storage, with the same layout. So a view has the right ids, and writing to it changes its base.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final

import numpy as np
import torch
from numpy.lib.stride_tricks import as_strided
from numpy.typing import ArrayLike
from torch import Tensor

from zarathustra.converters.graph.arithmetic import to_value
from zarathustra.converters.graph.builder import POSITION, Array, Value, apply, require
from zarathustra.converters.graph.shaping import align_shape, broadcast, concatenate, squeeze_shape, take
from zarathustra.converters.modules.selection import list_varying_axes, select
from zarathustra.core.errors import Invalid
from zarathustra.files.arrays import to_real_array
from zarathustra.formats.ops.costs import Shape

FIRST_VALUE: Final = 2  # among the sources of elements, after the constants and the weights


class Elements:
    """The ids of all tensors in a trace. `anchor` is an input, which constants need as a formal source."""

    def __init__(self, weights: Sequence[Tensor], anchor: Value) -> None:
        self.weight_count, self._anchor = 0, anchor
        self._values: list[Value | Invalid] = []
        self._storages: dict[torch.UntypedStorage, Array] = {}
        for weight in weights:
            require(weight.layout == torch.strided, "a parameter is sparse: use a dense one, times a fixed mask")
            require(not self.is_traced(weight), "two parameters share memory: tie them with `a.weight = b.weight`")
            size = self.get_ids(weight).size
            self.set_ids(weight, self.weight_count + 1 + np.arange(size))
            self.weight_count += size
        self._ends = [0, self.weight_count]  # the last id of each source

    def is_traced(self, tensor: object) -> bool:
        """Return whether something is a tensor that depends on an input or a weight."""
        return isinstance(tensor, Tensor) and self.has_ids(tensor) and bool((self.get_ids(tensor) > 0).any())

    def has_ids(self, tensor: Tensor) -> bool:
        return tensor.layout == torch.strided and tensor.untyped_storage() in self._storages

    def get_ids(self, tensor: Tensor) -> Array:
        """Return a tensor's ids. A complex tensor has a last axis of two."""
        if not self.has_ids(tensor):
            return encode_constants(to_real_array(tensor.clone()))  # a NumPy view would end copy-on-write sharing
        real = torch.view_as_real(tensor) if tensor.is_complex() else tensor
        ids = self._storages[real.untyped_storage()][real.storage_offset() :]
        return as_strided(ids, real.shape, [ids.itemsize * stride for stride in real.stride()])

    def set_ids(self, tensor: Tensor, ids: Array) -> None:
        if not self.has_ids(tensor):
            storage = tensor.untyped_storage()
            whole = tensor.as_strided([storage.nbytes() // tensor.element_size()], [1], 0)
            self._storages[storage] = self.get_ids(whole).ravel()
        own = self.get_ids(tensor)
        own[...] = ids.reshape(own.shape)

    def add_value(self, value: Value) -> "Operand":
        """Give new ids to the elements of a graph value."""
        return Operand(self, self.add_source(value, value.size).reshape(value.shape), torch.float32)

    def add_source(self, source: Value | Invalid, size: int) -> Array:
        """Return new ids for a graph value, or for a result that raises an error if anything reads it."""
        self._values.append(source)
        self._ends.append(self._ends[-1] + size)
        return np.arange(self._ends[-2], self._ends[-1]) + 1

    def read(self, tensor: Tensor) -> "Operand":
        return Operand(self, self.get_ids(tensor), tensor.dtype)

    def build_value(self, ids: Array) -> Value:
        """Add the nodes that collect these elements into one graph value."""
        if (compact := _drop_repeats(ids)).size < ids.size:
            return broadcast(self.build_value(compact), ids.shape)
        if ids.max() <= 0:
            return to_value(_decode_constants(ids), self._anchor)
        if ids.min() >= 0 and ids.max() <= self.weight_count:
            return apply_stored(to_value(0, self._anchor), "shift", _to_positions(ids))
        first, last = np.searchsorted(self._ends, [ids.min(), ids.max()]).tolist()
        if first != last:
            return self._join(ids)
        if isinstance(value := self._values[first - FIRST_VALUE], Invalid):
            raise value
        return select(value, np.asarray(ids - self._ends[first - 1] - 1))

    def _join(self, ids: Array) -> Value:
        """Concatenate elements of several sources, along the axis that needs the fewest parts."""
        sources = np.searchsorted(self._ends, ids)
        labelled = {axis: _label_slices(sources, axis) for axis in list_varying_axes(sources)}
        axis, labels = min(labelled.items(), key=lambda item: item[1].max())
        if labels.max() > 2 * len(np.unique(sources)):  # an irregular pattern, such as a triangle
            return self._join(ids.ravel()).reshape(ids.shape)
        runs = np.cumsum(np.diff(labels, prepend=0) != 0)
        if runs[-1] <= labels.max() + 1:  # as for padding on both sides, which then needs no gather
            labels = runs
        parts = [self.build_value(ids.compress(labels == label, axis)) for label in range(labels.max() + 1)]
        return take(concatenate(parts, axis), np.argsort(np.argsort(labels, stable=True)), axis)


@dataclass(frozen=True, eq=False)
class Operand:
    """A tensor argument of a torch operator. A converter asks for it in the form that it needs."""

    elements: Elements
    ids: Array
    dtype: torch.dtype

    def __getitem__(self, key: Any) -> "Operand":
        return self.with_ids(self.ids[key])

    def with_ids(self, ids: ArrayLike) -> "Operand":
        return replace(self, ids=np.asarray(ids))

    @property
    def shape(self) -> Shape:
        return self.ids.shape

    @property
    def compact(self) -> "Operand":
        """The smallest operand that broadcasts to this one."""
        return self.with_ids(_drop_repeats(self.ids))

    @cached_property
    def is_constant(self) -> bool:
        return bool(self.ids.max() <= 0)

    @property
    def is_weight(self) -> bool:
        return bool(self.ids.min() >= 0 and 0 < self.ids.max() <= self.elements.weight_count)

    @property
    def is_stored(self) -> bool:
        """Whether a node can store it, because it holds only constants or only weights."""
        return self.is_constant or self.is_weight

    @property
    def stored(self) -> Array:
        return _decode_constants(self.ids) if self.is_constant else _to_positions(self.ids)

    @cached_property
    def value(self) -> Value:
        return self.elements.build_value(self.ids)


def apply_stored(x: Value, name: str, stored: Array) -> Value:
    """Apply weights to `x` as the `scale` or `shift` of an Affine, with broadcasting."""
    full = np.broadcast_shapes(x.shape, stored.shape)
    source, shape = broadcast(x, full).reshape(squeeze_shape(full)), align_shape(stored.shape, full)
    tensors = {name: stored.reshape(shape)}
    y = apply("Affine", source, tensors=tensors, shape=shape, scale=name == "scale", shift=name == "shift")
    return y.reshape(full)


def encode_constants(values: ArrayLike) -> Array:
    with np.errstate(all="ignore"):  # `torch.empty` holds anything
        return np.asarray(np.negative(np.asarray(values, np.float32).view(np.uint32), dtype=np.int64))


def _decode_constants(ids: Array) -> Array:
    bits = np.asarray(ids).astype(np.uint32)
    return np.negative(bits, out=bits).view(np.float32)


def _to_positions(ids: Array) -> Array:
    return ids.astype(np.int32).view(POSITION)


def _drop_repeats(ids: Array) -> Array:
    varying = list_varying_axes(ids)
    return ids[*(slice(None if axis in varying else 1) for axis in range(ids.ndim)), ...]


def _label_slices(array: Array, axis: int) -> Array:
    """Number the slices along an axis, so that equal ones have equal numbers."""
    labels: dict[bytes, int] = {}
    return np.array([labels.setdefault(part.tobytes(), len(labels)) for part in np.moveaxis(array, axis, 0)])
