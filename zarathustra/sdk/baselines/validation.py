"""Validation scores of the baseline and of the reference models that it is compared with."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.preprocessing import Array
from zarathustra.scoring.holdout import compute_pseudo_values

CONSTANT: Final = "constant"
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


def score_outputs(metric: str, outputs: Array, targets: Array, where: str, *, scale: float = 1.0) -> PseudoValues:
    """Score a model's outputs as jackknife pseudo-values, with regression errors in units of `scale`.

    Raises Invalid(BAD_DATA) if the metric is undefined on these rows. `where` names the rows in that message.
    """
    try:
        return compute_pseudo_values(metric, outputs / scale, targets.astype(np.float64).reshape(-1, 1) / scale)
    except Invalid as error:
        why = f"the {where} are too few or their target varies too little for this metric: add rows, or change --metric"
        raise Invalid(Reason.BAD_DATA, why, cause=error.message) from error
