"""The observer interface through which the consumer loop reports to logs, metrics and traces."""

from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from typing import Protocol

from zarathustra.bus.records import Delivery, Partition
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.reasons import Reason


class LoopObserver(Protocol):
    """Receives the consumer loop's events, for logs, metrics and traces. Its methods must not block or raise."""

    def around(self, delivery: Delivery) -> AbstractContextManager[None]:
        """Return a context manager to wrap each handler call, for example to bind log fields and open a span."""

    def on_turn(self) -> None:
        """Called after each iteration of the consumer loop, as a liveness heartbeat."""

    def on_handled(self, delivery: Delivery, produced: int) -> None: ...

    def on_retried(self, delivery: Delivery, error: Retry, attempt: int) -> None:
        """Called when delivery attempt number `attempt` has failed and the record is requeued."""

    def on_dead_lettered(self, delivery: Delivery, reason: Reason, error: ZarathustraError) -> None: ...

    def on_dropped(self, delivery: Delivery, reason: Reason) -> None:
        """Called when a record is dropped without a dead letter.

        Either its sender exceeded the `DeadLetterQuota`, or only a newer release knows its type.
        """

    def on_bus_error(self, error: Retry) -> None:
        """Called when a Kafka request fails. The loop retries it."""

    def on_lags(self, lags: Mapping[Partition, int]) -> None:
        """Report the consumer lag of each partition that this consumer owns."""

    def on_in_flight(self, records_in_flight: int, put_back: int) -> None:
        """Report the number of new and of requeued records in flight."""


class SilentObserver:
    """A `LoopObserver` that does nothing."""

    def around(self, delivery: Delivery) -> AbstractContextManager[None]:
        return nullcontext()

    def on_turn(self) -> None: ...

    def on_handled(self, delivery: Delivery, produced: int) -> None: ...

    def on_retried(self, delivery: Delivery, error: Retry, attempt: int) -> None: ...

    def on_dead_lettered(self, delivery: Delivery, reason: Reason, error: ZarathustraError) -> None: ...

    def on_dropped(self, delivery: Delivery, reason: Reason) -> None: ...

    def on_bus_error(self, error: Retry) -> None: ...

    def on_lags(self, lags: Mapping[Partition, int]) -> None: ...

    def on_in_flight(self, records_in_flight: int, put_back: int) -> None: ...
