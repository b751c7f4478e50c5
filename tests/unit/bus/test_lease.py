"""Tests for reclaiming a lease and for losing it during a send. The conformance tests cover the rest."""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest

from tests.kit.simulated_time import simulate
from zarathustra.bus.lease import MAX_RECORDS, RECLAIM_S, Lease, Term
from zarathustra.bus.memory import MemoryBroker, MemoryConsumer, MemoryProducer
from zarathustra.bus.records import Record
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

TOPIC = "lease.v1"
STATE = Record(TOPIC, b"k", b"1")


class Slow(MemoryProducer):
    """Producer whose sends hang and then fail while `is_held` is set."""

    is_held = False
    is_closed = False

    async def send(self, records: Sequence[Record]) -> None:
        if self.is_held:
            await asyncio.sleep(10)
            raise Retry(Reason.BUS_UNREACHABLE, "send records")
        await super().send(records)

    async def __aexit__(self, *_error: object) -> None:
        self.is_closed = True


class Scene:
    """A lease candidate with its own in-memory broker."""

    def __init__(self) -> None:
        self.broker = MemoryBroker()
        self.broker.create_topic(TOPIC, partitions=1)
        self.consumer = self._join()
        self.producers: list[Slow] = []
        self.lease = Lease("poster", TOPIC, self.consumer, self._open)

    def _join(self) -> MemoryConsumer:
        return self.broker.consumer(group="g", topics=[TOPIC])

    def _open(self) -> Slow:
        self.producers.append(Slow(self.broker, "fence"))
        return self.producers[-1]

    async def take(self) -> Term:
        while (term := await self.lease.renew(wait_s=0.1)) is None:
            pass
        return term

    async def rebalance(self) -> None:
        """Revoke the partition and assign it again."""
        async with self._join():
            pass


def play(act: Callable[[Scene], Coroutine[Any, Any, None]]) -> None:
    async def run() -> None:
        scene = Scene()
        async with scene.consumer, scene.lease:
            await scene.take()
            await act(scene)

    simulate(run())


@pytest.mark.parametrize(("is_rebalanced", "least_s"), [(False, RECLAIM_S), (True, 0.0)])
def test_fenced_candidate_waits_to_reclaim_unless_the_partition_is_reassigned(
    is_rebalanced: bool, least_s: float
) -> None:
    async def act(scene: Scene) -> None:
        now = asyncio.get_running_loop().time
        async with scene.broker.producer(fence="fence"):
            with pytest.raises(Retry):
                await scene.lease.confirm()
        if is_rebalanced:
            await scene.rebalance()
        began = now()
        await scene.take()
        assert least_s <= now() - began < least_s + 1

    play(act)


def test_lease_is_reclaimed_immediately_after_a_broker_timeout() -> None:
    async def act(scene: Scene) -> None:
        scene.producers[0].is_held = True
        with pytest.raises(Retry):
            await scene.lease.send([STATE])
        began = asyncio.get_running_loop().time()
        await scene.take()
        assert asyncio.get_running_loop().time() - began < 1
        assert [one.is_closed for one in scene.producers] == [True, False]

    play(act)


def test_cancelled_send_ends_the_term_because_the_record_may_have_arrived() -> None:
    async def act(scene: Scene) -> None:
        scene.producers[0].is_held = True
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(scene.lease.send([STATE]), 1)
        assert scene.lease.term is None

    play(act)


def test_late_send_failure_does_not_end_the_next_term() -> None:
    async def act(scene: Scene) -> None:
        scene.producers[0].is_held = True
        sending = asyncio.create_task(scene.lease.send([STATE]))
        await asyncio.sleep(1)
        await scene.rebalance()
        term = await scene.take()
        with suppress(Retry):
            await sending
        assert scene.lease.term is term

    play(act)


def test_send_is_rejected_until_the_lease_claim_is_read_back() -> None:
    """Records from the previous holder may still be unread."""

    async def act(scene: Scene) -> None:
        await scene.rebalance()
        assert await scene.lease.renew(wait_s=0.1) is None
        assert len(scene.producers) == 2
        with pytest.raises(Retry, match=r"^lease_lost:"):
            await scene.lease.send([STATE])

    play(act)


def test_term_begins_with_the_full_state_of_a_topic_longer_than_one_fetch() -> None:
    """In this case the markers of earlier terms are read after the new claim was sent."""

    async def act(scene: Scene) -> None:
        for _ in range(MAX_RECORDS):
            scene.broker.append(Record(TOPIC, b"other", b"1"))
        await scene.lease.confirm()
        await scene.lease.send([STATE])
        await scene.rebalance()
        assert (await scene.take()).state == {b"other": b"1", b"k": b"1"}

    play(act)


def test_state_deleted_and_compacted_under_another_holder_is_forgotten() -> None:
    async def act(scene: Scene) -> None:
        await scene.lease.send([STATE])
        await scene.lease.renew(wait_s=0.1)
        log = scene.broker._logs[TOPIC][0]
        log[-1] = replace(log[-1], record=Record(TOPIC, b"other", b""))
        await scene.rebalance()
        assert (await scene.take()).state == {}

    play(act)
