"""Sliding windows of convolutions and pools, and the shape formulas of the ops that have one for each axis.

`layers` explains the format of the `measure_*` docstrings.
"""

from dataclasses import dataclass
from math import prod
from typing import TYPE_CHECKING, Any, Final, cast

from zarathustra.formats.ops.costs import (
    Arguments,
    Cost,
    Shape,
    TensorSpec,
    get_integer,
    get_shape,
    require,
    require_growth,
)

if TYPE_CHECKING:
    from numpy.typing import NDArray

WINDOW_ARGUMENTS: Final = ("kernel", "stride", "dilation", "before", "after")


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

    def list_positions(self, size: int, *, ceil_mode: int = 0) -> "NDArray[Any]":
        """Return the input positions of each window, as windows × kernel. Those in the padding are out of range."""
        import numpy as np  # lazy: commands that only read an architecture start without it

        room = size + self.before + self.after - self.reach + (self.stride - 1 if ceil_mode else 0)
        starts = np.arange(0, room + 1, self.stride) - self.before
        starts = starts[starts < size] if ceil_mode else starts
        return starts[:, None] + self.dilation * np.arange(self.kernel)


@dataclass(frozen=True)
class SizedWindow(Window):
    """A window over an input axis of length `size`."""

    size: int

    @classmethod
    def pointwise(cls, size: int) -> "SizedWindow":
        """Return the window that reads each input position alone."""
        return cls(kernel=1, stride=1, dilation=1, before=0, after=0, size=size)

    @property
    def padded(self) -> int:
        return self.before + self.size + self.after

    @property
    def count(self) -> int:
        return (self.padded - self.reach) // self.stride + 1


def list_windows(arguments: Arguments, shape: Shape) -> list[SizedWindow]:
    """Return a convolution's or pool's window along each spatial axis of an input of shape (channels, *space)."""
    space = shape[1:]
    if "kernel_size" in arguments:  # the ops of `architecture/1` have the same window along all axes
        names = ("kernel_size", "stride", "dilation", "padding", "padding")
        values = [(cast(int, arguments.get(name, 1)),) * len(space) for name in names]
    else:
        values = [get_shape(arguments, name) if name in arguments else (1,) * len(space) for name in WINDOW_ARGUMENTS]
    require(all(len(one) == len(space) for one in values), "the window needs a value for each spatial axis", [shape])
    return [SizedWindow(*fields) for fields in zip(*values, space, strict=True)]


def measure_convolution(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of Conv, and return the output shape and cost.

    takes: (in_channels, *space), in_channels and out_channels multiples of groups
    gives: (out_channels, *[(space[i] + before[i] + after[i] - dilation[i] * (kernel[i] - 1) - 1) // stride[i] + 1 for
        i in range(d)])
    stores: weight (out_channels, in_channels // groups, *kernel); bias (out_channels) with `bias`
    flops: 2 * m * in_channels // groups * prod(kernel)
    """
    channels, outputs, groups = (get_integer(arguments, name) for name in ("in_channels", "out_channels", "groups"))
    require(shapes[0][0] == channels, "shape is not in_channels by space", shapes)
    require(channels % groups == 0 == outputs % groups, "groups do not divide the channels", shapes)
    space, weight = _count_windows(shapes, arguments), (outputs, channels // groups, *get_shape(arguments, "kernel"))
    bias = (TensorSpec("bias", (outputs,)),) if arguments["bias"] else ()
    return Cost((outputs, *space), 2 * prod(weight) * prod(space), (TensorSpec("weight", weight), *bias))


def measure_max_pool(shapes: list[Shape], arguments: Arguments) -> Cost:
    """Validate the input shapes of MaxPool, and return the output shape and cost.

    takes: (channels, *space), before and after less than kernel
    gives: (channels, *[(space[i] + before[i] + after[i] - kernel[i]) // stride[i] + 1 for i in range(d)])
    flops: 2 * m * prod(kernel)
    """
    shape, windows = (shapes[0][0], *_count_windows(shapes, arguments)), list_windows(arguments, shapes[0])
    require(all(max(one.before, one.after) < one.kernel for one in windows), "padding fills a whole window", shapes)
    return Cost(shape, 2 * prod(shape) * prod(one.kernel for one in windows))


def _count_windows(shapes: list[Shape], arguments: Arguments) -> Shape:
    space = tuple(window.count for window in list_windows(arguments, shapes[0]))
    require(min(space) > 0, "kernel is larger than the padded input", shapes)
    require_growth(shapes[0][1:], space, shapes)
    return space
