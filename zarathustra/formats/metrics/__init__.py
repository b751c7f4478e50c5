"""The metrics that an evaluator can name. Each is one record in `table`, and no other module interprets a name."""

from zarathustra.formats.metrics.table import (
    MEAN_ACCURACY,
    METRICS,
    Metric,
    Objective,
    Task,
    abbreviate_metrics,
    get_metric,
    list_metrics,
)

__all__ = [
    "MEAN_ACCURACY",
    "METRICS",
    "Metric",
    "Objective",
    "Task",
    "abbreviate_metrics",
    "get_metric",
    "list_metrics",
]
