"""Finds out whether a competition would pay for a repair of its baseline that needs no knowledge of the data.

A rule against luck rescales both models, which cancels a wrong level or scale. It cannot cancel a few absurd
predictions, or probabilities of 0 and 1. Those spoil the baseline's rescaling, so a clipped copy wins on every row.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

import numpy as np

from zarathustra.core.findings import Finding, Rule
from zarathustra.core.promotion import ModelRun
from zarathustra.core.statistics.step_test import MIN_ENTRIES
from zarathustra.core.types import Micro
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.evaluators.goals import Goal
from zarathustra.formats.evaluators.holdout import LuckRule
from zarathustra.formats.measures import Measure
from zarathustra.formats.metrics.losses import to_logits_and_labels
from zarathustra.scoring.holdout import score_rows
from zarathustra.scoring.luck_rules import PredictedRows, compare_rows
from zarathustra.scoring.metrics import Columns

CLIPPED_SHARES: Final = (0.002, 0.02)  # of the predicted numbers, at each end
MIN_RATIOS: Final = (1e-3, 0.03)  # of a class's probability to the likeliest class's
SOFTENING: Final = 0.1  # a factor for logits, which recovers the order of those beyond the rule's own limit
REMEDY: Final = (
    "Clip the baseline's predictions to the target's range, or calibrate its probabilities, for example with "
    "scikit-learn's CalibratedClassifierCV."
)


def measure_repair_gain(evaluator: Evaluator, run: ModelRun) -> int:
    """Return the largest gain that a rule against luck would certify for a clipped copy of the baseline, or 0."""
    rule = evaluator.holdout.luck_rule if evaluator.holdout else None
    if rule is None or run.rows is None:
        return 0
    return measure_clipping_gain(rule, evaluator.goals[0], PredictedRows.from_table(run.rows))


def measure_clipping_gain(rule: LuckRule, goal: Goal, baseline: PredictedRows) -> int:
    """Like `measure_repair_gain`, for the baseline's outputs on the hidden rows."""

    def score(rows: PredictedRows) -> Micro:
        return score_rows(goal, rows.outputs, rows.targets[:, None], rows.weights)

    baseline_score, best = score(baseline), 0
    for outputs in _list_softened_logits(baseline) if rule.has_classes else _list_clipped_numbers(baseline):
        repaired = replace(baseline, outputs=outputs)
        if (gain := Micro(score(repaired) - baseline_score)) > best:
            comparison = compare_rows(rule, baseline, repaired)
            best = max(best, comparison.certify(gain, baseline_score=baseline_score, registered=MIN_ENTRIES))
    return best


def object_to_repair(measure: Measure, gain: int) -> Finding:
    message = (
        f"A copy of the baseline that only clips its most extreme predictions gains {measure.format_gain(gain)} in "
        f"{measure.name} on the hidden rows, and would win the prize."
    )
    return Finding(Rule.WEAK_BASELINE, message, REMEDY)


def _list_clipped_numbers(rows: PredictedRows) -> Iterator[Columns]:
    yield rows.outputs.clip(rows.targets.min(), rows.targets.max())  # the training rows show about the same range
    for share in CLIPPED_SHARES:
        yield rows.outputs.clip(*np.quantile(rows.outputs, [share, 1 - share]))


def _list_softened_logits(rows: PredictedRows) -> Iterator[Columns]:
    logits, _labels = to_logits_and_labels(rows.outputs, rows.targets[:, None])
    log_ratios = logits - logits.max(axis=1, keepdims=True)
    yield SOFTENING * log_ratios
    for ratio in MIN_RATIOS:
        yield np.maximum(log_ratios, np.log(ratio))
