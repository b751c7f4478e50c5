"""Seeded outputs, targets and weights for every metric. Philox's raw bits and exact arithmetic keep them stable."""

from dataclasses import dataclass
from typing import Any

import numpy as np

from zarathustra.core.types import Micro
from zarathustra.formats.metrics import METRICS, Metric
from zarathustra.scoring.holdout import compute_pseudo_values

ROWS = 517  # blocks of 16 and of 17 rows
TABLE_METRICS = [
    name
    for name, metric in METRICS.items()
    if (metric.is_regression or metric.is_classification) and metric.top_k in (0, 3) and not metric.needs_positions
]


@dataclass(frozen=True)
class MetricRows:
    """A model's outputs on some rows. With several targets, a classifier has one logit for each."""

    metric: Metric
    outputs: Any
    targets: Any
    weights: Any
    positive_class: int

    def compute_pseudo_values(self) -> tuple[Micro, ...]:
        options = {"positive_class": self.positive_class, "target_count": self.targets.shape[1]}
        return compute_pseudo_values(self.metric.name, self.outputs, self.targets, weights=self.weights, **options)


def build_metric_rows(name: str, seed: int, *, target_count: int = 1, has_weights: bool = False) -> MetricRows:
    """Return rows with tied outputs, imbalanced classes, and some weights of 0."""
    metric, stream = METRICS[name], np.random.Philox(seed)

    def draw(columns: int, steps: int = 2**20) -> Any:
        return (stream.random_raw(ROWS * columns) % np.uint64(steps)).reshape(ROWS, columns) / steps

    if metric.is_regression:
        targets = 0.5 + 9 * draw(target_count) * np.arange(1, target_count + 1)
        outputs = targets * (0.5 + draw(target_count))
    elif metric.is_binary or target_count > 1:
        targets = (draw(target_count) < 0.25).astype(np.float64)
        outputs = targets + 2 * draw(target_count, steps=16) - 1.5
    else:
        targets = np.floor(4 * draw(1) * draw(1))
        outputs = np.eye(4)[targets[:, 0].astype(int)] + 2 * draw(4, steps=16)
    weights = 7 * draw(1, steps=10)[:, 0] if has_weights else None
    return MetricRows(metric, outputs, targets, weights, seed % 2 if metric.needs_positive_class else 1)
