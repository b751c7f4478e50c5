"""Patches aiokafka to skip malicious record batches, any of which could block every consumer permanently.

- Brokers accept header names that are not valid UTF-8. aiokafka raises an error every time it reaches such a batch.
- A compressed batch of 256 KiB can expand to 250 MB. Apache Kafka decompresses and rejects it if the topic is
  configured that way, but Redpanda and Confluent Cloud store it unchanged. Compressed batches are therefore skipped
  unread. Our producers never compress, and `admin.check_topics` rejects topics that the brokers compress.
- An empty record takes 9 bytes, but costs a service as much as a 400-byte vote, so one user's quota of them would keep
  all services busy. On topics that require a signed envelope, batches too short to hold one per record are skipped.

All records in a batch come from one producer, so no other producer's records are lost.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from aiokafka.consumer import fetcher
from aiokafka.record.memory_records import MemoryRecords

from zarathustra.core.types import Topic
from zarathustra.telemetry.log import get_logger

NOT_PACKED: Final = 0  # Kafka's code for no compression
SIGNED: Final = frozenset({Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES})
SIGNED_BYTES: Final = 200  # no record with an envelope is shorter

# Both hold topic names. They are process-wide, like the patches to aiokafka.
_enveloped = set[str]()
_packed_batches: Counter[str] = Counter()


@dataclass(frozen=True)
class _SkippedBatch:
    """Empty replacement for a skipped batch. It poses as a control batch, which aiokafka ignores."""

    next_offset: int
    is_control_batch: bool = True
    producer_id: None = None

    def validate_crc(self) -> bool:
        return True


class Answer(MemoryRecords):  # type: ignore[misc]  # aiokafka has no types
    """The record batches of one fetch response, with the length of each."""

    def __init__(self, data: bytes) -> None:
        super().__init__(data)
        self.lengths = _read_lengths(data)


class _Batches:
    """Iterator over a fetch response's batches that skips unwanted ones and remembers the last one read."""

    def __init__(self, topic: str, batches: Answer) -> None:
        self._lengths = batches.lengths
        self.has_next = batches.has_next
        self._next_batch = batches.next_batch
        self._topic = topic
        self.last: Any = None

    def next_batch(self) -> Any:
        self.last, length = self._next_batch(), next(self._lengths)
        if _is_compressed(self.last) or (self._topic in _enveloped and _has_short_records(self.last, length)):
            _count_skipped(self._topic)
            self.last = _SkippedBatch(self.last.next_offset)
        return self.last


class ReadableRecords(fetcher.PartitionRecords):  # type: ignore[misc]  # aiokafka has no types
    """The records of one partition in a fetch response, skipping unreadable batches."""

    _records: Any
    _tp: Any

    def _unpack_records(self) -> Iterator[Any]:
        self._records = _Batches(self._tp.topic, self._records)
        while self._records.has_next():
            try:
                yield from super()._unpack_records()
            except UnicodeDecodeError:
                self.next_fetch_offset = self._records.last.next_offset


def skip_unreadable_batches() -> None:
    """Make all consumers in this process skip unreadable batches. Idempotent. Call it before opening a consumer."""
    fetcher.PartitionRecords, fetcher.MemoryRecords = ReadableRecords, Answer


def skip_short_records() -> None:
    """Make consumers also skip batches on signed topics whose records are too short for an envelope. Idempotent."""
    _enveloped.update(SIGNED)


def count_skipped_batches() -> Mapping[str, int]:
    """Return the number of compressed or too-short batches that this process has skipped, per topic."""
    return dict(_packed_batches)


def _is_compressed(batch: Any) -> bool:
    """Return whether a batch is compressed. Legacy batches count as compressed, as they lack the headers we need."""
    return bool(getattr(batch, "compression_type", None) != NOT_PACKED)


def _has_short_records(batch: Any, length: int) -> bool:
    return not batch.is_control_batch and bool(length < SIGNED_BYTES * (batch.last_offset_delta + 1))


def _read_lengths(data: bytes) -> Iterator[int]:
    """Yield the length of each batch in a fetch response, from its 8-byte offset and 4-byte length prefix."""
    place = 0
    while True:
        length = 12 + int.from_bytes(data[place + 8 : place + 12], "big")
        yield length
        place += length


def _count_skipped(topic: str) -> None:
    """Count a skipped batch. Only the first per topic is logged, so that an attacker cannot flood the log."""
    _packed_batches[topic] += 1
    if _packed_batches[topic] == 1:
        get_logger(component="bus").warning("Packed or useless records are not read", topic=topic)
