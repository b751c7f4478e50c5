"""Tests for leader election: one replica is active, and a standby takes over when it stops."""

import asyncio
from collections.abc import AsyncIterator, Sequence

import pytest

from tests.kit.metrics import count
from tests.kit.simulated_time import simulate
from tests.kit.waiting import until, within
from zarathustra.bus.lease import Term
from zarathustra.bus.memory import MemoryBroker, MemoryConsumer
from zarathustra.bus.records import Delivery
from zarathustra.bus.topics import group_topics, lease_name
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.leader_election import DRAIN_S, Candidate, Work
from zarathustra.runtime.lifecycle import Runtime

GROUP = "poster.a1"
ONE_WORKS = [("active", True), ("standby", False)]


class Replica:
    """A replica on the shared broker that counts how often its work started and ended."""

    def __init__(self, broker: MemoryBroker) -> None:
        self.runtime = Runtime("aggregator")
        self.consumer: MemoryConsumer = broker.consumer(group=lease_name(GROUP), topics=[group_topics(GROUP).lease])
        self.candidate = Candidate(GROUP, self.consumer, lambda: broker.producer(fence=GROUP), self.runtime)
        self.begun = self.ended = 0
        self.running: asyncio.Task[None] | None = None

    @property
    def role(self) -> str:
        return self.runtime.health.get_roles().get("poster", "")

    @property
    def is_working(self) -> bool:
        return self.begun > self.ended

    def start(self, work: Work | None = None) -> asyncio.Task[None]:
        self.running = asyncio.create_task(self.candidate.run("poster", work or self.work))
        return self.running

    async def work(self, _term: Term, over: asyncio.Event) -> None:
        self.begun += 1
        await over.wait()
        self.ended += 1


def build_broker() -> MemoryBroker:
    broker = MemoryBroker()
    broker.create_topic(group_topics(GROUP).lease, partitions=1)
    return broker


@pytest.fixture
async def replicas() -> AsyncIterator[list[Replica]]:
    broker = build_broker()
    opened = [Replica(broker), Replica(broker)]
    yield opened
    for replica in opened:
        replica.runtime.stop.set()
        if replica.running is not None:
            await asyncio.wait({replica.running})


async def test_one_of_two_replicas_works_and_the_other_reports_standby(replicas: list[Replica]) -> None:
    for replica in replicas:
        replica.start()
    await until(lambda: sorted((replica.role, replica.is_working) for replica in replicas) == ONE_WORKS)
    assert all(replica.runtime.health.is_ready for replica in replicas)


async def test_standby_takes_over_when_the_leader_crashes(replicas: list[Replica]) -> None:
    first, second = replicas
    first.start()
    await until(lambda: first.begun == 1)
    await first.consumer.crash()
    second.start()
    await until(lambda: second.is_working)


async def test_work_restarts_in_the_next_lease_term(replicas: list[Replica]) -> None:
    replica = replicas[0]
    replica.start()
    await until(lambda: replica.begun == 1)
    await replica.candidate.lease._resign()  # as happens when the broker rejects a record
    await until(lambda: (replica.begun, replica.ended) == (2, 1))


async def test_shutdown_signals_the_work_and_waits_for_it(replicas: list[Replica]) -> None:
    replica = replicas[0]
    running = replica.start()
    await until(lambda: replica.begun == 1)
    replica.runtime.stop.set()
    await within(running)
    assert replica.ended == 1


async def test_bug_in_the_work_propagates_to_the_service(replicas: list[Replica]) -> None:
    async def fail(_term: Term, _over: asyncio.Event) -> None:
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        await within(replicas[0].start(fail))


async def test_work_that_returns_is_not_restarted(replicas: list[Replica]) -> None:
    begun: list[int] = []

    async def work(term: Term, _over: asyncio.Event) -> None:
        begun.append(term.number)

    await within(replicas[0].start(work))
    assert len(begun) == 1


def test_work_restarts_only_after_a_bus_outage_has_cost_the_lease() -> None:
    async def play() -> None:
        broker = build_broker()
        replica = Replica(broker)
        running = replica.start()
        await asyncio.sleep(60)
        assert (replica.begun, replica.ended, replica.role) == (1, 0, "active")
        assert count(replica.runtime.metrics, "last_turn_timestamp_seconds", loop="poster-lease") > 0

        broker.is_reachable = False
        with pytest.raises(Retry):
            await replica.candidate.lease.confirm()
        await asyncio.sleep(60)
        assert (replica.begun, replica.ended, replica.role) == (1, 1, "standby")

        broker.is_reachable = True
        await asyncio.sleep(2)
        assert (replica.begun, replica.role) == (2, "active")
        replica.runtime.stop.set()
        await running

    simulate(play())


def test_failing_bus_is_retried_with_a_delay() -> None:
    class Broken(MemoryConsumer):
        asked = 0

        async def fetch(self, *, max_records: int, timeout_s: float) -> Sequence[Delivery]:
            self.asked += 1
            raise Retry(Reason.BUS_UNREACHABLE, "fetch records")

    async def play() -> None:
        broker, runtime = build_broker(), Runtime("aggregator")
        consumer = Broken(broker, group=lease_name(GROUP), topics=frozenset([group_topics(GROUP).lease]))
        candidate = Candidate(GROUP, consumer, lambda: broker.producer(fence=GROUP), runtime)
        running = asyncio.create_task(candidate.run("poster", Replica(broker).work))
        await asyncio.sleep(60)
        assert 10 < consumer.asked < 200
        runtime.stop.set()
        await running

    simulate(play())


def test_work_outlasting_its_term_is_cancelled_and_cleaned_up() -> None:
    async def play() -> None:
        replica, tidied = Replica(build_broker()), list[float]()
        loop = asyncio.get_running_loop()

        async def work(_term: Term, _over: asyncio.Event) -> None:
            try:
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(1)
                tidied.append(loop.time())

        running = replica.start(work)
        await asyncio.sleep(10)
        replica.runtime.stop.set()
        stopped = loop.time()
        await running
        assert tidied == [pytest.approx(stopped + DRAIN_S + 1, abs=1)]

    simulate(play())
