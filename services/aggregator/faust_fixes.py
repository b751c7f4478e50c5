"""Subclasses that keep Faust from skipping records or stalling. They use private names, so Faust is pinned.

During a rebalance or recovery Faust discards the records that it has fetched, and later seeks back to read them again.
That loses records in four ways:
- aiokafka does not seek a partition that has no committed offset. Faust then commits past the discarded records.
- A fetch that is still waiting can return after the seek. It also reads every partition once all are paused.
- Faust resumes the partitions before it seeks (faust-streaming #596).
- Faust drops records below the last offset that it read, even if the broker has lost its log's end and they are new.
"""

import asyncio
from collections.abc import Mapping
from typing import Any, Final

from faust.tables.manager import TableManager
from faust.tables.recovery import RebalanceAgain, Recovery, ServiceStopped
from faust.transport.consumer import RecordMap
from faust.transport.drivers.aiokafka import AIOKafkaConsumerThread, Consumer
from faust.types import TP
from mode import Service

from services.aggregator.progress import Progress
from zarathustra.bus.records import Partition
from zarathustra.telemetry.log import get_logger

MISSING_SECONDS: Final = 2.0  # long enough for fetched changelog records to reach the table
PAUSED_SECONDS: Final = 0.1
FETCHER_SECONDS: Final = 5.0  # only a fallback: responses, seeks and rebalances wake aiokafka's fetcher


class _QuietThread(AIOKafkaConsumerThread):
    """Sets aiokafka's `consumer_timeout_ms`, for which Faust has no setting. The default wakes it every 0.2 s."""

    def _create_consumer(self, loop: asyncio.AbstractEventLoop) -> Any:
        consumer = super()._create_consumer(loop)
        consumer._consumer_timeout = FETCHER_SECONDS
        return consumer


class GuardedConsumer(Consumer):
    """Faust's consumer, with seeks that take effect on every partition and never overlap a fetch."""

    def __init__(self, *args: Any, progress: Progress, **options: Any) -> None:
        super().__init__(*args, **options)
        self._progress = progress
        self._fetch_or_seek = asyncio.Lock()

    def _new_consumer_thread(self) -> AIOKafkaConsumerThread:
        return _QuietThread(self, loop=self.loop, beacon=self.beacon)

    async def seek_to_committed(self) -> Mapping[TP, int]:
        """Seek each partition to its committed offset, or to its beginning if it has none."""
        async with self._fetch_or_seek:
            committed = await super().seek_to_committed()
            if unused := [tp for tp, offset in committed.items() if not offset]:
                await self._thread.seek_to_beginning(*unused)
        for tp, offset in committed.items():
            self._progress.note_committed(Partition(*tp), offset or 0)
        return committed

    async def seek_wait(self, partitions: Mapping[TP, int]) -> None:
        async with self._fetch_or_seek:
            await super().seek_wait(partitions)

    async def _getmany(self, active_partitions: set[TP] | None, timeout: float) -> RecordMap:
        async with self._fetch_or_seek:
            # A copy, because Faust changes its set during the fetch. To aiokafka an empty set means all partitions.
            partitions = (active_partitions or set()) - self._paused_partitions
            if not partitions:
                await asyncio.sleep(PAUSED_SECONDS)
                return {}
            fetched = await super()._getmany(partitions, timeout)
        for tp, records in fetched.items():
            self._accept_rewind(tp, records[0].offset)
            if not self._is_changelog_tp(tp):
                self._progress.note_fetched(Partition(*tp), [record.offset for record in records])
        return fetched

    def verify_event_path(self, now: float, tp: TP) -> None:
        """Skip Faust's livelock warnings, which crash the app while a partition has no position. We export the lag."""

    def _accept_rewind(self, tp: TP, offset: int) -> None:
        """Reset Faust's offsets for a partition if the Kafka client has rewound to an earlier one."""
        if offset < (self._read_offset[tp] or 0):
            for by_partition in (self._read_offset, self._committed_offset, self._acked, self._acked_index, self._gap):
                by_partition.pop(tp, None)


class _GuardedRecovery(Recovery):
    async def _wait(self, coro: Any, timeout: Any = None) -> None:
        """Start the recovery again if a step times out. Faust takes that for a shutdown, and never recovers."""
        try:
            await super()._wait(coro, timeout)
        except ServiceStopped:
            if self.should_stop:
                raise
            get_logger(component="fold").warning("Table recovery timed out, and starts again", seconds=timeout)
            self.signal_recovery_start.set()
            raise RebalanceAgain from None

    async def on_recovery_completed(self, generation_id: int = 0) -> None:
        """Hold back records after a table recovery, until Faust has resumed the partitions and reset their offsets.

        The base class's method restarts the delivery of records as its last step.
        """
        self.app.consumer.stop_flow()
        await super().on_recovery_completed(generation_id)

    @Service.task
    async def _skip_missing_ends(self) -> None:
        """Finish a table recovery whose last changelog record no longer exists.

        Faust waits for the record at the highest offset, but that may be a tombstone, which brokers remove after a day.
        """
        before: dict[TP, int] = {}
        while not self.should_stop:
            await self.sleep(MISSING_SECONDS)
            for tp, highwater in list(self.active_highwaters.items()):
                read = self.active_offsets[tp]
                if self.in_recovery and before.get(tp) == read and await self._is_behind(tp, highwater):
                    self.active_offsets[tp] = highwater
            before = dict(self.active_offsets)

    async def _is_behind(self, tp: TP, highwater: int) -> bool:
        position = await self.app.consumer.position(tp)
        return position is not None and position > highwater and self.tables.changelog_queue.empty()


class GuardedTables(TableManager):
    @property
    def recovery(self) -> Recovery:
        if self._recovery is None:
            self._recovery = _GuardedRecovery(self.app, self, beacon=self.beacon, loop=self.loop)
        return self._recovery
