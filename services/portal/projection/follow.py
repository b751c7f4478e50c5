"""The consumer loop that fills the database: fetch a batch, apply it in a transaction, and store the offsets.

Chain events come first. An operator's message is applied only after all events that were on the bus before it. By then
its task and sender must be known, or the message is dropped as untrusted.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, TypeVar

from sqlalchemy import delete, insert, select, tuple_

from services.portal.projection.database import Database
from services.portal.projection.fold import TakenEvent, TakenMessage, fold_events, fold_message, store_tip
from services.portal.projection.tables import offsets
from zarathustra.bus.port import Consumer
from zarathustra.bus.records import Delivery, Header, Partition
from zarathustra.chain.port import Deployment
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import Retracted
from zarathustra.core.messages import (
    Abstained,
    AttestationSigned,
    CertificatePosted,
    EvaluationProposed,
    Message,
    message_record_id,
)
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header as BlockHeader
from zarathustra.core.types import OperatorId, Topic, validate_range
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.records import read_chain_event, read_message
from zarathustra.runtime.stopping import pause
from zarathustra.wire.checkpoint import decode_checkpoint, list_part_keys

OF_THE_CHAIN: Final = frozenset({Topic.CHAIN_EVENTS, Topic.INDEXER_CHECKPOINT})
OF_OPERATORS: Final = frozenset({Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES})
TOPICS: Final = (*sorted(OF_THE_CHAIN), *sorted(OF_OPERATORS))

MAX_BATCH: Final = 500  # records in one transaction
MAX_WAITING: Final = 2_000  # messages; anyone can name tasks that do not exist, so fetching pauses at this limit
FETCH_SECONDS: Final = 0.5
RETRY_SECONDS: Final = 2.0
PATIENCE_MS: Final = 10_000  # how long a message waits for its task's event, which may come from another broker
MAX_TIME_MS: Final = 253_402_300_799_999  # the end of the year 9999, the latest time that `datetime` holds
PROJECTION: Final = "projection"

T = TypeVar("T")


class Follower:
    """Bus consumer that keeps the database current. It is the only writer of events and derived documents."""

    def __init__(
        self,
        consumer: Consumer,
        database: Database,
        deployment: Deployment,
        runtime: Runtime,
        *,
        announce: Callable[[], None],
    ) -> None:
        """Set up the consumer loop. `announce` is called after each applied batch."""
        self._consumer = consumer
        self._database = database
        self._deployment = deployment
        self._domain = Domain(deployment.chain_id, deployment.attestation_center)
        self._runtime = runtime
        self._announce = announce
        self._waiting: list[Delivery] = []  # fetched, but not yet in the database
        self._fetched: dict[Partition, int] = {}  # the next offset to fetch
        self._kept: dict[Partition, int] = {}
        self._taken = runtime.metrics.counter("records", "Records that the portal has processed", ["topic"])
        self._refused = runtime.metrics.counter("refused_records", "Records dropped as invalid", ["topic", "reason"])
        behind = runtime.metrics.gauge("records_behind", "Records on the bus that are not processed yet")
        behind.set_function(self.count_behind)

    async def run(self, stop: asyncio.Event) -> None:
        """Consume the bus until stopped, and retry while the bus or the database is unavailable."""
        self._runtime.health.wait_for(PROJECTION, "reading the bus")
        while not stop.is_set():
            self._runtime.note_turn("follow")
            try:
                await self.catch_up()
            except Retry as error:
                if self._runtime.health.wait_for(PROJECTION, error.reason.code):
                    self._runtime.log.warning("Projection waits", reason=error.reason.code, error=str(error))
                await pause(stop, RETRY_SECONDS)

    async def catch_up(self) -> None:
        """Fetch one batch, and apply all records that are ready. Raises Retry without losing any record."""
        fetched = await self._consumer.fetch(max_records=MAX_BATCH, timeout_s=FETCH_SECONDS)
        self._waiting += fetched
        self._fetched |= {one.get_partition(): one.offset + 1 for one in fetched}
        await self._apply_chain_events()
        if await self._has_all_events():
            await self._apply_operator_messages()
            self._runtime.health.fulfil(PROJECTION)
            # Every replica loses Kafka at once. They must stay listed, to serve what they have and the status page.
            self._runtime.health.tolerate(Reason.BUS_UNREACHABLE.code)
        self._apply_backpressure()
        await self._store_offsets()

    def count_behind(self) -> int:
        """Return the consumer lag: the number of records known to be on the bus but not yet in the database."""
        return len(self._waiting) + sum(self._consumer.get_lag(part) or 0 for part in self._consumer.get_assignment())

    async def _apply_chain_events(self) -> None:
        deliveries = [one for one in self._waiting if one.record.topic in OF_THE_CHAIN]
        if not deliveries:
            return
        taken = [event for one in deliveries if (event := self._parse_or_drop(one, self._read_event)) is not None]
        tips = [tip for one in deliveries if (tip := self._parse_or_drop(one, self._read_tip)) is not None]
        async with self._database.write() as connection:
            await fold_events(connection, taken, self._deployment)
            if tips:
                await store_tip(connection, tips[-1])
        self._remove_and_announce(deliveries)

    async def _apply_operator_messages(self) -> None:
        """Apply the waiting messages. A message about an unknown task waits briefly, and is then dropped."""
        if not self._waiting:
            return
        read = [
            (one, message)
            for one in self._waiting
            if (message := self._parse_or_drop(one, self._read_message)) is not None
        ]
        async with self._database.write() as connection:
            unknown = [one for one, message in read if not await fold_message(connection, message)]
        # The sender chooses the timestamp, so a future one must not make the message wait until then.
        young = [one for one in unknown if abs(self._runtime.now_ms() - one.timestamp_ms) < PATIENCE_MS]
        for one in unknown:
            if one not in young:
                self._count_dropped(one, Reason.UNKNOWN_TASK)
        self._remove_and_announce([one for one in self._waiting if one not in young])

    def _remove_and_announce(self, deliveries: Sequence[Delivery]) -> None:
        """Remove records that were applied or dropped from the waiting list, and announce the change."""
        places = {(one.get_partition(), one.offset) for one in deliveries}
        self._waiting = [one for one in self._waiting if (one.get_partition(), one.offset) not in places]
        for one in deliveries:
            self._taken.labels(topic=one.record.topic).inc()
        self._announce()

    # ---- one record

    def _parse_or_drop(self, delivery: Delivery, parse: Callable[[Delivery], T | None]) -> T | None:
        """Parse a record; None if it is of another kind, or malformed, which is counted in a metric."""
        try:
            return parse(delivery)
        except Invalid as error:
            self._count_dropped(delivery, error.reason)
            return None

    def _count_dropped(self, delivery: Delivery, reason: Reason) -> None:
        self._refused.labels(topic=delivery.record.topic, reason=reason.code).inc()

    def _read_event(self, delivery: Delivery) -> TakenEvent | None:
        if delivery.record.topic != Topic.CHAIN_EVENTS:
            return None
        record = read_chain_event(delivery)
        event = record.event if isinstance(record, Retracted) else record
        if event.chain_id != self._deployment.chain_id:
            raise Invalid(Reason.WRONG_DEPLOYMENT, "event is of another chain", chain_id=event.chain_id)
        return TakenEvent(record, parse_time(delivery.record.headers.get(Header.TIME, b"")))

    def _read_tip(self, delivery: Delivery) -> BlockHeader | None:
        """Return the newest block that the indexer has processed, from a Kafka record with its checkpoint.

        Returns None for any other record, and for a checkpoint that is split across several records.
        """
        if (
            delivery.record.key != self._deployment.chain_id.to_bytes(8, "big")
            or delivery.record.topic != Topic.INDEXER_CHECKPOINT
        ):
            return None
        value = delivery.record.value
        return None if list_part_keys(value) else decode_checkpoint(value).view.tip

    def _read_message(self, delivery: Delivery) -> TakenMessage:
        sender, message = read_message(delivery, self._domain)
        if find_author(message) not in (None, sender):
            raise Invalid(Reason.BAD_ENVELOPE, "message names another operator than its sender")
        validate_range("time", delivery.timestamp_ms, 0, MAX_TIME_MS)
        record_id = message_record_id(message, delivery.record.value)
        return TakenMessage(message, sender, record_id, delivery.timestamp_ms)

    # ---- progress

    async def _has_all_events(self) -> bool:
        """Return whether every event that the bus is known to hold is in the database."""
        parts = [part for part in self._consumer.get_assignment() if part.topic in OF_THE_CHAIN]
        return bool(parts) and all([await self._consumer.fetch_lag(part) == 0 for part in parts])

    def _apply_backpressure(self) -> None:
        parts = [part for part in self._consumer.get_assignment() if part.topic in OF_OPERATORS]
        (self._consumer.pause if len(self._waiting) >= MAX_WAITING else self._consumer.resume)(parts)

    async def _store_offsets(self) -> None:
        """Store, for each partition, the first offset that is not in the database yet."""
        found = dict(self._fetched)
        for one in self._waiting:
            found[one.get_partition()] = min(found[one.get_partition()], one.offset)
        moved = [(*part, offset) for part, offset in found.items() if self._kept.get(part) != offset]
        if not moved:
            return
        async with self._database.write() as connection:
            place = tuple_(offsets.c.topic, offsets.c.number)
            await connection.execute(delete(offsets).where(place.in_([row[:2] for row in moved])))
            await connection.execute(insert(offsets), [dict(zip(offsets.c.keys(), row, strict=True)) for row in moved])
        self._kept = found


async def read_offsets(database: Database) -> dict[Partition, int]:
    """Load the offset at which to resume each partition."""
    async with database.read() as connection:
        return {Partition(row.topic, row.number): row.next for row in await connection.execute(select(offsets))}


def parse_time(text: bytes) -> int:
    """Parse the timestamp in a record's header, in milliseconds. Raises Invalid(UNPARSABLE)."""
    if not text.isdigit() or len(text) > len(str(MAX_TIME_MS)):
        raise Invalid(Reason.UNPARSABLE, "record has no time")
    validate_range("time", int(text), 0, MAX_TIME_MS)
    return int(text)


def find_author(message: Message) -> OperatorId | None:
    """Return the operator that a message names as its author; None if its type has no author."""
    match message:
        case EvaluationProposed():
            return message.evaluation.performer
        case AttestationSigned() | Abstained() | CertificatePosted():
            return message.operator
        case _:
            return None
