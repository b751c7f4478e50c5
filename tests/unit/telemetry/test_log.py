"""Tests for JSON log lines, metric names, and the log messages about an unreachable trace collector."""

import io
import json
import logging
from collections.abc import Iterator
from typing import Any

import pytest
import structlog
from requests import Response, Session
from requests.adapters import HTTPAdapter

from zarathustra.core.errors import Invalid
from zarathustra.runtime.settings import Secret
from zarathustra.telemetry.log import configure_logging, get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.telemetry.otlp import QuietSpanExporter

TASK = b"\xab" * 32


class Lines(io.StringIO):
    def parse(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.getvalue().splitlines()]


@pytest.fixture
def lines() -> Iterator[Lines]:
    """Capture everything that is logged during the test; restore the logging of the process afterwards."""
    root = logging.getLogger()
    handlers, level = root.handlers, root.level
    stream = Lines()
    configure_logging("test", stream=stream)
    yield stream
    structlog.reset_defaults()
    structlog.contextvars.clear_contextvars()
    root.handlers, root.level = handlers, level


def test_log_line_has_service_level_time_and_fields(lines: Lines) -> None:
    get_logger(component="part").info("Task looked at", attempt=2)
    (line,) = lines.parse()
    assert line.pop("timestamp").endswith("Z")
    assert line == {
        "service": "test", "component": "part", "level": "info", "event": "Task looked at", "attempt": 2,
    }  # fmt: skip


class Collector(HTTPAdapter):
    """Fake trace collector that responds with the given HTTP status codes in order."""

    def __init__(self, *statuses: int) -> None:
        super().__init__()
        self.statuses = iter(statuses)

    def send(self, *_request: object, **_options: object) -> Response:
        response = Response()
        response.status_code = next(self.statuses)
        return response


def test_exporter_logs_only_the_start_and_end_of_a_collector_outage(lines: Lines) -> None:
    session, statuses = Session(), (200, 401, 401, 200, 200, 401)
    session.mount("http://", Collector(*statuses))
    exporter = QuietSpanExporter("http://collector", session)
    for _ in statuses:
        exporter.export([])
    assert [line["level"] for line in lines.parse()] == ["error", "info", "error"]
    assert "401" in lines.parse()[0]["event"]


def test_bytes_are_logged_as_hex(lines: Lines) -> None:
    get_logger().info("x", task_id=TASK)
    assert lines.parse()[0]["task_id"] == "0x" + TASK.hex()


def test_secret_is_masked_with_asterisks(lines: Lines) -> None:
    get_logger().info("x", password=Secret("hunter2"), nested={"password": Secret("hunter2")})
    assert "hunter2" not in lines.getvalue()


def test_message_below_the_log_level_is_dropped(lines: Lines) -> None:
    configure_logging("test", level="warning", stream=lines)
    get_logger().info("x")
    get_logger().warning("y")
    assert [line["event"] for line in lines.parse()] == ["y"]


def test_exception_is_logged_on_one_line(lines: Lines) -> None:
    try:
        raise ValueError("a bug")
    except ValueError:
        get_logger().exception("Service crashed")
    (line,) = lines.parse()
    assert "ValueError: a bug" in line["exception"]


def test_library_warning_uses_the_same_log_format(lines: Lines) -> None:
    logging.getLogger("aiohttp").warning("peer %s is away", "p1")
    logging.getLogger("aiohttp").info("chatter")
    (line,) = lines.parse()
    assert (line["event"], line["logger"], line["level"]) == ("peer p1 is away", "aiohttp", "warning")


def test_repeated_kafka_broker_down_messages_are_suppressed(lines: Lines) -> None:
    logging.getLogger("aiokafka.conn").error("broker b1 is away")
    assert not lines.parse()


def test_unknown_log_level_is_rejected() -> None:
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        configure_logging("test", level="loud")


# ---- metrics


def test_two_services_in_one_process_have_separate_metrics() -> None:
    first, second = Metrics("first"), Metrics("second")
    first.counter("records", "Records").inc()
    second.counter("records", "Records").inc(2)
    assert b"zarathustra_first_records_total 1.0" in first.render()
    assert b"zarathustra_second_records_total 2.0" in second.render()
    assert b"zarathustra_second" not in first.render()
