"""Tells the table readers which columns hold numbers or classes, according to a competition's options."""

from collections.abc import Sequence

from zarathustra.datasets.tables.table import Request
from zarathustra.drafting.options import METRICS, Options
from zarathustra.formats.metrics import get_metric


def build_request(needed: Sequence[str], dropped: Sequence[str], options: Options) -> Request:
    """Return the request for a host's labelled table."""
    numeric = [*filter(None, [options.time, options.weight]), *options.other_targets]
    target = list(filter(None, [options.target]))
    if options.other_targets or needs_numbers(options.metric):
        return Request(needed, dropped, numeric=[*numeric, *target])
    has_classes = options.has_classes or options.metric is not None
    return Request(needed, dropped, numeric=numeric, classes=target if has_classes else ())


def needs_numbers(option: str | None) -> bool:
    """Return whether a metric depends on the labels' values or on their order."""
    if option is None:
        return False
    metric = get_metric(METRICS.get(option, option))
    return metric.is_regression or metric.is_ordinal
