"""Tests for which records a consumer group member may process while partitions are rebalanced."""

import asyncio

import pytest
from aiokafka import TopicPartition
from aiokafka.structs import ConsumerRecord

from tests.kit.simulated_time import simulate
from zarathustra.bus.kafka.membership import CONTESTED_TIMES, Membership
from zarathustra.bus.partitions import choose_partition
from zarathustra.bus.records import Partition

FIRST, SECOND = TopicPartition("t.v1", 0), TopicPartition("t.v1", 1)


def fetch(*partitions: TopicPartition) -> dict[TopicPartition, list[ConsumerRecord]]:
    """Return the records at offsets 5 and 6 of each partition, in the Kafka client's format."""
    return {
        part: [ConsumerRecord(*part, offset, 0, 0, b"k", b"v", None, 1, 1, ()) for offset in (5, 6)]
        for part in partitions
    }


async def test_member_takes_records_only_from_its_own_partitions() -> None:
    member = Membership()
    await member.on_partitions_assigned([FIRST])
    assert [(one.get_partition(), one.offset) for one in member.take(fetch(FIRST, SECOND))] == [(FIRST, 5), (FIRST, 6)]
    assert member.positions == {FIRST: 7}
    assert member.owned == {FIRST}


async def test_partitions_stay_owned_but_unread_during_the_revoke_callback() -> None:
    member, seen = Membership(), list[object]()

    async def on_revoke(partitions: frozenset[Partition]) -> None:
        seen.append((partitions, member.owned, member.take(fetch(FIRST))))
        raise ZeroDivisionError

    member.callback = on_revoke
    await member.on_partitions_revoked([])  # the client does this on joining
    await member.on_partitions_assigned([FIRST])
    member.take(fetch(FIRST))
    with pytest.raises(ZeroDivisionError):
        await member.on_partitions_revoked([FIRST])
    assert seen == [({FIRST}, {FIRST}, [])]
    assert (member.owned, member.positions) == (set(), {})


async def test_earlier_fetch_is_stale_even_if_the_same_partitions_are_reassigned() -> None:
    member = Membership()
    assert member.is_fetch_current()  # nothing was fetched yet
    await member.on_partitions_assigned([FIRST])
    member.take(fetch(FIRST))
    assert member.is_fetch_current()
    await member.on_partitions_revoked([FIRST])
    assert not member.is_fetch_current()
    await member.on_partitions_assigned([FIRST])
    assert not member.is_fetch_current()


async def test_member_owns_no_key_if_the_partition_count_is_unknown() -> None:
    member = Membership()
    await member.on_partitions_assigned([TopicPartition("t.v1", choose_partition(b"k", 3))])
    assert [member.is_owner_of("t.v1", b"k", partitions=count) for count in (3, 0)] == [True, False]
    assert not member.is_owner_of("other.v1", b"k", partitions=3)


async def test_member_that_left_may_handle_no_more_records() -> None:
    member = Membership()
    await member.on_partitions_assigned([FIRST])
    member.take(fetch(FIRST))
    member.end()
    assert not member.is_fetch_current()
    assert not member.take(fetch(FIRST))


@pytest.mark.parametrize(("every_s", "is_contested"), [(1.0, True), (5.0, False)])
def test_membership_is_contested_only_if_reassignments_are_rapid(every_s: float, is_contested: bool) -> None:
    async def play() -> bool:
        member = Membership()
        for _ in range(CONTESTED_TIMES - 1):
            await member.on_partitions_assigned([FIRST])
            assert not member.is_contested
            await asyncio.sleep(every_s)
        await member.on_partitions_assigned([FIRST])
        return member.is_contested

    assert simulate(play()) == is_contested
