"""Polls the chain head once per service, for all code that waits for a block.

Hosted RPC providers charge for every request, so the clock has two modes:

    awake   It announces every new head. It polls once per slot on Ethereum, and elsewhere about every `poll_seconds`.
    idle    After AWAKE_SECONDS without work, it polls every IDLE_BLOCKS. If it can check for contract events, it
            announces a head only after an event, on request, or after QUIET_BLOCKS. Code that waits for a block
            therefore rests too. An event that the check misses delays work until then, but loses none.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Final, TypeVar

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS
from zarathustra.chain.events.window import OVERLAP_BLOCKS
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber
from zarathustra.runtime.stopping import finishes_before, pause, watch
from zarathustra.system.loop_clock import get_time
from zarathustra.telemetry.log import get_logger

SEEN_HEADS: Final = 8  # recent heads from which the block time is estimated
LOWER_LOOKS: Final = 8  # consecutive polls before a lower head is accepted: load-balanced nodes can lag
LOOKS_WHEN_DUE: Final = 8  # polling is this much faster when a block is due
SLOWDOWN_UNTIL_DUE: Final = 3  # and this much slower until then
AWAKE_SECONDS: Final = 300.0
AWAKE_SLOT_SECONDS: Final = 60.0  # instead, on Ethereum, whose reorgs are short and whose providers charge
IDLE_BLOCKS: Final = 5  # by default, a new task waits six blocks for its confirmed seed
MAX_IDLE_SECONDS: Final = 60.0  # between polls; well below the timeout of the liveness check
MAX_IDLE_POLLS: Final = 30  # a short `poll_seconds` shortens the idle pause too
QUIET_BLOCKS: Final = 50

T = TypeVar("T")


def compute_idle_pause(poll_seconds: float, block_seconds: float) -> float:
    """Return the time between two polls of an idle service."""
    return max(poll_seconds, min(IDLE_BLOCKS * block_seconds, MAX_IDLE_POLLS * poll_seconds, MAX_IDLE_SECONDS))


class BlockClock:
    """Tracks the chain head and wakes coroutines that wait for a block. Start `run` as a job of the service.

    `get_slot_wait` says when the next block is due. If it does not know, the clock estimates the block time, and polls
    more often than `poll_seconds` when the next block is due, and less before.
    """

    def __init__(
        self,
        fetch_block_number: Callable[[], Awaitable[BlockNumber]],
        *,
        poll_seconds: float,
        fetch_has_events: Callable[[BlockNumber], Awaitable[bool]] | None = None,
        get_slot_wait: Callable[[], float | None] = lambda: None,
    ) -> None:
        self.latest = BlockNumber(-1)  # at the last poll, whether it was announced or not
        self._fetch = fetch_block_number
        self._fetch_has_events = fetch_has_events
        self._get_slot_wait = get_slot_wait
        self._poll_seconds = poll_seconds
        self._head = BlockNumber(-1)
        self._lower_polls = 0
        self._moved = asyncio.Event()  # replaced on each new head
        self._seen_at = deque[float](maxlen=SEEN_HEADS)  # when each recent head was first seen while awake
        self._block_seconds = ETHEREUM_BLOCK_SECONDS
        self._since = 0.0, self.latest  # the time and block of the last work, or of the last estimate
        self._has_work = asyncio.Event()
        self._awake = asyncio.Event()
        self._awake.set()
        self._is_head_requested = False
        self._failure: Retry | None = None
        self._log = get_logger(component="block-clock")

    @property
    def head(self) -> BlockNumber:
        """The last announced block number, or −1 before the first response."""
        return self._head

    @property
    def is_idle(self) -> bool:
        """Whether `head` may be up to QUIET_BLOCKS old."""
        return not self._awake.is_set()

    @property
    def is_failing(self) -> bool:
        """Whether the last poll failed."""
        return self._failure is not None

    @property
    def has_slots(self) -> bool:
        """Whether the blocks come in Ethereum's slots."""
        return self._get_slot_wait() is not None

    async def run(self, stop: asyncio.Event) -> None:
        """Poll the block number until `stop` is set. Failures are logged and retried at the next poll."""
        try:
            async with watch(stop) as stopping:
                while not stop.is_set():
                    await self._poll()
                    if self.is_idle:
                        await finishes_before(stopping, pause(self._has_work, self._choose_idle_pause()))
                    else:
                        await pause(stop, self._choose_pause(get_time()))
        finally:
            self._awake.set()  # nobody may wait for a poll that never comes

    async def wake(self) -> None:
        """Follow every block for AWAKE_SECONDS. If the clock is idle, wait until it has polled the head.

        Work that takes longer must call this again at each block.
        """
        self._has_work.set()
        await self._awake.wait()

    def rest(self) -> None:
        """Become idle before AWAKE_SECONDS have passed. Only the sole caller of `wake` may do this."""
        if len(self._seen_at) > 1:
            self._block_seconds = (self._seen_at[-1] - self._seen_at[0]) / (len(self._seen_at) - 1)
        self._seen_at.clear()
        self._has_work.clear()
        self._awake.clear()

    def request_head(self) -> None:
        """Have the next new head announced even if the clock is idle. This suits work that can wait a few blocks."""
        self._is_head_requested = True

    async def probe(self) -> None:
        """Raise Retry if the last poll failed. This health check costs no request."""
        if self._failure is not None:
            raise self._failure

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

    async def _poll(self) -> None:
        has_work, before = self._has_work.is_set() or self.latest < 0, self.latest
        self._has_work.clear()
        try:
            self._note_latest(await self._fetch())
        except Retry as error:
            self._failure = error
            self._log.warning("Block number not fetched", reason=error.reason.code)
        else:
            self._failure = None
        if has_work:
            self._since = get_time(), self.latest
            self._awake.set()
        if not self.is_idle or (self.latest != before and await self._has_news(before)):
            self._announce()
        if self.latest > before:  # only a new head makes waiting work call `wake`
            self._rest_if_due()

    def _note_latest(self, number: BlockNumber) -> None:
        self._lower_polls = self._lower_polls + 1 if number < self.latest else 0
        if number > self.latest or self._lower_polls == LOWER_LOOKS:
            self.latest, self._lower_polls = number, 0
            if not self.is_idle:
                self._seen_at.append(get_time())

    def _announce(self) -> None:
        if self._head != self.latest:
            self._head, self._is_head_requested = self.latest, False
            moved, self._moved = self._moved, asyncio.Event()
            moved.set()

    def _rest_if_due(self) -> None:
        """Become idle after AWAKE_SECONDS without work, and estimate the block time from that period."""
        since_s, block = self._since
        awake_seconds = AWAKE_SLOT_SECONDS if self.has_slots else AWAKE_SECONDS
        if (seconds := get_time() - since_s) >= awake_seconds and self.latest > block:
            self._block_seconds = seconds / (self.latest - block)
            self._since = get_time(), self.latest
            self._seen_at.clear()
            self._awake.clear()

    async def _has_news(self, checked: BlockNumber) -> bool:
        is_due = self._is_head_requested or not checked < self.latest < self._head + QUIET_BLOCKS
        if is_due or self._fetch_has_events is None:
            return True
        try:
            return await self._fetch_has_events(BlockNumber(max(0, checked + 1 - OVERLAP_BLOCKS)))
        except Retry:
            return True

    def _choose_idle_pause(self) -> float:
        if self._failure is not None:  # the service is not ready until a poll succeeds
            return self._poll_seconds
        block_seconds = ETHEREUM_BLOCK_SECONDS if self.has_slots else self._block_seconds
        return compute_idle_pause(self._poll_seconds, block_seconds)

    def _choose_pause(self, now_s: float) -> float:
        """Return the time until the next poll."""
        if (slot_wait := self._get_slot_wait()) is not None:
            return max(slot_wait, self._poll_seconds)
        if len(self._seen_at) < 2:
            return self._poll_seconds
        first, last = self._seen_at[0], self._seen_at[-1]
        due_from = last + (last - first) / (len(self._seen_at) - 1) - self._poll_seconds / 2
        shortest = self._poll_seconds / LOOKS_WHEN_DUE
        if now_s < due_from:
            return min(SLOWDOWN_UNTIL_DUE * self._poll_seconds, max(shortest, due_from - now_s))
        return shortest if now_s < due_from + self._poll_seconds else self._poll_seconds
