"""A per-block cache of chain reads from the operator's RPC node.

Untrusted records trigger these reads, so the cache keeps a flood of records from becoming a flood of RPC requests.
"""

import asyncio
from collections.abc import Callable, Coroutine, Hashable
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, TypeVar

from zarathustra.chain.port import TaskReader
from zarathustra.chain.stored import StoredTask
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.task import OperatorSet, Task, TaskStatus, effective_attempt, next_look
from zarathustra.core.types import Attempt, BlockNumber, OperatorId, Seed, SetVersion, TaskId
from zarathustra.gateways.directory import LISTED_SETS
from zarathustra.operator.chain_state.announced_tasks import fetch_announced_task
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.seeds import SeedDeriver
from zarathustra.operator.chain_state.task_updates import News, TaskUpdates

MAX_KNOWN_TASKS: Final = 10_000  # an attacker can replay old records; evicted tasks are read again

T = TypeVar("T")


@dataclass(frozen=True)
class _CachedFinalTask:
    """A cached task that is settled or expired, with the blocks at which that was seen and is to be rechecked."""

    task: Task
    since: BlockNumber
    next_look: BlockNumber


@dataclass(frozen=True)
class _FollowedTask:
    """A task that stays cached until it may have changed, and the attempt during which it was read."""

    task: Task
    attempt: Attempt | None


class ChainView:
    """Caches chain reads until a new block arrives. Safe for concurrent use within one event loop.

    If the change tracker `moves` is given, a task stays cached across blocks until it may have changed. The requests
    per task then do not depend on how long it waits.
    """

    def __init__(
        self, reader: TaskReader, clock: BlockClock, seeds: SeedDeriver, moves: TaskUpdates | None = None
    ) -> None:
        self._reader = reader
        self._clock = clock
        self._seeds = seeds
        self._head = clock.head
        self._reads: dict[Hashable, asyncio.Future[Any]] = {}
        self._final = BoundedDict[TaskId, _CachedFinalTask](MAX_KNOWN_TASKS)
        self._moves = moves
        self._followed = BoundedDict[TaskId, _FollowedTask](MAX_KNOWN_TASKS)
        self._logged = BoundedDict[TaskId, None](MAX_KNOWN_TASKS)  # tasks that a log has named since the last reorg
        self._checks = 0  # how often `moves` has reported
        self._listed: frozenset[OperatorId] | None = None
        if moves is not None:
            moves.subscribe(self._evict_changed_tasks)

    async def fetch_task(self, task_id: TaskId) -> Task:
        """Return a task. Raises Retry if the node does not respond or does not know the task yet."""
        known = self._final.get(task_id)
        if known is not None and self._clock.head < known.next_look:
            return known.task
        task = await self._read_once_per_block(("task", task_id), lambda: self._read_task(task_id))
        if task.status is not TaskStatus.OPEN:
            self._remember_final(task)
        else:
            self._final.pop(task_id, None)  # a reorg reopened it
            if self._clock.head < task.deadline:
                await self._clock.wake()
        return task

    async def fetch_stored_task(self, task_id: TaskId) -> StoredTask:
        """Return a task's storage, which needs no logs and no market. Raises Invalid(UNKNOWN_TASK) or Retry."""
        return await self._read_once_per_block(("stored", task_id), lambda: self._reader.fetch_stored_task(task_id))

    async def fetch_operators(self, version: SetVersion) -> OperatorSet:
        """Return one version of the operator set. Raises Retry if the node does not have that version yet."""
        return await self._read_once_per_block(("set", version), lambda: self._reader.fetch_operator_set(version))

    async def derive_seed(self, task: Task) -> Seed:
        """Return the seed of a task whose seed block is confirmed. Raises Retry if the node lacks that block."""
        header = await self._read_once_per_block(
            ("seed block", task.seed_block), lambda: self._seeds.fetch_header(task)
        )
        return self._seeds.compute(task, header)

    async def is_listed(self, operator_id: OperatorId) -> bool:
        """Return whether the operator is in any of the latest few versions of the operator set.

        During an RPC outage, the last known sets are used. Raises Retry if none are known.
        """
        await self._clock.wake()  # a record has arrived, which must not be judged at an old head
        try:
            self._listed = await self._read_once_per_block(("listed",), self._fetch_recent_operators)
        except Retry:
            if self._listed is None:
                raise
        return operator_id in self._listed

    async def fetch_head_time(self) -> int:
        """Return the head's timestamp in seconds. Raises Retry if the node does not answer."""
        return await self._read_once_per_block(("time",), self._reader.fetch_head_time)

    async def _read_task(self, task_id: TaskId) -> Task:
        head = self._clock.head
        if self._moves is None or not await self._read_once_per_block(("moves",), partial(self._check, self._moves)):
            return await fetch_announced_task(self._reader, task_id)
        known = self._followed.get(task_id)
        if known is not None and not _is_outdated(known, head):
            return known.task
        checks = self._checks
        task = await fetch_announced_task(self._reader, task_id)
        if checks == self._checks and self._may_follow(task, head):  # a later check may have reported a change
            self._followed[task_id] = _FollowedTask(task, effective_attempt(task, head))
        return task

    async def _check(self, moves: TaskUpdates) -> bool:
        """Evict the tasks that may have changed up to the head. Return False if that cannot be known."""
        if self._clock.head < 0:
            return False
        try:
            await moves.fetch_task_changes(self._clock.head)
        except Retry:
            return False
        return True

    def _may_follow(self, task: Task, head: BlockNumber) -> bool:
        """Return whether `moves` would notice a reorg that changes the task.

        A node can respond from a block that `moves` has not seen: one after `head`, or one on an abandoned branch. So
        an open task's attempt must have started by `head`. A final task needs a log, and an earlier read that agrees.
        """
        if task.status is TaskStatus.OPEN:
            return task.attempt_start <= head
        return task.task_id in self._logged and task.task_id in self._final

    def _evict_changed_tasks(self, news: News) -> None:
        self._checks += 1
        if news.tasks is None:
            self._followed.clear()
            self._logged.clear()
        for task_id in news.tasks or ():
            self._logged[task_id] = None
            known = self._followed.get(task_id)
            if known is not None and known.task.status is TaskStatus.OPEN:  # only a reorg changes a final task
                del self._followed[task_id]

    async def _fetch_recent_operators(self) -> frozenset[OperatorId]:
        latest = await self._reader.fetch_latest_version()
        versions = [SetVersion(number) for number in range(max(1, latest - LISTED_SETS + 1), latest + 1)]
        sets = [await self.fetch_operators(version) for version in versions]
        return frozenset(operator.operator_id for sealed in sets for operator in sealed.operators)

    async def _read_once_per_block(self, key: Hashable, read: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Call `read` once per key and head, and share the result between callers. Failures are not cached."""
        if self._head != self._clock.head:
            self._head = self._clock.head
            self._reads.clear()
        reading = self._reads.get(key)
        if reading is None:
            reading = self._reads[key] = asyncio.ensure_future(read())
            reading.add_done_callback(lambda done: self._drop_failed(key, done))
        if not reading.done():
            await asyncio.wait({reading})  # a plain await would let one cancelled caller cancel the shared read
        result: T = reading.result()
        return result

    def _drop_failed(self, key: Hashable, done: "asyncio.Future[Any]") -> None:
        """Evict a failed read from the cache, so that the next caller retries it."""
        is_answer = not done.cancelled() and _is_cacheable(done.exception())
        if not is_answer and self._reads.get(key) is done:
            del self._reads[key]

    def _remember_final(self, task: Task) -> None:
        known, head = self._final.get(task.task_id), self._clock.head
        since = head if known is None else known.since
        self._final[task.task_id] = _CachedFinalTask(task, since, next_look(since, head))


def _is_outdated(known: _FollowedTask, head: BlockNumber) -> bool:
    """Return whether an open task's attempt has ended. It is read again then, in case the node omitted a log."""
    return known.task.status is TaskStatus.OPEN and effective_attempt(known.task, head) != known.attempt


def _is_cacheable(error: BaseException | None) -> bool:
    """Return whether a read's outcome can be cached: a success, or that the task or its market is unknown."""
    return error is None or (isinstance(error, Retry) and error.reason in (Reason.UNKNOWN_TASK, Reason.UNKNOWN_MARKET))
