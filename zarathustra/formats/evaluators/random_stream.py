"""Random number generation that is identical on every machine and NumPy version.

NumPy guarantees only the raw bits of its generators. `RandomStream` therefore reimplements the methods that evaluators
use, from raw Philox bits, deterministic math functions and single IEEE operations.
"""

from math import pi, prod
from typing import Any, Protocol

import numpy as np
from numpy.typing import NDArray

from zarathustra.exact.elementwise import cos, log, sin

Size = tuple[int, ...]


class Random(Protocol):
    """The random generator interface shared by `RandomStream` and NumPy's `Generator`."""

    def random(self, size: Size, /) -> NDArray[np.float64]:
        """Sample uniformly from [0, 1)."""

    def integers(self, low: int, high: int, size: Size, /, *, endpoint: bool = False) -> NDArray[np.int64]:
        """Sample integers from [low, high), or from [low, high] with `endpoint`."""

    def standard_normal(self, size: Size, /) -> NDArray[np.float64]:
        """Sample from the standard normal distribution."""


class RandomStream:
    """Reproducible random generator built on the raw bits of a Philox generator."""

    def __init__(self, bits: np.random.Philox) -> None:
        self._bits = bits

    def random(self, size: Size, /) -> NDArray[np.float64]:
        bits: NDArray[Any] = self._bits.random_raw(prod(size)) >> np.uint64(11)  # a float64 holds 53 bits
        fractions: NDArray[np.float64] = bits * 2.0**-53
        return fractions.reshape(size)

    def integers(self, low: int, high: int, size: Size, /, *, endpoint: bool = False) -> NDArray[np.int64]:
        # The product is less than its second factor, even when it is rounded.
        return low + (self.random(size) * (high - low + endpoint)).astype(np.int64)

    def standard_normal(self, size: Size, /) -> NDArray[np.float64]:
        """Sample from the standard normal distribution with the Box-Muller transform."""
        distance, angle = self.random((2, -(-prod(size) // 2)))
        distance, angle = np.sqrt(-2 * log(1 - distance)), 2 * pi * angle
        return np.concatenate([distance * cos(angle), distance * sin(angle)])[: prod(size)].reshape(size)
