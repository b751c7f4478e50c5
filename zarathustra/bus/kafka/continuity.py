"""Detects that a broker has replaced its log under a running consumer.

Kafka resets a position only if it is beyond the log's end. If a new log has already grown past it, the consumer would
skip that log's start. The cluster id does not tell, because our deployments fix it, and aiokafka has no topic ids.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from aiokafka import AIOKafkaConsumer, TopicPartition

Batches = Mapping[TopicPartition, Sequence[Any]]


class ContinuityCheck:
    """Fetches each partition's last record again after a reconnection, and rewinds the partition if it is gone.

    It is for consumers without a group. A group's member is unknown to the new broker, so it rejoins without offsets.
    """

    def __init__(self) -> None:
        self._connections: set[object] = set()
        self._last: dict[TopicPartition, Any] = {}
        self._unconfirmed: set[TopicPartition] = set()

    def filter(self, consumer: AIOKafkaConsumer, batches: Batches) -> Batches:
        """Return the fetched records that are safe to deliver. The consumer will fetch the others again."""
        connections = set(consumer._client._conns.values())  # aiokafka has no callback for a reconnection
        if connections != self._connections:
            self._connections = connections
            self._unconfirmed = set(self._last)
            for partition, last in self._last.items():
                consumer.seek(partition, last.offset)
            batches = {partition: batch for partition, batch in batches.items() if partition not in self._last}
        safe = {partition: self._confirm(consumer, partition, batch) for partition, batch in batches.items() if batch}
        self._last |= {partition: batch[-1] for partition, batch in safe.items() if batch}
        return safe

    def _confirm(self, consumer: AIOKafkaConsumer, partition: TopicPartition, batch: Sequence[Any]) -> Sequence[Any]:
        if partition not in self._unconfirmed:
            return batch
        self._unconfirmed.remove(partition)
        if batch[0] == self._last[partition]:
            return batch[1:]
        # Compaction or retention may have removed the record instead. Rereading is harmless: consumers are idempotent.
        del self._last[partition]
        consumer.seek(partition, 0)
        return ()
