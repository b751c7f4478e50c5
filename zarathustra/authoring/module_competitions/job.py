"""The owner's module with all that creation has found out about it."""

from dataclasses import dataclass
from typing import Any

from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.authoring.module_competitions.rows import Rows
from zarathustra.authoring.module_competitions.scoring import build_evaluator
from zarathustra.drafting.options import Options
from zarathustra.formats.metrics.positions import Positions


@dataclass(frozen=True)
class Job:
    """A competition that is being created for the owner's module.

    Attributes:
        pipeline: The module, with the columns that it gets and the loss that follows it.
        module_options: The options that only a module has, such as `loss`, `call` and `ordered`.
        options: The options of any competition, such as its metric, prize and deadline.
        width: The number of the module's outputs in each row.
        layout: How those outputs are arranged, if they are the logits of tokens or pixels.
    """

    pipeline: Pipeline
    module_options: ModuleOptions
    options: Options
    width: int
    layout: Positions | None

    def build_evaluator(self, rows: Rows) -> dict[str, Any]:
        """Return the evaluator without its scale and sizes. Raises Invalid if a label does not fit the metric."""
        labels = rows.list_labels(self.pipeline.labels)
        return build_evaluator(
            self.pipeline, labels, self.module_options, self.options, width=self.width, layout=self.layout
        )
