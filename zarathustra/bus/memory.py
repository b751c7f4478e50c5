"""An in-memory message bus, for tests and for networks that run in a single process.

It is deterministic: it uses no clock or randomness, and its timeouts use the running event loop. Like a Kafka broker it
stores logs and committed offsets, and it passes the same conformance suite.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from types import TracebackType
from typing import Final, Self

from zarathustra.bus.partitions import choose_partition
from zarathustra.bus.port import RevokeCallback
from zarathustra.bus.records import Delivery, Partition, Record
from zarathustra.bus.topics import TopicPlan, find_missing_topics, unknown_topics
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

_DEFAULT_MAX_RECORD_BYTES: Final = 1_048_576


@dataclass
class _Group:
    members: "list[MemoryConsumer]" = field(default_factory=list)  # in the order they joined
    committed: dict[Partition, int] = field(default_factory=dict)
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)  # one rebalance at a time


class MemoryBroker:
    """In-memory stand-in for a Kafka broker. Its topics, groups and offsets survive simulated client crashes."""

    def __init__(self, *, now_ms: Callable[[], int] = lambda: 0) -> None:
        # False simulates an outage: connect, send and commit raise Retry(BUS_UNREACHABLE), fetch returns nothing.
        self.is_reachable = True
        self._now_ms = now_ms
        self._logs: dict[str, list[list[Delivery]]] = {}
        self._limits: dict[str, int] = {}
        self._groups: dict[str, _Group] = {}
        self._fenced: dict[str, MemoryProducer] = {}  # the newest producer of each fence
        self._news = asyncio.Event()

    def create_topics(self, plans: Sequence[TopicPlan]) -> list[str]:
        """Create the missing topics and return their names.

        Raises Invalid(BAD_SETTING) if a topic exists with a different partition count.
        """
        missing = find_missing_topics(plans, {name: len(logs) for name, logs in self._logs.items()})
        for plan in missing:
            self._logs[plan.name] = [[] for _ in range(plan.partitions)]
            self._limits[plan.name] = int(plan.configs.get("max.message.bytes", _DEFAULT_MAX_RECORD_BYTES))
        return [plan.name for plan in missing]

    def create_topic(self, name: str, *, partitions: int = 3) -> None:
        """Create one topic with default limits."""
        self.create_topics([TopicPlan(name, partitions, replication=1, configs={})])

    def producer(self, *, fence: str | None = None) -> "MemoryProducer":
        """Build a producer. Opening one with a `fence` id fences off all earlier producers with that id."""
        return MemoryProducer(self, fence)

    def consumer(
        self, *, group: str | None, topics: Iterable[str], starts: Mapping[Partition, int] | None = None
    ) -> "MemoryConsumer":
        """Build a consumer in `group`, or without a group one that reads all partitions from `starts`."""
        if group is None:
            group = f"reader {len(self._groups)}"
            self._get_group(group).committed.update(starts or {})
        return MemoryConsumer(self, group=group, topics=frozenset(topics))

    def get_deliveries(self, topic: str) -> list[Delivery]:
        """Return all records of a topic, partition by partition."""
        return [delivery for log in self._logs[topic] for delivery in log]

    def get_committed(self, group: str) -> Mapping[Partition, int]:
        return dict(self._get_group(group).committed)

    def append(self, record: Record) -> None:
        """Store one record. Raises Invalid(OVERSIZE), and Retry for an unknown topic, as Kafka's client does."""
        self.check_reachable("send records")
        if record.topic not in self._logs:
            raise Retry(Reason.BUS_UNREACHABLE, "send records", topic=record.topic, error="unknown topic")
        if record.count_bytes() > self._limits[record.topic]:
            raise Invalid(Reason.OVERSIZE, "send records", topic=record.topic)

        number = self.find_partition(record.topic, record.key).number
        log = self._logs[record.topic][number]
        log.append(Delivery(record, number, len(log), self._now_ms()))
        self.announce()

    def find_partition(self, topic: str, key: bytes) -> Partition:
        """Return the partition that holds the records with this key."""
        return Partition(topic, choose_partition(key, len(self._logs[topic])))

    def enclose(self, fence: str, producer: "MemoryProducer") -> None:
        """Fence off all earlier producers with this transactional id, so that only `producer` may send."""
        self._fenced[fence] = producer

    def check_fence(self, fence: str, producer: "MemoryProducer") -> None:
        """Raise Retry(LEASE_LOST) if a newer producer with the same fence id has been opened."""
        if self._fenced.get(fence) is not producer:
            raise Retry(Reason.LEASE_LOST, "send records")

    def check_topics(self, names: frozenset[str]) -> None:
        """Raise Invalid(BAD_SETTING) unless all these topics exist."""
        if missing := names - self._logs.keys():
            raise unknown_topics(missing)

    def check_reachable(self, action: str) -> None:
        if not self.is_reachable:
            raise Retry(Reason.BUS_UNREACHABLE, action)

    def read(self, partition: Partition, offset: int, limit: int) -> list[Delivery]:
        return self._logs[partition.topic][partition.number][offset : offset + limit]

    def get_end(self, partition: Partition) -> int:
        return len(self._logs[partition.topic][partition.number])

    async def wait_for_change(self) -> None:
        """Wait until a record is appended, a group rebalances or a partition is resumed."""
        await self._news.wait()

    async def join(self, member: "MemoryConsumer") -> None:
        group = self._get_group(member.group)
        async with group.lock:
            group.members.append(member)
            await self._rebalance(group)

    async def leave(self, member: "MemoryConsumer") -> None:
        """Remove a consumer from its group and rebalance. Does nothing if it has already left."""
        group = self._get_group(member.group)
        async with group.lock:
            if member in group.members:
                group.members.remove(member)
                await self._rebalance(group)

    def commit(self, member: "MemoryConsumer", offsets: Mapping[Partition, int]) -> None:
        self.check_reachable("commit offsets")
        if not offsets.keys() <= member.get_assignment():
            raise Retry(Reason.BUS_UNREACHABLE, "commit offsets", error="partition has left")
        self._get_group(member.group).committed.update(offsets)

    def get_start(self, group: str, partition: Partition) -> int:
        return self._get_group(group).committed.get(partition, 0)

    def _get_group(self, name: str) -> _Group:
        return self._groups.setdefault(name, _Group())

    async def _rebalance(self, group: _Group) -> None:
        """Take all partitions from all members, then assign them again, as Kafka's eager protocol does."""
        for member in list(group.members):
            await member.revoke()
        topics = {topic for member in group.members for topic in member.topics}
        hands: dict[int, set[Partition]] = {index: set() for index in range(len(group.members))}
        for turn, partition in enumerate(self._list_partitions(topics)):
            readers = [i for i, member in enumerate(group.members) if partition.topic in member.topics]
            hands[readers[turn % len(readers)]].add(partition)
        for index, member in enumerate(group.members):
            member.assign(frozenset(hands[index]))
        self.announce()

    def _list_partitions(self, topics: Iterable[str]) -> list[Partition]:
        return [
            Partition(topic, number) for topic in sorted(topics) for number in range(len(self._logs.get(topic, [])))
        ]

    def announce(self) -> None:
        """Wake all consumers that are waiting for a change in the broker."""
        self._news.set()
        self._news = asyncio.Event()


class MemoryProducer:
    """In-memory implementation of `port.Producer`."""

    def __init__(self, broker: MemoryBroker, fence: str | None = None) -> None:
        self._broker = broker
        self._fence = fence

    async def __aenter__(self) -> Self:
        self._broker.check_reachable("connect")
        if self._fence is not None:
            self._broker.enclose(self._fence, self)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...

    async def send(self, records: Sequence[Record]) -> None:
        for record in records:
            if self._fence is not None:
                self._broker.check_fence(self._fence, self)
            self._broker.append(record)
        await asyncio.sleep(0)  # as on Kafka, other coroutines run before the acknowledgement


class MemoryConsumer:
    """In-memory implementation of `port.Consumer`, with `crash` to simulate a killed process."""

    def __init__(self, broker: MemoryBroker, *, group: str, topics: frozenset[str]) -> None:
        self.group = group
        self.topics = topics
        self._broker = broker
        self._positions: dict[Partition, int] = {}
        self._paused: set[Partition] = set()
        self._callback: RevokeCallback | None = None
        self._is_revoking = False
        self._epoch = 0  # changes with each change of the assignment
        self._fetched_epoch = 0  # when the last fetch took its records
        self._turn = 0

    async def __aenter__(self) -> Self:
        self._broker.check_reachable("connect")
        self._broker.check_topics(self.topics)
        await self._broker.join(self)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.assign(frozenset())
        await self._broker.leave(self)

    async def crash(self) -> None:
        """Simulate kill -9: leave the group without a callback or commit. Other consumers take over the partitions."""
        await self.__aexit__(None, None, None)  # neither calls back nor commits

    def on_revoke(self, callback: RevokeCallback) -> None:
        self._callback = callback

    async def fetch(self, *, max_records: int, timeout_s: float) -> Sequence[Delivery]:
        try:
            async with asyncio.timeout(timeout_s):
                while not (deliveries := self._read_next_records(max_records)):
                    await self._broker.wait_for_change()
        except TimeoutError:
            return []
        self._fetched_epoch = self._epoch
        await asyncio.sleep(0)  # a fetch that never waits would starve the handlers
        return deliveries

    def is_fetch_current(self) -> bool:
        return self._fetched_epoch == self._epoch

    def pause(self, partitions: Iterable[Partition]) -> None:
        self._paused |= self.get_assignment().intersection(partitions)

    def resume(self, partitions: Iterable[Partition]) -> None:
        resumed = self._paused.intersection(partitions)
        if resumed:
            self._paused -= resumed
            self._broker.announce()

    async def commit(self, offsets: Mapping[Partition, int]) -> None:
        self._broker.commit(self, offsets)

    async def fetch_committed(self, partition: Partition) -> int | None:
        return self._broker.get_committed(self.group).get(partition)

    def get_assignment(self) -> frozenset[Partition]:
        return frozenset(self._positions)

    def is_owner_of(self, topic: str, key: bytes) -> bool:
        return self._broker.find_partition(topic, key) in self._positions

    async def fetch_lag(self, partition: Partition) -> int | None:
        return self.get_lag(partition)

    def get_lag(self, partition: Partition) -> int | None:
        if partition not in self._positions:
            return None
        return self._broker.get_end(partition) - self._positions[partition]

    async def revoke(self) -> None:
        """Give up all partitions for a rebalance. The revoke callback may still commit their offsets."""
        self._epoch += 1
        self._is_revoking = True
        epoch = self._epoch
        if self._positions and self._callback is not None:
            await self._callback(self.get_assignment())
        if self._epoch == epoch:  # otherwise it was reopened meanwhile; Kafka's client ends a revocation as it closes
            self.assign(frozenset())

    def assign(self, partitions: frozenset[Partition]) -> None:
        """Replace the assignment. Reading starts at the group's committed offsets."""
        self._epoch += 1
        self._positions = {part: self._broker.get_start(self.group, part) for part in sorted(partitions)}
        self._paused.clear()
        self._is_revoking = False

    def _read_next_records(self, max_records: int) -> list[Delivery]:
        """Return the next records, starting at a different partition each time so that none starves."""
        if self._is_revoking or not self._broker.is_reachable:
            return []  # Kafka's client keeps trying in the background

        partitions = list(self._positions)
        self._turn += 1
        start = self._turn % len(partitions) if partitions else 0
        taken: list[Delivery] = []
        for partition in partitions[start:] + partitions[:start]:
            if partition not in self._paused:
                batch = self._broker.read(partition, self._positions[partition], max_records - len(taken))
                self._positions[partition] += len(batch)
                taken += batch
        return taken
