"""Distributed tracing, with one trace per task to which the services of all operators add spans.

The trace id is the first half of the task id. A trace is therefore easy to look up, and a record cannot put a span into
another task's trace. Only the parent span travels with a record, in the W3C `traceparent` header.
"""

from contextlib import AbstractContextManager, nullcontext
from typing import Final, Protocol

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


class Tracer(Protocol):
    """Adds spans to the trace of a task. Its methods never block or raise."""

    def open_span(self, name: str, task_id: bytes, sender: bytes | None = None) -> AbstractContextManager[None]:
        """Return a context manager for a span. `sender` is the `traceparent` of the record that caused it, if any."""

    def note_sending(self, name: str, task_id: bytes) -> bytes:
        """Record a zero-length span for an outgoing Kafka record, and return the record's `traceparent` header.

        The span is a child of the task's current span.
        """


class SilentTracer:
    """A no-op `Tracer`, used when tracing is turned off."""

    def open_span(self, name: str, task_id: bytes, sender: bytes | None = None) -> AbstractContextManager[None]:
        """Return a context manager that records nothing, because tracing is off."""
        return nullcontext()

    def note_sending(self, name: str, task_id: bytes) -> bytes:
        """Return an empty `traceparent` header for an outgoing Kafka record, because tracing is off."""
        return b""


SILENT: Final = SilentTracer()


def open_tracer(service: str, url: str | None) -> Tracer:
    """Return a tracer that sends the spans of `service` to the OTLP collector at `url`, or a no-op one without a URL.

    Raises Invalid(BAD_SETTING) if the libraries are not installed.
    """
    if url is None:
        return SILENT
    try:
        from zarathustra.telemetry.otlp import build_tracer
    except ImportError as error:
        raise Invalid(Reason.BAD_SETTING, "TRACE_URL needs the extra `tracing`", missing=error.name) from error
    return build_tracer(service, url)
