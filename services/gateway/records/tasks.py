"""Tracks the open tasks and their operator sets, which decide whose records the gateway forwards."""

import asyncio
from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple, Protocol

from zarathustra.core.errors import Retry
from zarathustra.core.task import OperatorSet
from zarathustra.core.types import BlockNumber, OperatorId, SetVersion, TaskId
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.telemetry.log import get_logger

GRACE_BLOCKS: Final = 16  # an ended task stays at least this long, for late votes and for a reorg that reopens it
REORG_BLOCKS: Final = 64  # until then, a reorg may give a task another operator set
MAX_TASKS: Final = 20_000  # the newest; twice as many as a performer tracks


class OpenTaskReader(Protocol):
    """The part of `ChainTaskReader` that the gateway needs."""

    async def fetch_open_versions(self) -> Mapping[TaskId, SetVersion]: ...

    async def fetch_operator_set(self, version: SetVersion) -> OperatorSet: ...


class _Known(NamedTuple):
    operators: OperatorSet
    first_seen: BlockNumber
    last_seen: BlockNumber


class ActiveTasks:
    """The tasks that are open or have just ended. Lookups use no RPC, so records cannot cause requests to the node."""

    def __init__(self, reader: OpenTaskReader) -> None:
        self.loaded = asyncio.Event()
        self.head = BlockNumber(0)  # of the last refresh
        self._reader = reader
        self._known: dict[TaskId, _Known] = {}

    def __contains__(self, task_id: object) -> bool:
        return task_id in self._known

    def has_member(self, task_id: TaskId, operator: OperatorId) -> bool:
        """Return whether the task is active and the operator is in its set."""
        known = self._known.get(task_id)
        return known is not None and operator in known.operators.stakes

    async def run(self, clock: BlockClock, listeners: Collection[Callable[[], None]]) -> None:
        """Refresh the tasks at every block, and then call the listeners."""
        head = await clock.wait_for(0)
        while True:
            try:
                await self.refresh(head)
            except Retry as error:
                get_logger(component="gateway").warning("Open tasks not read", reason=error.reason.code)
                await clock.wake()
            else:
                for listener in listeners:
                    listener()
                open_tasks = (task for task in self._known.values() if task.last_seen == head)
                if any(head - task.first_seen < REORG_BLOCKS for task in open_tasks):
                    await clock.wake()
            head = await clock.wait_for_next(head)

    async def refresh(self, head: BlockNumber) -> None:
        """Read the open tasks and their sets. Raises Retry if no node responds."""
        old, versions = self._known, await self._reader.fetch_open_versions()
        sets = {version: await self._reader.fetch_operator_set(version) for version in {*versions.values()}}
        known = {task_id: one for task_id, one in old.items() if head - one.last_seen <= GRACE_BLOCKS}
        for task_id, version in list(versions.items())[-MAX_TASKS:]:
            known[task_id] = _Known(sets[version], old[task_id].first_seen if task_id in old else head, head)
        self._known, self.head = known, head
        self.loaded.set()
