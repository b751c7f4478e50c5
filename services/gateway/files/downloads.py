"""Downloads files into the operator's store, one transfer per file, and decides when a file is absent.

A file is absent if nobody delivers it and two thirds of the stake say that they lack it. A transfer that makes progress
is not absence until the second half of the task that needs the file. From then on it is, or an owner could drip its
test set until the task expires, and so cancel its competition for free.

The blocks of an open task's file are shared even if the file is incomplete or invalid. Otherwise an owner could show a
malformed block to half of the operators, who would never agree with the half that finds the file absent.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

from services.gateway.files.inventory import Inventory
from services.gateway.files.sources import Search, Sources
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, Retry
from zarathustra.store.cid import BlockId
from zarathustra.store.downloader import PARALLEL_BLOCKS, read_blocks
from zarathustra.store.pulls import PullState
from zarathustra.store.unixfs import FileReader
from zarathustra.system.loop_clock import get_time
from zarathustra.telemetry.metrics import Metrics

MAX_TRANSFERS: Final = 256  # more than a performer and a validator start
LINGER_SECONDS: Final = 30.0  # a transfer goes on for this long after its last caller, who usually asks again
MAX_WIDE_TRANSFERS: Final = 16  # further ones hold a single block in memory
RENEW_SECONDS: Final = 600.0  # the store deletes unpinned blocks after an hour, and a slow file takes longer
STALL_SECONDS: Final = 60.0  # a file is making progress if a block arrived within this time
MIN_DRIP_SECONDS: Final = 60.0  # a transfer that began in a task's second half gets this much time
MAX_REMEMBERED: Final = 4_096
MAX_SHARED_BLOCKS: Final = 100_000


@dataclass
class _Progress:
    """When the first and the latest block of a file arrived. It outlives a transfer, which a source can break off."""

    first_at: float
    last_at: float


class _Transfer:
    def __init__(self, max_bytes: int) -> None:
        self.max_bytes = max_bytes
        self.wanted_until = 0.0
        self.search: Search | None = None
        self.started_at = self.renewed_at = get_time()
        self.blocks: list[BlockId] = []  # those that are in the store
        self.task: asyncio.Task[PullState]

    @property
    def is_denied(self) -> bool:
        return self.search is not None and self.search.is_denied

    async def cancel_when_abandoned(self) -> None:
        while get_time() < self.wanted_until:
            await asyncio.sleep(max(1, self.wanted_until - get_time()))
        self.task.cancel()


class Downloads:
    """Runs the gateway's transfers.

    `is_urgent` says whether an open task needs a file, and `is_late` whether that task is in its second half.
    """

    def __init__(
        self,
        inventory: Inventory,
        sources: Sources,
        metrics: Metrics,
        *,
        is_urgent: Callable[[BlockId], bool],
        is_late: Callable[[BlockId], bool],
    ) -> None:
        self._inventory = inventory
        self._sources = sources
        self._is_urgent = is_urgent
        self._is_late = is_late
        self._shared = BoundedDict[BlockId, BlockId](MAX_SHARED_BLOCKS)  # with the root of each block's file
        self._transfers: dict[BlockId, _Transfer] = {}
        self._progress = BoundedDict[BlockId, _Progress](MAX_REMEMBERED)
        self._pulls = metrics.counter("file_pulls", "Finished transfers of files, by result.", ["result"])
        self.traffic = metrics.counter("file_bytes", "Bytes of files sent to or received from others.", ["direction"])

    async def pull(self, root: BlockId, *, max_bytes: int, seconds: float) -> PullState:
        """Start or join the transfer of a file, and return its state when it ends or `seconds` have passed."""
        until = get_time() + seconds
        while True:
            transfer = self._transfers.get(root) or self._start(root, max_bytes)
            if transfer is None:
                return PullState.UNAVAILABLE
            transfer.wanted_until = max(transfer.wanted_until, until + LINGER_SECONDS)
            await asyncio.wait([transfer.task], timeout=max(0, until - get_time()))
            if not transfer.task.done():
                return (
                    PullState.ABSENT if transfer.is_denied and self._is_dripping(root, transfer) else PullState.PENDING
                )
            state = PullState.UNAVAILABLE if transfer.task.cancelled() else transfer.task.result()
            if state is not PullState.INVALID or transfer.max_bytes >= max_bytes:
                return state

    def has_advanced(self, root: BlockId, since: float) -> bool:
        """Return whether a block of an unfinished file has arrived since that time."""
        return root in self._progress and self._progress[root].last_at >= since

    def is_shared(self, block_id: BlockId) -> bool:
        """Return whether a block is the root of an open task's file, or a transfer has reached it from there."""
        return self._is_urgent(block_id) or self._is_urgent(self._shared.get(block_id, block_id))

    async def close(self) -> None:
        """Cancel all transfers."""
        tasks = [transfer.task for transfer in self._transfers.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _start(self, root: BlockId, max_bytes: int) -> _Transfer | None:
        if len(self._transfers) >= MAX_TRANSFERS:
            return None
        transfer = self._transfers[root] = _Transfer(max_bytes)
        transfer.task = asyncio.create_task(self._run(root, transfer))
        return transfer

    async def _run(self, root: BlockId, transfer: _Transfer) -> PullState:
        watchdog = asyncio.create_task(transfer.cancel_when_abandoned())
        try:
            state = await self._transfer(root, transfer)
        finally:
            watchdog.cancel()
            del self._transfers[root]
            search, transfer.search = transfer.search, None
            if search is not None:
                await search.close()
        self._pulls.labels(result=state.value).inc()
        return state

    async def _transfer(self, root: BlockId, transfer: _Transfer) -> PullState:
        reader = FileReader(root, max_bytes=transfer.max_bytes, keeps_content=False, checks_hashes=False)
        parallel = PARALLEL_BLOCKS if len(self._transfers) <= MAX_WIDE_TRANSFERS else 1
        try:
            if await read_blocks(reader, partial(self._find_block, root, transfer), parallel=parallel):
                self._progress.pop(root, None)
                await self._inventory.add(root)
                return PullState.STORED
        except Invalid:
            return PullState.INVALID
        except Retry:  # our store is down or full
            return PullState.UNAVAILABLE
        self._inventory.forget(root)
        if transfer.search is not None and transfer.search.is_throttled and not self._is_late(root):
            return PullState.UNAVAILABLE
        is_stalled = not self.has_advanced(root, get_time() - STALL_SECONDS)
        is_absent = transfer.is_denied and (is_stalled or self._is_dripping(root, transfer))
        return PullState.ABSENT if is_absent else PullState.UNAVAILABLE

    async def _find_block(self, root: BlockId, transfer: _Transfer, block_id: BlockId) -> bytes | None:
        store = self._inventory.store
        if self._is_urgent(root):
            self._shared[block_id] = root
        block = await store.find_block(block_id)
        if block is None:
            transfer.search = transfer.search or Search(self._sources, root)
            block = await transfer.search.find_block(block_id)
            if block is None:
                return None
            await store.put_block(block_id, block)
            self.traffic.labels(direction="received").inc(len(block))
            self._note_progress(root)
            await self._renew(transfer)
        transfer.blocks.append(block_id)
        return block

    async def _renew(self, transfer: _Transfer) -> None:
        """Store a slow file's blocks again from time to time, so that garbage collection spares them."""
        if get_time() - transfer.renewed_at >= RENEW_SECONDS:
            transfer.renewed_at, store = get_time(), self._inventory.store
            for block_id in tuple(transfer.blocks):
                if (block := await store.find_block(block_id)) is not None:
                    await store.put_block(block_id, block)

    def _note_progress(self, root: BlockId) -> None:
        progress = self._progress.get(root)
        is_new = progress is None or get_time() - progress.last_at >= 2 * STALL_SECONDS
        self._progress[root] = _Progress(get_time() if progress is None or is_new else progress.first_at, get_time())

    def _is_dripping(self, root: BlockId, transfer: _Transfer) -> bool:
        since = transfer.started_at  # a source can also drip the bytes of a single block
        if self.has_advanced(root, get_time() - STALL_SECONDS):
            since = min(since, self._progress[root].first_at)
        return get_time() - since >= MIN_DRIP_SECONDS and self._is_late(root)
