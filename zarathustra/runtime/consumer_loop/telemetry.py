"""Logs, metrics and traces for the Kafka consumer loop."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

import structlog

from zarathustra.bus.kafka.batches import count_skipped_batches
from zarathustra.bus.records import Delivery, Header, Partition
from zarathustra.core.errors import Retry, TooEarly, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.runtime.traced_producer import TASK_ID_LENGTH
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.telemetry.tracing import SILENT, Tracer


class LoopTelemetry:
    """A `LoopObserver` that writes Prometheus metrics, logs and traces."""

    def __init__(self, metrics: Metrics, note_turn: Callable[[], None], tracer: Tracer = SILENT) -> None:
        self._log = get_logger(component="map-loop")
        self._tracer = tracer
        self.on_turn = note_turn
        self._handled = metrics.counter("records_handled", "Records handled completely", ["topic"])
        self._retried = metrics.counter(
            "records_retried", "Delivery attempts that failed temporarily and were requeued", ["reason"]
        )
        self._dead = metrics.counter("dead_letters", "Records sent to the dead-letter topic", ["topic", "reason"])
        self._dropped = metrics.counter("dropped_records", "Records dropped without a dead letter", ["topic", "reason"])
        self._bus_errors = metrics.counter("bus_errors", "Failed Kafka requests")
        self._lag = metrics.gauge("lag_records", "Consumer lag, in records", ["topic", "partition"])
        self._reported_lags: dict[Partition, int] = {}
        self._open = metrics.gauge("records_in_flight", "Records in flight")
        metrics.gauge(
            "packed_batches", "Record batches skipped because they were compressed or too short"
        ).set_function(lambda: sum(count_skipped_batches().values()))
        self._put_back = metrics.gauge("put_back_records", "Records waiting for their next delivery attempt")

    @contextmanager
    def around(self, delivery: Delivery) -> Iterator[None]:
        record = delivery.record
        with structlog.contextvars.bound_contextvars(topic=record.topic):
            if len(record.key) != TASK_ID_LENGTH:
                yield
                return
            sender = record.headers.get(Header.TRACEPARENT)
            with (
                structlog.contextvars.bound_contextvars(task_id=record.key),
                self._tracer.open_span(f"handle {record.topic}", record.key, sender),
            ):
                yield

    def on_handled(self, delivery: Delivery, produced: int) -> None:
        self._handled.labels(topic=delivery.record.topic).inc()

    def on_retried(self, delivery: Delivery, error: Retry, attempt: int) -> None:
        self._retried.labels(reason=error.reason.code).inc()
        log = self._log.debug if isinstance(error, TooEarly) else self._log.warning
        log("Record put back", **_log_fields(delivery), attempt=attempt, reason=error.reason.code, error=str(error))

    def on_dead_lettered(self, delivery: Delivery, reason: Reason, error: ZarathustraError) -> None:
        self._dead.labels(topic=delivery.record.topic, reason=reason.code).inc()
        self._log.warning("Record dead-lettered", **_log_fields(delivery), reason=reason.code, error=str(error))

    def on_dropped(self, delivery: Delivery, reason: Reason) -> None:
        self._dropped.labels(topic=delivery.record.topic, reason=reason.code).inc()

    def on_bus_error(self, error: Retry) -> None:
        self._bus_errors.inc()
        self._log.warning("Bus did not answer", reason=error.reason.code, error=str(error))

    def on_lags(self, lags: Mapping[Partition, int]) -> None:
        if lags == self._reported_lags:
            return
        self._reported_lags = dict(lags)
        self._lag.clear()  # a partition that moved to another replica must not be counted here too
        for partition, lag in lags.items():
            self._lag.labels(topic=partition.topic, partition=str(partition.number)).set(lag)

    def on_in_flight(self, records_in_flight: int, put_back: int) -> None:
        self._open.set(records_in_flight)
        self._put_back.set(put_back)


def _log_fields(delivery: Delivery) -> dict[str, object]:
    return {
        "topic": delivery.record.topic,
        "partition": delivery.partition,
        "offset": delivery.offset,
        "task_id": delivery.record.key,
    }
