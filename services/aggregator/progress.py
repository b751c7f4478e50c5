"""Tracks the aggregator's fetched records, so that no offset is committed past an unprocessed one."""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence

from zarathustra.bus.records import Partition

Acknowledge = Callable[[], Awaitable[object]]


class Progress:
    """The records fetched since the last rebalance that are not acknowledged yet.

    A record is registered when the Kafka client returns it, before Faust sees it. If it is then deferred or lost, it
    counts as lag and holds back the acknowledgements of later records.
    """

    def __init__(self) -> None:
        self._unfolded = defaultdict[Partition, set[int]](set)
        self._folded = defaultdict[Partition, dict[int, Acknowledge]](dict)

    def note_fetched(self, partition: Partition, offsets: Sequence[int]) -> None:
        """Register the offsets of newly fetched Kafka records.

        If the consumer has rewound, everything that was tracked from the first of these offsets on is discarded.
        """
        first = offsets[0]
        self._unfolded[partition] = {offset for offset in self._unfolded[partition] if offset < first} | {*offsets}
        self._folded[partition] = {offset: ack for offset, ack in self._folded[partition].items() if offset < first}

    def note_delivered(self, partition: Partition, offset: int) -> None:
        """Register that processing of a record has started, possibly for the second time."""
        self._unfolded[partition].add(offset)

    def mark_processed(self, partition: Partition, offset: int, acknowledge: Acknowledge) -> None:
        """Mark a record as processed. If it started before a rebalance, ignore it: Kafka will deliver it again."""
        if offset in self._unfolded[partition]:
            self._unfolded[partition].remove(offset)
            self._folded[partition][offset] = acknowledge

    def note_committed(self, partition: Partition, committed: int) -> None:
        """Stop waiting for records below the consumer group's committed offset.

        Such records can still be tracked here if a commit from before a rebalance reached the broker late.
        """
        self._unfolded[partition] = {offset for offset in self._unfolded[partition] if offset >= committed}

    def take_acknowledgements(self) -> list[Acknowledge]:
        """Remove and return the acknowledgements of processed records that have no unprocessed record before them."""
        taken: list[Acknowledge] = []
        for partition, folded in self._folded.items():
            limit = min(self._unfolded[partition], default=float("inf"))
            taken += [folded.pop(offset) for offset in sorted(folded) if offset < limit]
        return taken

    def count_unprocessed(self, partition: Partition) -> int:
        return len(self._unfolded[partition])

    def clear(self) -> None:
        self._unfolded.clear()
        self._folded.clear()
