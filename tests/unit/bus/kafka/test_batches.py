"""Tests that consumers skip unreadable or abusive Kafka batches from untrusted producers."""

import struct
from typing import Any

from aiokafka import TopicPartition
from aiokafka.consumer.fetcher import READ_UNCOMMITTED
from aiokafka.record.default_records import DefaultRecordBatchBuilder
from aiokafka.record.legacy_records import LegacyRecordBatchBuilder

from tests.kit.bus.records import HEADER_NAME, spoil_header
from zarathustra.bus.kafka.batches import (
    SIGNED_BYTES,
    Answer,
    ReadableRecords,
    count_skipped_batches,
    skip_short_records,
)
from zarathustra.core.types import Topic

GZIP = 1


def build_batch(offset: int, *, packing: int = 0, value: bytes = b"v") -> bytes:
    builder = DefaultRecordBatchBuilder(
        magic=2,
        compression_type=packing,
        is_transactional=0,
        producer_id=-1,
        producer_epoch=-1,
        base_sequence=-1,
        batch_size=10_000,
    )
    for place in range(2):
        builder.append(place, timestamp=1, key=b"k", value=value, headers=[(HEADER_NAME, b"")])
    return struct.pack(">q", offset) + bytes(builder.build())[8:]


def read(*batches: bytes, topic: str = "t") -> tuple[list[int], Any]:
    """Decode batches and return the offsets of the delivered records and the next fetch offset."""
    answer = Answer(b"".join(batches))
    records = ReadableRecords(TopicPartition(topic, 0), answer, [], 0, None, None, True, READ_UNCOMMITTED)
    return [record.offset for record in records], records.next_fetch_offset


def build_old_batch(offset: int) -> bytes:
    """Build a compressed batch in Kafka's legacy format, which has no record headers."""
    builder = LegacyRecordBatchBuilder(magic=1, compression_type=GZIP, batch_size=10_000)
    builder.append(offset, timestamp=1, key=b"k", value=bytes(1_000))
    return struct.pack(">q", offset) + bytes(builder.build())[8:]


def test_batch_with_a_non_text_header_is_skipped_and_other_batches_are_read() -> None:
    assert read(build_batch(0), spoil_header(build_batch(2)), build_batch(4)) == ([0, 1, 4, 5], 6)
    assert read(build_batch(0), spoil_header(build_batch(2))) == ([0, 1], 4)


def test_compressed_batches_are_skipped_and_counted_and_others_are_read() -> None:
    before = count_skipped_batches().get("t", 0)
    assert read(build_batch(0), build_batch(2, packing=GZIP), build_batch(4)) == ([0, 1, 4, 5], 6)
    assert read(build_batch(0, packing=GZIP), spoil_header(build_batch(2))) == ([], 4)
    assert read(build_old_batch(0)) == ([], 1)
    assert count_skipped_batches()["t"] - before == 3


def test_corrupted_compressed_batch_is_never_decompressed() -> None:
    """The payload is not valid gzip, so any attempt to decompress it would fail."""
    batch = bytearray(build_batch(0, packing=GZIP))
    batch[61:] = bytes(len(batch) - 61)
    assert read(bytes(batch), build_batch(2)) == ([2, 3], 4)


def test_records_shorter_than_an_envelope_are_skipped_on_operator_topics() -> None:
    """100,000 such records fit in one MiB, and each would cost as much to process as a vote."""
    batches = build_batch(0), build_batch(2, value=bytes(SIGNED_BYTES)), build_batch(4)
    skip_short_records()
    assert read(*batches, topic=Topic.ATTESTATIONS) == ([2, 3], 6)
    assert read(*batches, topic="aggregator.aa-tasks-changelog") == ([0, 1, 2, 3, 4, 5], 6)


def test_transaction_marker_does_not_count_as_a_short_record() -> None:
    """A transaction marker follows every vote that a lease holder sends."""
    skip_short_records()
    marker = bytearray(build_batch(0))
    marker[22] |= 0x20
    before = count_skipped_batches()
    assert read(spoil_header(bytes(marker)), topic=Topic.ATTESTATIONS) == ([], 2)
    assert count_skipped_batches() == before
