"""Tests that a service waits for the brokers to become reachable when it joins a consumer group."""

import asyncio
from contextlib import AsyncExitStack

import pytest

from tests.kit.simulated_time import simulate
from zarathustra.bus.memory import MemoryBroker
from zarathustra.runtime.consumer_group import join_group
from zarathustra.runtime.lifecycle import Runtime


@pytest.mark.parametrize("comes_back", [True, False])
def test_join_group_waits_until_a_broker_responds_or_the_service_stops(comes_back: bool) -> None:
    async def run() -> None:
        runtime, broker, stop = Runtime("performer"), MemoryBroker(), asyncio.Event()
        broker.create_topic("in.v1", partitions=1)
        broker.is_reachable = False
        consumer = broker.consumer(group="group", topics=["in.v1"])
        async with AsyncExitStack() as stack:
            joining = asyncio.create_task(join_group(consumer, stack, runtime=runtime, stop=stop, name="group"))
            await asyncio.sleep(60)
            assert runtime.health.get_unmet_conditions() == {"group": "bus_unreachable"}
            broker.is_reachable = comes_back
            if not comes_back:
                stop.set()
            assert await joining == bool(consumer.get_assignment()) == comes_back
            assert runtime.health.is_ready

    simulate(run())
