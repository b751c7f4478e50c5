"""Tests for propagating trace context through bus records, including untrusted trace headers."""

from typing import Self

import pytest
from opentelemetry.sdk.trace import ReadableSpan
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from tests.kit.bus.records import RecordingProducer, deliver
from zarathustra.bus.records import Header, Record
from zarathustra.core.types import Topic
from zarathustra.runtime.consumer_loop.telemetry import LoopTelemetry
from zarathustra.runtime.traced_producer import trace_records
from zarathustra.telemetry.metrics import Metrics
from zarathustra.telemetry.otlp import OtlpTracer
from zarathustra.telemetry.tracing import SILENT

TASK = bytes(range(32))
TRACE = TASK[:16].hex()


class Scene:
    """A traced performer that sends one record, and a traced validator that handles it."""

    def __init__(self) -> None:
        self.spans = InMemorySpanExporter()
        self.performer = OtlpTracer("performer", SimpleSpanProcessor(self.spans))
        validator = OtlpTracer("validator", SimpleSpanProcessor(self.spans))
        self.loop = LoopTelemetry(Metrics("validator"), lambda: None, validator)

    async def send(self, record: Record) -> Record:
        """Send a record inside a performer span, and return the record as the bus receives it."""
        producer = RecordingProducer()
        with self.performer.open_span("propose", TASK):
            await trace_records(producer, self.performer).send([record])
        return producer.records[0]

    def handle(self, record: Record) -> ReadableSpan:
        with self.loop.around(deliver(record)):
            pass
        return self.spans.get_finished_spans()[-1]

    def find(self, name: str) -> ReadableSpan:
        (found,) = (span for span in self.spans.get_finished_spans() if span.name == name)
        return found


def describe(span: ReadableSpan) -> tuple[str, str]:
    """Return a span's trace ID and its parent's span ID, which is empty for a root span."""
    parent = f"{span.parent.span_id:016x}" if span.parent else ""
    return f"{span.get_span_context().trace_id:032x}", parent


def id_of(span: ReadableSpan) -> str:
    return f"{span.get_span_context().span_id:016x}"


async def test_handler_span_is_a_child_of_the_sender_span() -> None:
    scene = Scene()
    handled = scene.handle(await scene.send(Record(Topic.EVALUATIONS, TASK, b"value")))
    sent, proposed = scene.find("send evaluations.v1"), scene.find("propose")
    assert describe(handled) == (TRACE, id_of(sent))
    assert describe(sent) == (TRACE, id_of(proposed))
    assert describe(proposed) == (TRACE, "")


@pytest.mark.parametrize("header", [b"00-" + b"ab" * 16 + b"-" + b"cd" * 8 + b"-01", b"\xff", b"", b"00-0-0-01"])
def test_span_stays_in_the_task_trace_with_a_foreign_or_missing_header(header: bytes) -> None:
    record = Record(Topic.EVALUATIONS, TASK, b"value", {Header.TRACEPARENT: header})
    assert describe(Scene().handle(record)) == (TRACE, "")


def test_record_without_a_task_has_no_span() -> None:
    scene = Scene()
    with scene.loop.around(deliver(Record(Topic.CHAIN_EVENTS, TASK[:8], b"value"))):
        pass
    assert not scene.spans.get_finished_spans()


@pytest.mark.parametrize(
    "record",
    [
        Record(Topic.EVALUATIONS, TASK, b"value", {Header.TRACEPARENT: b"first"}),
        Record(Topic.CHAIN_EVENTS, TASK[:8], b"value"),
    ],
    ids=["put back", "of no task"],
)
async def test_record_with_a_traceparent_or_without_a_task_is_sent_unchanged(record: Record) -> None:
    assert await Scene().send(record) == record


async def test_record_is_sent_when_opentelemetry_is_disabled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTEL_SDK_DISABLED", "true")
    assert (await Scene().send(Record(Topic.EVALUATIONS, TASK, b"value"))).value == b"value"


async def test_wrapped_producer_is_opened_and_closed_with_the_wrapper() -> None:
    steps: list[str] = []

    class Producer(RecordingProducer):
        async def __aenter__(self) -> Self:
            steps.append("opened")
            return self

        async def __aexit__(self, *_error: object) -> None:
            steps.append("closed")

    async with trace_records(Producer(), Scene().performer):
        assert steps == ["opened"]
    assert steps == ["opened", "closed"]


def test_producer_is_not_wrapped_when_tracing_is_off() -> None:
    producer = RecordingProducer()
    assert trace_records(producer, SILENT) is producer
