"""Tests that a service's consumer loop reports metrics and stays in its consumer group only while it runs."""

import asyncio
from collections.abc import Sequence

from tests.kit.metrics import count
from tests.kit.waiting import until, within
from zarathustra.bus.memory import MemoryBroker
from zarathustra.bus.records import Delivery, Record
from zarathustra.bus.topics import group_topics, lease_name
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.routes import list_topics
from zarathustra.runtime.consumer_loop.service import Bus, build_consumer_loop
from zarathustra.runtime.leader_election import Candidate
from zarathustra.runtime.lifecycle import Runtime

GROUP = "performer.a1"


async def test_consumer_loop_counts_records_and_clears_its_heartbeat_on_exit() -> None:
    runtime, broker, stop = Runtime("performer"), MemoryBroker(), asyncio.Event()
    for name in ("in.v1", *group_topics(GROUP)):
        broker.create_topic(name, partitions=1)
    consumer = broker.consumer(group=GROUP, topics=list_topics(["in.v1"], GROUP))
    leaser = broker.consumer(group=lease_name(GROUP), topics=[group_topics(GROUP).lease])
    bus = Bus(consumer, broker.producer(), GROUP, Candidate(GROUP, leaser, broker.producer, runtime))

    async def handle(_delivery: Delivery) -> Sequence[Record]:
        return ()

    broker.append(Record("in.v1", b"k", b"v"))
    running = asyncio.create_task(
        build_consumer_loop(bus, {"in.v1": handle}, runtime, ConsumerLoopSettings(GROUP))(stop)
    )
    await until(lambda: count(runtime.metrics, "records_handled_total", topic="in.v1") == 1)
    await until(lambda: count(runtime.metrics, "last_turn_timestamp_seconds", loop=GROUP) > 0)
    stop.set()
    await within(running)
    assert count(runtime.metrics, "last_turn_timestamp_seconds", loop=GROUP) == 0
    assert not consumer.get_assignment()
