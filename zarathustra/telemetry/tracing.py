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
        """Add a zero-length span under the task's current span, and return its `traceparent` header."""


class SilentTracer:
    """A `Tracer` that does nothing."""

    def open_span(self, name: str, task_id: bytes, sender: bytes | None = None) -> AbstractContextManager[None]:
        """See `Tracer`."""
        return nullcontext()

    def note_sending(self, name: str, task_id: bytes) -> bytes:
        """See `Tracer`."""
        return b""


SILENT: Final = SilentTracer()


def open_tracer(service: str, url: str | None) -> Tracer:
    """Return a tracer that sends the spans of `service` to the collector at `url`; without one, SILENT.

    Raises Invalid(BAD_SETTING) if the libraries are not installed.
    """
    if url is None:
        return SILENT
    try:
        from zarathustra.telemetry.otlp import build_tracer
    except ImportError as error:
        raise Invalid(Reason.BAD_SETTING, "TRACE_URL needs the extra `tracing`", missing=error.name) from error
    return build_tracer(service, url)
