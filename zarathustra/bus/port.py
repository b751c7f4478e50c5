"""The producer and consumer interfaces of the message bus, implemented by `kafka` and, for tests, by `memory`."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from types import TracebackType
from typing import Protocol, Self

from zarathustra.bus.records import Delivery, Partition, Record

RevokeCallback = Callable[[frozenset[Partition]], Awaitable[None]]


class Producer(Protocol):
    """Interface of a message bus producer. Safe for concurrent use."""

    async def __aenter__(self) -> Self: ...

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...

    async def send(self, records: Sequence[Record]) -> None:
        """Send `records` in order, and return once all in-sync replicas have them. No flush is needed.

        An empty value deletes its key from a compacted topic.

        Raises Retry(BUS_UNREACHABLE) if delivery is uncertain, in which case sending again may create duplicates.
        Raises Invalid(OVERSIZE) if a record is too large for its topic, and Retry(LEASE_LOST) if a newer producer
        fenced this one.
        """


class Consumer(Protocol):
    """Interface of a consumer group member. It never auto-commits. Use it from one asyncio task.

    It joins the group when opened, and can be reopened after it is closed.
    """

    async def __aenter__(self) -> Self: ...

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None: ...

    def on_revoke(self, callback: RevokeCallback) -> None:
        """Register a callback that runs before this consumer loses partitions, and may still commit their offsets.

        A rebalance revokes *all* partitions of a member, including those that it gets back.
        """

    async def fetch(self, *, max_records: int, timeout_s: float) -> Sequence[Delivery]:
        """Return up to `max_records` new records of the partitions that are not paused, or none after `timeout_s`.

        Records of one partition come in offset order; offsets are missing where the log was compacted.
        """

    def is_fetch_current(self) -> bool:
        """Return whether the partition assignment is unchanged since the last fetch.

        If it changed, discard the fetched records: the partition's owner reads them again, even if that is still this
        consumer. Do not await between this check and starting work on the records.
        """

    def pause(self, partitions: Iterable[Partition]) -> None:
        """Stop fetching from these partitions until `resume`.

        The consumer stays in its group as long as it keeps calling `fetch`.
        """

    def resume(self, partitions: Iterable[Partition]) -> None: ...

    async def commit(self, offsets: Mapping[Partition, int]) -> None:
        """Commit the *next* offset to read for each partition.

        Raises Retry(BUS_UNREACHABLE) if the commit fails, including when this consumer has lost a partition. The new
        owner then repeats the work.
        """

    async def fetch_committed(self, partition: Partition) -> int | None:
        """Fetch the group's committed offset for a partition, or None if there is none.

        For a consumer without a group, this is the offset at which it started.
        """

    def get_assignment(self) -> frozenset[Partition]: ...

    def is_owner_of(self, topic: str, key: bytes) -> bool:
        """Return whether this consumer currently owns the partition of `key` on a subscribed topic."""

    async def fetch_lag(self, partition: Partition) -> int | None:
        """Return the number of unread records in a partition, even before it has delivered its first record."""

    def get_lag(self, partition: Partition) -> int | None:
        """Return the consumer lag: the number of unread records in a partition, or None if unknown."""
