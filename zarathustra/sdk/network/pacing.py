"""Limits a waiting client to one read per block on Ethereum, where hosted providers charge for every request."""

import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from zarathustra.chain.calls import build_header_call, fetch_head
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.reorgs import Header
from zarathustra.core.slots import compute_wait, follows_slots
from zarathustra.core.types import BlockNumber
from zarathustra.system.loop_clock import get_time

SAMPLE_BLOCKS: Final = 4  # each must fit the slots, because a single pause on another chain may do so by chance
FIRST_CHECK_SECONDS: Final = 0.5  # a wait that ends at once needs no check
CHECK_SECONDS: Final = 120.0


class OncePerBlock[T]:
    """Wraps a chain read, and repeats its last result until the next slot's block is due.

    Errors are not repeated. On a chain without Ethereum's slots, every call reads the chain.
    """

    def __init__(self, rpc: Rpc, fetch: Callable[[], Awaitable[T]], now_s: Callable[[], float] = time.time) -> None:
        self._slots = SlotTimer(rpc, now_s)
        self._fetch = fetch
        self._expires_at = float("-inf")

    async def __call__(self) -> T:
        if get_time() >= self._expires_at:
            wait = await self._slots.fetch_wait()
            expires_at = get_time() + wait  # before the read, during which a block may arrive
            self._result = await self._fetch()
            self._expires_at = expires_at
        return self._result


class SlotTimer:
    """Tells a polling loop when the next block is due. Every CHECK_SECONDS, it checks that the chain has slots."""

    def __init__(self, rpc: Rpc, now_s: Callable[[], float] = time.time) -> None:
        self._rpc = rpc
        self._now_s = now_s
        self._slot_block: Header | None = None
        self._next_check = get_time() + FIRST_CHECK_SECONDS

    async def fetch_wait(self) -> float:
        """Return the seconds until the next slot's block is due, or 0 on a chain without Ethereum's slots."""
        await self._check_for_slots()
        return compute_wait(self._slot_block, self._now_s()) if self._slot_block else 0.0

    async def _check_for_slots(self) -> None:
        if get_time() < self._next_check or self._rpc.keeps_all_logs:  # a private chain may mine at any time
            return
        self._next_check = get_time() + CHECK_SECONDS
        with suppress(Retry):  # the read itself reports an outage
            head = await fetch_head(self._rpc)
            numbers = [BlockNumber(max(0, head.number - depth)) for depth in range(1, SAMPLE_BLOCKS + 1)]
            earlier = await self._rpc.call_many([build_header_call(number) for number in numbers])
            has_slots = all(header and follows_slots(header, head, self._now_s()) for header in earlier)
            self._slot_block = head if has_slots else None
