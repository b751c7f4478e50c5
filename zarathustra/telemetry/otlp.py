"""OpenTelemetry implementation of `Tracer`. A background thread exports spans in batches, and tolerates outages."""

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from opentelemetry.context import Context
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import ReadableSpan, SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExportResult
from opentelemetry.sdk.trace.id_generator import RandomIdGenerator
from opentelemetry.sdk.trace.sampling import ALWAYS_ON
from opentelemetry.trace import NonRecordingSpan, Span, SpanContext, get_current_span, set_span_in_context, use_span
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from requests import Session  # noqa: TID251  (OpenTelemetry sends with it)

from zarathustra.telemetry.log import get_logger

TRACE_ID_BYTES: Final = 16
SEND_SECONDS: Final = 2.0  # the longest that an unreachable collector delays shutdown
HEADER: Final = "traceparent"


class OtlpTracer:
    """A `tracing.Tracer` that samples every span, ignoring the sampling flags of untrusted senders."""

    def __init__(self, service: str, processor: SpanProcessor) -> None:
        self._ids = _TraceIdGenerator()
        resource = Resource({"service.namespace": "zarathustra", "service.name": service})
        provider = TracerProvider(ALWAYS_ON, resource, id_generator=self._ids)
        provider.add_span_processor(processor)
        self._tracer = provider.get_tracer("zarathustra")
        self._format = TraceContextTextMapPropagator()

    @contextmanager
    def open_span(self, name: str, task_id: bytes, sender: bytes | None = None) -> Iterator[None]:
        """Record a span in a task's trace while the `with` block runs.

        `sender` is the `traceparent` header of the Kafka record that caused the span, if any.
        """
        with use_span(self._start_span(name, task_id, self._parse_traceparent(sender)), end_on_exit=True):
            yield

    def note_sending(self, name: str, task_id: bytes) -> bytes:
        """Record a zero-length span for an outgoing Kafka record, and return the record's `traceparent` header."""
        span = self._start_span(name, task_id, get_current_span().get_span_context())
        span.end()
        carrier: dict[str, str] = {}
        self._format.inject(carrier, set_span_in_context(span))
        return carrier.get(HEADER, "").encode()  # empty with OTEL_SDK_DISABLED

    def _start_span(self, name: str, task_id: bytes, parent: SpanContext) -> Span:
        """Start a span in the task's trace. A parent from a different trace is ignored."""
        self._ids.trace_id = int.from_bytes(task_id[:TRACE_ID_BYTES], "big")
        is_parent = parent.trace_id == self._ids.trace_id
        context = set_span_in_context(NonRecordingSpan(parent), Context()) if is_parent else Context()
        return self._tracer.start_span(name, context, attributes={"task_id": f"0x{task_id.hex()}"})

    def _parse_traceparent(self, sender: bytes | None) -> SpanContext:
        carrier = {} if sender is None else {HEADER: sender.decode("ascii", errors="replace")}
        return get_current_span(self._format.extract(carrier, Context())).get_span_context()


class _TraceIdGenerator(RandomIdGenerator):
    """Id generator that gives a root span the preset `trace_id` instead of a random one."""

    trace_id = 0

    def generate_trace_id(self) -> int:
        return self.trace_id


class QuietSpanExporter(OTLPSpanExporter):
    """OTLP span exporter that logs once when the collector fails, and once when it recovers."""

    def __init__(self, url: str, session: Session | None = None) -> None:
        super().__init__(url, timeout=SEND_SECONDS, session=session)
        self._is_failing = False
        logging.getLogger(OTLPSpanExporter.__module__).addFilter(self._is_first_failure)

    def _is_first_failure(self, _line: logging.LogRecord) -> bool:
        """Log filter that lets through only the first export error of an outage."""
        was_failing, self._is_failing = self._is_failing, True
        return not was_failing

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = super().export(spans)
        if result is SpanExportResult.SUCCESS and self._is_failing:
            self._is_failing = False
            get_logger(component="traces").info("Collector takes spans again")
        return result


def build_tracer(service: str, url: str) -> OtlpTracer:
    """Build a service's OTLP tracer. Pending spans are flushed when the process exits."""
    return OtlpTracer(service, BatchSpanProcessor(QuietSpanExporter(url)))
