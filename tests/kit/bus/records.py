"""Helpers for bus tests: numbered records, deliveries, a recording producer and functions that read a consumer."""

import asyncio
import struct
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final

from aiokafka.record.util import calc_crc32c

from tests.kit.waiting import DEADLINE_S
from zarathustra.bus.port import Consumer
from zarathustra.bus.records import Delivery, Record
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

HEADER_NAME: Final = "name"
_ATTRIBUTES, _CRC = 21, 17  # byte offsets in a batch; the CRC covers everything from the attributes on


@dataclass
class RecordingProducer:
    """A fake producer that stores sent records. If `is_reachable` is False, `send` raises Retry instead."""

    records: list[Record] = field(default_factory=list)
    is_reachable: bool = True

    async def send(self, records: Sequence[Record]) -> None:
        """See `bus.port.Producer.send`."""
        if not self.is_reachable:
            raise Retry(Reason.BUS_UNREACHABLE, "send records")
        self.records.extend(records)
        await asyncio.sleep(0)  # as with Kafka, other tasks run before the acknowledgement


def deliver(record: Record, *, offset: int = 0, time_ms: int = 0) -> Delivery:
    """Return the record as the bus delivers it to a handler."""
    return Delivery(record, partition=0, offset=offset, timestamp_ms=time_ms)


async def read(consumer: Consumer, count: int) -> list[Delivery]:
    """Fetch until `count` records have arrived. Fails at the deadline."""
    deliveries: list[Delivery] = []
    async with asyncio.timeout(DEADLINE_S):
        while len(deliveries) < count:
            deliveries += await consumer.fetch(max_records=count - len(deliveries), timeout_s=0.05)
    return deliveries


@asynccontextmanager
async def fetching(consumer: Consumer) -> AsyncIterator[list[Delivery]]:
    """Fetch in the background for the duration of the block, and yield the list that collects the deliveries."""
    deliveries: list[Delivery] = []

    async def fetch() -> None:
        while True:
            deliveries.extend(await consumer.fetch(max_records=100, timeout_s=0.05))

    task = asyncio.create_task(fetch())
    try:
        yield deliveries
    finally:
        task.cancel()
        await asyncio.wait({task})
    if not task.cancelled():
        task.result()


def numbered(topic: str, keys: Sequence[str], count: int) -> list[Record]:
    """Return `count` records with the values 0, 1, 2, …, cycling through `keys`."""
    return [Record(topic, keys[i % len(keys)].encode(), str(i).encode()) for i in range(count)]


def spoil_header(batch: bytes) -> bytes:
    """Replace the header name HEADER_NAME in an encoded batch with invalid UTF-8, and fix the batch's CRC."""
    spoilt = batch.replace(HEADER_NAME.encode(), b"\xff\xfe\xfd\xfc")
    return spoilt[:_CRC] + struct.pack(">I", calc_crc32c(spoilt[_ATTRIBUTES:])) + spoilt[_ATTRIBUTES:]


def values(deliveries: Iterable[Delivery]) -> list[int]:
    return [int(delivery.record.value) for delivery in deliveries]
