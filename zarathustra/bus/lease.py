"""Leader election on Kafka: a lease that lets only one of several replicas do a job.

It protects keys that send transactions or sign votes, and topics that must have a single writer.

    candidates ── one consumer group on a topic with one partition ──▶ its owner claims ──▶ holder
                                                                          │
    the claim's offset is the fencing number: it rises with each holder ◀─╯

The consumer group alone is not enough, because a frozen process, such as one on a paused VM, finds out late that it
lost the partition. The holder therefore sends through a transactional producer, which fences off the producers of all
earlier holders at the broker. A former holder's records are rejected however late it wakes up.

The topic also stores the job's state, which a new holder reads in full before it starts.
"""

import asyncio
import uuid
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from types import TracebackType
from typing import Final, Self

from zarathustra.bus.port import Consumer, Producer
from zarathustra.bus.records import Delivery, Partition, Record
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.system.loop_clock import get_time

MAX_RECORDS: Final = 500  # per fetch
# Backoff after the partition's owner loses the lease to another candidate. One of the two was frozen and does not know
# yet that it lost the partition. Without the backoff, they would keep fencing each other off until it does.
RECLAIM_S: Final = 5.0

OpenFenced = Callable[[], Producer]
"""Builds a producer that, once opened, fences off all earlier producers of the same lease."""

ChooseState = Callable[[Sequence[Record]], Awaitable[Sequence[Record]]]
"""Filters the lease topic's records down to the authentic state that the next holder needs."""


@dataclass(frozen=True)
class Term:
    """One replica's period as leader (lease holder).

    `state` is the latest value of each key on the lease's Kafka topic when the period began.
    """

    number: int
    state: Mapping[bytes, bytes]


class Lease:
    """One replica's handle on a lease: the exclusive right to do a job, won in a leader election on Kafka.

    Use it as an async context manager, inside the `async with` block of its Kafka consumer. `name` is the key of the
    records with which replicas bid for leadership, so the job must not store its state under that key. Call `renew` in
    a loop, at least once a minute, or the replica is evicted from the consumer group.
    """

    def __init__(self, name: str, topic: str, consumer: Consumer, open_fenced: OpenFenced) -> None:
        self._key = name.encode()
        self._partition = Partition(topic, 0)
        self._consumer = consumer
        self._open_fenced = open_fenced
        self._working = asyncio.Lock()
        self._connection = AsyncExitStack()
        self._producer: Producer | None = None
        self._marker = b""
        self._state: dict[bytes, bytes] = {}
        self._choose_state: ChooseState = _keep_all_records
        self._term: Term | None = None
        self._claims_from = 0.0  # the event loop's time
        consumer.on_revoke(self._on_revoke)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._resign()

    @property
    def topic(self) -> str:
        """The Kafka topic on which the leader stores its state for the next leader."""
        return self._partition.topic

    @property
    def term(self) -> Term | None:
        """This replica's current period as leader, or None on standby.

        The value may be stale: only a successful `send` proves that this replica is still the leader.
        """
        return self._term

    def set_state_filter(self, choose_state: ChooseState) -> None:
        """Set a filter for the leader's state records, since anyone can write to a Kafka topic without ACLs.

        Call this before `renew`.
        """
        self._choose_state = choose_state

    async def renew(self, *, wait_s: float) -> Term | None:
        """Poll Kafka for up to `wait_s`, and become the leader if possible.

        Returns this replica's term as leader, or None on standby. Raises Retry if Kafka fails.
        """
        deliveries = await self._consumer.fetch(max_records=MAX_RECORDS, timeout_s=wait_s)
        async with self._working:
            if self._consumer.is_fetch_current():
                await self._apply_deliveries(deliveries)
            is_owner = self._partition in self._consumer.get_assignment()
            if is_owner and self._producer is None and get_time() >= self._claims_from:
                await self._claim()
            return self._term

    async def send(self, records: Sequence[Record]) -> None:
        """Send records to Kafka, which accepts them only while this replica is the leader.

        Raises Retry(LEASE_LOST) if it is not, Retry(BUS_UNREACHABLE) if delivery is uncertain, and Invalid(OVERSIZE) if
        a record is too large.

        Any failure ends this replica's term as leader. `renew` then claims the lease again within RECLAIM_S, and the
        new term starts from the records that actually arrived.
        """
        producer = self._producer
        if producer is None or self._term is None:
            raise Retry(Reason.LEASE_LOST, "send as the holder", lease=self._key.decode())
        try:
            await producer.send(records)
        except BaseException as error:
            if isinstance(error, Retry) and error.reason is Reason.LEASE_LOST:
                self._claims_from = get_time() + RECLAIM_S
            if self._producer is producer:  # otherwise the next term has already begun
                await self._resign()
            raise

    async def confirm(self) -> None:
        """Verify that this replica is still the leader, by sending a record that Kafka would otherwise reject.

        Call this right before an external effect, such as a transaction. Raises Retry(LEASE_LOST) if it is no longer
        the leader, and Retry(BUS_UNREACHABLE).
        """
        await self.send([Record(self._partition.topic, self._key, self._marker)])

    async def _claim(self) -> None:
        async with AsyncExitStack() as opened:
            producer = await opened.enter_async_context(self._open_fenced())
            marker = uuid.uuid4().bytes  # unique across candidates
            await producer.send([Record(self._partition.topic, self._key, marker)])
            self._producer, self._marker, self._connection = producer, marker, opened.pop_all()

    async def _apply_deliveries(self, deliveries: Sequence[Delivery]) -> None:
        for record in await self._choose_state([one.record for one in deliveries if one.record.key != self._key]):
            self._state[record.key] = record.value
        for delivery in deliveries:
            if delivery.record.key == self._key and self._is_own_claim(delivery.record):
                self._term = Term(delivery.offset, {key: value for key, value in self._state.items() if value})

    def _is_own_claim(self, record: Record) -> bool:
        """Return whether a Kafka record is this replica's current bid for leadership.

        Reading that bid back shows that all earlier leaders' state has been read. A bid is current only while its
        producer is open. Otherwise it is an old bid that was reread after a rebalance, and newer state may follow it.
        """
        return self._producer is not None and self._term is None and record.value == self._marker

    async def _on_revoke(self, _partitions: frozenset[Partition]) -> None:
        """Give up leadership on a rebalance. No offsets are committed, so the next leader reads the whole topic."""
        async with self._working:
            await self._resign()
            self._state = {}
            self._claims_from = 0.0  # any later assignment is current, so no backoff is needed

    async def _resign(self) -> None:
        connection, self._connection = self._connection, AsyncExitStack()
        self._producer = self._term = None
        with suppress(Retry):  # unsent records are lost, and their sender already got an error
            await connection.aclose()


async def _keep_all_records(records: Sequence[Record]) -> Sequence[Record]:
    return records
