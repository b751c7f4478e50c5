"""Finds the tasks that changed in recent blocks, with a constant number of RPC requests per block.

Anyone can open tasks, so polling each one at every block would let an attacker overload the node.
"""

import asyncio
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple, Protocol

from zarathustra.chain import abi
from zarathustra.chain.calls import build_header_call
from zarathustra.chain.events.logs import LogFilter, fetch_logs_between
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Retry
from zarathustra.core.events import TaskSubmitted
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.task import Task
from zarathustra.core.types import Address, BlockHash, BlockNumber, TaskId
from zarathustra.operator.chain_state.head import BlockClock

MOVES: Final = ("TaskRejected", "TaskSubmitted", "TaskExpired")  # all other changes happen at known blocks
OVERLAP_BLOCKS: Final = 2  # read again: a node may index a block's logs a moment after it has the block
MAX_GAP_BLOCKS: Final = 64  # after a longer gap, every task is reread
MAX_POSTERS: Final = 10_000  # as many tasks as a performer tracks


class UpdatesReader(Protocol):
    """The chain reads that `TaskUpdates` makes at each block. Both methods raise Retry if no node responds."""

    async def fetch_block_hash(self, number: BlockNumber) -> BlockHash | None:
        """Return the hash of the canonical block with this number, or None if the node does not have it."""
        ...

    async def fetch_moved_tasks(self, first: BlockNumber, last: BlockNumber) -> Collection[TaskId]:
        """Return the tasks that got a verdict or expired in the blocks `first` to `last`."""
        ...


@dataclass(frozen=True)
class ChainUpdatesReader:
    """Implementation of `UpdatesReader` over JSON-RPC. `posters` has the account that settled each recent task."""

    rpc: Rpc
    deployment: Deployment
    posters: BoundedDict[TaskId, Address] = field(default_factory=lambda: BoundedDict(MAX_POSTERS))

    async def fetch_block_hash(self, number: BlockNumber) -> BlockHash:
        """Return a block's hash, giving each node a moment to receive the block."""
        call = build_header_call(number)

        def parse(answer: Any) -> BlockHash:
            header: Header | None = call.parse(answer)
            if header is None:
                raise Retry(Reason.STALE_HEAD, "node lacks its head", number=number)
            return header.block_hash

        found: BlockHash = await self.rpc.call(call.method, *call.params, parse=parse)
        return found

    async def fetch_moved_tasks(self, first: BlockNumber, last: BlockNumber) -> Collection[TaskId]:
        """Return the tasks that got a verdict or expired in the blocks `first` to `last`, from the event logs."""
        center = self.deployment.get_contract(abi.ATTESTATION_CENTER)
        hashes = tuple(center.abi.get_event(name).hash for name in MOVES)
        logs = await fetch_logs_between(self.rpc, LogFilter((center.address,), hashes), first, last)
        settles = center.abi.get_event(TaskSubmitted.__name__)
        for log in logs:
            if log.topics[0] == settles.hash:
                fact = abi.decode_fact_of(TaskSubmitted, settles, log.topics, log.data)
                self.posters[fact.task_id] = Address(fact.aggregator)
        return {TaskId(log.topics[1]) for log in logs}


class _CheckedHead(NamedTuple):
    """The last head that was checked for task updates."""

    number: BlockNumber
    block_hash: BlockHash


class News(NamedTuple):
    """The tasks that changed after block `since`. `tasks` is None if any task may have changed."""

    since: BlockNumber
    tasks: Collection[TaskId] | None


class TaskUpdates:
    """Lets many coroutines wait for changes to their tasks, with one shared RPC query per block."""

    def __init__(self, reader: UpdatesReader, clock: BlockClock) -> None:
        self._reader = reader
        self._clock = clock
        self._seen: _CheckedHead | None = None
        self._looking: tuple[BlockNumber, asyncio.Task[News]] | None = None
        self._listeners: list[Callable[[News], None]] = []

    def subscribe(self, listener: Callable[[News], None]) -> None:
        """Call `listener` with the result of every check, whoever asked for it."""
        self._listeners.append(listener)

    async def wait(self, task_id: TaskId, *, after: BlockNumber, until: int) -> None:
        """Wait until the task may have changed since block `after`, or until block `until`.

        A reorg counts as a change to every task. During an RPC outage, it keeps waiting and misses no change.
        """
        head = known = after
        while True:
            await self._clock.wake()
            head = await self._clock.wait_for_next(after=head)
            if head >= until:
                return
            try:
                news = await self.fetch_task_changes(head)
            except Retry:
                continue
            # Other waiters may have consumed updates while the caller was busy, and those are not repeated.
            has_missed_some = news.since != known
            if has_missed_some or news.tasks is None or task_id in news.tasks:
                return
            known = head

    async def wait_for_change(self, task: Task, after: BlockNumber) -> BlockNumber:
        """Wait until the task may have changed since block `after`, or until its deadline, and return the head."""
        await self.wait(task.task_id, after=after, until=task.deadline)
        return self._clock.head

    async def fetch_task_changes(self, head: BlockNumber) -> News:
        """Return the tasks that changed since the last check. Callers at the same head share one successful query.

        Raises Retry if no node responds.
        """
        if self._looking is None or self._looking[0] != head or _has_failed(self._looking[1]):
            self._looking = head, asyncio.create_task(self._check_for_updates(head))
        looking = self._looking[1]
        if not looking.done():
            await asyncio.wait({looking})  # a plain await would let one cancelled caller cancel the shared query
        return looking.result()

    async def _check_for_updates(self, head: BlockNumber) -> News:
        seen, block_hash = self._seen, await self._reader.fetch_block_hash(head)
        if block_hash is None:
            raise Retry(Reason.STALE_HEAD, "node lacks its head", number=head)
        tasks = None if seen is None else await self._fetch_changed_tasks(seen, head)
        self._seen = _CheckedHead(head, block_hash)
        news = News(head if seen is None else seen.number, tasks)
        for listener in self._listeners:
            listener(news)
        return news

    async def _fetch_changed_tasks(self, seen: _CheckedHead, head: BlockNumber) -> Collection[TaskId] | None:
        if not 0 < head - seen.number <= MAX_GAP_BLOCKS:
            return None
        if await self._reader.fetch_block_hash(seen.number) != seen.block_hash:
            return None
        return await self._reader.fetch_moved_tasks(BlockNumber(max(0, seen.number - OVERLAP_BLOCKS + 1)), head)


def _has_failed(looking: "asyncio.Task[News]") -> bool:
    return looking.done() and (looking.cancelled() or looking.exception() is not None)
