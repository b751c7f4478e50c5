"""Tests of reading a whole Kafka topic."""

import tracemalloc

from tests.kit.bus.buses import KafkaBus, unique_name
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics
from zarathustra.bus.kafka.reading import iter_topic, read_topic
from zarathustra.bus.records import Record
from zarathustra.bus.topics import Profile, group_topics

pytest_plugins = ["tests.kit.bus.kafka_fixture"]


async def test_read_topic_returns_all_records_of_a_transactional_producer(kafka_bootstrap: str) -> None:
    """A fenced (transactional) producer leaves commit markers in the log, including one after the last record."""
    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    await create_topics(access, profile=Profile.TEST, groups=[group])
    topic = group_topics(group).dead_letters
    async with KafkaBus(kafka_bootstrap).producer(fence=group) as producer:
        for number in range(3):
            await producer.send([Record(topic, bytes([number]), b"value")])
    assert sorted([one.record.key for one in await read_topic(access, topic)]) == [b"\x00", b"\x01", b"\x02"]


async def test_iter_topic_streams_a_large_topic_in_time_order_with_bounded_memory(kafka_bootstrap: str) -> None:
    access, topic, size = BusAccess(kafka_bootstrap), group_topics(unique_name("group")).dead_letters, 900_000
    await create_topics(access, profile=Profile.TEST, groups=[topic.rpartition(".dlq")[0]])
    async with KafkaBus(kafka_bootstrap).producer() as producer:
        for number in range(40):
            await producer.send([Record(topic, bytes([number]), bytes(size))])
    tracemalloc.start()
    keys = [one.record.key async for one in iter_topic(access, topic)]
    (_now, peak), _ = tracemalloc.get_traced_memory(), tracemalloc.stop()
    assert keys == [bytes([number]) for number in range(40)]
    assert peak < 20 * size, peak
