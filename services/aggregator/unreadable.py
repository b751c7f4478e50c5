"""Sets aside the records of tasks that exist but cannot be read, so that they block no other record.

The deployment file may lack a task's market, or the RPC node may lack its logs or its seed block. Such records are held
while the task is open. Their offsets stay uncommitted, so an aggregator that restarts with another file or node gets
them again.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple, TypeVar

from zarathustra.bus.records import Delivery
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, Retry, TooEarly
from zarathustra.core.reasons import Reason
from zarathustra.core.task import TaskStatus, next_look
from zarathustra.core.types import BlockNumber, TaskId
from zarathustra.operator.chain_state.announced_tasks import OUTAGES
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.view import MAX_KNOWN_TASKS, ChainView

# Every record after a held one stays in memory until its offset is committed, and anyone can flood the topics.
MAX_HELD_BACK_BYTES: Final = 64 << 20
RECORD_OVERHEAD_BYTES: Final = 1_024
MAX_PAUSE_BLOCKS: Final = 8  # between reads of a task; an attempt usually has at least 30

T = TypeVar("T")


class Unreadable(Retry):
    """The RPC node works, but this record's task cannot be read at `block`."""

    def __init__(self, block: BlockNumber, reason: Reason, message: str, is_open: bool) -> None:
        super().__init__(reason, message)
        self.block = block
        self.is_open = is_open


class _Failure(NamedTuple):
    block: BlockNumber
    reason: Reason
    message: str
    is_open: bool


class TaskFailures:
    """Tells a failure of one task from an outage of the node, with at most one failed read per task and block."""

    def __init__(self) -> None:
        self._failures = BoundedDict[TaskId, _Failure](MAX_KNOWN_TASKS)

    async def guard(self, task_id: TaskId, read: Callable[[], Awaitable[T]], view: ChainView, clock: BlockClock) -> T:
        """Await `read`. If it raises Retry although the node serves the task's storage, raise Unreadable instead."""
        failure = self._failures.get(task_id)
        if failure is None or failure.block != clock.head:
            try:
                return await read()
            except Retry as error:
                # One task's log query can time out on a healthy node, and waiting for it would block all other tasks.
                # In an outage, the read of its storage fails too.
                is_outage = error.reason in OUTAGES and error.reason is not Reason.RPC_TIMEOUT
                if isinstance(error, TooEarly) or is_outage:
                    raise
                is_open = await _fetch_is_open(task_id, view, clock.head)
                failure = self._failures[task_id] = _Failure(clock.head, error.reason, error.message, is_open)
        raise Unreadable(*failure)


async def _fetch_is_open(task_id: TaskId, view: ChainView, head: BlockNumber) -> bool:
    with suppress(Invalid):  # a reorg has removed it
        stored = await view.fetch_stored_task(task_id)
        return stored.status is TaskStatus.OPEN and head < stored.deadline
    return False


class HeldRecord(NamedTuple):
    """A record that is set aside, with the callback that lets its offset be committed."""

    delivery: Delivery
    on_folded: Callable[[], None]
    error: Unreadable
    position: int  # in the stream of all records, in bytes


@dataclass
class _HeldTask:
    since: BlockNumber
    next_look: int
    numbers: dict[int, None] = field(default_factory=dict)  # of its records, oldest first


class HeldRecords:
    """The records that are set aside, by task. Each has a number, in the order of arrival."""

    def __init__(self) -> None:
        self._records: dict[int, HeldRecord] = {}
        self._tasks: dict[bytes, _HeldTask] = {}
        self._count = 0
        self._position = 0

    def note_arrival(self, delivery: Delivery) -> None:
        """Count a record, held or not, against MAX_HELD_BACK_BYTES."""
        self._position += delivery.record.count_bytes() + RECORD_OVERHEAD_BYTES

    def add(self, delivery: Delivery, on_folded: Callable[[], None], error: Unreadable) -> None:
        self._count += 1
        self._records[self._count] = HeldRecord(delivery, on_folded, error, self._position)
        task = self._tasks.setdefault(delivery.record.key, _HeldTask(error.block, error.block + 1))
        task.numbers[self._count] = None

    def get(self, number: int) -> HeldRecord | None:
        return self._records.get(number)

    def list_deliveries(self) -> list[Delivery]:
        return [record.delivery for record in self._records.values()]

    def find_overflow(self) -> int | None:
        """Return the oldest record's number if it holds back too much."""
        oldest = next(iter(self._records), None)
        if oldest is None or self._position - self._records[oldest].position <= MAX_HELD_BACK_BYTES:
            return None
        return oldest

    def take_due(self, head: BlockNumber) -> list[list[int]]:
        """Return the records of each task that is to be read at this block, and schedule its next read."""
        due = [task for task in self._tasks.values() if task.next_look <= head]
        for task in due:
            task.next_look = min(next_look(task.since, head), head + MAX_PAUSE_BLOCKS)
        return [list(task.numbers) for task in due]

    def release(self, number: int) -> None:
        """Remove a record and let its offset be committed, unless it has been dropped meanwhile."""
        if (record := self._records.pop(number, None)) is None:
            return
        key = record.delivery.record.key
        del self._tasks[key].numbers[number]
        if not self._tasks[key].numbers:
            del self._tasks[key]
        record.on_folded()

    def clear(self) -> None:
        self._records.clear()
        self._tasks.clear()
