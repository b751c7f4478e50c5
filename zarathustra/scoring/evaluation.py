"""Runs one evaluation: scores the champion and the challenger, and attributes any failure.

The champion is checked first, so the challenger is blamed for a failure only if the champion has a score.

A failing champion suspends its project, and an attacker could build a winning model that fails on rare inputs. With the
float32 engine, a round in which the champion fails therefore counts as a tie. Giving it the worst score instead would
let any challenger collect a reward.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace

import numpy as np

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import FAILED_ROUND, Gain, ModelRun, compute_gain
from zarathustra.core.reasons import Reason
from zarathustra.formats.engines import FLOAT32
from zarathustra.formats.evaluators.holdout import find_holdout  # noqa: TID251
from zarathustra.formats.opt_in import list_used_formats, require_known_format
from zarathustra.formats.python_evaluator import is_python  # noqa: TID251
from zarathustra.formats.versions import find_level, has_goal
from zarathustra.scoring.holdout import compare_on_test_set, validate_baseline
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.provenance import digest_losses
from zarathustra.telemetry.status_line import expect_passes
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

Score = Callable[[ScoringJob], Awaitable[ModelRun]]


async def evaluate(score: Score, request: EvaluateRequest, engine: str) -> EvaluateResult:
    """Score the champion and then the challenger, and compute the gain in a thread (which can take 50 ms).

    `score` runs a job on the sandboxed workers (see `pool.py`). The result is EVALUATOR_FAILED if the champion fails,
    and INVALID if only the challenger fails. Retry errors propagate, because they say nothing about either model. If
    the failure cannot be attributed, this raises Retry(CRASH), and the evaluation task ends as UNFINISHED.
    """
    require_known_format(request.evaluator, request.architecture)
    champion_job, challenger_job = build_jobs(request)
    expect_passes(1 if challenger_job == champion_job else 2)
    try:
        champion = await score(champion_job)
        if champion.is_jackknife:
            validate_baseline(champion.scores)
    except Invalid as error:
        if champion_job.skips_failed_rounds and _could_champion_cause_failure(error.reason, request):
            raise Retry(Reason.CRASH, "the champion has no score on this data", cause=error.reason.code) from error
        return EvaluateResult(
            Code.EVALUATOR_FAILED, error.reason, (), (), engine=engine, detail=_get_error_detail(error)
        )

    try:
        # In the baseline task, or if the challenger is a copy, identical bytes give identical scores.
        challenger = champion if challenger_job == champion_job else await score(challenger_job)
    except Invalid as error:
        if FAILED_ROUND in champion.scores and is_python(request.evaluator):  # the owner's code may be at fault
            raise Retry(Reason.CRASH, "the evaluator fails on both champion and challenger") from error
        scores = () if FAILED_ROUND in champion.scores else champion.scores
        detail = _get_error_detail(error)
        return EvaluateResult(Code.INVALID, error.reason, scores, (), engine=engine, detail=detail)

    champion = tie_failed_rounds(champion, challenger)
    gain = await asyncio.to_thread(_compare, request, champion, challenger)
    digest = digest_losses((champion, challenger))
    return EvaluateResult(Code.VALID, None, champion.scores, challenger.scores, gain, engine, losses_digest=digest)


def _compare(request: EvaluateRequest, champion: ModelRun, challenger: ModelRun) -> Gain:
    if champion.is_jackknife and (holdout := find_holdout(request.evaluator)):
        return compare_on_test_set(holdout, champion, challenger, registered=request.entries)
    level, is_worst_half = find_level(request.evaluator), has_goal(request.evaluator)
    return compute_gain(
        champion, challenger, k=request.k, alpha_ppm=request.alpha_ppm, level=level, is_worst_half=is_worst_half
    )


def build_jobs(request: EvaluateRequest) -> tuple[ScoringJob, ScoringJob]:
    """Build the scoring jobs for the champion and the challenger, with the same data and seed."""
    challenger = ScoringJob(
        architecture=request.architecture,
        evaluator=request.evaluator,
        parameters=request.challenger,
        rounds=request.rounds,
        seed=request.seed,
        data=request.data,
        base=request.base,
    )
    is_baseline = request.k == 0 and request.champion == request.challenger
    skips = not is_baseline and FLOAT32 in list_used_formats(request.architecture)
    return replace(challenger, parameters=request.champion, skips_failed_rounds=skips), challenger


def tie_failed_rounds(champion: ModelRun, challenger: ModelRun) -> ModelRun:
    """Count the rounds in which the champion failed as ties, by copying the challenger's results into them."""
    if FAILED_ROUND not in champion.scores:
        return champion
    pairs = zip(champion.scores, challenger.scores, strict=True)
    tied = replace(champion, scores=tuple(other if own == FAILED_ROUND else own for own, other in pairs))
    if champion.losses is None or challenger.losses is None:
        return tied
    is_failed = np.repeat(np.equal(champion.scores, FAILED_ROUND), champion.losses.size // len(champion.scores))
    return replace(tied, losses=np.where(is_failed, challenger.losses, champion.losses))


def _could_champion_cause_failure(reason: Reason, request: EvaluateRequest) -> bool:
    """Return whether a malicious champion's outputs could have caused this failure of the whole evaluation."""
    if is_python(request.evaluator):
        return reason is Reason.TOO_EXPENSIVE  # the outputs made the evaluator call the model too often
    is_new_test_set = request.k > 0 and find_holdout(request.evaluator) is not None  # a custom gate can change it
    return is_new_test_set and reason in (Reason.NOT_FINITE, Reason.OUT_OF_RANGE)


def _get_error_detail(error: Invalid) -> str:
    """Return the error's description of where the Python evaluator failed, or an empty string."""
    return str(error.details.get("detail", ""))
