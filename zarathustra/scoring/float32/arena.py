"""Static memory allocation: one array holds all values of a batch, at offsets that are fixed before it runs.

A buffer gets the first hole that is large enough. A graph can be designed to leave only small holes, so the buffers are
compacted when none fits. The arena therefore never exceeds the peak of the live buffers by more than half.
"""

import ctypes
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import accumulate
from typing import TypeAlias, TypeVar

import numpy as np

from zarathustra.scoring.float32.reference import LANES, Array

Key = TypeVar("Key", bound=Hashable)
Call: TypeAlias = Callable[[], object]


@dataclass(frozen=True)
class Move:
    source: int
    target: int
    size: int


@dataclass(frozen=True)
class Placement[Key: Hashable]:
    """The moves that precede a step, and the offsets of the step's buffers after them."""

    moves: Sequence[Move]
    offsets: Mapping[Key, int]


class Arena:
    """The memory of a plan. All batch sizes share it. `release` must drop all earlier views and calls."""

    def __init__(self, release: Call) -> None:
        self.memory, self._release = np.empty(0, np.float32), release

    def divide(self, steps: Sequence[Mapping[Key, int]]) -> list[tuple[list[Call], dict[Key, Array]]]:
        """Return each step's preparatory calls and buffers, given the sizes of the buffers that each step uses."""
        rounded = [{key: -(-size // LANES) * LANES for key, size in step.items()} for step in steps]  # to cache lines
        placements, total = place_buffers(rounded)
        if total > len(self.memory):
            self._release()
            self.memory = np.empty(0, np.float32)  # freed before the larger one is allocated
            self.memory = allocate_aligned(total)
        return [
            (
                [self._bind(move) for move in placement.moves],
                {key: self.memory[start : start + step[key]] for key, start in placement.offsets.items()},
            )
            for step, placement in zip(steps, placements, strict=True)
        ]

    def _bind(self, move: Move) -> Call:
        target, source = (self.memory[start : start + move.size] for start in (move.target, move.source))
        return partial(ctypes.memmove, target.ctypes, source.ctypes, source.nbytes)  # type: ignore[arg-type]


def allocate_aligned(count: int) -> Array:
    """Allocate `count` zeros that start at a cache line."""
    memory = np.zeros(count + LANES, np.float32)
    start = -memory.ctypes.data // memory.itemsize % LANES
    return memory[start : start + count]


def place_buffers[Key: Hashable](steps: Sequence[Mapping[Key, int]]) -> tuple[list[Placement[Key]], int]:
    """Place buffers that live from the first step that names them to the last. Also return the arena's size.

    Between two compactions, at least half of the peak is allocated. So an element is moved at most twice on average.
    """
    sizes = {key: size for step in steps for key, size in step.items()}
    last_use = {key: number for number, step in enumerate(steps) for key in step}
    limit = _measure_peak(steps, sizes, last_use) * 3 // 2
    live: list[tuple[int, int, Key]] = []  # start, stop and key, by address
    offsets: dict[Key, int] = {}
    placements, total = [], 0
    for number, step in enumerate(steps):
        moves: list[Move] = []
        for key in [key for key in step if key not in offsets]:
            index, start = _find_hole(live, step[key])
            if start + step[key] > limit:
                moves += _compact(live)
                offsets = {one: first for first, _, one in live}
                index, start = len(live), live[-1][1]
            live.insert(index, (start, start + step[key], key))
            offsets[key], total = start, max(total, start + step[key])
        placements.append(Placement(moves, {key: offsets[key] for key in step}))
        dead = {offsets[key] for key in step if last_use[key] == number}
        live = [block for block in live if block[0] not in dead]
    return placements, total


def _measure_peak[Key: Hashable](
    steps: Sequence[Mapping[Key, int]], sizes: Mapping[Key, int], last_use: Mapping[Key, int]
) -> int:
    first_use = {key: number for number, step in reversed([*enumerate(steps)]) for key in step}
    changes = [0] * (len(steps) + 1)
    for key, size in sizes.items():
        changes[first_use[key]] += size
        changes[last_use[key] + 1] -= size
    return max(accumulate(changes))


def _find_hole[Key: Hashable](live: Sequence[tuple[int, int, Key]], size: int) -> tuple[int, int]:
    """Return the index and the offset of the first hole of this size, which may be the end."""
    end = 0
    for index, (start, stop, _) in enumerate(live):
        if start - end >= size:
            return index, end
        end = stop
    return len(live), end


def _compact[Key: Hashable](live: list[tuple[int, int, Key]]) -> Iterator[Move]:
    """Close all holes in `live`, and yield one move for each run of adjacent buffers."""
    runs: dict[int, list[int]] = {}  # the start and stop of the buffers that move by each distance
    end = 0
    for index, (start, stop, key) in enumerate(live):
        runs.setdefault(start - end, [start, stop])[1] = stop
        live[index] = (end, end + stop - start, key)
        end += stop - start
    yield from (Move(start, start - distance, stop - start) for distance, (start, stop) in runs.items() if distance)
