"""Limits concurrent transfers, so that a few addresses cannot hold all slots."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager


class Slots:
    """A semaphore that never waits. When it is full, a newcomer displaces the client that holds the most.

    If newcomers were refused instead, a few slow clients could keep a claimant's model from the operators. The
    displaced client must hold at least `min_lead` slots more than the newcomer.
    """

    def __init__(self, size: int, *, min_lead: int) -> None:
        self._size = size
        self._min_lead = min_lead
        self._holders: dict[asyncio.Timeout, str] = {}  # with their clients, oldest first

    def has_room(self, client: str) -> bool:
        """Return whether a slot is free, or the client may displace another."""
        held = Counter(self._holders.values())
        return len(self._holders) < self._size or max(held.values()) >= held[client] + self._min_lead

    @asynccontextmanager
    async def hold(self, client: str, *, seconds: float | None = None) -> AsyncIterator[None]:
        """Take a slot, after `has_room`. Raises TimeoutError if it is lost, or held for longer than `seconds`."""
        if len(self._holders) >= self._size:
            held = Counter(self._holders.values())
            oldest = max(self._holders, key=lambda deadline: held[self._holders[deadline]])
            del self._holders[oldest]
            if not oldest.expired():
                oldest.reschedule(0)
        async with asyncio.timeout(seconds) as deadline:
            self._holders[deadline] = client
            try:
                yield
            finally:
                self._holders.pop(deadline, None)
