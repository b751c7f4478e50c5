"""Room that projects share, for bytes or for places: whose last turn is longest ago comes next.

Projects take turns, not their owners: a new account is free, and a project is not. A new one comes after all that wait
since before the latest turn, or a stranger's stream of new ones would keep everybody else waiting.
"""

import asyncio
from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final

from zarathustra.core.bounded_dict import BoundedDict

MAX_REMEMBERED_TURNS: Final = 10_000  # a project whose last turn is forgotten comes first


@dataclass(frozen=True, eq=False)
class _Waiter:
    size: int
    project: Hashable
    turn: asyncio.Event = field(default_factory=asyncio.Event)


class FairSemaphore:
    """Room of a `size`, which may change. Within a project, who came first comes next.

    If the next one does not fit, all others wait.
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

    @asynccontextmanager
    async def take(self, size: int, project: Hashable) -> AsyncIterator[None]:
        """Hold `size` within the block; wait until it is free. More than the room is given all of it."""
        waiter = _Waiter(min(size, self.size), project)
        self._waiting.append(waiter)
        self._last_turns.setdefault(project, self._turns - 1)
        self._let_in()
        try:
            await waiter.turn.wait()
            yield
        finally:
            self._leave(waiter)

    def _leave(self, waiter: _Waiter) -> None:
        if waiter.turn.is_set():
            self._held -= waiter.size
        else:
            self._waiting.remove(waiter)
        self._let_in()

    def _let_in(self) -> None:
        while self._waiting:
            waiter = min(self._waiting, key=lambda one: self._last_turns.get(one.project, 0))
            if self._held + waiter.size > self.size:
                return
            self._waiting.remove(waiter)
            self._held += waiter.size
            self._turns += 1
            self._last_turns[waiter.project] = self._turns
            waiter.turn.set()
