"""The values and steps of a plan. Shapes and strides are those of one sample, and count elements."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from math import prod
from typing import Self, TypeAlias

import numpy as np

from zarathustra.formats.ops.costs import Shape
from zarathustra.scoring.float32.arena import Call
from zarathustra.scoring.float32.reference import Array

Order: TypeAlias = tuple[int, ...]  # a memory layout: the axes, outermost first


@dataclass(frozen=True, eq=False)
class Buffer:
    """A block of the arena, with `size` elements for each sample."""

    size: int


@dataclass(frozen=True)
class Value:
    """A view of a whole buffer, whose axes may be permuted or broadcast. An axis of size 1 has stride 0."""

    buffer: Buffer
    shape: Shape
    strides: tuple[int, ...]

    @classmethod
    def create(cls, shape: Shape, order: Order | None = None) -> Self:
        """Return a value in a new buffer."""
        return cls(Buffer(prod(shape)), shape, compute_strides(shape, order or plain(len(shape))))

    @property
    def is_broadcast(self) -> bool:
        return prod(self.shape) > self.buffer.size

    @property
    def order(self) -> Order:
        """The layout. Axes without a stride keep their positions."""
        moving = [axis for axis, stride in enumerate(self.strides) if stride]
        ordered = iter(sorted(moving, key=lambda axis: -self.strides[axis]))
        return tuple(next(ordered) if stride else axis for axis, stride in enumerate(self.strides))

    def has_order(self, order: Order) -> bool:
        return self.strides == compute_strides(self.shape, order)

    def permute(self, axes: Sequence[int]) -> "Value":
        return Value(self.buffer, tuple(self.shape[i] for i in axes), tuple(self.strides[i] for i in axes))

    def reshape(self, shape: Shape) -> "Value | None":
        """Return a view of another shape, or None if that needs a copy."""
        runs = [[size, strides[0]] for size, *strides in merge_axes(self.shape, self.strides)]
        strides = []
        for size in reversed(shape):
            if size > 1 and runs[-1][0] % size:
                return None
            strides.append(runs[-1][1] if size > 1 else 0)
            if size > 1:
                left, stride = runs.pop()
                runs += [[left // size, stride * size]] if left > size else []
        return replace(self, shape=shape, strides=tuple(reversed(strides)))

    def view(self, memory: Array, samples: int) -> Array:
        """Return the value of a batch, given its buffer's memory. NumPy checks that the view lies inside."""
        strides = [memory.itemsize * stride for stride in (self.buffer.size, *self.strides)]
        return np.ndarray((samples, *self.shape), np.float32, memory, strides=strides)


@dataclass(frozen=True, eq=False)
class Step:
    """Kernel calls that read and write `values`.

    `bind` receives a view of each value, followed by the workspace if there is one, and returns the calls. `workspace`
    maps the batch size to a number of elements.
    """

    values: tuple[Value, ...]
    bind: Callable[..., Sequence[Call]]
    workspace: Callable[[int], int] | None = None


def plain(rank: int) -> Order:
    return tuple(range(rank))


def move_last(rank: int, axis: int = 0) -> Order:
    """Return the layout in which an axis is the innermost. By default that is channels-last."""
    return (*(other for other in range(rank) if other != axis), axis)


def compute_strides(shape: Shape, order: Order) -> tuple[int, ...]:
    strides, stride = [0] * len(shape), 1
    for axis in reversed(order):
        strides[axis] = stride if shape[axis] > 1 else 0
        stride *= shape[axis]
    return tuple(strides)


def merge_axes(shape: Sequence[int], *strides: Sequence[int]) -> list[tuple[int, ...]]:
    """Return the size and the strides of each axis of equally shaped arrays, with as few axes as possible."""
    merged: list[tuple[int, ...]] = []
    for size, *steps in zip(shape, *strides, strict=True):
        if merged and merged[-1][1:] == tuple(size * step for step in steps):
            merged[-1] = (merged[-1][0] * size, *steps)
        elif size > 1:
            merged.append((size, *steps))
    return merged


def get_strides(x: Array) -> list[int]:
    return [stride // x.itemsize for stride in x.strides]
