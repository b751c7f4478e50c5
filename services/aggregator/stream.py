"""Runs the aggregator's loop as a Faust stream processor, with a RocksDB table and a changelog for recovery.

    evaluations.v1 ─┐                                             ┌─▶ certificates.v1, dead letters (awaited)
                    ├─▶ one agent, one record at a time ─▶ fold ──┤
    attestations.v1 ┘                 (timer: every block)        └─▶ every 15 s: table ─▶ changelog ─▶ acknowledge

This module works around several properties of Faust:

- Faust can skip records in a rebalance. `faust_fixes` prevents that, and `Progress` never acknowledges past a gap.
- Faust acknowledges a record even if its agent fails or is cancelled. Here acknowledgements are manual, and a failure
  stops the service with the record unacknowledged.
- Faust writes to a table only while an event is current. The timer sets a dummy event on the task's partition.
- Faust commits the offset after it flushes the changelog. Our outputs are sent before that.
"""

import asyncio
import shutil
import weakref
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final, cast

import faust
from aiokafka.errors import KafkaError
from faust.events import Event
from faust.exceptions import ConsistencyError
from faust.streams import _current_event, current_event
from faust.tables.manager import TableManager
from faust.types import TP, Message

from services.aggregator.batched_table import BatchedTable
from services.aggregator.changelog import SERVICE, TABLE
from services.aggregator.faust_fixes import GuardedConsumer, GuardedTables
from services.aggregator.fold_loop import FoldLoop, FoldPorts
from services.aggregator.progress import Progress
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.batches import skip_unreadable_batches
from zarathustra.bus.kafka.connection import (
    IDLE_MS,
    TokenFile,
    build_ssl_context,
    disable_topic_auto_creation,
    wait_for_fenced_brokers,
)
from zarathustra.bus.kafka.member import give_up_instance_id
from zarathustra.bus.kafka.membership import Membership
from zarathustra.bus.records import Delivery, Partition, Record
from zarathustra.bus.topics import group_name
from zarathustra.core.aggregation.changes import Change
from zarathustra.core.aggregation.rules import Rules
from zarathustra.core.aggregation.state import TaskState
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId, TaskId, Topic
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.aggregation import decode_state, encode_state

SOURCES: Final = (Topic.EVALUATIONS, Topic.ATTESTATIONS)
BUFFERED_RECORDS: Final = 256  # read ahead; a record is below 1 KB
# Each save writes the whole state of every changed task, so saving rarely is much cheaper. After a crash, up to this
# many seconds of records are processed again, with identical outputs.
SAVE_SECONDS: Final = 15.0
COMMIT_SECONDS: Final = 1.0
SESSION_SECONDS: Final = 10.0  # failover delay after a kill, as in the other services (Faust's default is 60)
STOP_SECONDS: Final = 5.0  # shorter than the service's drain

# Faust's defaults reserve 2 GiB of cache for each partition. Our states are few and small.
STORE_OPTIONS: Final = {
    "max_open_files": 64,
    "write_buffer_size": 1 << 20,
    "max_write_buffer_number": 2,
    "target_file_size_base": 4 << 20,
    "block_cache_size": 1 << 20,
}


@dataclass(frozen=True)
class StreamSettings:
    """Settings of the aggregator's Faust app.

    `partitions` is the partition count of the two source topics. A key must map to the same partition number in both
    source topics and in the changelog topic.
    """

    access: BusAccess
    operator: OperatorId
    data_dir: Path
    partitions: int
    sources: tuple[str, ...] = SOURCES
    instance_id: str | None = None  # static group membership


class FaustFold:
    """The aggregator's Faust stream processor. It runs once, and needs exclusive use of its data directory."""

    def __init__(
        self,
        settings: StreamSettings,
        ports: FoldPorts,
        rules: Rules,
        metrics: Metrics,
        *,
        app_class: type[faust.App] = faust.App,
    ) -> None:
        """Build the Faust app. Tests can pass an `app_class` that needs no Kafka."""
        self.app = _build_app(settings, app_class)
        self._progress = Progress()
        cast(Any, self.app.transport).Consumer = partial(GuardedConsumer, progress=self._progress)
        self._sources = settings.sources
        self._table = _FaustTable(self.app, settings)
        self._states = BatchedTable(self._table)
        self._loop = FoldLoop(replace(ports, intake=self._validate_record), self._states, rules, metrics)
        self._wrapped_intake = ports.intake
        self._failures = asyncio.Queue[Exception]()  # of the agent
        self._log = get_logger(component="stream")
        self._tables = cast(TableManager, self.app.tables)
        sources = self.app.topic(
            *settings.sources, key_type=bytes, value_type=bytes, key_serializer="raw", value_serializer="raw"
        )
        self.app.agent(sources, name="fold", concurrency=1)(self._process_stream)
        self.app.on_partitions_revoked.connect(self._on_revoke)
        self.app.on_partitions_assigned.connect(self._on_assigned)
        self._membership = Membership()
        self._has_tried = False  # whether a record was attempted since the last `check_progress`
        self._lag = metrics.gauge(
            "fold_lag_records", "Records that the aggregator has not processed yet", ["topic", "partition"]
        )

    async def run(self, clock: BlockClock, stop: asyncio.Event) -> None:
        """Process records until stopped. A fatal error is raised, and leaves its record unacknowledged."""
        jobs = [
            asyncio.create_task(_wait_for_stop(stop), name="end"),
            asyncio.create_task(self._loop.run_timer(clock, stop, lambda: self.is_recovered), name="timer"),
            asyncio.create_task(self._save_periodically(), name="saving"),
            asyncio.create_task(self._run_faust(), name="faust"),
            asyncio.create_task(_raise_first_failure(self._failures), name="agent"),
        ]
        try:
            await asyncio.wait(jobs, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for job in jobs:
                job.cancel()
            results = await asyncio.gather(*jobs, return_exceptions=True)
            await self._stop()
            self._drop_bad_table()
        for result in results:
            if isinstance(result, Exception):
                raise result

    async def _stop(self) -> None:
        """Save the task states and stop Faust, within a timeout.

        Unfinished work is safe to abandon, because Kafka delivers unacknowledged records again.
        """
        await self._save()
        stores = self._table.list_stores()
        try:
            async with asyncio.timeout(STOP_SECONDS):
                await self.app.producer.flush()  # or late changelog acknowledgements would reopen the store
                await self.app.stop()
        except TimeoutError:
            self._log.warning("Fold not stopped in time", seconds=STOP_SECONDS)
        for store in {*stores, *self._table.list_stores()}:  # the same ones, unless Faust has stopped
            store.close()  # Faust leaves this, and the unlocking of the files, to the garbage collector

    def _drop_bad_table(self) -> None:
        """Delete the local table if it made Faust crash, so that the next start recovers it from the changelog.

        The table may be corrupt, or ahead of a changelog that was recreated or truncated.
        """
        reason = self.app.crash_reason
        if isinstance(reason, ConsistencyError) or str(reason).startswith("Corruption:"):
            self._log.warning("Local table dropped", error=str(reason))
            shutil.rmtree(self.app.conf.tabledir)

    @property
    def is_recovered(self) -> bool:
        """Whether table recovery is complete and records are being processed."""
        is_complete = self._tables.recovery.completed.is_set()
        return bool(self.app.started and is_complete and not self.app.rebalancing)

    async def check_progress(self) -> bool:
        """Update the consumer lag metric, and return whether the aggregator is making progress.

        Returns False while the table is recovering, or if records are waiting and none was attempted since the last
        check. Waiting for Kafka or the RPC node counts as progress, because a restart would not help.
        """
        if not self.is_recovered:
            return False
        try:
            lags = await self._fetch_lags()
        except KafkaError:
            return True
        self._lag.clear()
        for partition, lag in lags.items():
            self._lag.labels(topic=partition.topic, partition=str(partition.number)).set(lag)
        has_tried, self._has_tried = self._has_tried, False
        return has_tried or sum(lags.values()) <= len(self._loop.list_deferred())

    async def _fetch_lags(self) -> dict[Partition, int]:
        """Compute the lag from the brokers' end offsets, since the client's own numbers freeze if it stops fetching."""
        consumer = self.app.consumer
        ends = await consumer.highwaters(*(tp for tp in consumer.assignment() if tp.topic in self._sources))
        unfetched = {Partition(*tp): max(0, end - (await consumer.position(tp) or 0)) for tp, end in ends.items()}
        return {
            partition: count + self._progress.count_unprocessed(partition) for partition, count in unfetched.items()
        }

    async def _process_stream(self, stream: Any) -> None:
        """Process each Kafka record that Faust delivers. This is the app's Faust agent.

        It must not return or raise after an error, or Faust would acknowledge the failed record and restart the agent.
        """
        async for event in stream.noack().events():
            try:
                delivery = _to_delivery(event.message)
                place = delivery.get_partition(), delivery.offset
                self._progress.note_delivered(*place)
                await self._loop.handle(
                    delivery, partial(self._progress.mark_processed, *place, partial(stream.ack, event))
                )
            except Exception as error:  # noqa: BLE001  # a bug: `run` raises it, and the record must be delivered again
                self._failures.put_nowait(error)
                await asyncio.get_running_loop().create_future()

    async def _save_periodically(self) -> None:
        while True:
            await asyncio.sleep(SAVE_SECONDS)
            await self._save()

    async def _save(self) -> None:
        """Store the changed states, then acknowledge the records that changed them."""
        if self.is_recovered:
            with suppress(Retry):  # the client has no partition metadata at the moment, or the changelog is gone
                self._states.save()
                for acknowledge in self._progress.take_acknowledgements():
                    await acknowledge()

    async def _on_revoke(self, *_: object, **__: object) -> None:
        """Discard unsaved state on a rebalance. The partitions' next owner gets the records again."""
        self._loop.drop_deferred()
        self._states.forget_changes()
        self._progress.clear()

    async def _on_assigned(self, _app: object, /, *assigned: Any, **_: object) -> None:
        """Fall back to dynamic group membership if another replica has the same KAFKA_INSTANCE_ID."""
        await self._membership.on_partitions_assigned(*assigned)
        if self._membership.is_contested:
            give_up_instance_id(cast(Any, self.app.consumer)._thread._consumer, self.app.conf.id)

    async def _validate_record(self, delivery: Delivery) -> Sequence[Change]:
        """Validate a record, first rejecting it if it is on a different partition than its task's state."""
        self._has_tried = True
        expected = self._table.partition_of(delivery.record.topic, delivery.record.key)
        if delivery.partition != expected:
            raise Invalid(Reason.UNPARSABLE, "record is not on its key's partition", expected=expected)
        return await self._wrapped_intake(delivery)

    async def _run_faust(self) -> None:
        """Start Faust, and fail when it stops by itself, because one of its own services crashed."""
        await self.app.start()
        await self.app.wait_until_stopped()
        raise RuntimeError("faust stopped") from self.app.crash_reason


class _FaustTable:
    """`StateTable` on a Faust table: a local RocksDB per partition and a changelog."""

    def __init__(self, app: faust.App, settings: StreamSettings) -> None:
        self._app = app
        self._source = settings.sources[0]
        self._table: Any = app.Table(
            TABLE,
            partitions=settings.partitions,
            key_type=bytes,
            value_type=bytes,
            options=dict(STORE_OPTIONS),
        )

    def get(self, task_id: TaskId) -> TaskState | None:
        with self._in_partition_of(task_id):
            data = self._table.get(task_id)
        return None if data is None else decode_state(data)

    def put(self, task_id: TaskId, state: TaskState | None) -> None:
        """Write to the store and send to the changelog. Faust flushes the changelog before it commits the offset."""
        with self._in_partition_of(task_id) as partition:
            assigned = self._app.assignor.assigned_actives()
            if TP(self._table.changelog_topic_name, partition) not in assigned:
                if TP(self._source, partition) in assigned:  # Faust leaves a missing topic out of the assignment
                    raise Retry(Reason.BUS_UNREACHABLE, "find the changelog topic")
                return  # the partition has moved to another replica, which gets the record again
            if state is not None:
                self._table[task_id] = encode_state(state)
            else:
                self._table.pop(task_id, None)

    def list_tasks(self) -> list[TaskId]:
        return [TaskId(key) for key in self._table]

    def list_stores(self) -> list[Any]:
        """Return the open RocksDB databases, one per partition."""
        return list(self._table.data._dbs.values())

    def partition_of(self, topic: str, key: bytes) -> int:
        """Return the partition where the producers' partitioner puts `key`."""
        partition = self._app.consumer.key_partition(topic, key)
        if partition is None:
            raise Retry(Reason.BUS_UNREACHABLE, "find the key's partition", topic=topic)
        return partition

    @contextmanager
    def _in_partition_of(self, task_id: TaskId) -> Iterator[int]:
        """Let Faust find the task's partition also when no event is current, that is, in the timer."""
        event = current_event()
        if event is not None:
            yield event.message.partition
            return

        partition = self.partition_of(self._source, task_id)
        borrowed = Event(self._app, task_id, b"", {}, _build_message(self._source, partition, task_id))
        token = _current_event.set(weakref.ref(borrowed))
        try:
            yield partition
        finally:
            _current_event.reset(token)


def _build_app(settings: StreamSettings, app_class: type[faust.App]) -> faust.App:
    skip_unreadable_batches()  # Faust uses aiokafka
    disable_topic_auto_creation()
    wait_for_fenced_brokers()
    servers = settings.access.bootstrap_servers.replace(",", ";")
    return app_class(
        group_name(SERVICE, settings.operator),
        broker=f"kafka://{servers}",
        broker_credentials=_build_credentials(settings.access),
        store="rocksdb://",
        datadir=settings.data_dir,
        web_enabled=False,
        autodiscover=False,
        topic_allow_declare=False,  # `create_topics` does; Faust does not know the replication
        topic_disable_leader=True,
        topic_partitions=settings.partitions,
        consumer_auto_offset_reset="earliest",
        consumer_group_instance_id=settings.instance_id,
        broker_commit_interval=COMMIT_SECONDS,
        broker_session_timeout=SESSION_SECONDS,
        stream_buffer_maxsize=BUFFERED_RECORDS,
        stream_wait_empty=False,  # otherwise a record that cannot be folded now prevents the stop
        producer_acks=-1,
        producer_connections_max_idle_ms=IDLE_MS,
        consumer_connections_max_idle_ms=IDLE_MS,
        TableManager=GuardedTables,
    )


def _build_credentials(access: BusAccess) -> Any:
    """Convert our Kafka credentials to Faust's, or return None for a plaintext connection."""
    context = build_ssl_context(access)
    if access.token_file is not None:
        return faust.OAuthCredentials(oauth_cb=TokenFile(access.token_file), ssl_context=context)
    if access.mechanism is not None:
        return faust.SASLCredentials(
            username=access.username, password=access.password, mechanism=access.mechanism.value, ssl_context=context
        )
    return None if context is None else faust.SSLCredentials(context)


async def _wait_for_stop(stop: asyncio.Event) -> None:
    await stop.wait()


async def _raise_first_failure(failures: asyncio.Queue[Exception]) -> None:
    raise await failures.get()


def _to_delivery(message: Message) -> Delivery:
    """Convert a Faust message to a `Delivery`. Null keys, values and headers become empty bytes."""
    headers: Any = message.headers or ()
    record = Record(
        topic=message.topic,
        key=message.key or b"",
        value=message.value or b"",
        headers={name: value or b"" for name, value in dict(headers).items()},
    )
    return Delivery(record, message.partition, message.offset, int(message.timestamp * 1000))


def _build_message(topic: str, partition: int, key: bytes) -> Message:
    return Message(
        topic=topic,
        partition=partition,
        offset=-1,
        timestamp=0.0,
        timestamp_type=0,
        headers=None,
        key=key,
        value=b"",
        checksum=None,
    )
