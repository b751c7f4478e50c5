"""A minimal consumer service that runs as a separate process, so that a test can kill it.

    python -m tests.kit.bus.kafka_worker BOOTSTRAP_SERVERS GROUP IN_TOPIC OUT_TOPIC

It copies records from IN_TOPIC to OUT_TOPIC, a few at a time, until it is killed.
"""

import asyncio
import sys
import time
from collections.abc import Sequence
from random import Random

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.records import Delivery, Record
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.handling import Clock
from zarathustra.runtime.consumer_loop.loop import ConsumerLoop
from zarathustra.runtime.consumer_loop.routes import list_topics

WORK_S = 0.005  # long enough that a kill hits records in flight


async def run(bootstrap_servers: str, group: str, in_topic: str, out_topic: str) -> None:
    async def copy(delivery: Delivery) -> Sequence[Record]:
        await asyncio.sleep(WORK_S)
        return [Record(out_topic, delivery.record.key, delivery.record.value)]

    consumer = KafkaConsumer(
        BusAccess(bootstrap_servers), group=group, topics=list_topics([in_topic], group), session_timeout_ms=3_000
    )
    async with KafkaProducer(BusAccess(bootstrap_servers), client_id="worker") as producer, consumer:
        loop = ConsumerLoop(
            consumer,
            producer,
            {in_topic: copy},
            ConsumerLoopSettings(group=group, max_in_flight=16),
            clock=Clock(lambda: time.time_ns() // 1_000_000, asyncio.sleep),
            random=Random(),
        )
        await loop.run(asyncio.Event())


if __name__ == "__main__":
    asyncio.run(run(*sys.argv[1:]))
