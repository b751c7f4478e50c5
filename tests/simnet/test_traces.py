"""Tests that all services that work on a submission contribute spans to a single trace."""

from collections import defaultdict

from opentelemetry.sdk.trace import ReadableSpan
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import BETTER_PARAMETERS, open_project
from zarathustra.telemetry.otlp import OtlpTracer


async def test_every_service_adds_to_the_trace_of_a_submission(net: Simnet) -> None:
    spans = InMemorySpanExporter()
    net.open_tracer = lambda service: OtlpTracer(service, SimpleSpanProcessor(spans))
    published = await open_project(net)
    task = (await published.settle(BETTER_PARAMETERS)).task_id
    await net.wait_blocks(1)

    traces = defaultdict(list)
    for span in spans.get_finished_spans():
        traces[span.get_span_context().trace_id].append(span)
    assert len(traces) == 2  # one for the baseline and one for the submission
    seen = {name_of(span) for span in traces[int.from_bytes(task[:16], "big")]}
    votes = {(f"validator-{number}", "handle evaluations.v1") for number in (1, 2, 3)}
    assert votes | {("aggregator-1", "send certificates.v1"), ("aggregator-1", "handle certificates.v1")} <= seen
    assert {name for _, name in seen} >= {"propose", "send evaluations.v1", "send attestations.v1"}


def name_of(span: ReadableSpan) -> tuple[str, str]:
    """Return the service of a span, and its name."""
    return str(span.resource.attributes["service.name"]), span.name
