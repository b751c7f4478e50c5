"""Tests that only one indexer replica is active, and that the others cannot publish or checkpoint."""

import asyncio
from typing import Any

import pytest

from services.indexer.checkpoints import CheckpointRecords, checkpoint_key
from services.indexer.handlers import BusSink
from services.indexer.standby import Replica
from services.indexer.wiring import build_lease
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.event_chain import EventChain, make_header
from tests.kit.metrics import count
from tests.kit.simulated_time import simulate
from tests.kit.waiting import until, within
from zarathustra.bus.memory import MemoryBroker, MemoryConsumer
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.chain.events.follow import ChainFollower
from zarathustra.core.errors import Retry
from zarathustra.core.events import ChainEvent
from zarathustra.core.reorgs import Checkpoint, jump
from zarathustra.core.reorgs import Header as BlockHeader
from zarathustra.core.types import Address, Topic
from zarathustra.operator.chain_state.head import AWAKE_SECONDS, IDLE_BLOCKS
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.records import read_chain_event
from zarathustra.telemetry.metrics import Metrics


class Fleet:
    """Indexer replicas that share one in-memory bus and one fake chain."""

    def __init__(self) -> None:
        self.chain = EventChain()
        self.broker = MemoryBroker()
        self.broker.create_topic(Topic.CHAIN_EVENTS)
        self.broker.create_topic(Topic.INDEXER_CHECKPOINT, partitions=1)

    def make_consumer(self) -> MemoryConsumer:
        return self.broker.consumer(group="indexer.31337", topics=[Topic.INDEXER_CHECKPOINT])

    def make_replica(
        self, consumer: MemoryConsumer, chain: EventChain | None = None, metrics: Metrics | None = None
    ) -> Replica:
        lease = build_lease(DEPLOYMENT, consumer, lambda: self.broker.producer(fence="indexer"))
        sink = BusSink(lease.send, metrics or Metrics("indexer"), chain_id=DEPLOYMENT.chain_id)
        return Replica(lease, sink, ChainFollower(chain or self.chain, sink, confirmations=0))

    async def index(self) -> None:
        """Run a new replica until it has caught up."""
        async with self.make_consumer() as consumer:
            await take_turns(self.make_replica(consumer))

    def list_records(self) -> list[Delivery]:
        return [
            *self.broker.get_deliveries(Topic.CHAIN_EVENTS),
            *self.broker.get_deliveries(Topic.INDEXER_CHECKPOINT),
        ]

    def list_events(self) -> list[int]:
        deliveries = self.broker.get_deliveries(Topic.CHAIN_EVENTS)
        return sorted(
            value.project_id for delivery in deliveries if isinstance(value := read_chain_event(delivery), ChainEvent)
        )


async def take_turns(replica: Replica, count: int = 4) -> None:
    for _ in range(count):
        await replica.run_once(wait_s=0.001)


async def test_only_one_of_two_replicas_indexes() -> None:
    fleet = Fleet()
    fleet.chain.mine([1])
    first_consumer, second_consumer = fleet.make_consumer(), fleet.make_consumer()
    first, second = fleet.make_replica(first_consumer), fleet.make_replica(second_consumer)
    async with first_consumer, second_consumer:
        await take_turns(first)
        await take_turns(second)
        assert [first.is_active, second.is_active] == [True, False]
    assert fleet.list_events() == [1]


async def test_standby_resumes_from_the_checkpoint_when_the_active_replica_crashes() -> None:
    fleet = Fleet()
    fleet.chain.mine([1])
    consumers = [fleet.make_consumer(), fleet.make_consumer()]
    replicas = [fleet.make_replica(consumer) for consumer in consumers]
    async with consumers[0], consumers[1]:
        active = 0 if consumers[0].get_assignment() else 1
        await take_turns(replicas[active])
        await consumers[active].crash()
        fleet.chain.reorganise(1, [[2], [3]])
        await take_turns(replicas[1 - active])
        assert replicas[1 - active].is_active
    assert fleet.list_events() == [1, 2, 3]
    types = [delivery.record.headers[Header.TYPE] for delivery in fleet.broker.get_deliveries(Topic.CHAIN_EVENTS)]
    assert types.count(b"Retracted") == 1


async def test_restarted_replica_loads_its_checkpoint_and_repeats_only_pending_records() -> None:
    fleet = Fleet()
    fleet.chain.mine([1])
    for project in (2, 3):
        await fleet.index()
        fleet.chain.mine([project])
    await fleet.index()
    assert fleet.list_events() == [1, 2, 3]


OTHER_CHAIN = Checkpoint(1, Address(b"\x99" * 20), jump(None, make_header(9)))
assert checkpoint_key(1) != checkpoint_key(DEPLOYMENT.chain_id)


@pytest.mark.parametrize(
    "records",
    [
        CheckpointRecords(1).build(OTHER_CHAIN),
        [Record(Topic.INDEXER_CHECKPOINT, checkpoint_key(DEPLOYMENT.chain_id), b"\xff\xff")],
    ],
    ids=["of another chain", "not readable"],
)
async def test_replica_without_a_checkpoint_starts_at_the_deployment_block(records: list[Record]) -> None:
    fleet = Fleet()
    fleet.chain.mine([1])
    await fleet.broker.producer().send(records)
    await fleet.index()
    assert fleet.list_events() == [1]


class FreezingChain(EventChain):
    """Fake chain that simulates a frozen process by blocking the named call until `thaw` is set."""

    def __init__(self, call: str) -> None:
        super().__init__()
        self.thaw, self.reached = asyncio.Event(), asyncio.Event()
        self._call = call

    def __getattribute__(self, name: str) -> Any:
        found = super().__getattribute__(name)
        if name.startswith("fetch_") and name == self._call and not self.thaw.is_set():
            return self._freeze(found)
        return found

    def _freeze(self, call: Any) -> Any:
        async def frozen(*arguments: Any) -> Any:
            answer = await call(*arguments)
            self.reached.set()
            await self.thaw.wait()
            return answer

        return frozen


@pytest.mark.parametrize("call", ["fetch_latest", "fetch_final", "fetch_headers", "fetch_blocks"])
async def test_frozen_replica_neither_publishes_nor_overwrites_after_a_takeover(call: str) -> None:
    fleet, chain = Fleet(), FreezingChain(call)
    chain.mine([7])
    frozen_consumer, consumer = fleet.make_consumer(), fleet.make_consumer()
    async with frozen_consumer:
        frozen = fleet.make_replica(frozen_consumer, chain)
        turns = asyncio.create_task(take_turns(frozen))
        await within(chain.reached.wait())
        await frozen_consumer.crash()  # the partition is reassigned, unnoticed by the frozen process
        async with consumer:
            fleet.chain.mine([1])
            await take_turns(fleet.make_replica(consumer))
            before = fleet.list_records()
            chain.thaw.set()
            with pytest.raises(Retry, match=r"^lease_lost:"):
                await turns
            assert not frozen.is_active
            assert fleet.list_records() == before
    assert fleet.list_events() == [1]


async def test_active_replica_goes_to_standby_before_its_partition_is_revoked() -> None:
    fleet = Fleet()
    consumer = fleet.make_consumer()
    replica = fleet.make_replica(consumer)
    async with consumer:
        await take_turns(replica)
        assert replica.is_active
        await consumer.revoke()
        assert not replica.is_active


async def test_replica_is_not_ready_while_the_rpc_node_fails() -> None:
    fleet, runtime = Fleet(), Runtime("indexer")
    health = runtime.health
    fleet.chain.visible = 0
    consumer = fleet.make_consumer()
    async with consumer:
        replica = fleet.make_replica(consumer)
        running = asyncio.create_task(replica.run(runtime, poll_s=0.001))
        await until(lambda: health.get_unmet_conditions() == {"catch-up": "rpc_error"})
        fleet.chain.visible = None
        await until(lambda: health.is_ready)
        assert health.get_roles() == {"indexer": "active"}
        runtime.stop.set()
        await running


def test_replica_catches_up_at_once_and_then_polls_once_per_interval() -> None:
    class Asked(EventChain):
        times = 0

        async def fetch_latest(self) -> BlockHeader:
            self.times += 1
            return await super().fetch_latest()

    async def play() -> None:
        fleet, chain, runtime = Fleet(), Asked(), Runtime("indexer")
        for project in range(200):
            chain.mine([project])
        consumer = fleet.make_consumer()
        async with consumer:
            running = asyncio.create_task(fleet.make_replica(consumer, chain, runtime.metrics).run(runtime, poll_s=10))
            await asyncio.sleep(9)
            assert fleet.list_events() == list(range(200))
            assert count(runtime.metrics, "tip_block") == 200
            assert count(runtime.metrics, "last_turn_timestamp_seconds", loop="follow") > 0
            caught_up = chain.times
            await asyncio.sleep(100)
            assert chain.times == caught_up + 10
            runtime.stop.set()
            await running

    simulate(play())


def test_replica_that_loses_the_lease_goes_to_standby_and_stays_ready() -> None:
    async def play() -> None:
        fleet, runtime = Fleet(), Runtime("indexer")
        consumer = fleet.make_consumer()
        async with consumer:
            running = asyncio.create_task(fleet.make_replica(consumer).run(runtime, poll_s=1))
            await asyncio.sleep(0)
            assert runtime.health.get_unmet_conditions() == {"catch-up": "starting"}
            await asyncio.sleep(5)
            async with fleet.broker.producer(fence="indexer"):
                fleet.chain.mine([1])
                roles = set[str]()
                for _ in range(40):
                    await asyncio.sleep(0.1)
                    assert runtime.health.is_ready
                    roles |= set(runtime.health.get_roles().values())
            assert roles == {"active", "standby"}
            runtime.stop.set()
            await running

    simulate(play())


def test_idle_indexer_skips_several_blocks_at_a_time_until_an_event() -> None:
    async def play() -> None:
        fleet, runtime = Fleet(), Runtime("indexer")

        async def count_tips(blocks: int) -> int:
            tips = set()
            for _ in range(blocks):
                fleet.chain.mine()
                await asyncio.sleep(1)
                tips.add(count(runtime.metrics, "tip_block"))
            return len(tips)

        async with fleet.make_consumer() as consumer:
            running = asyncio.create_task(fleet.make_replica(consumer, None, runtime.metrics).run(runtime, poll_s=0.25))
            await count_tips(int(AWAKE_SECONDS) + IDLE_BLOCKS)
            assert await count_tips(4 * IDLE_BLOCKS) in (4, 5)
            fleet.chain.mine([1])
            await count_tips(IDLE_BLOCKS + 1)
            assert fleet.list_events() == [1]
            assert await count_tips(10) == 10
            runtime.stop.set()
            await running

    simulate(play())
