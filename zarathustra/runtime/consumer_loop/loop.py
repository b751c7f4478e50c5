"""The Kafka consumer loop, which calls a handler for each record and publishes the records that it returns.

The loop does all retrying, dead-lettering, tracing and committing, so a handler is just `(delivery) → records`:

    fetch ─▶ handle ─▶ produce and flush ─▶ commit the contiguous finished prefix
                │
                ├─ Retry ──▶ <group>.retry.v1, handled again with backoff; after the last attempt <group>.dlq.v1
                ├─ Invalid ─▶ <group>.dlq.v1 at once
                └─ any other error ─▶ the loop stops and raises: a bug in our code

Guarantees:

- Processing is at least once. An offset is committed only after the output of its record and of all earlier records is
  acknowledged, so a crash can repeat work but never lose it.
- Records in one lane (by default, the same topic and key) are handled in order, one at a time. That holds across
  retries and restarts, unless `max_put_back` retries are waiting at once; see `lanes`.
- Copies of a requeued record are merged, so crashes do not multiply its retries; see `waiting`.
- No record is started after its partition has been revoked.
- In-flight work is bounded. At the limit, partitions are paused but polling continues, so the consumer stays in its
  group even if a handler waits for a long time.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from random import Random
from typing import Final

from zarathustra.bus.offsets import OffsetTracker
from zarathustra.bus.port import Consumer, Producer
from zarathustra.bus.records import Delivery, Partition
from zarathustra.bus.topics import group_topics
from zarathustra.core.errors import Retry
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.handling import Clock, Handling, Job, NotBegunError, wait_for_first
from zarathustra.runtime.consumer_loop.observer import LoopObserver, SilentObserver
from zarathustra.runtime.consumer_loop.routes import Routes, as_route
from zarathustra.runtime.consumer_loop.waiting import WaitingRetries

CANCEL_GRACE_S: Final = 5.0  # how long to wait for a handler that ignores its cancellation


class HandlerCancelledError(Exception):
    """A handler was cancelled by something other than the loop. Ignoring that would stall its partition."""


@dataclass(eq=False)
class _PartitionWork:
    """The records of one partition that are in flight."""

    partition: Partition
    tracker: OffsetTracker = field(default_factory=OffsetTracker)
    waiting: WaitingRetries = field(default_factory=WaitingRetries)  # only records that hold back this `tracker`
    tasks: set[asyncio.Task[None]] = field(default_factory=set)
    closing: asyncio.Event = field(default_factory=asyncio.Event)  # once set, no further record begins


class ConsumerLoop:
    """Consumes Kafka records and runs their handlers until stopped. The caller opens and closes the clients.

    `consumer` must be subscribed to `list_topics(handlers, group)`.
    """

    def __init__(
        self,
        consumer: Consumer,
        producer: Producer,
        handlers: Routes,
        settings: ConsumerLoopSettings,
        *,
        clock: Clock,
        random: Random,
        observer: LoopObserver | None = None,
    ) -> None:
        self._consumer = consumer
        self._settings = settings
        self._clock = clock
        self._observer = observer or SilentObserver()
        self._topics = group_topics(settings.group)
        routes = {topic: as_route(handler) for topic, handler in handlers.items()}
        self._handling = Handling(producer, routes, settings, clock=clock, random=random, observer=self._observer)
        self._work: dict[Partition, _PartitionWork] = {}
        self._read_to_end: set[Partition] = set()  # retry partitions fully read since their assignment
        self._may_begin_lanes = asyncio.Event()
        self._failures: list[Exception] = []
        self._progress = asyncio.Event()  # a record is finished
        self._wake = asyncio.Event()  # a handler failed

    async def run(self, stop: asyncio.Event) -> None:
        """Handle records until `stop` is set, then finish the records that have begun, commit and return.

        Raises a handler's error (other than Retry and Invalid), HandlerCancelledError, MostlyInvalidError, or an error
        of the producer or consumer other than Retry. If a record's task raised it, the finished prefix is committed
        first. Call it once.
        """
        self._consumer.on_revoke(self._on_revoke)
        try:
            await self._run_until(stop)
            grace_s = self._settings.revoke_grace_s if self._failures else self._settings.drain_grace_s
            await self._drain_partitions(list(self._work.values()), grace_s)
        finally:
            await _cancel({task for part in self._work.values() for task in part.tasks})
            self._observer.on_lags({})
        if self._failures:
            raise self._failures[0]

    async def _run_until(self, stop: asyncio.Event) -> None:
        while not stop.is_set() and not self._failures:
            for delivery in await self._fetch(stop):
                self._start_record(delivery)
            await self._check_retry_backlog()
            await self._commit(self._work.values())
            self._report_lag_and_load()
            self._observer.on_turn()

    # Fetching records

    async def _fetch(self, stop: asyncio.Event) -> Sequence[Delivery]:
        """Fetch new records. Returns none if the loop is stopping or Kafka does not respond."""
        if min(self._get_capacity()) == 0:
            # Pausing discards the records that the client has fetched ahead, so first wait briefly for one to finish.
            self._progress.clear()
            ends = (self._progress.wait(), stop.wait(), self._wake.wait())
            await wait_for_first(*ends, timeout_s=self._settings.fetch_timeout_s)

        is_idle = all(work.tracker.is_settled for work in self._work.values())
        timeout_s = self._settings.idle_timeout_s if is_idle else self._settings.fetch_timeout_s
        fetching = asyncio.ensure_future(
            self._consumer.fetch(max_records=self._apply_backpressure(), timeout_s=timeout_s)
        )
        await wait_for_first(fetching, stop.wait(), self._wake.wait())
        if not fetching.done():
            return ()

        try:
            deliveries = fetching.result()
        except Retry as error:
            self._observer.on_bus_error(error)
            await self._clock.sleep(self._settings.first_delay_ms / 1000)
            return ()
        return deliveries if self._consumer.is_fetch_current() else ()

    def _apply_backpressure(self) -> int:
        """Apply backpressure by pausing or resuming partitions, and return how many records may be fetched.

        Requeued records have their own limit, so that new records keep flowing while those wait out an outage.
        """
        assignment = self._consumer.get_assignment()
        put_back = frozenset(part for part in assignment if part.topic == self._topics.retry)
        rooms = self._get_capacity()

        for partitions, room in zip((assignment - put_back, put_back), rooms, strict=True):
            (self._consumer.resume if room else self._consumer.pause)(partitions)
        return min((room for room in rooms if room), default=1)

    def _get_capacity(self) -> tuple[int, int]:
        """Return the remaining in-flight capacity for new records and for requeued records."""
        return (
            max(0, self._settings.max_in_flight - self._count_in_flight(is_put_back=False)),
            max(0, self._settings.max_put_back - self._count_in_flight(is_put_back=True)),
        )

    def _count_in_flight(self, *, is_put_back: bool) -> int:
        return sum(
            work.tracker.count_in_flight()
            for partition, work in self._work.items()
            if (partition.topic == self._topics.retry) == is_put_back
        )

    async def _check_retry_backlog(self) -> None:
        """Allow records that must be handled in order to start, once the retry topic has been read to its end.

        Until then, the retry topic may still hold an older record with the same key, which must be handled first.
        """
        put_back = {part for part in self._consumer.get_assignment() if part.topic == self._topics.retry}
        self._read_to_end &= put_back
        for partition in put_back - self._read_to_end:
            try:
                lag = await self._consumer.fetch_lag(partition)
            except Retry as error:
                self._observer.on_bus_error(error)
                break
            if lag == 0:
                self._read_to_end.add(partition)
        _fresh_room, put_back_room = self._get_capacity()
        if self._read_to_end == put_back or put_back_room == 0:  # at capacity, no more can be read
            self._may_begin_lanes.set()
        else:
            self._may_begin_lanes.clear()

    # One record

    def _start_record(self, delivery: Delivery) -> None:
        """Start the asyncio task that handles a record, and count the record as in flight."""
        partition = delivery.get_partition()
        work = self._work.setdefault(partition, _PartitionWork(partition))
        if work.tracker.has_passed(delivery.offset):  # the broker truncated its log, so the client rewound
            work.tracker, work.waiting = OffsetTracker(), WaitingRetries()
        work.tracker.start(delivery.offset)
        task = asyncio.create_task(self._run_record(work, work.tracker, work.waiting, delivery))
        work.tasks.add(task)
        task.add_done_callback(work.tasks.discard)

    async def _run_record(
        self, work: _PartitionWork, tracker: OffsetTracker, waiting: WaitingRetries, delivery: Delivery
    ) -> None:
        """Process a record and track its completion. This is the only method that catches every exception."""
        try:
            job = await self._handling.open(delivery)
            if job is not None:
                await self._process(work, waiting, job)
        except NotBegunError:
            pass
        except asyncio.CancelledError:
            if not work.closing.is_set():
                self._fail(HandlerCancelledError(f"handler of {delivery.record.topic} was cancelled"))
            raise
        except Exception as error:  # noqa: BLE001  (a bug in our code: the loop ends and raises it)
            self._fail(error)
        else:
            tracker.finish(delivery.offset)
            self._progress.set()

    async def _process(self, work: _PartitionWork, waiting: WaitingRetries, job: Job) -> None:
        """Handle a record after those that must precede it, and return once Kafka has acknowledged its output."""
        async with self._wait_for_retry_backlog(work, job):
            if job.is_put_back and not waiting.add(job):
                return  # nothing is lost: the copy that waits is not committed yet
            async with self._handling.in_turn(job, work.closing):
                waiting.discard(job)  # its own next retry can arrive before this attempt returns
                # Checked last: an earlier record of this lane may have failed during the wait.
                if work.closing.is_set() or self._failures:
                    raise NotBegunError
                await self._handling.attempt(job)

    @asynccontextmanager
    async def _wait_for_retry_backlog(self, work: _PartitionWork, job: Job) -> AsyncIterator[None]:
        """Context manager that delays a record until the retry topic has been read, if the record's order matters.

        If the record is itself a retry, later records with the same key wait until the `with` block exits.
        """
        if job.lane is None:
            yield
            return
        if job.is_put_back:
            self._handling.lanes.open(job.lane, job.delivery, job.not_before_ms)
        try:
            await wait_for_first(self._may_begin_lanes.wait(), work.closing.wait(), self._wake.wait())
            yield
        finally:
            if job.is_put_back:
                self._handling.lanes.close(job.lane, job.delivery)

    def _fail(self, error: Exception) -> None:
        self._failures.append(error)
        self._wake.set()

    # Releasing partitions

    async def _on_revoke(self, partitions: frozenset[Partition]) -> None:
        """On a rebalance, give running records a grace period, cancel the rest, commit and drop the partitions."""
        self._read_to_end.clear()
        self._may_begin_lanes.clear()
        self._handling.lanes.forget_announced()
        work = [self._work[part] for part in partitions if part in self._work]
        await self._drain_partitions(work, self._settings.revoke_grace_s)
        for partition in partitions:
            self._work.pop(partition, None)

    async def _drain_partitions(self, work: Sequence[_PartitionWork], grace_s: float) -> None:
        """Give running handlers `grace_s` to finish, cancel the rest, and commit the offsets that are safe."""
        for part in work:
            part.closing.set()
        tasks = {task for part in work for task in part.tasks}
        if tasks:
            await asyncio.wait(tasks, timeout=grace_s)
        await _cancel(tasks)
        await self._commit(work)

    async def _commit(self, work: Iterable[_PartitionWork]) -> None:
        """Commit each partition up to its first unfinished record. If that fails, the next commit catches up."""
        moved = [(part, offset) for part in work if (offset := part.tracker.get_uncommitted()) is not None]
        # If the joint commit fails, commit each partition separately, so that one failure does not block the others.
        if moved and not await self._commit_together(moved) and len(moved) > 1:
            await asyncio.gather(*(self._commit_together([one]) for one in moved))

    async def _commit_together(self, moved: Sequence[tuple[_PartitionWork, int]]) -> bool:
        try:
            await self._consumer.commit({part.partition: offset for part, offset in moved})
        except Retry as error:
            self._observer.on_bus_error(error)
            return False
        for part, offset in moved:
            part.tracker.mark_committed(offset)
        return True

    def _report_lag_and_load(self) -> None:
        lags = {partition: self._consumer.get_lag(partition) for partition in self._consumer.get_assignment()}
        self._observer.on_lags({partition: lag for partition, lag in lags.items() if lag is not None})
        self._observer.on_in_flight(self._count_in_flight(is_put_back=False), self._count_in_flight(is_put_back=True))


async def _cancel(tasks: set[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks, timeout=CANCEL_GRACE_S)
