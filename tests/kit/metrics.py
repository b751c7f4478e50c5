"""Reads a service's metrics."""

from zarathustra.telemetry.metrics import Metrics, build_full_name


def count(metrics: Metrics, name: str, **labels: str) -> float:
    """Return a metric's value, or 0 if the series does not exist yet."""
    return metrics.registry.get_sample_value(build_full_name(metrics.service, name), labels) or 0.0
