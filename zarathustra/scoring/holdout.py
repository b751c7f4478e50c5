"""Scoring on a hidden test set: each row is used once, and a delete-one-block jackknife gives the uncertainty.

A model's 32 "rounds" are its jackknife pseudo-values. With s the score on all rows and sᵢ the score without block i,
they are s + 31 · (mean of the sᵢ − sᵢ). Their mean is s and their standard error is the jackknife's, so a paired t
bound on two models' pseudo-values is the jackknife confidence bound of the gain.

Sums are correctly rounded and the rest is rational arithmetic, so every machine computes the same integers.
"""

import math
from collections.abc import Iterator, Sequence
from fractions import Fraction
from itertools import accumulate, islice, pairwise
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import ModelRun, jackknife_lower_bound
from zarathustra.core.reasons import Reason
from zarathustra.core.types import MAX_SCORE_MICRO, Micro
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import Evaluator, Samples
from zarathustra.formats.evaluators.goals import NEXT_TOKEN, RMSE, ROUND_METRICS
from zarathustra.formats.evaluators.holdout import BLOCKS, split_blocks
from zarathustra.scoring.engines import Graph, iter_sequence_losses
from zarathustra.scoring.metrics import (
    EXACT_LOSSES,
    MICRO,
    WHOLE_ROUND,
    Columns,
    compute_losses,
    compute_variances,
    validate_shapes,
)
from zarathustra.scoring.next_token import compute_sequence_losses
from zarathustra.scoring.provenance import compute_checksum

# The pseudo-values of a model if any of them leaves the range of scores. Clipping only that one would hide the worst
# block and flatter the model. With the lowest score in every block, it cannot beat any baseline.
OUT_OF_RANGE: Final = (Micro(-MAX_SCORE_MICRO),) * BLOCKS
MAX_SUMMABLE_LOSS: Final = 1e300  # sums of larger losses could overflow


def compute_pseudo_values(metric: str, outputs: Columns, targets: Columns, *, unit: float = 1.0) -> tuple[Micro, ...]:
    """Return a model's BLOCKS jackknife pseudo-values, whose mean is its score, or OUT_OF_RANGE.

    `outputs` and `targets` are rows × columns, as in `metrics`. Each loss is multiplied by `unit`. Raises
    Invalid(BAD_SHAPE), or Invalid(BAD_SCORE) if the metric is undefined on the whole set or with some block left out.
    """
    return _jackknife(metric, _measure_rows(metric, outputs, targets, unit), targets)


def compute_lower_bound(baseline: Sequence[Micro], challenger: Sequence[Micro]) -> Micro:
    """Return the lower confidence bound of a model's improvement over the baseline, from jackknife pseudo-values.

    Raises Invalid(OUT_OF_RANGE) if the baseline's values are out of range.
    """
    validate_baseline(baseline)
    return jackknife_lower_bound(baseline, challenger)


def validate_baseline(pseudo_values: Sequence[Micro]) -> None:
    """Raise Invalid(OUT_OF_RANGE) if the baseline model's score is outside the supported range.

    An out-of-range score is replaced by the lowest possible score, so even a worse model could appear to beat the
    baseline.
    """
    if tuple(pseudo_values) == OUT_OF_RANGE:
        raise Invalid(Reason.OUT_OF_RANGE, "a block's score is beyond ±1000: scale the target, or remove outliers")


def score_blocks(architecture: Architecture, graph: Graph, evaluator: Evaluator) -> ModelRun:
    """Score a model on a competition's hidden test set.

    Raises Invalid(BAD_SHAPE) if the outputs do not match the targets, and Invalid(BAD_SCORE) if the metric is
    undefined.
    """
    return join_blocks(architecture, evaluator, measure_blocks(architecture, graph, evaluator, blocks=range(BLOCKS)))


def measure_blocks(architecture: Architecture, graph: Graph, evaluator: Evaluator, *, blocks: range) -> Columns:
    """Run the model on some test-set blocks and return per-row losses or outputs. Workers can split this step."""
    measured = list[Columns]()
    for samples in islice(evaluator.iter_blocks(architecture.inputs), blocks.start, blocks.stop):
        (targets,) = evaluator.compute_targets(samples)
        measured += _measure_batches(architecture, graph, evaluator, samples=samples, targets=targets)
    return np.concatenate(measured)


def join_blocks(architecture: Architecture, evaluator: Evaluator, measured: Columns) -> ModelRun:
    """Compute a model's jackknife pseudo-values from its per-row losses or outputs on the whole hidden test set.

    The measurements of all blocks are given in order, and may be flattened.
    """
    (goal,) = evaluator.goals
    targets = np.empty((0, 0))
    if goal.metric in ROUND_METRICS:  # other metrics need only the losses, and text targets are large
        blocks = evaluator.iter_blocks(architecture.inputs)
        targets = np.concatenate([evaluator.compute_targets(samples)[0] for samples in blocks])
    rows = measured.reshape(len(targets), -1) if goal.metric in WHOLE_ROUND else measured
    return ModelRun(_jackknife(goal.metric, rows, targets), None, is_jackknife=True, checksum=compute_checksum(rows))


def _measure_batches(
    architecture: Architecture, graph: Graph, evaluator: Evaluator, *, samples: Samples, targets: Columns
) -> Iterator[Columns]:
    (goal,) = evaluator.goals
    if goal.metric == NEXT_TOKEN:
        for losses in iter_sequence_losses(architecture, graph, samples, targets, clips=False):
            yield goal.unit * losses
    else:
        for batch, outputs in graph.iter_batches(samples):
            yield _measure_rows(goal.metric, outputs[architecture.outputs[0]], targets[batch], goal.unit)


def _measure_rows(metric: str, outputs: Columns, targets: Columns, unit: float) -> Columns:
    """Return each row's loss, or the raw outputs if the metric (F1, AUROC) is not a mean of losses."""
    if metric in WHOLE_ROUND:
        validate_shapes(metric, outputs, targets)
        return outputs
    if metric == NEXT_TOKEN:
        return unit * compute_sequence_losses(outputs, targets, clips=False)
    losses = compute_losses("mse" if metric == RMSE else metric, outputs, targets, EXACT_LOSSES)
    return losses if metric == "r2" else unit * losses  # R² has no unit


def _jackknife(metric: str, measured: Columns, targets: Columns) -> tuple[Micro, ...]:
    if len(measured) < BLOCKS:
        raise Invalid(Reason.BAD_SCORE, "the jackknife needs a row in every block", rows=len(measured), blocks=BLOCKS)
    omitted = [slice(0, 0), *split_blocks(len(measured))]
    if metric in WHOLE_ROUND:
        scores = [Fraction(WHOLE_ROUND[metric](_omit_rows(measured, one), _omit_rows(targets, one))) for one in omitted]
    elif (measured <= MAX_SUMMABLE_LOSS).all():
        scores = _score_leaving_out_blocks(metric, measured, targets, omitted)
    else:
        return OUT_OF_RANGE
    values = _build_pseudo_values(scores[0], scores[1:])
    return values if max(map(abs, values)) <= MAX_SCORE_MICRO else OUT_OF_RANGE


def _score_leaving_out_blocks(
    metric: str, losses: Columns, targets: Columns, omitted: Sequence[slice]
) -> list[Fraction]:
    """Return the jackknife's leave-one-out scores: for each slice in `omitted`, the score on all other rows.

    The slices must together cover every row exactly once.
    """
    sums = [Fraction(math.fsum(losses[one].tolist())) for one in omitted]
    total = sum(sums)
    means = [(total - part) / (len(losses) - len(losses[one])) for part, one in zip(sums, omitted, strict=True)]
    if metric == "r2":
        variances = [compute_variances(_omit_rows(targets, one), 1)[0] for one in omitted]
        return [1 - mean / variance for mean, variance in zip(means, variances, strict=True)]
    if metric == RMSE:
        return [-Fraction(math.sqrt(mean)) for mean in means]
    return [1 - mean if metric == "accuracy" else -mean for mean in means]


def _build_pseudo_values(whole: Fraction, without: Sequence[Fraction]) -> tuple[Micro, ...]:
    """Convert leave-one-block-out scores into integer jackknife pseudo-values.

    Rounds the running sum of the deviations, not each one, so that they cancel exactly and the mean equals the score.
    """
    center = sum(without, Fraction(0)) / BLOCKS
    deviations = ((BLOCKS - 1) * (center - one) * MICRO for one in without)
    running = [round(total) for total in accumulate(deviations, initial=Fraction(0))]
    return tuple(Micro(round(whole * MICRO) + after - before) for before, after in pairwise(running))


def _omit_rows(values: Columns, rows: slice) -> Columns:
    return np.delete(values, rows, axis=0)
