"""The owner's module with all that creation has found out about it."""

from dataclasses import dataclass
from typing import Any

from zarathustra.drafting.options import Options
from zarathustra.formats.metrics.positions import Positions
from zarathustra.sdk.module_competitions.options import ModuleOptions
from zarathustra.sdk.module_competitions.pipeline import Pipeline
from zarathustra.sdk.module_competitions.rows import Rows
from zarathustra.sdk.module_competitions.scoring import build_evaluator


@dataclass(frozen=True)
class Job:
    """A pipeline and its options. It has `width` outputs in each row, and a `layout` if they are for positions."""

    pipeline: Pipeline
    own: ModuleOptions
    options: Options
    width: int
    layout: Positions | None

    def build_evaluator(self, rows: Rows) -> dict[str, Any]:
        """Return the evaluator without its scale and sizes. Raises Invalid if a label does not fit the metric."""
        labels = rows.list_labels(self.pipeline.labels)
        return build_evaluator(self.pipeline, labels, self.own, self.options, width=self.width, layout=self.layout)
