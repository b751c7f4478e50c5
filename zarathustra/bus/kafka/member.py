"""The Kafka producer and consumer. `connection` describes the errors that they raise."""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from types import TracebackType
from typing import Any, Final, Self

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.coordinator.assignors.range import RangePartitionAssignor

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import check_topics
from zarathustra.bus.kafka.batches import skip_unreadable_batches
from zarathustra.bus.kafka.connection import build_options, kafka_errors, start_client, stop_client
from zarathustra.bus.kafka.continuity import ContinuityCheck
from zarathustra.bus.kafka.fetch_wait import LONG_WAIT_MS, SHORT_WAIT_MS, wait_longer_when_idle
from zarathustra.bus.kafka.membership import Membership
from zarathustra.bus.kafka.records import pack_records
from zarathustra.bus.port import RevokeCallback
from zarathustra.bus.records import Delivery, Partition, Record
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.telemetry.log import get_logger

COMMIT_TIMEOUT_S: Final = 10.0  # aiokafka would retry forever and block shutdown
NO_GENERATION: Final = -1  # of a consumer that its group has rejected
MAX_REQUEST_BYTES: Final = 1_048_576  # Kafka's default; dead-letter topics accept as much
# A topic's `max.message.bytes` also limits batches. A request holds one batch per partition, and Azure Event Hubs
# closes the connection at 1,046,528 bytes, so a larger request would be retried forever.
MAX_BATCH_BYTES: Final = 65_536
HEARTBEAT_MS: Final = 2_000  # a member learns of a rebalance this late; at most a third of the session timeout
REBALANCE_TIMEOUT_MS: Final = 60_000  # longer than the loop needs to finish or cancel its work
MAX_POLL_INTERVAL_MS: Final = 300_000  # the loop fetches every few seconds, even when it is full


class KafkaProducer:
    """The Kafka implementation of `port.Producer`: idempotent, and with acks=all.

    aiokafka preserves the order within a partition across its retries.

    `fence` is a transactional id. Opening the producer fences off every earlier producer with the same id, whose `send`
    then raises Retry(LEASE_LOST). Transactions are used only for fencing: all consumers read uncommitted records.
    """

    def __init__(
        self, access: BusAccess, *, client_id: str, send_timeout_s: float = 30.0, fence: str | None = None
    ) -> None:
        self._access = access
        self._client_id = client_id
        self._send_timeout_s = send_timeout_s
        self._fence = fence
        self._transacting = asyncio.Lock()
        self._queueing = defaultdict[Partition, asyncio.Lock](asyncio.Lock)
        self._producer: Any = None

    async def __aenter__(self) -> Self:
        producer = AIOKafkaProducer(
            **build_options(self._access),
            client_id=self._client_id,
            acks="all",
            enable_idempotence=True,
            max_batch_size=MAX_BATCH_BYTES,
            transactional_id=self._fence,
            max_request_size=MAX_REQUEST_BYTES,
        )
        await start_client(producer, self._access)
        self._producer = producer
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await stop_client(self._producer, self._send_timeout_s)

    async def send(self, records: Sequence[Record]) -> None:
        with kafka_errors("send records"):
            async with asyncio.timeout(self._send_timeout_s), self._open_transaction():
                await asyncio.gather(*await self._enqueue(records))

    @asynccontextmanager
    async def _open_transaction(self) -> AsyncIterator[None]:
        if self._fence is None:
            yield
            return
        async with self._transacting, self._producer.transaction():
            yield

    async def _enqueue(self, records: Sequence[Record]) -> list[asyncio.Future[Any]]:
        """Queue the records for sending, and return the futures of their acknowledgements."""
        counts = {topic: len(await self._producer.partitions_for(topic)) for topic in {item.topic for item in records}}
        return [
            await self._enqueue_batch(partition, batch)
            for partition, batch in pack_records(records, counts, self._producer.create_batch)
        ]

    async def _enqueue_batch(self, partition: Partition, batch: Any) -> asyncio.Future[Any]:
        """Queue a batch, with one waiter per partition at a time.

        aiokafka wakes all waiters for each batch, and subtracts their whole wait from their timeout every time. In a
        burst, they would time out on a healthy broker.
        """
        async with self._queueing[partition]:
            acknowledged: asyncio.Future[Any] = await self._producer.send_batch(
                batch, partition.topic, partition=partition.number
            )
        return acknowledged


class KafkaConsumer:
    """The Kafka implementation of `port.Consumer`. It reads `topics` from the committed offsets of `group`.

    Without a group, it reads all partitions from `starts` or from the beginning, and commits nothing. The caller then
    stores the offsets together with its data.

    `instance_id` enables static membership: a restart within `session_timeout_ms` keeps the partitions without a
    rebalance. The id must be unique in the group and stable across restarts, like a pod's name. A consumer that detects
    a duplicate id falls back to dynamic membership.
    """

    def __init__(
        self,
        access: BusAccess,
        *,
        group: str | None,
        topics: Iterable[str],
        instance_id: str | None = None,
        session_timeout_ms: int = 10_000,
        starts: Mapping[Partition, int] | None = None,
    ) -> None:
        self._access = access
        self._group = group
        self._starts = starts or {}
        self._topics = sorted(topics)
        self._instance_id = instance_id
        self._session_timeout_ms = session_timeout_ms
        self._membership = Membership()
        self._continuity = ContinuityCheck()
        self._consumer: Any = None

    async def __aenter__(self) -> Self:
        await check_topics(self._access, self._topics)
        skip_unreadable_batches()
        consumer = AIOKafkaConsumer(
            **build_options(self._access),
            group_id=self._group,
            group_instance_id=self._instance_id,
            client_id=self._group or "reader",
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            # Range assignment sends a task's proposals and votes to the same replica.
            partition_assignment_strategy=(RangePartitionAssignor,),
            # With read_committed, an attacker's unfinished transaction would block this consumer forever.
            isolation_level="read_uncommitted",
            session_timeout_ms=self._session_timeout_ms,
            heartbeat_interval_ms=min(HEARTBEAT_MS, self._session_timeout_ms // 3),
            rebalance_timeout_ms=REBALANCE_TIMEOUT_MS,
            max_poll_interval_ms=MAX_POLL_INTERVAL_MS,
            fetch_max_wait_ms=SHORT_WAIT_MS,
            consumer_timeout_ms=2 * LONG_WAIT_MS,  # only a fallback: responses and rebalances wake the fetcher
        )
        consumer.subscribe(self._topics, listener=self._membership)
        self._consumer = consumer  # partitions can arrive before the start returns, and other tasks then use them
        try:
            await start_client(consumer, self._access)
        except BaseException:
            self._membership.end()
            raise
        wait_longer_when_idle(consumer)
        if self._group is None:
            await self._assign_all()
        return self

    async def _assign_all(self) -> None:
        """Assign all partitions and seek to `starts`. An offset that has expired falls back to the earliest record."""
        assigned = self._consumer.assignment()
        if {partition.topic for partition in assigned} != {*self._topics}:  # the missing topics would never be read
            await stop_client(self._consumer, COMMIT_TIMEOUT_S)
            raise Retry(Reason.BUS_UNREACHABLE, "find the topics' partitions")
        for partition, offset in self._starts.items():
            if TopicPartition(*partition) in assigned:
                self._consumer.seek(TopicPartition(*partition), offset)
        await self._membership.on_partitions_assigned(assigned)

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            await stop_client(self._consumer, COMMIT_TIMEOUT_S)
        finally:
            self._membership.end()

    def on_revoke(self, callback: RevokeCallback) -> None:
        self._membership.callback = callback

    async def fetch(self, *, max_records: int, timeout_s: float) -> Sequence[Delivery]:
        """Return up to `max_records` new records. Waits longer than `timeout_s` only while the group rebalances."""
        if self._instance_id is not None and self._membership.is_contested:
            self._instance_id = None
            give_up_instance_id(self._consumer, self._group)
        with kafka_errors("fetch records"):
            await self._skip_markers()
            batches = await self._consumer.getmany(timeout_ms=int(timeout_s * 1000), max_records=max_records)
            if self._group is None:
                batches = self._continuity.filter(self._consumer, batches)
        # Nothing may fail after this point, because the client would not deliver these records again.
        return self._membership.take(batches)

    async def _skip_markers(self) -> None:
        """Advance the positions past transaction markers, which have offsets but are never delivered."""
        assigned = self._consumer.assignment()
        for partition in self._membership.positions:
            if TopicPartition(*partition) in assigned:
                position = await self._consumer.position(TopicPartition(*partition))  # cached, so no request is sent
                self._membership.positions[partition] = position

    def is_fetch_current(self) -> bool:
        return self._membership.is_fetch_current()

    def pause(self, partitions: Iterable[Partition]) -> None:
        """Stop fetching from these partitions until `resume`. Skips those that this consumer no longer owns."""
        self._consumer.pause(*self._filter_owned(partitions))

    def resume(self, partitions: Iterable[Partition]) -> None:
        """Fetch from these paused partitions again. Skips those that this consumer no longer owns."""
        self._consumer.resume(*self._filter_owned(partitions))

    async def commit(self, offsets: Mapping[Partition, int]) -> None:
        if not offsets.keys() <= self._membership.owned:
            raise Retry(Reason.BUS_UNREACHABLE, "commit offsets", error="partition has left")
        if self._group is not None and self._consumer._coordinator.generation == NO_GENERATION:
            # An empty group accepts anybody's commit. After a loss of data, these offsets would skip new records.
            raise Retry(Reason.BUS_UNREACHABLE, "commit offsets", error="the broker does not know this member")
        with kafka_errors("commit offsets"):
            async with asyncio.timeout(COMMIT_TIMEOUT_S):
                await self._consumer.commit({TopicPartition(*part): offset for part, offset in offsets.items()})

    async def fetch_committed(self, partition: Partition) -> int | None:
        place = TopicPartition(*partition)
        with kafka_errors("fetch committed offset"):
            async with asyncio.timeout(COMMIT_TIMEOUT_S):
                if self._group is None:
                    await self._consumer.beginning_offsets([place])  # also checks that a broker responds
                    return self._starts.get(partition)
                committed: int | None = await self._consumer.committed(place)
        return committed

    def get_assignment(self) -> frozenset[Partition]:
        return self._membership.owned

    def is_owner_of(self, topic: str, key: bytes) -> bool:
        if not self._membership.owned:  # also covers a consumer that is not open yet
            return False
        partitions = self._consumer.partitions_for_topic(topic) or ()  # None until a broker has sent the metadata
        return self._membership.is_owner_of(topic, key, partitions=len(partitions))

    async def fetch_lag(self, partition: Partition) -> int | None:
        if partition not in self._membership.owned:
            return None
        end: int | None = self._consumer.highwater(TopicPartition(*partition))  # known after the first fetch response
        if end is None:
            return None
        with kafka_errors("find position"):
            async with asyncio.timeout(COMMIT_TIMEOUT_S):
                position: int = await self._consumer.position(TopicPartition(*partition))
        return max(0, end - position)

    def get_lag(self, partition: Partition) -> int | None:
        position = self._membership.positions.get(partition)
        if position is None:
            return None
        end: int = self._consumer.highwater(TopicPartition(*partition))  # known, because a record came
        return max(0, end - position)

    def _filter_owned(self, partitions: Iterable[Partition]) -> list[TopicPartition]:
        return [TopicPartition(*part) for part in self._membership.owned.intersection(partitions)]


def give_up_instance_id(consumer: AIOKafkaConsumer, group: str | None) -> None:
    """Switch a consumer to dynamic membership from the next rebalance on. aiokafka has no public method for this."""
    coordinator = consumer._coordinator
    if coordinator._group_instance_id is not None:
        get_logger(component="bus").warning(
            "Another member has this KAFKA_INSTANCE_ID", group=group, instance_id=coordinator._group_instance_id
        )
        coordinator._group_instance_id = None
