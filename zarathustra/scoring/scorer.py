"""Manages sandboxed scoring workers: starts them, sends jobs, enforces timeouts, and restarts dead ones."""

import asyncio
import json
import signal
import sys
import time
import weakref
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from importlib.util import find_spec
from itertools import product
from typing import TypeVar

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.formats.engines import ENGINE_SPECS, EXACT, EngineSpec, find_engine
from zarathustra.formats.language_model import MAX_WORK, find_pinned_model
from zarathustra.formats.python_evaluator import PythonEvaluator
from zarathustra.formats.time_limits import compute_time_factor
from zarathustra.formats.versions import PACKAGE_FORMATS, find_package_format
from zarathustra.sandbox.process import Child, SandboxedProcess, start_sandboxed
from zarathustra.scoring.bases import BaseFolder, get_base_folder
from zarathustra.scoring.jobs import (
    MAX_ENGINE_ANSWER_BYTES,
    EngineRequest,
    Join,
    Load,
    Question,
    ScoringJob,
    encode_run,
    encode_worker_request,
    max_response_bytes,
    max_slice_bytes,
    parse_engine,
    parse_engine_response,
    parse_evaluator_settings,
    parse_slices,
    raise_if_error_response,
)
from zarathustra.scoring.owner_code.conversation import ENDED, PipedModel
from zarathustra.scoring.owner_code.runner import ENVIRONMENT, OwnerCode, create_runner
from zarathustra.scoring.worker_environment import BASES, CUDA_PINS, LARGE_MODELS, PINS, PLAIN

T = TypeVar("T")

Program = tuple[str, Mapping[str, str]]  # the worker's module, and its environment
WORKER: Program = ("zarathustra.scoring.worker", PLAIN)
PINNED_WORKER: Program = ("zarathustra.legacy.torch_engine.worker", PINS)  # for projects whose engine is not exact
CUDA_WORKER: Program = ("zarathustra.legacy.torch_engine.cuda_worker", CUDA_PINS)  # the same, on a GPU too
DEFAULT_SCORE_SECONDS = 900.0  # three times what the work budget takes on a core of 14 GFLOP/s
HANG_UP_SECONDS = 0.5  # for a worker to notice that an interrupted round's process has been killed
MAX_KNOWN_ARCHITECTURES = 64  # size of the cache that maps architectures to engines
FALLBACK_ENGINE = ENGINE_SPECS[EXACT]  # for an invalid architecture: its worker reports the error


class WorkerDied(Exception):  # noqa: N818  (an event, not yet an error)
    """The worker process died while scoring. `signal_number` is 0 if it exited by itself."""

    def __init__(self, signal_number: int) -> None:
        super().__init__(f"the worker died, signal {signal_number}")
        self.signal_number = signal_number


class NotDivisible(Exception):  # noqa: N818  (no error)
    """The model's engine can only score all rounds at once, so the job cannot be split among workers."""


@dataclass(frozen=True)
class ScoredSlice:
    """A worker's response for a range of rounds, with timings. `load_seconds` is 0 if the model was cached."""

    body: bytes
    seconds: float
    load_seconds: float = 0.0


class Worker:
    """A long-lived sandboxed worker process, started on first use. Not safe for concurrent use."""

    def __init__(self, program: Program) -> None:
        self._program = program
        self._running: tuple[SandboxedProcess, bytes] | None = None  # the process, and its greeting
        self.starts = 0
        self.loaded: weakref.ref[ScoringJob] | None = None  # weak: a finished job's files must be freed

    @property
    def pid(self) -> int | None:
        return None if self._running is None else self._running[0].pid

    @property
    def is_usable(self) -> bool:
        """Whether the process is running and has no unread response left over from a cancelled request."""
        return self._running is not None and self._running[0].is_usable

    async def start(self) -> tuple[SandboxedProcess, bytes]:
        """Start the process if needed, and return it with its greeting. Raises Retry(SANDBOX_UNAVAILABLE)."""
        if self._running is not None and not self.is_usable:
            await self.stop()
        if self._running is None:
            self._running = await _start_worker(*self._program)
            self.starts += 1
        return self._running

    async def set_environment(self, variables: Mapping[str, str]) -> None:
        """Add variables to the process's environment. If they are new, it is restarted on its next use."""
        module, environment = self._program
        if not variables.items() <= environment.items():
            self._program = module, {**environment, **variables}
            if self._running is not None:
                self.starts -= 1  # an alert watches restarts, and this one is intended
            await self.stop()

    async def stop(self) -> None:
        running, self._running, self.loaded = self._running, None, None
        if running is not None:
            await running[0].kill()

    async def ask(self, question: Question, *, max_bytes: int) -> bytes:
        """Send a request and return the response.

        Raises WorkerDied, or Retry(SANDBOX_UNAVAILABLE) if it cannot start.
        """
        process, _ = await self.start()
        if isinstance(question, ScoringJob | Load | EngineRequest):
            self.loaded = None
        try:
            return await process.ask(encode_worker_request(question), max_bytes=max_bytes)
        except ENDED as error:
            raise WorkerDied(await process.wait_for_signal()) from error


class Scorer:
    """Scores one model at a time, in the sandboxed worker for its engine. Use it as an async context manager.

    Of the untrusted files, this process reads only an architecture's limits and pinned base. To learn which inference
    engine an architecture names, it asks the sandboxed worker for the bit-exact engines. The PyTorch worker starts only
    when a project needs it. Not safe for concurrent use: `pool.ScorerPool` gives each scorer one step at a time.
    """

    def __init__(
        self,
        *,
        score_seconds: float = DEFAULT_SCORE_SECONDS,
        program: Program = WORKER,
        pinned_program: Program = PINNED_WORKER,
        takes_large: bool = True,
        code_environment: Mapping[str, str] = ENVIRONMENT,
        code_interpreter: str = sys.executable,
        bases: BaseFolder | None = None,
        max_work: int = MAX_WORK,
    ) -> None:
        self._bases = bases or get_base_folder()
        self._mapped: dict[str, int] = {}  # the folders of the bases in the worker, with the time of their preparation
        self._max_work = max_work  # of one model on a pinned base
        self._score_seconds = score_seconds
        self._takes_large = takes_large
        self._worker = Worker((program[0], {**program[1], **LARGE_MODELS}) if takes_large else program)
        self._pinned_worker = Worker(pinned_program)
        self._engines = BoundedDict[bytes, EngineSpec](MAX_KNOWN_ARCHITECTURES)
        self._runners = {  # each starts its zygote on first use
            (solvers, name): create_runner(
                has_solvers=solvers, package_format=name, environment=code_environment, interpreter=code_interpreter
            )
            for solvers, name in product((False, True), ("", *PACKAGE_FORMATS))
        }
        self.engine = ""  # the engine name reported by the worker of the last job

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

    @property
    def loaded(self) -> ScoringJob | None:
        """The job whose model is currently loaded in the worker, if any."""
        return None if self._worker.loaded is None else self._worker.loaded()

    async def start(self, architecture: bytes | None = None) -> str:
        """Start the worker for an architecture if it is not running, and return its engine name.

        Without an architecture, starts the exact-engine worker. Raises Retry(SANDBOX_UNAVAILABLE), or Retry(NO_TORCH)
        if the architecture needs PyTorch and it is not installed.
        """
        engine = FALLBACK_ENGINE
        if architecture is not None:
            with suppress(WorkerDied):  # `score` will say why
                engine = await self._fetch_engine(architecture)
        return await self._start(engine)

    async def _start(self, engine: EngineSpec) -> str:
        _, greeting = await self._get_worker(engine).start()
        return parse_engine(greeting, is_float32=not engine.is_legacy)

    async def stop(self) -> None:
        """Kill the worker processes and the Python evaluators' fork servers. Idempotent."""
        await self._stop_evaluator_runners()
        await self._worker.stop()
        await self._pinned_worker.stop()

    async def score(self, job: ScoringJob) -> ModelRun:
        """Score all rounds of a model in one piece.

        If the worker dies, the job is retried once in a new worker. Raises Invalid if the job's files themselves
        prevent scoring. Raises Retry with one of `MACHINE_REASONS` if this machine cannot finish the job, and
        Retry(SANDBOX_UNAVAILABLE) if no worker can be started.
        """

        async def score_whole(worker: Worker) -> ModelRun:
            body = await worker.ask(job, max_bytes=max_response_bytes(job.rounds))
            if (declared := parse_evaluator_settings(body)) is None:
                return parse_slices([body], job.rounds, may_skip=job.skips_failed_rounds)
            return await self._run_python_evaluator(worker, job, declared, range(job.rounds))

        return await self._run(job, score_whole, spent=None)

    async def score_slice(self, job: ScoringJob, rounds: range, *, spent: float = 0.0) -> ScoredSlice:
        """Score some rounds and keep the model loaded. `spent` is the part of the time limit used by earlier slices.

        Raises NotDivisible if the engine cannot score only some rounds, Invalid if the job's files prevent scoring, and
        Retry if this machine cannot finish. An error from this method is provisional, because another round may fail
        differently. Call `score` to get the final reason.
        """

        async def score_rounds(worker: Worker) -> ScoredSlice:
            load_seconds = await _load(worker, job)
            started = time.monotonic()
            body = await worker.ask(rounds, max_bytes=max_slice_bytes(len(rounds), job.rounds))
            raise_if_error_response(body)
            if (declared := parse_evaluator_settings(body)) is not None:
                await self._get_evaluator_runner(job, declared).start()  # exclude startup from the timing
                started = time.monotonic()
                body = encode_run(await self._run_python_evaluator(worker, job, declared, rounds))
            return ScoredSlice(body, time.monotonic() - started, load_seconds)

        return await self._run(job, score_rounds, spent=spent)

    async def join_blocks(self, job: ScoringJob, slices: Sequence[bytes], *, spent: float = 0.0) -> ModelRun:
        """Combine the workers' partial results on a hidden test set (`slices`, in order) into a model's scores.

        Raises Invalid if the job's files prevent scoring, and Retry if this machine cannot finish.
        """

        async def join(worker: Worker) -> ModelRun:
            await _load(worker, job)
            measured = Join(b"".join(memoryview(body)[1:] for body in slices))
            return parse_slices([await worker.ask(measured, max_bytes=max_response_bytes(job.rounds))], job.rounds)

        return await self._run(job, join, spent=spent)

    async def unload_if_finished(self) -> None:
        """Free the model in the worker's memory if the scoring job that loaded the model no longer exists."""
        if self.loaded is None:
            await self._unload()

    async def _unload(self) -> None:
        if self._worker.loaded is not None:
            with suppress(WorkerDied):
                await self._worker.ask(EngineRequest(b""), max_bytes=MAX_ENGINE_ANSWER_BYTES)

    async def _run(self, job: ScoringJob, step: Callable[[Worker], Awaitable[T]], *, spent: float | None) -> T:
        """Run one step of a scoring job on a worker, and retry once if the worker dies.

        `spent` is the time that the job's earlier steps used, or None if the job runs in one piece.
        """
        with suppress(WorkerDied):  # possibly not the model's fault
            return await self._run_once(job, step, spent)
        try:
            return await self._run_once(job, step, spent)
        except WorkerDied as death:
            if death.signal_number == signal.SIGKILL:  # we did not send this: the kernel or an administrator did
                raise Retry(Reason.MEMORY, "the worker was killed twice from outside; give it more memory") from death
            raise Retry(Reason.CRASH, "the worker ended twice", signal=death.signal_number) from death

    async def _run_once(self, job: ScoringJob, step: Callable[[Worker], Awaitable[T]], spent: float | None) -> T:
        self.engine = ""
        engine = await self._fetch_engine(job.architecture)
        worker = self._get_worker(engine)
        if not engine.is_bit_exact:
            if spent is not None:
                raise NotDivisible
            await self._unload()  # the two workers share one core's memory
        await self._map_base(job.architecture)
        self.engine = await self._start(engine)  # not counted against the time limit
        seconds = self._score_seconds * compute_time_factor(job.architecture)
        if spent is not None and spent >= seconds:  # checked here: a timer would kill the worker
            raise Retry(Reason.TIMEOUT, "score model", seconds=seconds)
        try:
            async with asyncio.timeout(seconds - (spent or 0)):
                return await step(worker)
        except Invalid as error:
            if error.reason in (Reason.MEMORY, Reason.NO_GPU):  # a shortage on this machine, not the model's fault
                raise Retry(error.reason, "the sandboxed process lacks the memory or GPU for the model") from error
            raise
        except TimeoutError as error:
            raise Retry(Reason.TIMEOUT, "score model", seconds=seconds) from error
        except asyncio.CancelledError:
            if not worker.is_usable:
                worker.starts -= 1  # an alert watches restarts, and this one is intended
            raise
        finally:
            if not worker.is_usable:
                await worker.stop()
                await self._stop_evaluator_runners()

    async def _map_base(self, architecture: bytes) -> None:
        """Give the worker any base that an architecture pins. It has no files, so it starts again. Raises Retry."""
        if (model := find_pinned_model(architecture)) is None:
            return
        if model.max_work > self._max_work:
            raise Retry(Reason.TOO_LARGE, "this project needs more work than this operator allows", work=model.max_work)
        folder = await asyncio.to_thread(self._bases.open, model.base)
        self._mapped[str(folder)] = (await asyncio.to_thread(folder.stat)).st_mtime_ns  # a repair replaces the folder
        await self._worker.set_environment({**LARGE_MODELS, BASES: json.dumps(self._mapped)})

    async def _stop_evaluator_runners(self) -> None:
        for runner in self._runners.values():
            await runner.stop()

    async def _fetch_engine(self, architecture: bytes) -> EngineSpec:
        """Ask the sandboxed worker for an architecture's engine. Raises Retry if this scorer does not run it."""
        if architecture not in self._engines:
            answer = await self._worker.ask(EngineRequest(architecture), max_bytes=MAX_ENGINE_ANSWER_BYTES)
            self._engines[architecture] = find_engine(parse_engine_response(answer)) or FALLBACK_ENGINE
        engine = self._engines[architecture]
        if engine.is_large and not self._takes_large:
            raise Retry(Reason.TOO_LARGE, "this operator does not score models of this engine", engine=engine.name)
        if not engine.is_bit_exact and find_spec("torch") is None:
            raise Retry(Reason.NO_TORCH, "this project's engine needs torch", engine=engine.name)
        return engine

    def _get_worker(self, engine: EngineSpec) -> Worker:
        return self._worker if engine.is_bit_exact else self._pinned_worker

    async def _run_python_evaluator(
        self, worker: Worker, job: ScoringJob, declared: PythonEvaluator, rounds: range
    ) -> ModelRun:
        """Score a model with the project owner's Python evaluator, whose model calls `worker` serves.

        Raises WorkerDied if the worker exits, Invalid if the evaluator fails, and Retry if this machine cannot finish.
        """
        process, _ = await worker.start()

        async def serve(child: Child, request: bytes) -> bytes:
            try:
                return await process.ask_to_serve(child, request, max_bytes=MAX_ENGINE_ANSWER_BYTES)
            except ENDED as error:
                raise WorkerDied(await process.wait_for_signal()) from error

        async def reset_budget() -> None:
            raise_if_error_response(await worker.ask(range(1), max_bytes=max_slice_bytes(1, job.rounds)))

        code, is_bit_exact = self._get_evaluator_runner(job, declared), worker is self._worker
        # A round's time includes the model's, and a large model may spend the round's share of the job's limit.
        seconds = compute_model_seconds(job, self._score_seconds)
        try:
            return await code.score(
                job,
                declared,
                PipedModel(serve),
                is_bit_exact=is_bit_exact,
                rounds=rounds,
                model_seconds=seconds,
                reset_budget=reset_budget if len(rounds) == job.rounds else None,
            )
        finally:  # an evaluator's timeout should not cost a restart of the worker
            await process.discard_response(max_bytes=MAX_ENGINE_ANSWER_BYTES, seconds=HANG_UP_SECONDS)

    def _get_evaluator_runner(self, job: ScoringJob, declared: PythonEvaluator) -> OwnerCode:
        """Return the runner for a Python evaluator. Raises Retry(NO_SCIPY) if it needs SciPy and that is missing."""
        if declared.has_solvers and find_spec("scipy") is None:
            raise Retry(Reason.NO_SCIPY, "this project's evaluator needs scipy")
        return self._runners[declared.has_solvers, find_package_format(job.evaluator)]


def compute_model_seconds(job: ScoringJob, score_seconds: float = DEFAULT_SCORE_SECONDS) -> float:
    """Return the time that a large model gets in each round of a Python evaluator, beyond the round's own limit."""
    factor = compute_time_factor(job.architecture)
    is_large = factor > 1 or find_pinned_model(job.architecture) is not None
    return score_seconds * factor / job.rounds if is_large else 0.0


async def _load(worker: Worker, job: ScoringJob) -> float:
    """Load a job into the worker if needed, and return the seconds taken. Raises Invalid if the job is rejected."""
    if worker.loaded is not None and worker.loaded() is job:
        return 0.0
    started = time.monotonic()
    raise_if_error_response(await worker.ask(Load(job), max_bytes=MAX_ENGINE_ANSWER_BYTES))
    worker.loaded = weakref.ref(job)
    return time.monotonic() - started


async def _start_worker(module: str, environment: Mapping[str, str]) -> tuple[SandboxedProcess, bytes]:
    worker, greeting = await start_sandboxed(module, environment)
    try:
        parse_engine(greeting)
    except Retry:
        await worker.kill()
        raise
    return worker, greeting
