"""Scores only the first rounds of a test, for checks that a few rounds can decide."""

from contextlib import suppress
from dataclasses import dataclass, replace

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.scoring.jobs import ScoringJob, parse_run
from zarathustra.scoring.scorer import NotDivisible, Scorer


@dataclass(frozen=True)
class PartialJob(ScoringJob):
    """A job of which only the first `needed_rounds` matter. A scorer that cannot stop early may return all rounds."""

    needed_rounds: int = 1


def shorten_job(job: ScoringJob, rounds: int) -> ScoringJob:
    """Return a whole job's first rounds as a job."""
    return job if rounds >= job.rounds else PartialJob(**vars(job), needed_rounds=rounds)


def list_needed_rounds(job: ScoringJob) -> range:
    return range(job.needed_rounds if isinstance(job, PartialJob) else job.rounds)


def shorten_run(run: ModelRun, rounds: int) -> ModelRun:
    """Return a run's first rounds."""
    if rounds >= len(run.scores):
        return run
    losses = None if run.losses is None else run.losses[: run.losses.size // len(run.scores) * rounds]
    return replace(run, scores=run.scores[:rounds], losses=losses)


async def score_needed_rounds(scorer: Scorer, job: ScoringJob) -> ModelRun:
    """Score a job as `Scorer.score` does, but only the rounds that it needs."""
    if isinstance(job, PartialJob):
        try:
            with suppress(NotDivisible):
                return parse_run((await scorer.score_slice(job, list_needed_rounds(job))).body)
        except Invalid as error:
            if error.reason is not Reason.TOO_EXPENSIVE:  # a few rounds may need more than their share of the samples
                raise
    return shorten_run(await scorer.score(job), len(list_needed_rounds(job)))
