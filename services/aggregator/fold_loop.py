"""The aggregator's loop: records in, one state per task, certificates out.

    delivery ─▶ intake ─▶ fold ─▶ perform effects ─▶ produce and flush ─▶ save state ─▶ (caller) commit
                  │         ▲            │
                  │         └─ changes ──┘
                  ├─ TooEarly ─▶ the same record again at each block; records behind it go on
                  ├─ Retry ────▶ the same record again, after a growing delay; records behind it wait
                  └─ Invalid ──▶ dead letter

Guarantees: at least once. A crash at any point repeats outputs byte for byte and loses none, because effects follow
from the state and the timer asks for them again. The table of states is a parameter: Faust's table in production, and a
dict that is rebuilt from the log at each start where everything runs in one process.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final, Protocol

from zarathustra.bus.dead_letters import build_dead_letter
from zarathustra.bus.records import Delivery, Record
from zarathustra.core.aggregation.changes import Change, TaskRead
from zarathustra.core.aggregation.effects import Effect
from zarathustra.core.aggregation.fold import fold
from zarathustra.core.aggregation.rules import Rules, next_read
from zarathustra.core.aggregation.state import TaskState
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
MAX_EARLY: Final = 1_000  # records that wait beside the others; past this, the next one keeps those behind it waiting
MAX_READS: Final = 32  # tasks that a tick reads at the same time: a thousand of them must fit into a block's time

ReadChanges = Callable[[Delivery], Awaitable[Sequence[Change]]]
ReadTask = Callable[[TaskId], Awaitable[TaskRead]]
Send = Callable[[Sequence[Record]], Awaitable[None]]
OnFolded = Callable[[], None]


@dataclass(frozen=True)
class Performed:
    """The result of an effect: changes to fold and records to send."""

    changes: tuple[Change, ...] = ()
    records: tuple[Record, ...] = ()


Perform = Callable[[Effect], Awaitable[Performed]]


class StateTable(Protocol):
    """Stores the states. Only one fold at a time calls it."""

    def get(self, task_id: TaskId) -> TaskState | None: ...

    def put(self, task_id: TaskId, state: TaskState | None) -> None:
        """Store the state; None deletes it."""

    def list_tasks(self) -> list[TaskId]: ...


@dataclass(frozen=True)
class FoldPorts:
    """The functions that the loop uses. `intake` raises Retry and Invalid; `send` returns after the flush."""

    intake: ReadChanges
    read_task: ReadTask  # raises Invalid(UNKNOWN_TASK) when our node does not know the task
    perform: Perform
    send: Send
    dead_letters: str  # topic
    get_time_ms: GetTimeMs


class FoldLoop:
    """Folds one record or one tick at a time into the given table."""

    def __init__(self, ports: FoldPorts, table: StateTable, rules: Rules, metrics: Metrics) -> None:
        self._ports = ports
        self._table = table
        self._rules = rules
        self._one_at_a_time = asyncio.Lock()  # records and ticks fold the same states
        self._early: dict[object, tuple[Delivery, OnFolded]] = {}
        self._letters = DeadLetterQuota()
        self._resting: dict[TaskId, BlockNumber] = {}  # final tasks, and when each is read again
        self._log = get_logger(component="fold")
        self._handled = metrics.counter(
            "records", "Records by how folding them ended: `folded` or a reason", ["topic", "ending"]
        )
        self._retries = metrics.counter("retries", "Times a record or a tick had to wait", ["reason"])
        metrics.gauge("held_tasks", "Tasks with a state").set_function(lambda: len(table.list_tasks()))

    async def handle(self, delivery: Delivery, on_folded: OnFolded = lambda: None) -> None:
        """Fold the record, and call `on_folded` once its effects are acknowledged and its state is in the table.

        Waits for broken infrastructure without a time limit, because giving up a record would lose a vote. A record
        that our node cannot judge yet is put aside: then it is folded after this has returned.
        """
        delay_s = FIRST_DELAY_S
        while True:
            try:
                await self._handle_once(delivery)
            except Retry as error:
                self._note_wait(error, delivery.record.key)
                if isinstance(error, TooEarly) and len(self._early) < MAX_EARLY:
                    self._early[object()] = delivery, on_folded
                    return
                await asyncio.sleep(delay_s)
                delay_s = min(2 * delay_s, MAX_DELAY_S)
            else:
                on_folded()
                return

    def list_early(self) -> list[Delivery]:
        """Return the records that were put aside, and are not folded yet."""
        return [delivery for delivery, _ in self._early.values()]

    def forget_early(self) -> None:
        """Forget the records that were put aside: they will be delivered again."""
        self._early.clear()

    async def run_timer(self, clock: BlockClock, stop: asyncio.Event) -> None:
        """Run `tick` at each new block, until stopped."""
        async with watch(stop) as stopping:
            while await finishes_before(stopping, clock.wait_for_next()):
                await self.tick(clock.head)

    async def tick(self, head: BlockNumber) -> None:
        """Fold what was early, and read every open task in the table again, and the final ones that are due.

        This ends the wait for more votes, repeats lost effects and deletes the states of final tasks. Raises
        Invalid(BAD_SETTING) when a later release wrote a state: at the first block, not only once a vote comes for it.
        """
        await self._fold_early()
        tasks = [task_id for task_id in self._table.list_tasks() if len(task_id) == 32]  # others are a later release's
        self._resting = {task_id: self._resting[task_id] for task_id in tasks if task_id in self._resting}
        due = [task_id for task_id in tasks if self._resting.get(task_id, head) <= head]
        await run_concurrently(lambda task_id: self._tick_task(task_id, head), due, at_once=MAX_READS)

    async def _fold_early(self) -> None:
        for place, (delivery, on_folded) in list(self._early.items()):
            with suppress(Retry):  # the next tick tries again
                await self._handle_once(delivery)
                if self._early.pop(place, None) is not None:  # else forgotten meanwhile
                    on_folded()

    async def _tick_task(self, task_id: TaskId, head: BlockNumber) -> None:
        try:
            read = await self._read_again(task_id, head)
            async with self._one_at_a_time:
                if self._table.get(task_id) is not None:  # else deleted meanwhile: a timer must not create a state
                    await self._advance(task_id, [read])
        except (Retry, Invalid) as error:
            if error.reason is Reason.BAD_SETTING:
                raise
            self._note_wait(error, task_id)  # the next tick asks again

    async def _handle_once(self, delivery: Delivery) -> None:
        topic = delivery.record.topic
        try:
            changes = await self._ports.intake(delivery)
        except Invalid as error:
            await self._refuse(delivery, error)
            return

        async with self._one_at_a_time:
            await self._advance(TaskId(delivery.record.key), changes)
        self._handled.labels(topic=topic, ending="folded").inc()

    async def _refuse(self, delivery: Delivery, error: Invalid) -> None:
        """Note a record that must not count. Of a sender with too many of them only the number is kept."""
        topic = delivery.record.topic
        self._handled.labels(topic=topic, ending=error.reason.code).inc()
        if self._letters.admit(delivery.record, self._ports.get_time_ms()):
            await self._ports.send([build_dead_letter(delivery, error, topic=self._ports.dead_letters)])
            self._log.warning("Record refused", topic=topic, reason=error.reason.code, error=str(error))

    async def _read_again(self, task_id: TaskId, head: BlockNumber) -> TaskRead:
        try:
            return await self._ports.read_task(task_id)
        except Invalid as error:
            state = self._table.get(task_id)
            if error.reason is not Reason.UNKNOWN_TASK or state is None:
                raise
            # A reorganisation removed the task. It may come back, so keep its state for a while, like a final task's.
            return TaskRead(replace(state.task, status=TaskStatus.NONE), state.operators, head)

    async def _advance(self, task_id: TaskId, changes: Sequence[Change]) -> None:
        """Fold the changes and those that their effects give; send the records, then save the state."""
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

    def _note_wait(self, error: ZarathustraError, task_id: bytes) -> None:
        self._retries.labels(reason=error.reason.code).inc()
        self._log.warning("Fold waits", task_id=task_id, reason=error.reason.code, error=str(error))


def _is_worth_saving(before: TaskState | None, after: TaskState | None) -> bool:
    """Return whether more than the block changed: a write per block and task would flood the changelog.

    The operators are not stored.
    """
    if before is None or after is None:
        return before is not after
    return replace(after, block=before.block, operators=before.operators) != before
