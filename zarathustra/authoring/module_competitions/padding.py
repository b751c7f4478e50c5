"""Checks that extra padding does not change the baseline's score.

The owner pads each batch to its own longest row, but operators get every row padded to the longest of all. A module
that does not mask the padding scores worse then, and entrants would be paid just for adapting to it.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from math import ceil, sqrt
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.authoring.competitions.margins import MODULE_SHARE
from zarathustra.authoring.module_competitions.collating import list_rows
from zarathustra.authoring.module_competitions.loaders import split_evenly
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.authoring.module_competitions.sources import CollatedRows, fetch_rows
from zarathustra.converters.modules.state import copy_for_evaluation
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import count_rows
from zarathustra.formats.metrics import Metric, get_metric
from zarathustra.formats.metrics.positions import Positions

COMPARED_ROWS: Final = 512
BATCH_ROWS: Final = 8  # a language model's logits are large
CLEAR_CHANGE: Final = 3  # standard errors
REMEDY: Final = (
    "Your module or its loss counts the padding. Mask it there, and give padded labels the value -100. Or pad every "
    "batch to one fixed length, and train on that"
)


@dataclass(frozen=True)
class _RowLoss:
    """Computes each row's mean loss. The check needs a number for each row, which metrics such as AUC do not have."""

    pipeline: Pipeline
    metric: Metric | None  # None with the owner's own loss
    layout: Positions | None
    ignore_index: int | None

    def compute(self, module: nn.Module, columns: Mapping[str, Any]) -> Tensor:
        pipeline, losses = self.pipeline, []
        batch = pipeline.to_batch({name: columns[name] for name in (*pipeline.inputs, *pipeline.targets)})
        for numbers in split_evenly(range(count_rows(batch)), BATCH_ROWS):
            with_spare = [*numbers, numbers[0]]  # `squeeze` would remove the axis of a batch of one row
            part = {name: values[with_spare] for name, values in batch.items()}
            outputs = pipeline.run(module, part).detach().double()
            losses.append(self._compare(outputs, part[pipeline.targets[0]].reshape(len(outputs), -1))[:-1])
        return torch.cat(losses)

    def _compare(self, outputs: Tensor, targets: Tensor) -> Tensor:
        if self.metric is None:
            return outputs
        if outputs.numel() % targets.numel() or (self.metric.is_regression and outputs.numel() > targets.numel()):
            raise Invalid(Reason.BAD_SHAPE, "the outputs do not match the targets")
        if self.metric.is_regression:
            return (outputs.reshape(targets.shape) - targets).abs().nanmean(dim=1)
        logits = self._put_classes_first(outputs.reshape(len(outputs), -1), targets.shape[1])
        is_labelled = (targets >= 0) & (targets < logits.shape[1])
        if self.ignore_index is not None:
            is_labelled &= targets != self.ignore_index
        labels = torch.where(is_labelled, targets, 0).long()
        if self.metric.uses_top_class:
            losses = (logits.argmax(dim=1) != labels).double()
        else:
            losses = nn.functional.cross_entropy(logits, labels, reduction="none")
        return torch.where(is_labelled, losses, torch.nan).nanmean(dim=1)

    def _put_classes_first(self, outputs: Any, positions: int) -> Tensor:
        """Return logits as rows × classes × positions. A single logit is that of the second of two classes."""
        is_class_axis_first = self.layout is not None and self.layout.is_class_axis_first
        layout = Positions(outputs.shape[1] // positions, is_class_axis_first)
        logits = torch.as_tensor(layout.arrange(outputs)).transpose(1, 2)
        return logits if logits.shape[1] > 1 else torch.cat([torch.zeros_like(logits), logits], dim=1)


def check_padding(
    pipeline: Pipeline, own: ModuleOptions, metric_name: str | None, layout: Positions | None = None
) -> list[str]:
    """Return a finding if padding clearly changes the test rows' loss by more than an entry must gain to win."""
    if not isinstance(own.test, CollatedRows):
        return []
    metric = None if pipeline.loss is not None else get_metric(str(metric_name))
    try:
        in_batches, padded = _compute_both_losses(own.test, _RowLoss(pipeline, metric, layout, own.ignore_index))
    except Invalid:  # the module takes only full rows, or it has a fault that the scoring reports
        return []
    changes = padded - in_batches
    if len(changes) < 2 or not abs(changes.mean()) > CLEAR_CHANGE * changes.std() / sqrt(len(changes)):
        return []
    subject = (own.name or "loss") if metric is None else _name_loss(metric)
    finding = (
        f"padding every row to the longest one changes your module's {subject} from {in_batches.mean():.3g} to "
        f"{padded.mean():.3g}, compared with batches of {len(own.test.batches[0])}. {REMEDY}"
    )
    share = abs(changes.mean()) / abs(in_batches.mean() - (own.best or 0))
    return [f"Operators need rows of one shape, but {finding}."] if share > MODULE_SHARE else []


def _compute_both_losses(source: CollatedRows, loss: _RowLoss) -> tuple[Tensor, Tensor]:
    """Return some rows' losses in the owner's batches, and with full padding. Rows without a label are left out."""
    pipeline = loss.pipeline
    module = copy_for_evaluation(pipeline.module).requires_grad_(False)
    pairs = [torch.empty(0, 2, dtype=torch.float64)]
    for numbers in source.batches[:: ceil(len(source) / COMPARED_ROWS)]:  # the rows may be sorted
        rows = fetch_rows(source.dataset, numbers)
        in_batch = source.pad_like(rows, list_rows(source.collator.find_longest(rows, {})))
        padded = source.pad_like(rows, source.longest)
        if any(np.shape(in_batch[name]) != np.shape(padded[name]) for name in (*pipeline.inputs, *pipeline.targets)):
            pairs.append(torch.stack([loss.compute(module, in_batch), loss.compute(module, padded)], dim=1))
    losses = torch.cat(pairs)
    in_batches, with_padding = losses[losses.isfinite().all(dim=1)].T
    return in_batches, with_padding


def _name_loss(metric: Metric) -> str:
    if metric.is_regression:
        return "absolute error"
    return "error rate" if metric.uses_top_class else "log loss"
