"""Polls the chain head once per service, for all code that waits for a block."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Final, TypeVar

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber
from zarathustra.runtime.stopping import pause
from zarathustra.telemetry.log import get_logger

SEEN_HEADS: Final = 8  # recent heads from which the block time is estimated
LOWER_LOOKS: Final = 8  # consecutive polls before a lower head is accepted: load-balanced nodes can lag
LOOKS_WHEN_DUE: Final = 8  # polling is this much faster when a block is due

T = TypeVar("T")


class BlockClock:
    """Tracks the chain head and wakes coroutines that wait for a block. Start `run` as a job of the service.

    It estimates the block time, and polls more often than `poll_seconds` when the next block is due.
    """

    def __init__(self, fetch_block_number: Callable[[], Awaitable[BlockNumber]], *, poll_seconds: float) -> None:
        self._fetch = fetch_block_number
        self._poll_seconds = poll_seconds
        self._head = BlockNumber(-1)
        self._lower_polls = 0
        self._moved = asyncio.Event()  # replaced on each new head
        self._seen_at = deque[float](maxlen=SEEN_HEADS)  # when each recent head was first seen
        self._log = get_logger(component="block-clock")

    @property
    def head(self) -> BlockNumber:
        """The block number at the last poll, or −1 before the first response."""
        return self._head

    async def run(self, stop: asyncio.Event) -> None:
        """Poll the block number until `stop` is set. Failures are logged and retried at the next poll."""
        while not stop.is_set():
            try:
                self._set_head(await self._fetch())
            except Retry as error:
                self._log.warning("Block number not fetched", reason=error.reason.code)
            await pause(stop, self._choose_pause(asyncio.get_running_loop().time()))

    async def wait_for(self, number: int) -> BlockNumber:
        """Wait until the head is at least `number`, and return the head."""
        while self._head < number:
            await self._moved.wait()
        return self._head

    async def wait_for_next(self, after: BlockNumber | None = None) -> BlockNumber:
        """Wait until the head differs from `after` (default: the current head), and return it.

        Pass the head at which you last read the chain, in case a block has arrived since. A reorg can lower the head.
        All waiters resume in the same event loop iteration, so their RPC requests are batched.
        """
        before = self._head if after is None else after
        while self._head == before:
            await self._moved.wait()
        return self._head

    async def run_until(self, number: int, work: Coroutine[Any, Any, T]) -> T:
        """Await `work`, but cancel it and raise Retry(OUT_OF_TIME) once the chain reaches block `number`."""
        working = asyncio.ensure_future(work)
        passing = asyncio.ensure_future(self.wait_for(number))
        try:
            await asyncio.wait({working, passing}, return_when=asyncio.FIRST_COMPLETED)
            if not working.done():
                raise Retry(Reason.OUT_OF_TIME, "the work did not end before the block", block=number)
            return working.result()
        finally:
            for future in (working, passing):
                future.cancel()
            await asyncio.gather(working, passing, return_exceptions=True)

    def _set_head(self, number: BlockNumber) -> None:
        self._lower_polls = self._lower_polls + 1 if number < self._head else 0
        if number > self._head or self._lower_polls == LOWER_LOOKS:
            self._head, self._lower_polls = number, 0
            self._seen_at.append(asyncio.get_running_loop().time())
            moved, self._moved = self._moved, asyncio.Event()
            moved.set()

    def _choose_pause(self, now_s: float) -> float:
        """Return the time until the next poll."""
        if len(self._seen_at) < 2:
            return self._poll_seconds
        first, last = self._seen_at[0], self._seen_at[-1]
        due_from = last + (last - first) / (len(self._seen_at) - 1) - self._poll_seconds / 2
        shortest = self._poll_seconds / LOOKS_WHEN_DUE
        if now_s < due_from:
            return min(self._poll_seconds, max(shortest, due_from - now_s))
        return shortest if now_s < due_from + self._poll_seconds else self._poll_seconds
