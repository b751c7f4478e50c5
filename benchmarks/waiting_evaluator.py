"""The evaluator service with workers that mostly wait, so that one machine can run replicas as if each had a core."""

import asyncio
from dataclasses import replace
from functools import partial
from typing import Final

from services.evaluator.settings import Settings
from services.evaluator.wiring import start
from zarathustra.runtime.lifecycle import run_service
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import ScoredSlice, Scorer

MODEL_SECONDS: Final = 4.0


class WaitingScorer(Scorer):
    """A scorer that takes MODEL_SECONDS longer for each model."""

    async def score_slice(self, job: ScoringJob, rounds: range, *, spent: float = 0.0) -> ScoredSlice:
        await asyncio.sleep(seconds := MODEL_SECONDS * len(rounds) / job.rounds)
        scored = await super().score_slice(job, rounds, spent=spent)
        return replace(scored, seconds=scored.seconds + seconds)


if __name__ == "__main__":
    run_service("evaluator", Settings, partial(start, scorer_class=WaitingScorer))
