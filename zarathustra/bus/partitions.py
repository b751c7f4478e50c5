"""Kafka's default murmur2 partitioner, shared by the Kafka and in-memory buses."""

from functools import lru_cache

from aiokafka.partitioner import murmur2


@lru_cache(maxsize=10_000)  # keys are project and task ids, which repeat often
def choose_partition(key: bytes, partitions: int) -> int:
    """Return the partition that Kafka's clients choose for `key`."""
    return int(murmur2(key) & 0x7FFFFFFF) % partitions
