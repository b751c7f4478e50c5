"""Tests for the in-memory bus: simulated crashes and outages, and partitioning that matches the Java client."""

import asyncio

import pytest

from tests.kit.bus.records import numbered, read, values
from tests.kit.clock import FakeClock
from tests.kit.simulated_time import simulate
from tests.kit.waiting import let_others_run
from zarathustra.bus.memory import MemoryBroker
from zarathustra.bus.partitions import choose_partition
from zarathustra.bus.port import RevokeCallback
from zarathustra.bus.records import Partition, Record
from zarathustra.bus.topics import TopicPlan
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason


@pytest.fixture
def broker() -> MemoryBroker:
    broker = MemoryBroker(now_ms=FakeClock(1_700_000_000_000).now_ms)
    broker.create_topic("t.v1", partitions=2)
    return broker


@pytest.mark.parametrize(
    ("data", "signed"),
    [
        (b"21", -973932308),
        (b"foobar", -790332482),
        (b"a-little-bit-long-string", -985981536),
        (b"a-little-bit-longer-string", -1486304829),
        (b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58897971),
        (b"abc", 479470107),
    ],
)
def test_partition_hash_matches_the_java_client(data: bytes, signed: int) -> None:
    assert choose_partition(data, 1_000) == (signed + 2**31) % 2**31 % 1_000  # Java's hash without the sign bit


async def test_crashed_consumer_loses_only_uncommitted_progress(broker: MemoryBroker) -> None:
    revoked: list[object] = []
    for record in numbered("t.v1", ["k"], 6):
        broker.append(record)
    consumer = broker.consumer(group="g", topics=["t.v1"])

    async with consumer:

        async def on_revoke(partitions: frozenset[Partition]) -> None:
            revoked.append(partitions)

        consumer.on_revoke(on_revoke)
        first, *_ = await read(consumer, 6)
        await consumer.commit({first.get_partition(): 2})
        await consumer.crash()
        async with broker.consumer(group="g", topics=["t.v1"]) as other:
            again = await read(other, 4)

    assert values(again) == [2, 3, 4, 5]
    assert not revoked


async def test_clients_raise_retry_and_lose_nothing_while_the_broker_is_unreachable(broker: MemoryBroker) -> None:
    async with broker.producer() as producer, broker.consumer(group="g", topics=["t.v1"]) as consumer:
        await producer.send([Record("t.v1", b"k", b"0")])
        broker.is_reachable = False
        with pytest.raises(Retry) as caught:
            await producer.send([Record("t.v1", b"k", b"1")])
        with pytest.raises(Retry):
            await consumer.commit({})
        assert not await consumer.fetch(max_records=1, timeout_s=0.001)

        broker.is_reachable = True
        [delivery] = await read(consumer, 1)

    assert caught.value.reason is Reason.BUS_UNREACHABLE
    assert (delivery.record.value, delivery.timestamp_ms) == (b"0", 1_700_000_000_000)


async def test_clients_cannot_connect_to_an_unreachable_broker(broker: MemoryBroker) -> None:
    broker.is_reachable = False
    for client in (broker.producer(), broker.consumer(group="g", topics=["t.v1"])):
        with pytest.raises(Retry):
            await client.__aenter__()


async def test_producer_accepts_a_record_at_the_size_limit_and_rejects_a_longer_one(broker: MemoryBroker) -> None:
    broker.create_topics([TopicPlan("short.v1", 1, 1, {"max.message.bytes": "5"})])
    broker.append(Record("short.v1", b"k", b"1234"))
    with pytest.raises(Invalid):
        broker.append(Record("short.v1", b"k", b"12345"))


def test_fetch_returns_as_soon_as_records_or_partitions_arrive(broker: MemoryBroker) -> None:
    async def play() -> None:
        loop = asyncio.get_running_loop()
        began = loop.time()
        async with (
            broker.consumer(group="g", topics=["t.v1"]) as first,
            broker.consumer(group="g", topics=["t.v1"]) as second,
        ):
            fetching = asyncio.create_task(first.fetch(max_records=9, timeout_s=60))
            await let_others_run()
            for record in numbered("t.v1", ["a", "b", "c", "d"], 4):
                broker.append(record)
            got = values(await fetching)
            fetching = asyncio.create_task(first.fetch(max_records=9, timeout_s=60))
            await let_others_run()
            assert got
            assert len(got) < 4
            await second.crash()
            assert len(await fetching) == 4  # nothing was committed
        assert loop.time() == began

    simulate(play())


async def test_small_fetches_read_partitions_round_robin(broker: MemoryBroker) -> None:
    for record in numbered("t.v1", ["a", "b", "c", "d"], 40):
        broker.append(record)
    async with broker.consumer(group="g", topics=["t.v1"]) as consumer:
        fetched = [await consumer.fetch(max_records=3, timeout_s=1) for _ in range(4)]
    first, second, third, fourth = ([one.partition for one in deliveries] for deliveries in fetched)
    assert first == third != second == fourth
    assert len(first) == 3


def test_fetch_returns_as_soon_as_a_paused_partition_is_resumed(broker: MemoryBroker) -> None:
    async def play() -> None:
        loop = asyncio.get_running_loop()
        began = loop.time()
        broker.append(Record("t.v1", b"k", b"0"))
        async with broker.consumer(group="g", topics=["t.v1"]) as consumer:
            consumer.pause(consumer.get_assignment())
            fetching = asyncio.create_task(consumer.fetch(max_records=9, timeout_s=60))
            await let_others_run()
            consumer.resume(consumer.get_assignment())
            assert values(await fetching) == [0]
        assert loop.time() == began

    simulate(play())


async def test_paused_partition_is_unpaused_when_reassigned(broker: MemoryBroker) -> None:
    broker.append(Record("t.v1", b"k", b"0"))
    async with broker.consumer(group="g", topics=["t.v1"]) as consumer:
        consumer.pause(consumer.get_assignment())
        async with broker.consumer(group="g", topics=["t.v1"]):
            pass
        assert values(await read(consumer, 1)) == [0]


async def test_members_losing_partitions_are_notified_and_read_nothing(
    broker: MemoryBroker,
) -> None:
    told: list[tuple[int, int]] = []
    members = [broker.consumer(group="g", topics=["t.v1"]) for _ in range(4)]

    def tell(number: int) -> RevokeCallback:
        async def on_revoke(partitions: frozenset[Partition]) -> None:
            deliveries = await members[number].fetch(max_records=9, timeout_s=0.001)
            told.append((number, len(partitions) + len(deliveries)))
            assert not any(member.get_assignment() for member in members[:number])

        return on_revoke

    async with members[0], members[1], members[2]:
        for record in numbered("t.v1", ["a", "b", "c", "d"], 4):
            broker.append(record)
        for number in range(3):
            members[number].on_revoke(tell(number))
        async with members[3]:
            assert told == [(0, 1), (1, 1)]  # there are two partitions


async def test_members_with_different_subscriptions_get_their_own_topics(broker: MemoryBroker) -> None:
    broker.create_topic("other.v1", partitions=2)
    async with (
        broker.consumer(group="g", topics=["t.v1"]) as first,
        broker.consumer(group="g", topics=["other.v1"]) as second,
    ):
        owned = [{partition.topic for partition in one.get_assignment()} for one in (first, second)]
    assert owned == [{"t.v1"}, {"other.v1"}]


async def test_sending_to_a_missing_topic_raises(broker: MemoryBroker) -> None:
    async with broker.producer() as producer:
        with pytest.raises(Retry, match="unknown topic"):
            await producer.send([Record("missing.v1", b"k", b"v")])


async def test_consumer_that_is_reopened_during_a_revocation_keeps_its_new_partitions(broker: MemoryBroker) -> None:
    consumer, has_drained = broker.consumer(group="g", topics=["t.v1"]), asyncio.Event()

    async def drain(_partitions: frozenset[Partition]) -> None:
        await has_drained.wait()

    consumer.on_revoke(drain)
    async with consumer:
        revoking = asyncio.create_task(consumer.revoke())
        await let_others_run()
    async with consumer:
        has_drained.set()
        await revoking
        assert consumer.get_assignment() == {Partition("t.v1", 0), Partition("t.v1", 1)}
