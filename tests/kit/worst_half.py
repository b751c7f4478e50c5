"""Rounds and reports of a project with a goal."""

from collections.abc import Sequence
from typing import Any

import numpy as np
from numpy.typing import ArrayLike

from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import ModelRun, compute_gain
from zarathustra.core.types import Micro, Ppm, TaskId
from zarathustra.formats.report import Conclusion, conclude
from zarathustra.wire.evaluator import EvaluateResult


def to_scores(losses: ArrayLike) -> Any:
    """Return the scores of rounds whose mean losses are given in multiples of the goal, as nested lists."""
    return np.rint(-1e6 * np.arcsinh(losses)).astype(int).tolist()


def conclude_rounds(champion: Sequence[Micro], challenger: Sequence[Micro], **options: Any) -> Conclusion:
    return conclude(build_result(champion, challenger), task_id=TaskId(bytes(32)), input_hash=bytes(32), **options)


def build_result(champion: Sequence[Micro], challenger: Sequence[Micro]) -> EvaluateResult:
    runs = [ModelRun(tuple(scores), None) for scores in (champion, challenger)]
    gain = compute_gain(*runs, k=1, alpha_ppm=Ppm(1), is_worst_half=True)
    return EvaluateResult(Code.VALID, None, tuple(champion), tuple(challenger), gain, "float32")
