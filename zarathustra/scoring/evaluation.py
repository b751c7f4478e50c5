"""One evaluation: champion and challenger are scored, and a failure is somebody's fault.

The champion's run is checked first, so a failure is the challenger's only if the champion has a score.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace

from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import ModelRun, compute_gain
from zarathustra.formats.versions import find_level
from zarathustra.scoring.holdout import validate_baseline
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.provenance import digest_losses
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

Score = Callable[[ScoringJob], Awaitable[ModelRun]]


async def evaluate(score: Score, request: EvaluateRequest, engine: str) -> EvaluateResult:
    """Score the champion, then the challenger, and compute the gain in a thread: it can take 50 ms.

    `score` is the jailed workers' (`pool.py`).

    Returns EVALUATOR_FAILED if the champion fails, INVALID if only the challenger fails. A Retry is not caught, because
    it says nothing about either model.
    """
    champion_job, challenger_job = build_jobs(request)
    try:
        champion = await score(champion_job)
        if champion.is_jackknife:
            validate_baseline(champion.scores)
    except Invalid as error:
        return EvaluateResult(Code.EVALUATOR_FAILED, error.reason, (), (), engine=engine, detail=_get_detail(error))

    try:
        # The baseline task, or a copy: equal bytes have equal scores.
        challenger = champion if challenger_job == champion_job else await score(challenger_job)
    except Invalid as error:
        detail = _get_detail(error)
        return EvaluateResult(Code.INVALID, error.reason, champion.scores, (), engine=engine, detail=detail)

    level = find_level(request.evaluator)
    gain = await asyncio.to_thread(
        compute_gain, champion, challenger, k=request.k, alpha_ppm=request.alpha_ppm, level=level
    )
    digest = digest_losses((champion, challenger))
    return EvaluateResult(Code.VALID, None, champion.scores, challenger.scores, gain, engine, losses_digest=digest)


def build_jobs(request: EvaluateRequest) -> tuple[ScoringJob, ScoringJob]:
    """Return the scoring jobs of champion and challenger, on equal data."""
    champion = ScoringJob(
        architecture=request.architecture,
        evaluator=request.evaluator,
        parameters=request.champion,
        rounds=request.rounds,
        seed=request.seed,
        data=request.data,
        base=request.base,
    )
    return champion, replace(champion, parameters=request.challenger)


def _get_detail(error: Invalid) -> str:
    """Return where the owner's code failed, or an empty text."""
    return str(error.details.get("detail", ""))
