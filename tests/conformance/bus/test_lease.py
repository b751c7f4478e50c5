"""Tests that a lease has one holder at a time on every bus, and that a former holder's writes never arrive."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

import pytest

from tests.kit.bus.buses import Bus, catalogue_of, unique_name
from tests.kit.bus.records import read, values
from tests.kit.waiting import until
from zarathustra.bus.lease import Lease, Term
from zarathustra.bus.port import Consumer
from zarathustra.bus.records import Partition, Record
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

pytest_plugins = ["tests.kit.bus.kafka_fixture"]


@pytest.fixture
async def topic(bus: Bus) -> str:
    name = unique_name("lease")
    await bus.create(catalogue_of(name, partitions=1))
    return name


@asynccontextmanager
async def open_candidate(bus: Bus, topic: str, *, group: str = "holders") -> AsyncIterator[tuple[Lease, Consumer]]:
    """Open a candidate for the lease. Candidates for the same lease share the consumer group `group`."""
    async with (
        bus.consumer(f"{topic}.{group}", [topic]) as consumer,
        Lease("poster", topic, consumer, lambda: bus.producer(fence=topic)) as lease,
    ):
        yield lease, consumer


async def take(lease: Lease) -> Term:
    async def holds() -> bool:
        return await lease.renew(wait_s=0.05) is not None

    await until(holds)
    assert lease.term is not None
    return lease.term


async def test_one_candidate_holds_the_lease_and_the_other_takes_over_its_state(bus: Bus, topic: str) -> None:
    async with open_candidate(bus, topic) as (first, _):
        held = await take(first)
        await first.send([Record(topic, b"nonce", b"6"), Record(topic, b"nonce", b"7"), Record(topic, b"old", b"1")])
        await first.send([Record(topic, b"old", b"")])
        await first.confirm()
    assert first.term is None
    async with open_candidate(bus, topic) as (second, _):
        term = await take(second)
    assert held.state == {}
    assert term.state == {b"nonce": b"7"}
    assert term.number > held.number


async def test_stale_lease_holder_can_neither_send_nor_confirm(bus: Bus, topic: str) -> None:
    """A second consumer group simulates a broker that reassigned the partition while the holder was frozen."""
    async with open_candidate(bus, topic) as (frozen, _), open_candidate(bus, topic, group="others") as (active, _):
        await take(frozen)
        await take(active)
        assert frozen.term is not None
        for effect in (lambda: frozen.send([Record(topic, b"k", b"stale")]), frozen.confirm):
            with pytest.raises(Retry) as caught:
                await effect()
            assert caught.value.reason is Reason.LEASE_LOST
        assert frozen.term is None
        await active.send([Record(topic, b"k", b"fresh")])

    async with bus.consumer(unique_name("reader"), [topic]) as reader:
        deliveries = await read(reader, 3)
    assert [delivery.record.value for delivery in deliveries if delivery.record.key == b"k"] == [b"fresh"]


async def test_stale_lease_holder_does_not_end_the_active_holders_term(bus: Bus, topic: str) -> None:
    async with open_candidate(bus, topic) as (frozen, _), open_candidate(bus, topic, group="others") as (active, _):
        await take(frozen)
        term = await take(active)
        with pytest.raises(Retry):
            await frozen.confirm()
        for _ in range(3):
            assert await frozen.renew(wait_s=0.05) is None
        await active.confirm()
        await active.renew(wait_s=0.05)
        assert active.term is term


async def test_next_term_after_a_failed_send_starts_from_the_delivered_records(bus: Bus, topic: str) -> None:
    async with open_candidate(bus, topic) as (lease, _):
        first = await take(lease)
        await lease.confirm()
        await lease.send([Record(topic, b"k", b"1")])
        with pytest.raises(Exception, match=Reason.OVERSIZE.code):
            await lease.send([Record(topic, b"k", bytes(300_000))])
        assert lease.term is None
        second = await take(lease)
    assert second.state == {b"k": b"1"}
    assert second.number > first.number


async def test_lease_state_ignores_forged_records(bus: Bus, topic: str) -> None:
    async with bus.producer() as stranger:
        await stranger.send([Record(topic, b"a", b"ours"), Record(topic, b"b", b"forged")])

    async def choose_ours(records: Sequence[Record]) -> Sequence[Record]:
        return [record for record in records if record.value == b"ours"]

    async with open_candidate(bus, topic) as (lease, _):
        lease.set_state_filter(choose_ours)
        assert (await take(lease)).state == {b"a": b"ours"}


async def test_exactly_one_holder_has_the_full_state_after_a_second_candidate_joins(bus: Bus, topic: str) -> None:
    """The first holder may win again. It then rereads the topic and meets its own earlier claim first."""
    async with open_candidate(bus, topic) as (first, _):
        held = await take(first)
        await first.send([Record(topic, b"k", b"1")])
        async with open_candidate(bus, topic) as (second, _):

            async def is_settled() -> bool:
                terms = [term for lease in (first, second) if (term := await lease.renew(wait_s=0.05))]
                return [(term.number > held.number, term.state) for term in terms] == [(True, {b"k": b"1"})]

            await until(is_settled)
            for lease in (first, second):
                if lease.term is not None:
                    await lease.confirm()  # the other candidate made no claim


async def test_fenced_producer_delivers_every_record_of_concurrent_sends(bus: Bus, topic: str) -> None:
    async with bus.producer(fence=topic) as producer:
        await asyncio.gather(*(producer.send([Record(topic, b"k", b"%d" % number)]) for number in range(20)))
    async with bus.consumer(unique_name("reader"), [topic]) as reader:
        assert sorted(values(await read(reader, 20))) == list(range(20))


async def test_lag_falls_to_zero_after_reading_a_fenced_producers_records(bus: Bus, topic: str) -> None:
    async with bus.producer(fence=topic) as producer:
        await producer.send([Record(topic, b"k", b"1")])
    async with bus.consumer(unique_name("reader"), [topic]) as reader:
        await read(reader, 1)

        async def has_no_lag() -> bool:
            await reader.fetch(max_records=1, timeout_s=0.05)
            return reader.get_lag(Partition(topic, 0)) == 0

        await until(has_no_lag)
