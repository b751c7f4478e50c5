"""A replica without partitions notices that its broker is down."""

import asyncio

import pytest

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.member import KafkaConsumer
from zarathustra.core.errors import Retry
from zarathustra.runtime.probes import probe_bus


async def test_probe_of_a_standby_fails_if_the_broker_hangs_up() -> None:
    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0) as broker:
        access = BusAccess(f"127.0.0.1:{broker.sockets[0].getsockname()[1]}")
        with pytest.raises(Retry, match="bus_unreachable"):
            await probe_bus(KafkaConsumer(access, group="standby", topics=()), access).ask()
