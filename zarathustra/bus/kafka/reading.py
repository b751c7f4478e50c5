"""Reads a Kafka topic for inspection, without joining a group or committing offsets.

All functions raise Invalid(BAD_SETTING) if the topic does not exist, and Retry(BUS_UNREACHABLE).
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import Any, Final

from aiokafka import AIOKafkaConsumer, TopicPartition

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import fetch_layout
from zarathustra.bus.kafka.batches import skip_unreadable_batches
from zarathustra.bus.kafka.connection import build_options, kafka_errors, start_client, stop_client
from zarathustra.bus.kafka.records import parse_delivery
from zarathustra.bus.records import Delivery

READ_SECONDS: Final = 60.0  # timeout for each fetch
STOP_SECONDS: Final = 5.0


async def iter_topic(access: BusAccess, topic: str) -> AsyncIterator[Delivery]:
    """Yield all current records of a topic in timestamp order, buffering only one batch per partition."""
    async with _connect(access, topic) as (consumer, ends):
        batches = {place: await _fetch(consumer, place, end) for place, end in ends.items()}
        while waiting := [place for place, batch in batches.items() if batch]:
            first = min(waiting, key=lambda place: (batches[place][0].timestamp, place.partition))
            yield parse_delivery(batches[first].popleft())
            if not batches[first]:
                batches[first] = await _fetch(consumer, first, ends[first])


async def read_topic(access: BusAccess, topic: str) -> list[Delivery]:
    """Return all current records of a topic as a list."""
    return [delivery async for delivery in iter_topic(access, topic)]


async def fetch_records(access: BusAccess, topic: str, places: Iterable[tuple[int, int]]) -> list[Delivery]:
    """Return the records at these (partition, offset) pairs, skipping any that the topic does not hold."""
    found: list[Delivery] = []
    async with _connect(access, topic) as (consumer, ends):
        for number, offset in places:
            place = TopicPartition(topic, number)
            if offset < ends.get(place, 0):
                consumer.seek(place, offset)
                batch = await _fetch(consumer, place, ends[place])
                found += [parse_delivery(message) for message in batch if message.offset == offset]
    return found


@asynccontextmanager
async def _connect(access: BusAccess, topic: str) -> AsyncIterator[tuple[Any, dict[TopicPartition, int]]]:
    """Open a consumer on all partitions of a topic, and yield it with the current end offsets."""
    partitions = [TopicPartition(topic, number) for number in range((await fetch_layout(access, topic)).partitions)]
    skip_unreadable_batches()
    consumer = AIOKafkaConsumer(**build_options(access), auto_offset_reset="earliest")
    with kafka_errors("read topic"):
        await start_client(consumer, access)
        try:
            consumer.assign(partitions)
            yield consumer, await consumer.end_offsets(partitions)
        finally:
            await stop_client(consumer, STOP_SECONDS)


async def _fetch(consumer: Any, place: TopicPartition, end: int) -> deque[Any]:
    """Fetch a partition's next batch of records, which is empty once the offset `end` is reached."""
    async with asyncio.timeout(READ_SECONDS):
        while await consumer.position(place) < end:
            if found := await consumer.getmany(place, timeout_ms=500):
                return deque(found[place])
    return deque()
