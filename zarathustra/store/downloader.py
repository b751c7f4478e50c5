"""The block downloader of clients, services and gateways: hedged requests to untrusted sources.

Each block is requested from the source that delivered last. If that one fails or stays silent, more and more others are
asked too. If it is only slow, one rival at a time gets a trial, because the bottleneck may be our own link.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Collection, Iterable
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Final

from zarathustra.store.block_requests import BlockRequest, BlockSource, Failure
from zarathustra.store.cid import BlockId
from zarathustra.store.unixfs import FileReader, Walk
from zarathustra.system.loop_clock import get_time
from zarathustra.system.tasks import cancel_all

PARALLEL_BLOCKS: Final = 4
HEDGE_SECONDS: Final = 1.0  # the wait for a response's first byte, before other sources are asked as well
TRIAL_SECONDS: Final = 5.0  # the same for the rest of the response
CALM_FACTOR: Final = 8  # a source that has beaten its rivals gets none for this many times as long as that took
MAX_CALM_SECONDS: Final = 60.0
BLOCK_SECONDS: Final = 600.0  # otherwise a source could drip one block forever; 256 KiB need 3.5 kbit/s
MAX_REQUESTS: Final = 16  # for one block; bounds the memory that sources can fill with endless responses

FindBlock = Callable[[BlockId], Awaitable[bytes | None]]
Discover = Callable[[], Collection[asyncio.Task[Any]]]


async def read_blocks(
    reader: FileReader, find_block: FindBlock, *, parallel: int = PARALLEL_BLOCKS, slow_seconds: float = math.inf
) -> bool:
    """Supply a reader with its file's blocks, and return False at the first one that is missing.

    Up to `parallel` blocks are on their way, and fewer while they take longer than `slow_seconds`. They are supplied in
    a fixed order, so all operators find the same fault. Raises Invalid for that fault, and the errors of `find_block`.
    """
    running: dict[BlockId, asyncio.Task[bytes | None]] = {}
    window = parallel if slow_seconds == math.inf else 1

    async def find(block_id: BlockId) -> bytes | None:
        nonlocal window
        started = get_time()
        block = await find_block(block_id)
        window = max(1, window // 2) if get_time() - started > slow_seconds else min(window + 1, parallel)
        return block

    try:
        while wanted := reader.wanted()[:window]:
            running |= {one: asyncio.create_task(find(one)) for one in wanted if one not in running}
            block = await running.pop(wanted[0])
            if block is None:
                return False
            reader.supply(wanted[0], block)
    finally:
        await cancel_all(running.values())
    return True


async def read_start(
    root: BlockId, fetch_block: Callable[[BlockId], Awaitable[bytes]], *, length: int, max_bytes: int
) -> bytes:
    """Return a file's first `length` bytes, reading only their blocks. Raises Invalid, and `fetch_block`'s errors."""
    walk, start = Walk(root, max_bytes=max_bytes), bytearray()
    stack = [walk.root]
    while stack and len(start) < length:
        position = stack.pop()
        opened = walk.open(position, await fetch_block(position.block_id))
        start += opened.data
        stack.extend(reversed(opened.children))
    return bytes(start[:length])


@dataclass
class Miss:
    """Why each source did not deliver a block, and the longest wait that one of them asked for."""

    failures: dict[BlockSource, Failure] = field(default_factory=dict)
    retry_after: int = 0


class Downloader:
    """Downloads the blocks of one file, and learns which source to ask first. Safe for concurrent use.

    `discover` is called when all sources have been asked. It returns the tasks that may still `add` others.
    """

    def __init__(
        self, sources: Iterable[BlockSource], discover: Discover = tuple, *, hedge_seconds: float = HEDGE_SECONDS
    ) -> None:
        self.sources = list(sources)
        self.discover = discover
        self.hedge_seconds = hedge_seconds
        self.delivered: set[BlockSource] = set()
        self.calm_until = -math.inf

    def add(self, source: BlockSource) -> None:
        if source not in self.sources:
            self.sources.append(source)
            self.calm_until = -math.inf  # the newcomer may be faster

    async def find_block(self, block_id: BlockId, seconds: float = BLOCK_SECONDS) -> bytes | Miss:
        """Return a verified block, or every source's failure."""
        return await _Race(self, block_id).run(until=get_time() + seconds)

    def promote(self, source: BlockSource) -> None:
        self.delivered.add(source)
        self.sources.remove(source)
        self.sources.insert(0, source)

    def demote(self, source: BlockSource) -> None:
        self.sources.remove(source)
        self.sources.append(source)


@dataclass
class _Attempt:
    source: BlockSource
    request: BlockRequest
    started_at: float
    judged: int = 0  # the bytes that had arrived when the latest trial began


class _Race:
    """The concurrent requests for one block."""

    def __init__(self, downloader: Downloader, block_id: BlockId) -> None:
        self._downloader = downloader
        self._block_id = block_id
        self._running: dict[asyncio.Task[bytes | Failure], _Attempt] = {}
        self._miss = Miss()
        self._had_trial = False

    async def run(self, *, until: float) -> bytes | Miss:
        wanted = 1
        try:
            while get_time() < until:
                wanted -= self._start(wanted)
                lookups = [task for task in self._downloader.discover() if not task.done()] if wanted else []
                if not self._running and not lookups:
                    return self._miss
                seconds = self._downloader.hedge_seconds
                await asyncio.wait([*self._running, *lookups], timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
                done = [task for task in self._running if task.done()]
                for task in done:
                    if (block := self._conclude(self._running.pop(task), task.result())) is not None:
                        return block
                # Two for each failure, so that asking 128 gateways about a missing file takes few round trips.
                wanted = 2 * len(done) or await self._hedge()
        finally:
            await cancel_all(self._running)
        return Miss(dict.fromkeys(self._downloader.sources, Failure.TIMED_OUT) | self._miss.failures)

    def _start(self, count: int) -> int:
        """Ask up to `count` more sources, and return how many there were."""
        asked = {*self._miss.failures, *(attempt.source for attempt in self._running.values())}
        others = (source for source in self._downloader.sources if source not in asked)
        chosen = list(islice(others, min(count, MAX_REQUESTS - len(self._running))))
        for source in chosen:
            request = BlockRequest(self._block_id)
            self._running[asyncio.create_task(source.request_block(request))] = _Attempt(source, request, get_time())
        return len(chosen)

    def _conclude(self, attempt: _Attempt, result: bytes | Failure) -> bytes | None:
        downloader, rivals = self._downloader, self._running.values()
        if isinstance(result, Failure):
            self._miss.failures[attempt.source] = result
            if refusal := attempt.request.refusal:
                self._miss.retry_after = max(self._miss.retry_after, refusal.retry_after)
            downloader.demote(attempt.source)
            return None
        if self._had_trial:
            downloader.calm_until = get_time() + min(CALM_FACTOR * (get_time() - attempt.started_at), MAX_CALM_SECONDS)
        for rival in rivals:
            downloader.demote(rival.source)
        downloader.promote(attempt.source)
        return result

    async def _hedge(self) -> int:
        """If all requests are overdue, keep only the fastest response, and return how many more sources to ask."""
        if any(get_time() < self._compute_due(attempt) for attempt in self._running.values()):
            return 0
        flowing = {task: one for task, one in self._running.items() if one.request.received}
        self._had_trial |= bool(flowing)
        silent = len(self._running) - len(flowing)
        speeds = {task: one.request.received - one.judged for task, one in flowing.items()}
        # The oldest response has come furthest, so a rival must be clearly faster.
        best = next((task for task, speed in speeds.items() if 2 * speed >= max(speeds.values())), None)
        for task, attempt in flowing.items():
            attempt.judged = attempt.request.received
            if task is not best:
                self._downloader.demote(self._running.pop(task).source)
        await cancel_all(flowing.keys() - {best} if best else ())
        return max(1, silent)

    def _compute_due(self, attempt: _Attempt) -> float:
        request = attempt.request
        if request.received:
            due, active_at = request.first_byte_at + TRIAL_SECONDS, request.last_byte_at
        else:
            due, active_at = attempt.started_at + self._downloader.hedge_seconds, attempt.started_at
        return max(due, min(self._downloader.calm_until, active_at + TRIAL_SECONDS))
