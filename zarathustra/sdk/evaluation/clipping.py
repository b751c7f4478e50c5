"""Finds the losses that operators clip to the range from 0 to LOSS_RANGE, where scores stop following the metric."""

from math import inf
from typing import Final

from zarathustra.core.findings import Finding, Rule
from zarathustra.core.promotion import ModelRun
from zarathustra.core.types import MAX_SCORE_MICRO
from zarathustra.formats.measures import Measure, format_number
from zarathustra.formats.metrics.losses import compute_zero_one_losses
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.evaluation import Score
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.metrics import NANO, compute_largest_loss
from zarathustra.sdk.evaluation.inspection import inspect_round

ROUNDING: Final = 1e-4  # of the mean loss; a formula such as 1 − cos can fall this far below 0 by rounding alone


async def check_clipping(score: Score, job: ScoringJob, run: ModelRun, spec: ProjectSpec) -> list[Finding]:
    """Return a warning for each end at which a contributor's losses are clipped. `run` is the result of `job`."""
    warnings = []
    if (lowest := await find_negative_loss(score, job, run, spec)) is not None:
        warnings.append(f"For your model, {describe_negative_loss(lowest, spec.measure)}. You earn nothing for that.")
    if share := await measure_clipped_share(score, job, run, spec):
        warnings.append(
            f"{format_share(share)} of your model's losses exceed the project's loss range and are clipped, so its "
            f"true {spec.measure.name} is worse than shown."
        )
    if saturated := sum(abs(one) == MAX_SCORE_MICRO for one in run.scores):
        warnings.append(
            f"In {saturated} of {len(run.scores)} rounds, your model's score is clipped to the range of on-chain "
            f"scores, so its true {spec.measure.name} differs from the one shown."
        )
    return Finding.each(Rule.CLIPPED_LOSSES, warnings)


async def find_negative_loss(score: Score, job: ScoringJob, run: ModelRun, spec: ProjectSpec) -> float | None:
    """Return a loss that was clipped at 0, or None. Built-in metrics have no negative losses."""
    if not spec.has_python_evaluator or run.losses is None or run.losses.all():
        return None
    found = await inspect_round(score, job, below=compute_floor(run))
    return None if found is None else found.lowest_loss


def compute_floor(run: ModelRun) -> float:
    """Return the lowest loss that still counts as a rounded 0."""
    return -inf if run.losses is None else -ROUNDING * float(run.losses.mean()) / NANO


async def measure_clipped_share(score: Score, job: ScoringJob, run: ModelRun, spec: ProjectSpec) -> float:
    """Return the fraction of losses at the top of the range, or 0 if none went beyond it, as with 0/1 losses."""
    if run.losses is None:
        return 0.0
    if not spec.has_python_evaluator:
        goals = spec.evaluator.goals
        is_bounded = all(goal.definition.loss is compute_zero_one_losses for goal in goals)
        return 0.0 if is_bounded else float((run.losses >= compute_largest_loss(goals)).mean())
    limit = spec.python_evaluator.loss_range or 0.0
    share = float((run.losses >= round(limit * NANO)).mean())
    return share if share and await inspect_round(score, job, below=-inf, above=limit * (1 + ROUNDING)) else 0.0


def describe_negative_loss(loss: float, measure: Measure) -> str:
    value = measure.offset - measure.factor * loss
    return f"a sample's {measure.name} is {format_number(value)}, but operators clip it at {measure.offset:g}"


def format_share(share: float) -> str:
    return f"{100 * share:.3g}%"
