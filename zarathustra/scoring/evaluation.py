"""One evaluation: champion and challenger are scored, and a failure is somebody's fault.

The champion's run is checked first, so a failure is the challenger's only if the champion has a score.

A champion that fails suspends its project, and a winner could be built to fail on rare inputs. So with the float32
engine, a round in which the champion fails is a tie. The worst score would let any challenger collect a reward.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace

import numpy as np

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import FAILED_ROUND, ModelRun, compute_gain
from zarathustra.core.reasons import Reason
from zarathustra.formats.engines import FLOAT32
from zarathustra.formats.evaluators.holdout import find_holdout
from zarathustra.formats.opt_in import list_opt_ins
from zarathustra.formats.python_evaluator import is_python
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
    it says nothing about either model. Raises Retry(CRASH), which ends as UNFINISHED, if nobody can be blamed.
    """
    champion_job, challenger_job = build_jobs(request)
    try:
        champion = await score(champion_job)
        if champion.is_jackknife:
            validate_baseline(champion.scores)
    except Invalid as error:
        if champion_job.skips_failed_rounds and _could_winner_cause(error.reason, request):
            raise Retry(Reason.CRASH, "the champion has no score on this data", cause=error.reason.code) from error
        return EvaluateResult(Code.EVALUATOR_FAILED, error.reason, (), (), engine=engine, detail=_get_detail(error))

    try:
        # The baseline task, or a copy: equal bytes have equal scores.
        challenger = champion if challenger_job == champion_job else await score(challenger_job)
    except Invalid as error:
        if FAILED_ROUND in champion.scores and is_python(request.evaluator):  # the owner's code may be at fault
            raise Retry(Reason.CRASH, "the evaluator fails on both champion and challenger") from error
        scores = () if FAILED_ROUND in champion.scores else champion.scores
        detail = _get_detail(error)
        return EvaluateResult(Code.INVALID, error.reason, scores, (), engine=engine, detail=detail)

    champion = tie_failed_rounds(champion, challenger)
    level = find_level(request.evaluator)
    gain = await asyncio.to_thread(
        compute_gain, champion, challenger, k=request.k, alpha_ppm=request.alpha_ppm, level=level
    )
    digest = digest_losses((champion, challenger))
    return EvaluateResult(Code.VALID, None, champion.scores, challenger.scores, gain, engine, losses_digest=digest)


def build_jobs(request: EvaluateRequest) -> tuple[ScoringJob, ScoringJob]:
    """Return the scoring jobs of champion and challenger, on equal data."""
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
    skips = not is_baseline and FLOAT32 in list_opt_ins(request.architecture, request.evaluator)
    return replace(challenger, parameters=request.champion, skips_failed_rounds=skips), challenger


def tie_failed_rounds(champion: ModelRun, challenger: ModelRun) -> ModelRun:
    """Give the champion the challenger's results in the rounds in which it failed."""
    if FAILED_ROUND not in champion.scores:
        return champion
    pairs = zip(champion.scores, challenger.scores, strict=True)
    tied = replace(champion, scores=tuple(other if own == FAILED_ROUND else own for own, other in pairs))
    if champion.losses is None or challenger.losses is None:
        return tied
    is_failed = np.repeat(np.equal(champion.scores, FAILED_ROUND), champion.losses.size // len(champion.scores))
    return replace(tied, losses=np.where(is_failed, challenger.losses, champion.losses))


def _could_winner_cause(reason: Reason, request: EvaluateRequest) -> bool:
    """Return whether a winner's outputs can cause a failure that cannot be limited to some rounds."""
    if is_python(request.evaluator):
        return reason is Reason.TOO_EXPENSIVE  # the outputs made the evaluator call the model too often
    is_new_test_set = request.k > 0 and find_holdout(request.evaluator) is not None  # a custom gate can change it
    return is_new_test_set and reason in (Reason.NOT_FINITE, Reason.OUT_OF_RANGE)


def _get_detail(error: Invalid) -> str:
    """Return where the owner's code failed, or an empty text."""
    return str(error.details.get("detail", ""))
