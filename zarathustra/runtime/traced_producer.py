"""Propagates trace context through Kafka, so that a consumer's span becomes a child of the sender's."""

from collections.abc import Sequence
from dataclasses import replace
from types import TracebackType
from typing import Self

from zarathustra.bus.port import Producer
from zarathustra.bus.records import Header, Record
from zarathustra.telemetry.tracing import SILENT, Tracer

TASK_ID_LENGTH = 32  # bytes of the key, in every topic that is keyed by task


class TracedProducer:
    """A `port.Producer` that adds a `traceparent` header to task records. Requeued records keep their original one."""

    def __init__(self, producer: Producer, tracer: Tracer) -> None:
        self._producer = producer
        self._tracer = tracer

    async def __aenter__(self) -> Self:
        await self._producer.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._producer.__aexit__(kind, error, trace)

    async def send(self, records: Sequence[Record]) -> None:
        """Send records through the wrapped producer, adding a `traceparent` header to those about a task."""
        await self._producer.send([self._add_traceparent(record) for record in records])

    def _add_traceparent(self, record: Record) -> Record:
        if len(record.key) != TASK_ID_LENGTH or Header.TRACEPARENT in record.headers:
            return record
        sender = self._tracer.note_sending(f"send {record.topic}", record.key)
        return replace(record, headers={**record.headers, Header.TRACEPARENT: sender})


def trace_records(producer: Producer, tracer: Tracer) -> Producer:
    """Wrap a producer so that its records carry trace context. Returns it unchanged if tracing is off."""
    return producer if tracer is SILENT else TracedProducer(producer, tracer)
