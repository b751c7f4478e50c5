"""Turns the chain follower's events and checkpoints into Kafka records, and publishes them."""

import math
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence

from services.indexer.checkpoints import CheckpointRecords
from zarathustra.bus.records import Header, Record
from zarathustra.core.errors import Invalid, Unknown
from zarathustra.core.events import Retracted, chain_record_id
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Checkpoint, TimedRecord
from zarathustra.core.types import Topic
from zarathustra.runtime.records import project_key
from zarathustra.system.loop_clock import get_time
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.codec import encode, record_type

Send = Callable[[Sequence[Record]], Awaitable[None]]
"""Sends records like `bus.port.Producer.send`, but only while this replica holds the lease."""


class BusSink:
    """The chain follower's `EventSink`, which writes to the topics `chain-events.v1` and `indexer-checkpoint.v1`."""

    def __init__(self, send: Send, metrics: Metrics, *, chain_id: int) -> None:
        self.published_at = -math.inf  # on the event loop's clock
        self._send = send
        self._checkpoints = CheckpointRecords(chain_id)
        self._log = get_logger(component="indexer")
        self._records = metrics.counter("records", "Records published", ["type"])
        self._tip = metrics.gauge("tip_block", "Number of the newest processed block")

    def restore(self, state: Mapping[bytes, bytes]) -> Checkpoint | None:
        """Rebuild the checkpoint from the topic's latest value for each key.

        A corrupt checkpoint is ignored, so all events are published again with the same ids. Raises
        Invalid(BAD_SETTING) if a newer release wrote it in an unknown format.
        """
        try:
            return self._checkpoints.restore(state)
        except Unknown as error:
            raise Invalid(
                Reason.BAD_SETTING,
                "a later release saved the indexer's checkpoint. Run that release again, or delete the topic"
                " indexer-checkpoint.v1 and create it with `zarathustra topics` to index from the start",
                cause=error.message,
            ) from error
        except Invalid as error:
            self._log.error("Checkpoint not readable, starting from the deployment", error=str(error))
            return None

    async def publish(self, records: Sequence[TimedRecord]) -> None:
        """Publish event records in order, and return once every in-sync Kafka replica has them."""
        await self._send([build_event_record(timed) for timed in records])
        self.published_at = get_time()
        for kind, count in Counter(record_type(timed.record) for timed in records).items():
            self._records.labels(type=kind).inc(count)
        retracted = sum(isinstance(timed.record, Retracted) for timed in records)
        self._log.info("Published chain events", events=len(records) - retracted, retracted=retracted)

    async def save(self, checkpoint: Checkpoint) -> None:
        """Publish the checkpoint, and return once every in-sync Kafka replica has it."""
        await self._send(self._checkpoints.build(checkpoint))
        self._tip.set(checkpoint.view.tip.number)


def build_event_record(timed: TimedRecord) -> Record:
    """Build the `chain-events.v1` record of an event or retraction. Every indexer produces identical bytes."""
    record = timed.record
    event = record.event if isinstance(record, Retracted) else record
    headers: dict[str, bytes] = {
        Header.ID: str(chain_record_id(record)).encode(),
        Header.TYPE: record_type(record).encode(),
        Header.TIME: str(timed.timestamp_s * 1_000).encode(),  # the block's time, in Unix milliseconds
    }
    return Record(Topic.CHAIN_EVENTS, project_key(event.project_id), encode(record), headers)
