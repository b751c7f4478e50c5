"""Tests for batching records for the Kafka client, and for converting the messages that it returns."""

from collections import defaultdict
from typing import Any

import pytest
from aiokafka.producer.message_accumulator import BatchBuilder
from aiokafka.record.memory_records import MemoryRecords
from aiokafka.structs import ConsumerRecord

from tests.kit.bus.records import numbered
from zarathustra.bus.kafka.records import pack_records, parse_delivery
from zarathustra.bus.partitions import choose_partition
from zarathustra.bus.records import Header, Partition, Record

BATCH_BYTES = 200
COUNTS = {"a.v1": 3, "b.v1": 1}


def pack(records: list[Record]) -> dict[Partition, list[list[Any]]]:
    """Batch the records and return the decoded messages of each batch, by partition."""
    packed = defaultdict(list)
    for partition, batch in pack_records(records, COUNTS, lambda: BatchBuilder(BATCH_BYTES, 0)):
        batch.close()
        packed[partition].append(list(MemoryRecords(bytes(batch._build())).next_batch()))
    return packed


def test_records_spanning_batches_stay_in_order_per_partition() -> None:
    records = numbered("a.v1", ["alpha", "beta", "gamma", "delta"], 100) + numbered("b.v1", ["k"], 3)
    packed = pack(records)
    for partition, batches in packed.items():
        assert [(message.key, message.value) for batch in batches for message in batch] == [
            (record.key, record.value)
            for record in records
            if (record.topic, choose_partition(record.key, COUNTS[record.topic])) == partition
        ]
    assert sum(len(batch) for batches in packed.values() for batch in batches) == len(records)
    assert len(packed[Partition("b.v1", 0)]) == 1
    assert 2 <= len(packed[Partition("a.v1", choose_partition(b"alpha", 3))]) <= 50


def test_record_over_the_batch_size_gets_its_own_batch() -> None:
    [large, small] = pack([Record("b.v1", b"k", bytes(2 * BATCH_BYTES)), Record("b.v1", b"k", b"1")])[
        Partition("b.v1", 0)
    ]
    assert [len(batch) for batch in (large, small)] == [1, 1]


def test_empty_value_is_packed_as_a_tombstone_with_its_headers() -> None:
    [[[message]]] = pack([Record("b.v1", b"k", b"", {Header.ID: b"1"})]).values()
    assert (message.value, list(message.headers)) == (None, [("id", b"1")])


@pytest.mark.parametrize("text", [b"x", None])
def test_null_in_a_message_is_parsed_as_empty(text: bytes | None) -> None:
    message = ConsumerRecord("a.v1", 2, 7, 5, 0, text, text, None, -1, -1, (("id", text),))
    delivery = parse_delivery(message)
    assert delivery.record == Record("a.v1", text or b"", text or b"", {"id": text or b""})
    assert (delivery.partition, delivery.offset, delivery.timestamp_ms) == (2, 7, 5)
