"""Tests for the consumer loop's metrics and log messages."""

import io
import json

from tests.kit.bus.records import deliver
from tests.kit.metrics import count
from zarathustra.bus.records import Partition, Record
from zarathustra.core.errors import Invalid, Retry, TooEarly
from zarathustra.core.reasons import Reason
from zarathustra.runtime.consumer_loop.telemetry import LoopTelemetry
from zarathustra.telemetry.log import configure_logging, get_logger
from zarathustra.telemetry.metrics import Metrics

TASK = b"\xab" * 32
HERE, MOVED = Partition("in.v1", 0), Partition("in.v1", 1)


def test_lag_of_a_partition_moved_to_another_replica_is_not_counted() -> None:
    metrics = Metrics("test")
    telemetry = LoopTelemetry(metrics, lambda: None)
    telemetry.on_lags({HERE: 1, MOVED: 2})
    telemetry.on_lags({HERE: 3})
    assert [count(metrics, "lag_records", topic="in.v1", partition=partition) for partition in "01"] == [3, 0]


def test_new_and_requeued_records_have_separate_gauges() -> None:
    metrics = Metrics("test")
    LoopTelemetry(metrics, lambda: None).on_in_flight(5, 7)
    assert (count(metrics, "records_in_flight"), count(metrics, "put_back_records")) == (5, 7)


def read_log(log: io.StringIO) -> list[dict[str, object]]:
    return [json.loads(line) for line in log.getvalue().splitlines()]


def test_every_kind_of_failure_is_logged_and_counted() -> None:
    metrics, log, delivery = Metrics("test"), io.StringIO(), deliver(Record("in.v1", b"k", b"v"), offset=7)
    configure_logging("test", stream=log)
    telemetry = LoopTelemetry(metrics, lambda: None)
    telemetry.on_retried(delivery, Retry(Reason.RPC_UNREACHABLE, "ask node"), 3)
    telemetry.on_dead_lettered(delivery, Reason.OVERSIZE, Invalid(Reason.OVERSIZE, "record"))
    telemetry.on_dropped(delivery, Reason.BAD_ENVELOPE)
    telemetry.on_bus_error(Retry(Reason.BUS_UNREACHABLE, "fetch"))
    assert [line["reason"] for line in read_log(log)] == ["rpc_unreachable", "oversize", "bus_unreachable"]
    assert (read_log(log)[1]["partition"], read_log(log)[1]["offset"]) == (0, 7)
    assert count(metrics, "records_retried_total", reason=Reason.RPC_UNREACHABLE.code) == 1
    assert count(metrics, "dead_letters_total", topic="in.v1", reason=Reason.OVERSIZE.code) == 1
    assert count(metrics, "dropped_records_total", topic="in.v1", reason=Reason.BAD_ENVELOPE.code) == 1
    assert count(metrics, "bus_errors_total") == 1


def test_retry_of_a_premature_record_logs_no_warning() -> None:
    log = io.StringIO()
    configure_logging("test", level="DEBUG", stream=log)
    telemetry = LoopTelemetry(Metrics("test"), lambda: None)
    for error in (TooEarly(Reason.NO_SEED, "wait"), Retry(Reason.EVALUATOR_BUSY, "ask")):
        telemetry.on_retried(deliver(Record("in.v1", b"k", b"v")), error, 1)
    assert [line["level"] for line in read_log(log)] == ["debug", "warning"]


def test_log_lines_carry_the_task_id_only_while_its_record_is_handled() -> None:
    log, telemetry = io.StringIO(), LoopTelemetry(Metrics("test"), lambda: None)
    configure_logging("test", stream=log)
    for key in (TASK, b"\x01"):
        with telemetry.around(deliver(Record("in.v1", key, b"v"))):
            get_logger().info("inside")
    get_logger().info("outside")
    assert [line.get("task_id") for line in read_log(log)] == ["0x" + TASK.hex(), None, None]
    assert [line.get("topic") for line in read_log(log)] == ["in.v1", "in.v1", None]
