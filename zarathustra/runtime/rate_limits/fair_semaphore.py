"""A weighted semaphore for memory or slots that serves projects round-robin.

Fairness is per project rather than per owner, because accounts are free and projects are not. A new project queues
behind those that were already waiting, so that a stream of new projects cannot starve the others.
"""

import asyncio
from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final

from zarathustra.core.bounded_dict import BoundedDict

MAX_REMEMBERED_TURNS: Final = 10_000  # a project that is evicted from this history is served first


@dataclass(frozen=True, eq=False)
class _Waiter:
    size: int
    project: Hashable
    turn: asyncio.Event = field(default_factory=asyncio.Event)


class FairSemaphore:
    """Weighted semaphore that serves projects round-robin, and each project's waiters first in, first out.

    Its `size` may be changed. If the next waiter does not fit, all others wait behind it.
    """

    def __init__(self, size: int) -> None:
        self.size = size
        self._held = 0
        self._waiting: list[_Waiter] = []
        self._turns = 0
        self._last_turns = BoundedDict[Hashable, int](MAX_REMEMBERED_TURNS)

    @property
    def held(self) -> int:
        return self._held

    def has_room(self, size: int) -> bool:
        """Return whether `size` units are free, and nobody is waiting for them."""
        return not self._waiting and self._held + size <= self.size

    @asynccontextmanager
    async def take(self, size: int, project: Hashable) -> AsyncIterator[None]:
        """Acquire `size` units for the duration of the block. A request above the capacity takes the whole capacity."""
        waiter = _Waiter(min(size, self.size), project)
        self._waiting.append(waiter)
        self._last_turns.setdefault(project, self._turns - 1)
        self._wake_waiters()
        try:
            await waiter.turn.wait()
            yield
        finally:
            self._release_or_dequeue(waiter)

    def _release_or_dequeue(self, waiter: _Waiter) -> None:
        if waiter.turn.is_set():
            self._held -= waiter.size
        else:
            self._waiting.remove(waiter)
        self._wake_waiters()

    def _wake_waiters(self) -> None:
        while self._waiting:
            waiter = min(self._waiting, key=lambda one: self._last_turns.get(one.project, 0))
            if self._held + waiter.size > self.size:
                return
            self._waiting.remove(waiter)
            self._held += waiter.size
            self._turns += 1
            self._last_turns[waiter.project] = self._turns
            waiter.turn.set()
