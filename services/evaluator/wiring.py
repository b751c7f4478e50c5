"""Joins the evaluator service's parts: scorer → queue → routes, on TCP and, if configured, on a Unix socket."""

import asyncio
import os
import time
from collections.abc import Awaitable, Callable
from importlib.util import find_spec
from pathlib import Path

from aiohttp import web

from services.evaluator.handlers import Evaluate, EvaluationQueue, build_engines_handler, build_evaluate_handler
from services.evaluator.settings import Settings
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import CPU, CUDA, EXACT, LARGE
from zarathustra.formats.versions import OPT_IN_FORMATS, find_format
from zarathustra.runtime.lifecycle import Runtime, serve
from zarathustra.runtime.stopping import pause
from zarathustra.runtime.web.http import build_app
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.scorer import CUDA_WORKER, PINNED_WORKER, ScorerPool
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

START_RETRY_SECONDS = 10.0


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run until stopped."""
    pinned_program = CUDA_WORKER if settings.cuda else PINNED_WORKER
    async with ScorerPool(
        settings.workers,
        score_seconds=settings.score_seconds,
        pinned_program=pinned_program,
        takes_large=settings.large,
    ) as scorers:
        evaluate = build_evaluate(scorers, runtime)
        queue = EvaluationQueue(evaluate, max_waiting=settings.max_waiting, workers=settings.workers)
        pending = runtime.metrics.gauge("pending_requests", "Requests that run or wait.")
        pending.set_function(lambda: queue.pending)
        routes = [
            web.post("/evaluate", build_evaluate_handler(queue)),
            web.get("/engines", build_engines_handler(list_engines(has_gpu=settings.cuda, takes_large=settings.large))),
        ]
        jobs: dict[str, Callable[[], Awaitable[None]]] = {"worker": lambda: keep_ready(scorers, runtime)}
        if settings.evaluator_socket is not None:
            path = settings.evaluator_socket
            jobs["socket"] = lambda: serve_socket(
                path, build_app(runtime.health, runtime.metrics, routes), runtime.stop
            )
        await serve(runtime, settings.http_listen, jobs, routes)


def list_engines(*, has_gpu: bool, takes_large: bool = False) -> list[str]:
    """Return the engines whose projects this service evaluates. All but the exact ones need torch."""
    exact = [EXACT, LARGE] if takes_large else [EXACT]
    if find_spec("torch") is None:
        return exact
    return [*exact, CPU, CUDA] if has_gpu else [*exact, CPU]


def build_evaluate(scorers: ScorerPool, runtime: Runtime) -> Evaluate:
    """Return a function that evaluates a request, logs the result and counts it."""
    evaluations = runtime.metrics.counter("evaluations", "Evaluations concluded.", ["code", "reason"])
    seconds = runtime.metrics.histogram("evaluation_seconds", "Time of an evaluation, without waiting.")
    starts = runtime.metrics.gauge("worker_starts", "Jailed workers started since the service started.")
    starts.set_function(lambda: scorers.starts)

    turns = asyncio.Semaphore(scorers.count)

    async def run(request: EvaluateRequest) -> EvaluateResult:
        if find_format(request.evaluator) in {*OPT_IN_FORMATS}.difference(request.formats):  # see `evaluator.proto`
            return EvaluateResult(Code.EVALUATOR_FAILED, Reason.BAD_FORMAT, (), ())
        async with turns:
            started = time.monotonic()
            engine = await scorers.start(request.architecture)
            async with scorers.score_together(build_jobs(request)) as score:
                result = await evaluate(score, request, engine)
            elapsed = time.monotonic() - started
        reason = "" if result.reason is None else result.reason.code
        evaluations.labels(result.code.name, reason).inc()
        seconds.observe(elapsed)
        runtime.log.info(
            "Evaluated",
            input_hash=request.input_hash,
            code=result.code.name,
            reason=reason,
            seconds=round(elapsed, 3),
        )
        return result

    return run


async def keep_ready(scorers: ScorerPool, runtime: Runtime) -> None:
    """Start workers before the first request and again after one ended. The service is ready once all run."""
    runtime.health.wait_for("worker", "starting")
    while not runtime.stop.is_set():
        try:
            await scorers.start_idle()
            runtime.health.fulfil("worker")
        except Retry as error:
            runtime.health.wait_for("worker", error.reason.code)
            runtime.log.error("Cannot start the jailed worker", reason=error.reason.code, error=str(error))
        await pause(runtime.stop, START_RETRY_SECONDS)


async def serve_socket(path: Path, app: web.Application, stop: asyncio.Event) -> None:
    """Serve the same on a Unix socket that only this user and group can open."""
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    try:
        await web.UnixSite(runner, path).start()
        os.chmod(path, 0o660)
        await stop.wait()
    finally:
        await runner.cleanup()
