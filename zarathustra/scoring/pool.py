"""Pool of sandboxed workers that scores all running evaluations, a few rounds (a "slice") at a time.

`schedule` decides the order.

Slicing only affects speed. If a slice fails, the whole model is scored again in one piece, and that run determines the
reason. Scores and reasons therefore never depend on how the rounds were split.
"""

import asyncio
import math
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.scoring.jobs import MEASURED, ScoringJob, parse_slices
from zarathustra.scoring.schedule import Evaluation, LastStep, Model, Step, choose
from zarathustra.scoring.scorer import NotDivisible, ScoredSlice, Scorer

# How long a cancelled step may continue before its worker is killed. Starting a new worker takes about as long.
CANCEL_GRACE_SECONDS: Final = 1.0

GetPriority = Callable[[], int]  # called before each step, as a more urgent client may join an evaluation
ScoreRemotely = Callable[[int, range], Awaitable[ScoredSlice]]  # takes the job's index and the rounds


@dataclass(eq=False)
class _JobProgress:
    """The progress of one scoring job: the ranges of rounds that are finished, keyed by their first round."""

    job: ScoringJob
    model: Model
    result: asyncio.Future[ModelRun] = field(default_factory=asyncio.Future)
    slices: dict[int, bytes] = field(default_factory=dict)
    scored_rounds: int = 0
    seconds: float = 0.0  # on all workers together; the time limit applies to this
    is_sliced: bool = True
    steps: set[asyncio.Task[None]] = field(default_factory=set)

    def list_slices(self) -> list[bytes]:
        return [self.slices[first] for first in sorted(self.slices)]

    def stop_slicing(self, last_step: LastStep | None) -> None:
        self.is_sliced, self.model.waiting, self.model.last_step = False, [], last_step
        for step in self.steps - {asyncio.current_task()}:
            step.get_loop().call_later(CANCEL_GRACE_SECONDS, step.cancel)

    def finish(self, outcome: ModelRun | Exception) -> None:
        self.stop_slicing(None)
        if self.result.done():
            return
        if isinstance(outcome, Exception):
            self.result.set_exception(outcome)
            self.result.exception()  # mark it as retrieved: nobody awaits the challenger after the champion fails
        else:
            self.result.set_result(outcome)


class Scoring:
    """Handle to the scoring jobs of one evaluation in the worker pool. Call it with a job to await the job's result.

    The call raises Invalid if the job's files prevent scoring, and Retry if this machine cannot finish the job.
    """

    def __init__(self, jobs: Iterable[ScoringJob], get_priority: GetPriority, dispatch: Callable[[], None]) -> None:
        self.get_priority = get_priority
        self.jobs = list(jobs)
        # Avoid a dict keyed by job, because hashing a job reads all of its files.
        distinct = [job for index, job in enumerate(self.jobs) if self.jobs.index(job) == index]
        self.works = {work.model: work for work in (_JobProgress(job, Model(job.rounds)) for job in distinct)}
        self.evaluation = Evaluation(list(self.works), time.monotonic())
        self.started = math.inf  # when a worker first took a step
        self.engine = ""  # the engine name that the workers report
        self._dispatch = dispatch

    async def __call__(self, job: ScoringJob) -> ModelRun:
        return await next(work.result for work in self.works.values() if work.job == job)

    async def use_remote_worker(self, score: ScoreRemotely) -> None:
        """Send unscored rounds to a worker of another evaluator replica, one range after another, until none are left.

        If `score` raises, its rounds are requeued.
        """
        loaded: list[Model] = []
        while model := self.evaluation.choose_model(loaded, slices_only=True):
            work, loaded = self.works[model], [model]
            rounds = model.take_slice(self.evaluation.round_seconds)
            model.running += 1
            try:
                self.record(work, rounds, await score(self.jobs.index(work.job), rounds))
            finally:
                model.running -= 1
                if work.is_sliced and rounds.start not in work.slices:
                    model.requeue(rounds)
                self._dispatch()

    def record(self, work: _JobProgress, rounds: range, scored: ScoredSlice) -> None:
        """Store the result for a range of rounds, and finish the job if no rounds are left."""
        if not work.is_sliced:
            return
        self.evaluation.round_seconds = scored.seconds / len(rounds)
        self.evaluation.load_seconds = scored.load_seconds or self.evaluation.load_seconds
        work.slices[rounds.start] = scored.body
        work.seconds += scored.seconds
        work.scored_rounds += len(rounds)
        if work.scored_rounds < work.job.rounds:
            return
        if scored.body[:1] == bytes([MEASURED]):
            work.stop_slicing(LastStep.JOIN)
            return
        try:
            work.finish(parse_slices(work.list_slices(), work.job.rounds, may_skip=work.job.skips_failed_rounds))
        except Invalid:
            work.stop_slicing(LastStep.WHOLE)


class ScorerPool:
    """Pool of `count` scorers, one per CPU core. Use it as an async context manager."""

    def __init__(self, count: int, build_scorer: Callable[[], Scorer] = Scorer) -> None:
        self._scorers = [build_scorer() for _ in range(count)]
        self._idle = list(self._scorers)
        self._scorings: dict[Evaluation, Scoring] = {}
        self._steps: set[asyncio.Task[None]] = set()

    async def __aenter__(self) -> "ScorerPool":
        return self

    async def __aexit__(self, *_: object) -> None:
        self._scorings.clear()
        for step in self._steps:
            step.cancel()
        await asyncio.gather(*self._steps, return_exceptions=True)
        for scorer in self._scorers:
            await scorer.stop()

    @property
    def idle(self) -> int:
        return len(self._idle)

    @property
    def starts(self) -> int:
        return sum(scorer.starts for scorer in self._scorers)

    @property
    def queued_rounds(self) -> int:
        """The number of rounds, over all models, that are waiting for a worker."""
        return sum(model.rounds_left for evaluation in self._scorings for model in evaluation.models)

    @asynccontextmanager
    async def score_together(
        self, jobs: Iterable[ScoringJob], get_priority: GetPriority = lambda: 0
    ) -> AsyncIterator[Scoring]:
        """Start scoring the jobs of one evaluation. Leaving the block cancels unfinished work, even inside workers."""
        scoring = Scoring(jobs, get_priority, self._dispatch)
        self._scorings[scoring.evaluation] = scoring
        try:
            self._dispatch()
            yield scoring
        finally:
            self._scorings.pop(scoring.evaluation, None)
            for work in scoring.works.values():
                work.stop_slicing(None)

    async def score_if_idle(self, job: ScoringJob, rounds: range) -> ScoredSlice:
        """Score some rounds for another evaluator replica, or raise Retry(EVALUATOR_BUSY) if no worker is idle.

        Errors of `Scorer.score_slice` propagate.
        """
        if not self._idle:
            raise Retry(Reason.EVALUATOR_BUSY, "no worker is idle")
        scorer = self._take_scorer(job)
        try:
            return await scorer.score_slice(job, rounds)
        finally:
            self._release(scorer)

    async def start_idle(self) -> None:
        """Make sure that each idle worker's process is running, and unload the models of finished evaluations.

        Raises Retry(SANDBOX_UNAVAILABLE) if a process cannot start.
        """
        for scorer in self._scorers:
            if scorer in self._idle:
                self._idle.remove(scorer)
                try:
                    await scorer.start()
                    await scorer.unload_if_finished()
                finally:
                    self._release(scorer)

    def _dispatch(self) -> None:
        """Assign the next scheduled step to each idle scorer."""
        for evaluation, scoring in self._scorings.items():
            evaluation.priority = scoring.get_priority()
        while self._idle and (chosen := choose(list(self._scorings), self._list_loaded_models(), time.monotonic())):
            evaluation, model = chosen
            scoring = self._scorings[evaluation]
            scoring.started = min(scoring.started, time.monotonic())
            work = scoring.works[model]
            step = model.last_step or model.take_slice(evaluation.round_seconds)
            model.last_step = None
            model.running += 1
            task = asyncio.create_task(self._run_step(self._take_scorer(work.job), scoring, work, step))
            for steps in (self._steps, work.steps):
                steps.add(task)
                task.add_done_callback(steps.discard)

    def _list_loaded_models(self) -> list[Model]:
        works = (work for scoring in self._scorings.values() for work in scoring.works.values())
        return [work.model for work in works if any(scorer.loaded is work.job for scorer in self._idle)]

    def _take_scorer(self, job: ScoringJob) -> Scorer:
        """Pick an idle scorer for a job, preferring one that has already loaded the job's model.

        The next choice is a scorer with no model loaded, and then the scorer that has been idle longest.
        """
        scorer = min(self._idle, key=lambda one: (one.loaded is not job, one.loaded is not None))
        self._idle.remove(scorer)
        return scorer

    def _release(self, scorer: Scorer) -> None:
        self._idle.append(scorer)
        self._dispatch()

    async def _run_step(self, scorer: Scorer, scoring: Scoring, work: _JobProgress, step: Step) -> None:
        try:
            if isinstance(step, range):
                await _run_slice(scorer, scoring, work, step)
            elif step is LastStep.JOIN:
                work.finish(await scorer.join_blocks(work.job, work.list_slices(), spent=work.seconds))
            else:
                work.finish(await scorer.score(work.job))
        except Exception as error:  # noqa: BLE001  (raised to whoever waits for the job)
            work.finish(error)
        finally:
            scoring.engine = scorer.engine or scoring.engine
            work.model.running -= 1
            self._release(scorer)


async def _run_slice(scorer: Scorer, scoring: Scoring, work: _JobProgress, rounds: range) -> None:
    try:
        scoring.record(work, rounds, await scorer.score_slice(work.job, rounds, spent=work.seconds))
    except (Invalid, NotDivisible):
        if work.is_sliced:
            work.stop_slicing(LastStep.WHOLE)
