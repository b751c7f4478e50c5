"""Tracks the partitions that a Kafka consumer owns, and its position in each."""

import asyncio
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from aiokafka import ConsumerRebalanceListener, TopicPartition

from zarathustra.bus.kafka.records import parse_delivery
from zarathustra.bus.partitions import choose_partition
from zarathustra.bus.port import RevokeCallback
from zarathustra.bus.records import Delivery, Partition

# Two consumers with the same instance id evict each other at every heartbeat, forever. Nothing else causes assignments
# this often.
CONTESTED_TIMES: Final = 5
CONTESTED_S: Final = 15.0


class Membership(ConsumerRebalanceListener):  # type: ignore[misc]  # aiokafka has no types
    """Rebalance listener that tracks which partitions a consumer may read and commit.

    During a rebalance, aiokafka keeps the old assignment but commits with the *new* generation, so the broker would
    accept a commit for a partition that another consumer owns.
    """

    def __init__(self) -> None:
        self.owned: frozenset[Partition] = frozenset()
        self.positions: dict[Partition, int] = {}  # next offset to fetch, once a record has arrived
        self.callback: RevokeCallback | None = None
        self._readable: frozenset[Partition] = frozenset()  # same as `owned`, but empty during a revocation
        self._epoch = 0  # changes with each change of `_readable`
        self._fetched_epoch = 0  # the epoch of the last `take`
        self._assigned_at: deque[float] = deque(maxlen=CONTESTED_TIMES)  # the event loop's time

    async def on_partitions_revoked(self, revoked: Iterable[TopicPartition]) -> None:
        partitions = _parse_partitions(revoked)
        self._set_readable(frozenset())
        try:
            if partitions and self.callback is not None:
                await self.callback(partitions)
        finally:
            self.end()

    async def on_partitions_assigned(self, assigned: Iterable[TopicPartition]) -> None:
        self._assigned_at.append(asyncio.get_running_loop().time())
        self.owned = _parse_partitions(assigned)
        self._set_readable(self.owned)

    @property
    def is_contested(self) -> bool:
        """Whether another consumer appears to use the same instance id."""
        times = self._assigned_at
        return len(times) == CONTESTED_TIMES and times[-1] - times[0] < CONTESTED_S

    def end(self) -> None:
        """Clear the assignment when the consumer leaves its group or loses its partitions."""
        self.owned = frozenset()
        self.positions.clear()
        self._set_readable(frozenset())

    def take(self, fetched: Mapping[TopicPartition, Sequence[Any]]) -> list[Delivery]:
        """Return the fetched records of partitions that this consumer still owns, and advance its positions.

        During a rebalance, aiokafka also returns records of the old assignment. Their next owner reads them again.
        """
        self._fetched_epoch = self._epoch
        deliveries = [parse_delivery(message) for batch in fetched.values() for message in batch]
        taken = [delivery for delivery in deliveries if delivery.get_partition() in self._readable]
        self.positions |= {delivery.get_partition(): delivery.offset + 1 for delivery in taken}
        return taken

    def is_fetch_current(self) -> bool:
        """Return whether this consumer's partition assignment is unchanged since it last fetched records."""
        return self._fetched_epoch == self._epoch

    def is_owner_of(self, topic: str, key: bytes, *, partitions: int) -> bool:
        """Return whether this consumer owns the partition of `key`.

        `partitions` is the topic's count, or 0 if unknown.
        """
        return partitions > 0 and Partition(topic, choose_partition(key, partitions)) in self.owned

    def _set_readable(self, partitions: frozenset[Partition]) -> None:
        self._readable = partitions
        self._epoch += 1


def _parse_partitions(partitions: Iterable[TopicPartition]) -> frozenset[Partition]:
    return frozenset(Partition(part.topic, part.partition) for part in partitions)
