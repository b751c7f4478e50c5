"""One interface for the in-memory bus and Apache Kafka, so that a test suite can run on both."""

import uuid
from collections.abc import Iterable, Mapping
from typing import Protocol

from msgspec import structs

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.memory import MemoryBroker
from zarathustra.bus.port import Consumer, Producer
from zarathustra.bus.records import Partition
from zarathustra.bus.topics import Profile, TopicCatalogue, load_catalogue, plan_topics


class Bus(Protocol):
    async def create(self, catalogue: TopicCatalogue) -> list[str]: ...

    def producer(self, *, fence: str | None = None) -> Producer: ...

    def consumer(
        self, group: str | None, topics: Iterable[str], starts: Mapping[Partition, int] | None = None
    ) -> Consumer: ...


class KafkaBus:
    def __init__(self, bootstrap_servers: str) -> None:
        self._access = BusAccess(bootstrap_servers)

    async def create(self, catalogue: TopicCatalogue) -> list[str]:
        return await create_topics(self._access, profile=Profile.TEST, catalogue=catalogue)

    def producer(self, *, fence: str | None = None) -> Producer:
        return KafkaProducer(self._access, client_id="conformance", fence=fence)

    def consumer(
        self, group: str | None, topics: Iterable[str], starts: Mapping[Partition, int] | None = None
    ) -> Consumer:
        return KafkaConsumer(self._access, group=group, topics=topics, starts=starts)


class MemoryBus:
    def __init__(self) -> None:
        self._broker = MemoryBroker()

    async def create(self, catalogue: TopicCatalogue) -> list[str]:
        return self._broker.create_topics(plan_topics(catalogue, profile=Profile.TEST))

    def producer(self, *, fence: str | None = None) -> Producer:
        return self._broker.producer(fence=fence)

    def consumer(
        self, group: str | None, topics: Iterable[str], starts: Mapping[Partition, int] | None = None
    ) -> Consumer:
        return self._broker.consumer(group=group, topics=topics, starts=starts)


def catalogue_of(*names: str, partitions: int | None = None) -> TopicCatalogue:
    """Return a topic catalogue with only the named topics, each configured like the first real topic."""
    table = load_catalogue()
    topics = tuple(structs.replace(table.topics[0], name=name, partitions=partitions) for name in names)
    return structs.replace(table, topics=topics)


def unique_name(prefix: str) -> str:
    """Return a name for a topic or group that no other test uses."""
    return f"{prefix}-{uuid.uuid4().hex[:12]}"
