"""Conformance tests for the message bus, in memory and on Kafka: the guarantees the consumer loop needs."""

import time
from collections import defaultdict

import pytest

from tests.kit.bus.buses import Bus, catalogue_of, unique_name
from tests.kit.bus.records import fetching, numbered, read, values
from tests.kit.waiting import until
from zarathustra.bus.partitions import choose_partition
from zarathustra.bus.records import Header, Partition, Record
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

pytest_plugins = ["tests.kit.bus.kafka_fixture"]

KEYS = ["alpha", "beta", "gamma", "delta", "epsilon", "zeta"]


@pytest.fixture
async def topic(bus: Bus) -> str:
    name = unique_name("topic")
    await bus.create(catalogue_of(name))
    return name


@pytest.fixture
def group() -> str:
    return unique_name("group")


def everything(topic: str) -> frozenset[Partition]:
    return frozenset(Partition(topic, number) for number in range(3))


async def send(bus: Bus, records: list[Record]) -> None:
    async with bus.producer() as producer:
        await producer.send(records)


async def test_produced_record_arrives_intact(bus: Bus, topic: str, group: str) -> None:
    record = Record(topic, b"key\x00", b"\xffvalue", {Header.ID: b"\x01", "type": b"Evaluated"})
    await send(bus, [record])

    async with bus.consumer(group, [topic]) as consumer:
        [delivery] = await read(consumer, 1)

    assert delivery.record == record
    assert delivery.offset == 0


async def test_records_with_the_same_key_stay_in_order_on_one_partition(bus: Bus, topic: str, group: str) -> None:
    await send(bus, numbered(topic, KEYS, 600))

    async with bus.consumer(group, [topic]) as consumer:
        deliveries = await read(consumer, 600)

    by_key = defaultdict(list)
    for delivery in deliveries:
        by_key[delivery.record.key].append(delivery)
    for key, own in by_key.items():
        assert values(own) == sorted(values(own))
        assert {delivery.partition for delivery in own} == {choose_partition(key, 3)}
        assert [d.offset for d in own] == sorted(d.offset for d in own)


async def test_record_over_the_topic_size_limit_is_rejected(bus: Bus, topic: str) -> None:
    async with bus.producer() as producer:
        with pytest.raises(Invalid) as caught:
            await producer.send([Record(topic, b"k", bytes(300_000))])

    assert caught.value.reason is Reason.OVERSIZE


async def test_consuming_a_missing_topic_fails(bus: Bus, topic: str, group: str) -> None:
    with pytest.raises(Invalid) as caught:
        async with bus.consumer(group, [topic, "no-such-topic"]):
            pass

    assert caught.value.reason is Reason.BAD_SETTING
    assert caught.value.details["topics"] == ["no-such-topic"]


async def test_next_member_resumes_from_the_committed_offset(bus: Bus, topic: str, group: str) -> None:
    await send(bus, numbered(topic, ["one-key"], 10))
    partition = Partition(topic, choose_partition(b"one-key", 3))

    async with bus.consumer(group, [topic]) as consumer:
        assert await consumer.fetch_committed(partition) is None
        await read(consumer, 10)
        await consumer.commit({partition: 4})
        assert await consumer.fetch_committed(partition) == 4

    async with bus.consumer(group, [topic]) as consumer:
        assert values(await read(consumer, 6)) == [4, 5, 6, 7, 8, 9]


async def test_consumer_can_commit_partitions_only_while_it_owns_them(bus: Bus, topic: str, group: str) -> None:
    offsets = dict.fromkeys(everything(topic), 0)
    consumer = bus.consumer(group, [topic])
    with pytest.raises(Retry):
        await consumer.commit(offsets)
    async with consumer:
        await until(lambda: consumer.get_assignment() == everything(topic))
        await consumer.commit(offsets)


async def test_uncommitted_records_are_redelivered_after_a_consumer_leaves(bus: Bus, topic: str, group: str) -> None:
    await send(bus, numbered(topic, KEYS, 30))

    async with bus.consumer(group, [topic]) as consumer:
        await read(consumer, 30)
    async with bus.consumer(group, [topic]) as consumer:
        again = await read(consumer, 30)

    assert sorted(values(again)) == list(range(30))


async def test_another_consumer_group_also_reads_every_record(bus: Bus, topic: str, group: str) -> None:
    await send(bus, numbered(topic, KEYS, 30))

    for name in (group, unique_name("group")):
        async with bus.consumer(name, [topic]) as consumer:
            deliveries = await read(consumer, 30)
            await consumer.commit({Partition(topic, n): 1 for n in {d.partition for d in deliveries}})

        assert sorted(values(deliveries)) == list(range(30))


async def test_consumers_without_a_group_read_all_partitions_from_their_own_offsets(bus: Bus, topic: str) -> None:
    await send(bus, numbered(topic, KEYS, 60))
    async with bus.consumer(None, [topic]) as one:
        whole = await read(one, 60)
        last = {delivery.get_partition(): delivery.offset for delivery in whole}
        async with bus.consumer(None, [topic], starts=last) as other:
            assert one.get_assignment() == other.get_assignment() == everything(topic)
            assert {(one.get_partition(), one.offset) for one in await read(other, len(last))} == set(last.items())
            assert [await other.fetch_lag(partition) for partition in last] == [0] * len(last)
            assert {partition: await other.fetch_committed(partition) for partition in last} == last


async def test_paused_partition_delivers_after_resume(bus: Bus, topic: str, group: str) -> None:
    async with bus.consumer(group, [topic]) as consumer:
        await consumer.fetch(max_records=1, timeout_s=0.05)
        await until(lambda: consumer.get_assignment() == everything(topic))
        held = Partition(topic, choose_partition(b"alpha", 3))
        consumer.pause([held])
        await send(bus, numbered(topic, KEYS, 60))

        count_elsewhere = sum(choose_partition(key.encode(), 3) != held.number for key in KEYS) * 10
        deliveries = await read(consumer, count_elsewhere)
        assert held.number not in {delivery.partition for delivery in deliveries}
        started = time.monotonic()
        assert not await consumer.fetch(max_records=100, timeout_s=0.3)
        assert time.monotonic() - started > 0.25

        consumer.resume([held])
        deliveries += await read(consumer, 60 - count_elsewhere)
    assert sorted(values(deliveries)) == list(range(60))


async def test_lag_falls_to_zero_once_everything_is_read(bus: Bus, topic: str, group: str) -> None:
    await send(bus, numbered(topic, ["one-key"], 10))
    partition = Partition(topic, choose_partition(b"one-key", 3))

    async with bus.consumer(group, [topic]) as consumer:
        await read(consumer, 4)
        assert consumer.get_lag(partition) == await consumer.fetch_lag(partition) == 6
        await read(consumer, 6)
        assert consumer.get_lag(partition) == 0


async def test_lag_of_an_empty_partition_is_known_only_while_it_is_owned(bus: Bus, topic: str, group: str) -> None:
    partition = Partition(topic, 0)
    async with bus.consumer(group, [topic]) as consumer:

        async def has_no_lag() -> bool:
            await consumer.fetch(max_records=1, timeout_s=0.05)
            return await consumer.fetch_lag(partition) == 0

        await until(has_no_lag)
    assert await consumer.fetch_lag(partition) is None
    assert consumer.get_lag(partition) is None


async def test_two_group_members_share_the_partitions(bus: Bus, topic: str, group: str) -> None:
    async with bus.consumer(group, [topic]) as first, fetching(first) as got:
        await until(lambda: first.get_assignment() == everything(topic))
        async with bus.consumer(group, [topic]) as second, fetching(second) as got_too:
            await until(lambda: bool(second.get_assignment()))
            await until(lambda: first.get_assignment() | second.get_assignment() == everything(topic))
            assert not first.get_assignment() & second.get_assignment()

            await send(bus, numbered(topic, [f"key-{i}" for i in range(50)], 200))
            await until(lambda: len(got) + len(got_too) >= 200)
            shares = values(got), values(got_too)

    assert shares[0]
    assert shares[1]
    assert sorted(shares[0] + shares[1]) == list(range(200))


async def test_each_key_is_owned_by_exactly_one_of_two_members(bus: Bus, topic: str, group: str) -> None:
    async with bus.consumer(group, [topic]) as first, bus.consumer(group, [topic]) as second:

        async def is_shared() -> bool:
            for member in (first, second):
                await member.fetch(max_records=1, timeout_s=0.05)
            owners = [[member.is_owner_of(topic, key.encode()) for member in (first, second)] for key in KEYS]
            return all(sum(owned) == 1 for owned in owners)

        await until(is_shared)
    assert not first.is_owner_of(topic, KEYS[0].encode())


async def test_unopened_consumer_owns_no_key(bus: Bus, topic: str, group: str) -> None:
    assert not bus.consumer(group, [topic]).is_owner_of(topic, b"key")


async def test_reopened_consumer_rejoins_and_reads_again(bus: Bus, topic: str, group: str) -> None:
    await send(bus, [Record(topic, b"key", b"1")])
    member = bus.consumer(group, [topic])
    for _ in range(2):
        async with member:
            assert values(await read(member, 1)) == [1]


async def test_remaining_member_takes_over_when_one_leaves(bus: Bus, topic: str, group: str) -> None:
    async with bus.consumer(group, [topic]) as first, fetching(first) as got:
        async with bus.consumer(group, [topic]) as second, fetching(second):
            await until(lambda: bool(first.get_assignment() and second.get_assignment()))
        await until(lambda: first.get_assignment() == everything(topic))
        await send(bus, numbered(topic, KEYS, 30))
        await until(lambda: len(got) >= 30)

    assert sorted(values(got)) == list(range(30))


async def test_revoke_callback_can_still_commit(bus: Bus, topic: str, group: str) -> None:
    await send(bus, numbered(topic, ["one-key"], 10))
    partition = Partition(topic, choose_partition(b"one-key", 3))
    revoked: list[frozenset[Partition]] = []

    async with bus.consumer(group, [topic]) as first:

        async def on_revoke(partitions: frozenset[Partition]) -> None:
            revoked.append(partitions)
            if partition in partitions:
                await first.commit({partition: 7})

        first.on_revoke(on_revoke)
        await read(first, 10)
        async with fetching(first) as got, bus.consumer(group, [topic]) as second, fetching(second) as got_too:
            await until(lambda: len(got) + len(got_too) >= 3)

    assert revoked[0] == everything(topic)
    assert values(got + got_too)[:3] == [7, 8, 9]


async def test_commit_to_a_revoked_partition_is_rejected(bus: Bus, topic: str, group: str) -> None:
    async with bus.consumer(group, [topic]) as first, fetching(first):
        await until(lambda: first.get_assignment() == everything(topic))
        async with bus.consumer(group, [topic]) as second, fetching(second):
            await until(lambda: bool(second.get_assignment()))
            [lost, *_] = second.get_assignment()

            with pytest.raises(Retry) as caught:
                await first.commit({lost: 1})

    assert caught.value.reason is Reason.BUS_UNREACHABLE


async def test_create_topics_is_idempotent(bus: Bus) -> None:
    name = unique_name("topic")

    assert await bus.create(catalogue_of(name)) == [name]
    assert await bus.create(catalogue_of(name)) == []


async def test_create_topics_reports_a_different_partition_count(bus: Bus) -> None:
    name = unique_name("topic")
    await bus.create(catalogue_of(name, partitions=2))

    with pytest.raises(Invalid, match=f"{name} has 2 partitions, not 5") as caught:
        await bus.create(catalogue_of(name, partitions=5))
    assert caught.value.reason is Reason.BAD_SETTING
