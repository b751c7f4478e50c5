"""Tests that padding all rows to the longest one leaves the baseline's score as it is in the owner's own batches."""

from collections.abc import Mapping
from math import ceil, sqrt
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.modules.state import copy_for_evaluation
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.metrics import Metric, get_metric
from zarathustra.sdk.module_competitions.collating import list_rows
from zarathustra.sdk.module_competitions.loaders import split_evenly
from zarathustra.sdk.module_competitions.options import ModuleOptions
from zarathustra.sdk.module_competitions.pipeline import Pipeline
from zarathustra.sdk.module_competitions.sources import CollatedRows, fetch_rows

COMPARED_ROWS: Final = 512
BATCH_ROWS: Final = 8  # a language model's logits are large
CLEAR_CHANGE: Final = 3  # standard errors
# Shares of the distance from a perfect score. An entry must gain the first one to win.
NOTABLE_CHANGE: Final = 0.01
REFUSED_CHANGE: Final = 0.05
REMEDY: Final = (
    "Your module or its loss counts the padding. Mask it there, and give padded labels the value -100. Or pad every "
    "batch to one fixed length, and train on that"
)


def check_padding(pipeline: Pipeline, own: ModuleOptions, metric_name: str | None) -> list[str]:
    """Raise Invalid(BAD_DATA) if padding clearly changes the test rows' loss, and warn of a small change."""
    if not isinstance(own.test, CollatedRows):
        return []
    metric = None if pipeline.loss else get_metric(str(metric_name))
    try:
        in_batches, padded = _compute_both_losses(pipeline, own.test, metric)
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
    if share > REFUSED_CHANGE:
        raise Invalid(Reason.BAD_DATA, f"operators need rows of one shape, but {finding}")
    return [f"Operators need rows of one shape, and {finding}."] if share > NOTABLE_CHANGE else []


def _compute_both_losses(pipeline: Pipeline, source: CollatedRows, metric: Metric | None) -> tuple[Tensor, Tensor]:
    """Return some rows' losses in the owner's batches, and with full padding. Rows without a label are left out."""
    module = copy_for_evaluation(pipeline.module).requires_grad_(False)
    pairs = [torch.empty(0, 2, dtype=torch.float64)]
    for numbers in source.batches[:: ceil(len(source) / COMPARED_ROWS)]:  # the rows may be sorted
        rows = fetch_rows(source.dataset, numbers)
        in_batch = source.pad_like(rows, list_rows(source.collator.find_longest(rows, {})))
        padded = source.pad_like(rows, source.longest)
        if any(np.shape(in_batch[name]) != np.shape(padded[name]) for name in (*pipeline.inputs, *pipeline.targets)):
            pairs.append(torch.stack([_compute_losses(pipeline, module, one, metric) for one in (in_batch, padded)], 1))
    losses = torch.cat(pairs)
    in_batches, with_padding = losses[losses.isfinite().all(dim=1)].T
    return in_batches, with_padding


def _compute_losses(pipeline: Pipeline, module: nn.Module, columns: Mapping[str, Any], metric: Metric | None) -> Tensor:
    batch = pipeline.to_batch({name: columns[name] for name in (*pipeline.inputs, *pipeline.targets)})
    losses = []
    for numbers in split_evenly(range(len(batch[pipeline.inputs[0]])), BATCH_ROWS):
        part = {name: values[[*numbers, numbers[0]]] for name, values in batch.items()}  # `squeeze` mistakes one row
        outputs = pipeline.run(module, part).detach().double()
        losses.append((outputs if metric is None else _compare(outputs, part[pipeline.targets[0]], metric))[:-1])
    return torch.cat(losses)


def _name_loss(metric: Metric) -> str:
    if metric.is_regression:
        return "absolute error"
    return "error rate" if metric.uses_top_class else "log loss"


def _compare(outputs: Tensor, targets: Tensor, metric: Metric) -> Tensor:
    """Return each row's mean loss, which stands in for the metric: many metrics have no value for a single row."""
    rows, values = len(targets), targets.reshape(len(targets), -1)
    if outputs.numel() % targets.numel() or (metric.is_regression and outputs.numel() > targets.numel()):
        raise Invalid(Reason.BAD_SHAPE, "the outputs do not match the targets")
    if metric.is_regression:
        return (outputs.reshape(rows, -1) - values).abs().mean(dim=1)
    has_classes_last = outputs.shape[:-1] == targets.shape
    if has_classes_last and outputs.ndim > 2 and outputs[:, 0].shape == targets.shape:
        return torch.full((rows,), torch.nan, dtype=outputs.dtype)  # the classes could be on either axis
    logits = (outputs if has_classes_last else outputs.movedim(min(1, outputs.ndim - 1), -1)).reshape(*values.shape, -1)
    if logits.shape[-1] == 1:  # two classes share one logit
        logits = torch.cat([torch.zeros_like(logits), logits], dim=-1)
    is_labelled = (values >= 0) & (values < logits.shape[-1])
    labels = torch.where(is_labelled, values, 0).long()
    if metric.uses_top_class:
        losses = (logits.argmax(dim=-1) != labels).double()
    else:
        losses = nn.functional.cross_entropy(logits.transpose(1, 2), labels, reduction="none")
    return torch.where(is_labelled, losses, 0).sum(dim=1) / is_labelled.sum(dim=1)
