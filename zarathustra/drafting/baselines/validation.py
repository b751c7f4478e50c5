"""Validation scores of the baseline and of the reference models that it is compared with."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Refusal, Rule
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import Array
from zarathustra.scoring.holdout import compute_pseudo_values

CONSTANT: Final = "constant"
LINEAR, BOOSTED, UNTUNED, MLP, OWN = "linear model", "boosted trees", "untuned boosting", "MLP", "your model"
CLEAR_LEAD: Final = 2  # standard errors
Progress = Callable[[str], None]  # receives a short description of each step
PseudoValues = Sequence[Micro]


@dataclass(frozen=True)
class Validation:
    """Validation results of several models on the same public rows. `baseline` is the name of one of the models.

    Each result in `runs` is a list of jackknife pseudo-values, whose mean is the model's score.
    """

    rows: int
    runs: Mapping[str, PseudoValues]
    baseline: str
    remark: str = ""
    findings: Sequence[Finding] = ()
    is_on_test_set: bool = False  # an owner's module knows the public rows, and has no rivals


def score_outputs(
    metric: str,
    outputs: Array,
    targets: Array,
    where: str,
    *,
    scale: float = 1.0,
    weights: Array | None = None,
    positive_class: int | None = None,
) -> PseudoValues:
    """Score a model's outputs as jackknife pseudo-values, with regression errors in units of `scale`.

    Raises Invalid(BAD_DATA) if the metric is undefined on these rows. `where` names the rows in that message.
    """
    columns = targets.astype(np.float64).reshape(len(targets), -1)
    try:
        return compute_pseudo_values(
            metric,
            outputs.astype(np.float64),
            columns,
            unit=get_metric(metric).compute_unit(scale),
            weights=None if weights is None else weights.astype(np.float64),
            positive_class=1 if positive_class is None else positive_class,
            target_count=columns.shape[1],
        )
    except Invalid as error:
        why = (
            f"the {where} are too few or their target varies too little for this metric: add rows, or change `metric` "
            "(--metric)"
        )
        raise Invalid(Reason.BAD_DATA, why, cause=error.message) from error


def require_useful_own_model(validation: Validation) -> None:
    """Raise Invalid(BAD_DATA) unless the owner's own baseline scores better than a constant."""
    if sum(validation.runs[OWN]) <= sum(validation.runs[CONSTANT]):
        raise Refusal.of(
            Rule.CONSTANT_BEATS_BASELINE,
            "your model is no better than a constant on the public rows, so anybody could take the prize. Are its "
            "classes swapped? They are numbered in sorted order. Does it predict a transformed target, such as a "
            "logarithm? It must predict in the target's own unit",
        )


def is_clearly_better(model: PseudoValues, rival: PseudoValues) -> bool:
    leads = np.subtract(model, rival)
    return bool(leads.mean() > CLEAR_LEAD * leads.std(ddof=1) / len(leads) ** 0.5)


def warn_about_useless_baseline(validation: Validation) -> list[Finding]:
    """Return a warning unless the baseline is clearly better than a constant."""
    if is_clearly_better(validation.runs[validation.baseline], validation.runs[CONSTANT]):
        return []
    message = (
        "The baseline is not clearly better than a constant. Either the inputs say little about the target and luck "
        "picks the winner, or the baseline misses something and the prize is easy to win."
    )
    remedy = "Check the target, the split and the columns that were left out, or pass a better `model` (--model)."
    return [Finding(Rule.USELESS_BASELINE, message, remedy)]
