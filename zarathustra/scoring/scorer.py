"""Scores models in jailed workers: starts them, sends them jobs, limits their time, and replaces those that end."""

import asyncio
import signal
from collections.abc import AsyncIterator, Collection, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from importlib.util import find_spec
from itertools import islice

from zarathustra.core.bounds.newest import Newest
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import CPU, CUDA, LARGE_ENGINES
from zarathustra.formats.evaluators.python_evaluator import PythonEvaluator, is_python
from zarathustra.sandbox.process import JailedProcess, start_jailed
from zarathustra.scoring.evaluation import Score
from zarathustra.scoring.jobs import (
    MAX_ENGINE_ANSWER_BYTES,
    Call,
    EngineQuestion,
    Question,
    ScoringJob,
    encode_question,
    max_answer_bytes,
    parse_declared,
    parse_engine,
    parse_engine_answer,
    parse_run,
)
from zarathustra.scoring.owner_code.messages import MAX_MESSAGE_BYTES
from zarathustra.scoring.owner_code.runner import SOLVER_MODULE, OwnerCode
from zarathustra.scoring.pins import CUDA_PINS, PINS, PLAIN
from zarathustra.scoring.shares import NOTHING, WHOLE, Share, join_shares

Program = tuple[str, Mapping[str, str]]  # the worker's module, and its environment
WORKER: Program = ("zarathustra.scoring.worker", PLAIN)
PINNED_WORKER: Program = ("zarathustra.scoring.legacy.pinned.worker", PINS)  # for projects whose engine is not exact
CUDA_WORKER: Program = ("zarathustra.scoring.legacy.pinned.cuda_worker", CUDA_PINS)  # the same, on a GPU too
DEFAULT_SCORE_SECONDS = 900.0  # three times what the work budget takes on a core of 14 GFLOP/s
LARGE_TIMES = 4  # as much work as the budget of `exact` has, `exact-large` has so often
MAX_KNOWN_ARCHITECTURES = 64  # whose engine is remembered


class WorkerDied(Exception):  # noqa: N818  (an event, not yet an error)
    """The worker ended while it scored. `signal_number` is 0 if it exited by itself."""

    def __init__(self, signal_number: int) -> None:
        super().__init__(f"the worker died, signal {signal_number}")
        self.signal_number = signal_number


class Worker:
    """One persistent jailed worker, which is started when it is asked. Not safe for concurrent use."""

    def __init__(self, program: Program) -> None:
        self._program = program
        self._running: tuple[JailedProcess, str] | None = None  # the process, and the name of its engine
        self.starts = 0

    @property
    def pid(self) -> int | None:
        return None if self._running is None else self._running[0].pid

    @property
    def is_usable(self) -> bool:
        """Whether it runs, and no answer is left that a cancelled question would have taken."""
        return self._running is not None and self._running[0].is_usable

    async def start(self) -> tuple[JailedProcess, str]:
        """Start the process unless it runs; the name of its engine. Raises Retry(SANDBOX_UNAVAILABLE)."""
        if self._running is not None and not self.is_usable:
            await self.stop()
        if self._running is None:
            self._running = await _start_worker(*self._program)
            self.starts += 1
        return self._running

    async def stop(self) -> None:
        running, self._running = self._running, None
        if running is not None:
            await running[0].kill()

    async def ask(self, question: Question, *, max_bytes: int) -> bytes:
        """Return the answer's bytes. Raises WorkerDied, and Retry(SANDBOX_UNAVAILABLE) if there is no worker."""
        process, _ = await self.start()
        try:
            return await process.ask(encode_question(question), max_bytes=max_bytes)
        except (OSError, asyncio.IncompleteReadError) as error:
            raise WorkerDied(await process.wait_for_signal()) from error


class Scorer:
    """Scores models, one at a time, each in the worker of its engine. Use as an async context manager.

    The worker for exact scores knows which engine an architecture names: the parent reads no file of a stranger. The
    other one, with torch, is started for the first project that needs it.

    Not safe for concurrent use: `ScorerPool` lends it to one evaluation at a time.
    """

    def __init__(
        self,
        *,
        score_seconds: float = DEFAULT_SCORE_SECONDS,
        program: Program = WORKER,
        pinned_program: Program = PINNED_WORKER,
        takes_large: bool = True,
    ) -> None:
        self._score_seconds = score_seconds
        self._takes_large = takes_large
        self._worker = Worker(program)
        self._pinned_worker = Worker(pinned_program)
        self._engines = Newest[bytes, str | None](MAX_KNOWN_ARCHITECTURES)
        self._owner_code = OwnerCode()
        self._solver_code = OwnerCode(module=SOLVER_MODULE)

    async def __aenter__(self) -> "Scorer":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    @property
    def worker_pid(self) -> int | None:
        return self._worker.pid

    @property
    def starts(self) -> int:
        return self._worker.starts + self._pinned_worker.starts

    async def start(self, architecture: bytes | None = None) -> str:
        """Start the worker that computes an architecture, unless it runs, and return the name of its engine.

        Without an architecture, start the one for exact scores. Raises Retry(SANDBOX_UNAVAILABLE), and Retry(NO_TORCH)
        for an architecture that needs it.
        """
        worker = self._worker
        if architecture is not None:
            with suppress(WorkerDied):  # `score` will say why
                worker = await self._find_worker(architecture)
        _, engine = await worker.start()
        return engine

    async def stop(self) -> None:
        """End the workers and the zygotes of the owners' code. Idempotent."""
        await self._stop_owner_code()
        await self._worker.stop()
        await self._pinned_worker.stop()

    async def score(self, job: ScoringJob) -> ModelRun:
        """Return what scoring the model gives in the job's share of the rounds.

        If the worker ends during the job, a new worker tries the job once more. Raises Invalid with the reason why the
        model has no score: that follows from the bytes. Raises Retry with one of `MACHINE_REASONS` if this machine does
        not finish the job, and Retry(SANDBOX_UNAVAILABLE) if no worker can be started.
        """
        try:
            return await self._score_once(job)
        except WorkerDied:
            pass  # possibly not the model's fault: try once more
        try:
            return await self._score_once(job)
        except WorkerDied as death:
            if death.signal_number == signal.SIGKILL:  # not sent by this class: the kernel or a person killed it
                raise Retry(Reason.MEMORY, "the worker was killed twice from outside; give it more memory") from death
            raise Retry(Reason.CRASH, "the worker ended twice", signal=death.signal_number) from death

    async def _score_once(self, job: ScoringJob) -> ModelRun:
        worker = await self._find_worker(job.architecture)
        if worker is self._pinned_worker or is_python(job.evaluator):  # these score all rounds in one place
            if job.share.number > 0:
                return NOTHING
            job = replace(job, share=WHOLE)
        await worker.start()  # takes none of the model's time
        seconds = self._score_seconds * (LARGE_TIMES if self._engines[job.architecture] in LARGE_ENGINES else 1)
        try:
            async with asyncio.timeout(seconds):
                body = await worker.ask(job, max_bytes=max_answer_bytes(job.rounds))
                if (declared := parse_declared(body)) is not None:
                    return await self._run_python(worker, job, declared)
            run = parse_run(body)
            return join_shares([run], job.rounds) if job.share == WHOLE else run
        except Invalid as error:
            if error.reason in (Reason.MEMORY, Reason.NO_GPU):  # what is missing here, not what the model needs
                raise Retry(error.reason, "a jailed process lacks what the model needs") from error
            raise
        except TimeoutError as error:
            raise Retry(Reason.TIMEOUT, "score model", seconds=seconds) from error
        finally:
            if not worker.is_usable:
                await worker.stop()
                await self._stop_owner_code()

    async def _stop_owner_code(self) -> None:
        await self._owner_code.stop()
        await self._solver_code.stop()

    async def _find_worker(self, architecture: bytes) -> Worker:
        """Return the worker that computes an architecture. The first one says why an architecture is refused."""
        if architecture not in self._engines:
            answer = await self._worker.ask(EngineQuestion(architecture), max_bytes=MAX_ENGINE_ANSWER_BYTES)
            self._engines[architecture] = parse_engine_answer(answer)
        if (engine := self._engines[architecture]) in LARGE_ENGINES and not self._takes_large:
            raise Retry(Reason.TOO_LARGE, "this operator computes no models of this engine", engine=engine)
        if self._engines[architecture] not in (CPU, CUDA):
            return self._worker
        if find_spec("torch") is None:
            raise Retry(Reason.NO_TORCH, "this project's engine needs torch", engine=self._engines[architecture])
        return self._pinned_worker

    async def _run_python(self, worker: Worker, job: ScoringJob, declared: PythonEvaluator) -> ModelRun:
        """Run the owner's code, which asks the worker.

        Raises WorkerDied, Retry(NO_SCIPY) where the code needs it, and what `OwnerCode.score` raises.
        """
        if declared.has_solvers and find_spec("scipy") is None:
            raise Retry(Reason.NO_SCIPY, "this project's evaluator needs scipy")
        code = self._solver_code if declared.has_solvers else self._owner_code

        async def call_model(message: bytes) -> bytes:
            return await worker.ask(Call(message), max_bytes=MAX_MESSAGE_BYTES)

        return await code.score(job, declared, call_model, is_exact=worker is self._worker)


class ScorerPool:
    """Lends scorers, each to one model at a time: one for each core. Use as an async context manager."""

    def __init__(
        self,
        count: int,
        *,
        score_seconds: float = DEFAULT_SCORE_SECONDS,
        program: Program = WORKER,
        pinned_program: Program = PINNED_WORKER,
        takes_large: bool = True,
    ) -> None:
        self._scorers = [
            Scorer(score_seconds=score_seconds, program=program, pinned_program=pinned_program, takes_large=takes_large)
            for _ in range(count)
        ]
        self._idle: asyncio.Queue[Scorer] = asyncio.Queue()
        for scorer in self._scorers:
            self._idle.put_nowait(scorer)

    async def __aenter__(self) -> "ScorerPool":
        return self

    async def __aexit__(self, *_: object) -> None:
        for scorer in self._scorers:
            await scorer.stop()

    @property
    def count(self) -> int:
        return len(self._scorers)

    @property
    def starts(self) -> int:
        return sum(scorer.starts for scorer in self._scorers)

    async def start(self, architecture: bytes) -> str:
        """As `Scorer.start`, in the scorer that is idle next."""
        async with self.lend() as scorer:
            return await scorer.start(architecture)

    @asynccontextmanager
    async def score_together(self, jobs: Iterable[ScoringJob]) -> AsyncIterator[Score]:
        """Give a function that scores a job. The first of `jobs` are begun at once, and share the idle scorers.

        What is not done at the block's end is stopped.
        """
        runs: dict[ScoringJob, asyncio.Task[ModelRun]] = {}

        def begin(job: ScoringJob, scorers: int = 1) -> asyncio.Task[ModelRun]:
            if job not in runs:
                runs[job] = asyncio.create_task(self._score(job, scorers))
            return runs[job]

        idle = self._idle.qsize()
        first = tuple(islice(dict.fromkeys(jobs), idle))
        for job in first:
            begin(job, idle // len(first))
        try:
            yield begin
        finally:
            await _stop(runs.values())

    async def _score(self, job: ScoringJob, scorers: int) -> ModelRun:
        """Score a model, its rounds shared out. If several shares fail, the first one's reason counts."""
        shares = [replace(job, share=Share(number, scorers)) for number in range(scorers)]
        runs = [asyncio.create_task(self._score_share(share)) for share in shares]
        try:
            return join_shares([await run for run in runs], job.rounds)
        finally:
            await _stop(runs)

    async def _score_share(self, job: ScoringJob) -> ModelRun:
        async with self.lend() as scorer:
            return await scorer.score(job)

    @asynccontextmanager
    async def lend(self) -> AsyncIterator[Scorer]:
        """Wait for the scorer that was idle longest."""
        scorer = await self._idle.get()
        try:
            yield scorer
        finally:
            self._idle.put_nowait(scorer)

    async def start_idle(self) -> None:
        """Start the workers of all scorers that are idle. Raises Retry(SANDBOX_UNAVAILABLE)."""
        for _ in range(self._idle.qsize()):
            async with self.lend() as scorer:
                await scorer.start()


async def _stop(runs: Collection[asyncio.Task[ModelRun]]) -> None:
    for run in runs:
        run.cancel()
    await asyncio.gather(*runs, return_exceptions=True)


async def _start_worker(module: str, environment: Mapping[str, str]) -> tuple[JailedProcess, str]:
    worker, greeting = await start_jailed(module, environment)
    try:
        return worker, parse_engine(greeting)
    except Retry:
        await worker.kill()
        raise
