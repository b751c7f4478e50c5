"""Padding and sliding windows over an array's last dimensions, for convolution and pooling."""

from collections.abc import Iterator, Sequence
from itertools import product

from zarathustra.exact.grids import Array, Namespace


def pad(xp: Namespace, x: Array, rank: int, by: int, value: float = 0.0) -> Array:
    """Pad both sides of the last `rank` dimensions with `by` copies of `value`."""
    if by == 0:
        return x
    kept = x.ndim - rank
    shape = (*x.shape[:kept], *(size + 2 * by for size in x.shape[kept:]))
    padded = xp.full(shape, value, dtype=xp.float64, device=x.device)
    padded[(..., *[slice(by, -by)] * rank)] = x
    return padded


def cut_windows(x: Array, kernel: Sequence[int], strides: Sequence[int], dilation: int = 1) -> Iterator[Array]:
    """For each kernel offset, yield a strided view of x with the element at that offset in every window."""
    spaces = x.shape[x.ndim - len(kernel) :]
    counts = [space - dilation * (size - 1) for space, size in zip(spaces, kernel, strict=True)]
    for places in product(*map(range, kernel)):
        starts = [place * dilation for place in places]
        parts = zip(starts, counts, strides, strict=True)
        yield x[(..., *(slice(start, start + count, stride) for start, count, stride in parts))]
