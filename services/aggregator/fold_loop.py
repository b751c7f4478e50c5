"""The aggregator's main loop, which feeds records to each task's reducer (`fold`) and performs the effects.

    delivery ─▶ intake ─▶ fold ─▶ perform effects ─▶ produce and flush ─▶ save state ─▶ (caller) commit
                  │         ▲            │
                  │         └─ changes ──┘
                  ├─ TooEarly ─▶ deferred and retried at each block; later records continue
                  ├─ Unreadable ▶ held while its task is open; later records continue
                  ├─ Retry ────▶ retried with backoff; later records wait
                  └─ Invalid ──▶ dead letter

Processing is at least once. After a crash, outputs are repeated byte for byte and none is lost, because effects derive
from the state and the timer triggers them again. The state table is a parameter: a Faust table in production, or a dict
that is rebuilt from the topics at startup when everything runs in one process.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final, Protocol

from services.aggregator.unreadable import HeldRecords, Unreadable
from zarathustra.bus.dead_letters import build_dead_letter
from zarathustra.bus.records import Delivery, Record
from zarathustra.core.aggregation.changes import Change, TaskRead
from zarathustra.core.aggregation.effects import Effect
from zarathustra.core.aggregation.fold import fold
from zarathustra.core.aggregation.rules import Rules, next_read
from zarathustra.core.aggregation.state import TaskState
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry, TooEarly, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import BlockNumber, TaskId
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.concurrency import run_concurrently
from zarathustra.runtime.rate_limits.dead_letters import DeadLetterQuota
from zarathustra.runtime.records import GetTimeMs
from zarathustra.runtime.stopping import finishes_before, watch
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics

FIRST_DELAY_S: Final = 0.25
MAX_DELAY_S: Final = 10.0
MAX_EARLY: Final = 1_000  # deferred records; beyond this, one blocks the others until our node has caught up
MAX_READS: Final = 32  # concurrent task reads per tick: a thousand must fit into one block time

ReadChanges = Callable[[Delivery], Awaitable[Sequence[Change]]]
ReadTask = Callable[[TaskId], Awaitable[TaskRead]]
Send = Callable[[Sequence[Record]], Awaitable[None]]
OnFolded = Callable[[], None]


@dataclass(frozen=True)
class Performed:
    """The result of an action that the vote-counting state machine requested, such as verifying signatures.

    `changes` are fed back into the state machine, and `records` are published to Kafka.
    """

    changes: tuple[Change, ...] = ()
    records: tuple[Record, ...] = ()


Perform = Callable[[Effect], Awaitable[Performed]]


class StateTable(Protocol):
    """Storage for the aggregator's task states. Calls are never concurrent."""

    def get(self, task_id: TaskId) -> TaskState | None: ...

    def put(self, task_id: TaskId, state: TaskState | None) -> None:
        """Store the state; None deletes it."""

    def list_tasks(self) -> list[TaskId]: ...


@dataclass(frozen=True)
class FoldPorts:
    """The dependencies of a `FoldLoop`. `intake` may raise Retry or Invalid, and `send` returns after the flush."""

    intake: ReadChanges
    read_task: ReadTask  # raises Invalid(UNKNOWN_TASK) when our node does not know the task
    perform: Perform
    send: Send
    dead_letters: str  # topic
    get_time_ms: GetTimeMs


class FoldLoop:
    """Applies records and block ticks to the aggregator's task states, one at a time."""

    def __init__(self, ports: FoldPorts, table: StateTable, rules: Rules, metrics: Metrics) -> None:
        self._ports = ports
        self._table = table
        self._rules = rules
        self._one_at_a_time = asyncio.Lock()  # records and ticks update the same states
        self._early: dict[object, tuple[Delivery, OnFolded]] = {}
        self._held = HeldRecords()
        self._letters = DeadLetterQuota()
        self._resting: dict[TaskId, BlockNumber] = {}  # final tasks, and when each is read again
        self._log = get_logger(component="fold")
        self._handled = metrics.counter(
            "records", "Processed records by result: `folded` (applied) or a reason", ["topic", "ending"]
        )
        self._retries = metrics.counter("retries", "Retries of a record or of a per-block task read", ["reason"])
        metrics.gauge("held_tasks", "Tasks in the aggregator's state table").set_function(
            lambda: len(table.list_tasks())
        )

    async def handle(self, delivery: Delivery, on_folded: OnFolded = lambda: None) -> None:
        """Process a Kafka record, and call `on_folded` once its output is published and the task's state is updated.

        Temporary failures are retried forever, because dropping a record would lose a vote. A record that our RPC node
        cannot verify yet, or whose task cannot be read, is deferred, and is processed after this call has returned.
        """
        self._held.note_arrival(delivery)
        delays = Backoff(FIRST_DELAY_S, MAX_DELAY_S).delays()
        while True:
            try:
                await self._reject_overflow()
                await self._handle_once(delivery)
            except Unreadable as error:
                self._hold(delivery, on_folded, error)
                return
            except Retry as error:
                self._report_retry(error, delivery.record.key)
                if isinstance(error, TooEarly) and len(self._early) < MAX_EARLY:
                    self._early[object()] = delivery, on_folded
                    return
                await asyncio.sleep(next(delays))
            else:
                on_folded()
                return

    def list_deferred(self) -> list[Delivery]:
        """Return the deferred records that have not been processed yet."""
        return [*(delivery for delivery, _ in self._early.values()), *self._held.list_deliveries()]

    def drop_deferred(self) -> None:
        """Drop the deferred records, which Kafka will deliver again."""
        self._early.clear()
        self._held.clear()

    async def run_timer(
        self, clock: BlockClock, stop: asyncio.Event, is_recovered: Callable[[], bool] = lambda: True
    ) -> None:
        """Run `tick` at each new block until stopped, except while the state table is being recovered."""
        head = clock.head
        async with watch(stop) as stopping:
            while not stop.is_set() and await finishes_before(stopping, clock.wait_for_next(after=head)):
                head = clock.head
                if is_recovered():
                    await self.tick(head)

    async def tick(self, head: BlockNumber) -> None:
        """Do the work for a new block: retry deferred records, and reread the tasks that are due from the chain.

        Rereading a task ends its wait for extra votes, repeats actions that a crash interrupted, and removes the task
        once it is final. Raises Invalid(BAD_SETTING) if a newer software release wrote a stored state, so that the
        problem shows at the first block rather than at the next vote.
        """
        await self._retry_deferred()
        await run_concurrently(self._retry_held, self._held.take_due(head), at_once=MAX_READS)
        # Other keys are from a newer release.
        tasks = [task_id for task_id in self._table.list_tasks() if len(task_id) == 32]
        self._resting = {task_id: self._resting[task_id] for task_id in tasks if task_id in self._resting}
        due = [task_id for task_id in tasks if self._resting.get(task_id, head) <= head]
        await run_concurrently(lambda task_id: self._tick_task(task_id, head), due, at_once=MAX_READS)

    async def _retry_deferred(self) -> None:
        for place, (delivery, on_folded) in list(self._early.items()):
            with suppress(Retry):  # the next tick tries again
                try:
                    await self._handle_once(delivery)
                except Unreadable as error:
                    if self._early.pop(place, None) is not None:
                        self._hold(delivery, on_folded, error)
                if self._early.pop(place, None) is not None:  # unless it was dropped meanwhile
                    on_folded()

    def _hold(self, delivery: Delivery, on_folded: OnFolded, error: Unreadable) -> None:
        self._report_retry(error, delivery.record.key)
        self._held.add(delivery, on_folded, error)

    async def _retry_held(self, numbers: Sequence[int]) -> None:
        """Process one task's held records. If it is still unreadable, they stay until it ends, and are then refused."""
        with suppress(Retry):  # a later tick tries again
            for number in numbers:
                if (held := self._held.get(number)) is None:
                    continue
                try:
                    await self._handle_once(held.delivery)
                except Unreadable as error:
                    if error.is_open:
                        return
                    await self._reject(held.delivery, error)
                self._held.release(number)

    async def _reject_overflow(self) -> None:
        while (number := self._held.find_overflow()) and (held := self._held.get(number)):
            await self._reject(held.delivery, held.error)
            self._held.release(number)

    async def _tick_task(self, task_id: TaskId, head: BlockNumber) -> None:
        try:
            read = await self._reread_task(task_id, head)
            async with self._one_at_a_time:
                if self._table.get(task_id) is not None:  # it may have been deleted, and a tick must not recreate it
                    await self._apply_changes(task_id, [read])
        except (Retry, Invalid) as error:
            if error.reason is Reason.BAD_SETTING:
                raise
            self._report_retry(error, task_id)  # the next tick asks again

    async def _handle_once(self, delivery: Delivery) -> None:
        topic = delivery.record.topic
        try:
            changes = await self._ports.intake(delivery)
        except Invalid as error:
            await self._reject(delivery, error)
            return

        async with self._one_at_a_time:
            await self._apply_changes(TaskId(delivery.record.key), changes)
        self._handled.labels(topic=topic, ending="folded").inc()

    async def _reject(self, delivery: Delivery, error: ZarathustraError) -> None:
        """Count an invalid record, and dead-letter it unless its sender is over the dead-letter quota."""
        topic = delivery.record.topic
        self._handled.labels(topic=topic, ending=error.reason.code).inc()
        if self._letters.admit(delivery.record, self._ports.get_time_ms()):
            await self._ports.send([build_dead_letter(delivery, error, topic=self._ports.dead_letters)])
            self._log.warning("Record refused", topic=topic, reason=error.reason.code, error=str(error))

    async def _reread_task(self, task_id: TaskId, head: BlockNumber) -> TaskRead:
        try:
            return await self._ports.read_task(task_id)
        except Invalid as error:
            state = self._table.get(task_id)
            if error.reason is not Reason.UNKNOWN_TASK or state is None:
                raise
            # A reorg removed the task. It may come back, so keep its state for a while, like that of a final task.
            return TaskRead(replace(state.task, status=TaskStatus.NONE), state.operators, head)

    async def _apply_changes(self, task_id: TaskId, changes: Sequence[Change]) -> None:
        """Feed changes into a task's state machine, then publish the resulting records and save the new state.

        The state machine can request actions, such as verifying signatures. Their results are fed in as further
        changes.
        """
        before = self._table.get(task_id)
        state = before
        records: list[Record] = []
        pending = deque(changes)
        while pending:
            transition = fold(state, pending.popleft(), self._rules)
            state = transition.state
            for effect in transition.effects:
                performed = await self._ports.perform(effect)
                pending.extendleft(reversed(performed.changes))
                records += performed.records

        if records:
            await self._ports.send(records)
        if _is_worth_saving(before, state):
            self._table.put(task_id, state)
        self._resting.pop(task_id, None)
        if state is not None and state.final_since is not None:
            self._resting[task_id] = next_read(state, self._rules)

    def _report_retry(self, error: ZarathustraError, task_id: bytes) -> None:
        self._retries.labels(reason=error.reason.code).inc()
        self._log.warning("Fold waits", task_id=task_id, reason=error.reason.code, error=str(error))


def _is_worth_saving(before: TaskState | None, after: TaskState | None) -> bool:
    """Return whether a task's state changed in a way that must be stored. Its block number and operators don't count.

    Changes to only the block number or the operator list are not stored, because one write per block and task would
    flood the Kafka changelog topic.
    """
    if before is None or after is None:
        return before is not after
    return replace(after, block=before.block, operators=before.operators) != before
