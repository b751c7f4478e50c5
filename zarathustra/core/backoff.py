"""Exponential backoff, for every retry and poll whose interval grows."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count
from typing import Final, Protocol

MAX_STEPS: Final = 64  # a float would overflow after a long outage


class Jitter(Protocol):
    """The part of `random.Random` that spreads delays."""

    def uniform(self, a: float, b: float, /) -> float: ...


@dataclass(frozen=True)
class Backoff:
    """Delays that start at `first` and grow by `factor` up to `longest`. The unit is the caller's."""

    first: float
    longest: float = math.inf
    factor: float = 2

    def compute_delay(self, failures: int, jitter: Jitter | None = None) -> float:
        """Return the delay after this many failures in a row, which is zero after none.

        `jitter` shortens it by up to half, so that clients that failed together do not retry together.
        """
        if failures <= 0:
            return 0
        delay = min(self.first * self.factor ** min(failures - 1, MAX_STEPS), self.longest)
        return delay if jitter is None else jitter.uniform(delay / 2, delay)

    def delays(self, jitter: Jitter | None = None) -> Iterator[float]:
        """Yield the delay after the first failure, the second, and so on without end."""
        return (self.compute_delay(failures, jitter) for failures in count(1))
