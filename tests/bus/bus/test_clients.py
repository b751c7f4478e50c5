"""Tests of Kafka client behaviour that only a real broker can show."""

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil
import pytest
from aiokafka import AIOKafkaConsumer
from aiokafka.client import AIOKafkaClient
from aiokafka.protocol.fetch import FetchRequest

from devnet.parts.kafka import KafkaBroker
from tests.kit.bus.buses import KafkaBus, unique_name
from tests.kit.bus.records import read
from tests.kit.waiting import until, within
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics, fetch_broker_count
from zarathustra.bus.kafka.fetch_wait import LONG_WAIT_MS, SHORT_WAIT_MS
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.kafka.reading import iter_topic
from zarathustra.bus.records import Record
from zarathustra.bus.topics import Profile, group_topics
from zarathustra.core.errors import Retry

pytest_plugins = ["tests.kit.bus.kafka_fixture"]


async def test_consumer_owns_no_key_of_an_unknown_topic(kafka_bootstrap: str) -> None:
    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    await create_topics(access, profile=Profile.TEST, groups=[group])
    async with KafkaConsumer(access, group=group, topics=[group_topics(group).retry]) as consumer:
        assert not consumer.is_owner_of("no-such-topic", b"key")


async def test_partitions_can_be_used_before_the_consumer_has_finished_starting(
    kafka_bootstrap: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A service's health check runs in another task, and uses the first partition that it sees."""
    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    await create_topics(access, profile=Profile.TEST, groups=[group])
    consumer, start = KafkaConsumer(access, group=group, topics=[group_topics(group).retry]), AIOKafkaConsumer.start

    async def start_and_fail(client: AIOKafkaConsumer) -> None:
        await start(client)
        await until(consumer.get_assignment)
        assert await consumer.fetch_committed(min(consumer.get_assignment())) is None
        raise TimeoutError

    monkeypatch.setattr(AIOKafkaConsumer, "start", start_and_fail)
    with pytest.raises(Retry):
        await consumer.__aenter__()
    assert not consumer.get_assignment()


async def test_fetch_waits_long_only_if_no_partition_can_be_delayed(
    kafka_bootstrap: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    topic, send = group_topics(group).retry, AIOKafkaClient.send
    fetches: list[tuple[int, int]] = []  # each request's number of partitions, and its wait

    async def note_fetch(client: AIOKafkaClient, node: int, request: Any, **options: Any) -> Any:
        if isinstance(request, FetchRequest):
            fetches.append((sum(len(partitions) for _, partitions in request.topics), request._max_wait_ms))
        return await send(client, node, request, **options)

    async def expect(partitions: int, wait_ms: int) -> None:
        await until(lambda: fetches[-1:] == [(partitions, wait_ms)])

    monkeypatch.setattr(AIOKafkaClient, "send", note_fetch)
    await create_topics(access, profile=Profile.TEST, groups=[group])
    consumer = KafkaConsumer(access, group=group, topics=[topic])
    async with KafkaProducer(access, client_id="test") as producer, consumer:
        await expect(3, LONG_WAIT_MS)
        assert fetches[0][1] == SHORT_WAIT_MS  # the lag is unknown until its response
        await producer.send([Record(topic, b"k", b"v")])
        await expect(2, SHORT_WAIT_MS)  # without the partition whose record is unread
        (delivery,) = await read(consumer, 1)
        consumer.pause([delivery.get_partition()])
        assert not await consumer.fetch(max_records=1, timeout_s=0)  # drops the emptied buffer
        fetches.clear()
        await expect(2, SHORT_WAIT_MS)
        consumer.resume(consumer.get_assignment())
        await expect(3, LONG_WAIT_MS)


async def test_closed_clients_leave_no_open_connections(kafka_bootstrap: str) -> None:
    port = int(kafka_bootstrap.rpartition(":")[2])

    def is_connected() -> bool:
        return any(one.raddr and one.raddr.port == port for one in psutil.Process().net_connections())

    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    await create_topics(access, profile=Profile.TEST, groups=[group])
    async with KafkaBus(kafka_bootstrap).producer() as producer:
        await producer.send([Record(group_topics(group).retry, b"k", b"v")])
        assert is_connected()
    async with KafkaConsumer(access, group=group, topics=[group_topics(group).retry]) as consumer:
        await read(consumer, 1)
    assert [one.record.key async for one in iter_topic(access, group_topics(group).retry)] == [b"k"]
    await until(lambda: not is_connected())


async def test_burst_of_concurrent_sends_to_one_partition_arrives_in_order(kafka_bootstrap: str) -> None:
    """aiokafka times out early when many sends wait for one partition, although the broker is healthy."""
    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    topic, values = group_topics(group).retry, [b"%d" % number for number in range(400)]
    await create_topics(access, profile=Profile.TEST, groups=[group])
    async with KafkaProducer(access, client_id="test", send_timeout_s=120) as producer:
        await producer.send([Record(topic, b"k", values[0])])  # fetches the topic's metadata
        await asyncio.gather(*(producer.send([Record(topic, b"k", value)]) for value in values[1:]))
    assert [one.record.value async for one in iter_topic(access, topic)] == values


async def test_joining_a_group_takes_one_rebalance(kafka_bootstrap: str) -> None:
    """With two rebalances for each join, two replicas that start together may never get their partitions."""
    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    await create_topics(access, profile=Profile.TEST, groups=[group])
    async with KafkaConsumer(access, group=group, topics=[group_topics(group).retry], instance_id="pod-0") as one:
        assert one._consumer._coordinator.generation == 1


async def test_members_with_the_same_instance_id_eventually_share_the_partitions(kafka_bootstrap: str) -> None:
    """Replicas that share a KAFKA_INSTANCE_ID are one member to the broker, and could evict each other forever."""
    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    topic = group_topics(group).retry
    await create_topics(access, profile=Profile.TEST, groups=[group])
    one, other = (KafkaConsumer(access, group=group, topics=[topic], instance_id="same") for _ in range(2))

    def is_shared() -> bool:
        parts = one.get_assignment(), other.get_assignment()
        return all(parts) and sum(map(len, parts)) == len(parts[0] | parts[1]) == 3

    async with one, other, asyncio.TaskGroup() as tasks:
        following = [tasks.create_task(follow(member)) for member in (one, other)]
        await until(is_shared)
        for task in following:
            task.cancel()


@pytest.mark.slow
async def test_producer_waits_while_the_only_broker_is_fenced(tmp_path: Path) -> None:
    """The broker's heartbeat interval exceeds its session timeout, so it is fenced half of the time."""
    broker = KafkaBroker(
        tmp_path, extra_properties="broker.heartbeat.interval.ms=6000\nbroker.session.timeout.ms=3000\n"
    )

    async def is_fenced() -> bool:
        try:
            return await fetch_broker_count(BusAccess(broker.bootstrap_servers)) == 0
        except Retry:
            return True

    async def connect() -> None:
        async with KafkaBus(broker.bootstrap_servers).producer(fence="lease"):
            pass

    await broker.start()
    try:
        await until(is_fenced)
        await within(connect())
    finally:
        await broker.kill()


async def follow(member: KafkaConsumer) -> None:
    """Fetch until cancelled, as a service does."""
    while True:
        with suppress(Retry):
            await member.fetch(max_records=1, timeout_s=0.2)
