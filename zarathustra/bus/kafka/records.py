"""Converts between our records and aiokafka's batches and messages."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from zarathustra.bus.partitions import choose_partition
from zarathustra.bus.records import Delivery, Partition, Record


def pack_records(
    records: Iterable[Record], counts: Mapping[str, int], create_batch: Callable[[], Any]
) -> list[tuple[Partition, Any]]:
    """Group records into batches of one partition each, preserving the order within a partition.

    `counts` holds the partition count of each topic. Sending records to aiokafka one by one takes five times the CPU.
    """
    packed: list[tuple[Partition, Any]] = []
    newest: dict[Partition, Any] = {}
    for record in records:
        partition = Partition(record.topic, choose_partition(record.key, counts[record.topic]))
        if partition not in newest or not _append(newest[partition], record):
            newest[partition] = create_batch()
            _append(newest[partition], record)
            packed.append((partition, newest[partition]))
    return packed


def parse_delivery(message: Any) -> Delivery:
    """Convert an aiokafka message to a `Delivery`. Null keys, values and headers become empty bytes."""
    headers = {name: value or b"" for name, value in message.headers}
    record = Record(message.topic, message.key or b"", message.value or b"", headers)
    return Delivery(record, message.partition, message.offset, message.timestamp)


def _append(batch: Any, record: Record) -> bool:
    """Add a record to a batch, or return False if the batch is full. An empty batch accepts a record of any size."""
    # aiokafka's compiled encoder does not accept subclasses of str, and header names are members of an enum.
    headers = [(str(name), value) for name, value in record.headers.items()]
    # An empty value is sent as null, a tombstone on compacted topics. Consumers read it as empty.
    value = record.value or None
    return batch.append(timestamp=None, key=record.key, value=value, headers=headers) is not None
