"""Prometheus metrics named `zarathustra_<service>_<noun>_<unit>`; each is declared once, with its help text.

Names that begin with `eigen_` stay as they are: EigenLayer's specification defines them for all services.

Each service instance has its own registry, so that several instances can run in one process (`tests/simnet`).
"""

from collections.abc import Sequence
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, ProcessCollector, generate_latest

ECOSYSTEM_PREFIX: Final = "eigen_"
SECONDS_BUCKETS = (0.005, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 120, 300)


class Metrics:
    """The Prometheus registry of one service instance, with helpers that prefix metric names."""

    def __init__(self, service: str) -> None:
        self.service = service
        self.registry = CollectorRegistry()
        ProcessCollector(registry=self.registry)
        self.ready = self.gauge("ready", "1 if the service is ready, otherwise 0")
        self.waiting_for = self.gauge(
            "waiting_for", "1 for each failing dependency or stalled loop of the service", ["dependency", "reason"]
        )

    def counter(self, name: str, help_text: str, labels: Sequence[str] = ()) -> Counter:
        return Counter(self._full_name(name), help_text, labels, registry=self.registry)

    def gauge(self, name: str, help_text: str, labels: Sequence[str] = ()) -> Gauge:
        return Gauge(self._full_name(name), help_text, labels, registry=self.registry)

    def histogram(self, name: str, help_text: str, labels: Sequence[str] = ()) -> Histogram:
        return Histogram(self._full_name(name), help_text, labels, registry=self.registry, buckets=SECONDS_BUCKETS)

    def render(self) -> bytes:
        """Return the metrics in Prometheus' text format."""
        return generate_latest(self.registry)

    def _full_name(self, name: str) -> str:
        return build_full_name(self.service, name)


def build_full_name(service: str, name: str) -> str:
    """Return a metric's full Prometheus name, which has the service's prefix unless it is an `eigen_` metric."""
    return name if name.startswith(ECOSYSTEM_PREFIX) else f"zarathustra_{service}_{name}"
