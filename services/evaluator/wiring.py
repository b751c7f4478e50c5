"""Builds and starts the evaluator service: its workers, queue and routes, on TCP and optionally a Unix socket."""

import asyncio
import os
import secrets
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from importlib.util import find_spec
from pathlib import Path

from aiohttp import web

from services.evaluator.base_watch import BaseWatch
from services.evaluator.evaluation_queue import Evaluate, EvaluationQueue
from services.evaluator.handlers import build_cache_routes, build_evaluate_handler, build_text_handler
from services.evaluator.lending import Lender, Replica
from services.evaluator.peers import Peers
from services.evaluator.settings import Settings
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.engines import ENGINE_SPECS
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.runtime.http import build_app
from zarathustra.runtime.lifecycle import Runtime, serve
from zarathustra.runtime.network_file import TFLOP
from zarathustra.runtime.stopping import pause
from zarathustra.runtime.version import VERSION
from zarathustra.sandbox.support import announce_missing_landlock, find_seccomp_problem, find_server_problem
from zarathustra.scoring.bases import get_base_folder
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.owner_code.libraries import find_untested_libraries, score_or_abstain
from zarathustra.scoring.pool import GetPriority, ScorerPool
from zarathustra.scoring.provenance import describe_platform
from zarathustra.scoring.scorer import CUDA_WORKER, PINNED_WORKER, Scorer
from zarathustra.system.http_client import HttpClient, Timeouts
from zarathustra.telemetry.child_processes import measure_descendants
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

START_RETRY_SECONDS = 10.0


async def start(settings: Settings, runtime: Runtime, *, scorer_class: type[Scorer] = Scorer) -> None:
    """Run the evaluator service until it is stopped."""
    validate_sandbox(settings)
    announce_missing_landlock(runtime.log.warning)
    pinned = CUDA_WORKER if settings.cuda else PINNED_WORKER
    scorer = partial(
        scorer_class,
        score_seconds=settings.score_seconds,
        pinned_program=pinned,
        takes_large=settings.large,
        bases=get_base_folder(settings.bases_folder),
        max_work=settings.max_tflop * TFLOP,
    )
    engines = list_engines(has_gpu=settings.cuda, takes_large=settings.large)
    if (kernels := load_kernels().name) == "numpy":  # far too slow for an operator
        runtime.log.error("No compiled kernels fit this machine, so the engine float32 is not offered")
        engines = [engine for engine in engines if ENGINE_SPECS[engine].is_legacy]
    runtime.log.info("Engines chosen", engines=engines, kernels=kernels)
    if untested := find_untested_libraries():
        runtime.log.warning("Untested libraries: no verdict will be given if an owner's code fails", found=untested)
    me = Replica(secrets.token_hex(8), f"{VERSION}; {' '.join(engines)}; {describe_platform()}", settings.workers)
    async with (
        ScorerPool(settings.workers, scorer) as scorers,
        HttpClient(Timeouts(), guard=None) as http,
    ):
        peers = Peers(me, settings.peers, http, runtime)
        evaluate = build_evaluate(scorers, peers, runtime)
        queue = EvaluationQueue(
            evaluate, max_waiting=settings.max_waiting, workers=settings.workers, count_peers=peers.count
        )
        pending = runtime.metrics.gauge("pending_requests", "Running and waiting requests.")
        pending.set_function(lambda: queue.pending)
        export_worker_usage(runtime)
        bases = BaseWatch(get_base_folder(settings.bases_folder), settings.bases, runtime)
        routes = [
            web.post("/evaluate", build_evaluate_handler(queue, peers.forward)),
            *build_cache_routes(queue, peers.forward),
            web.get("/engines", build_text_handler(" ".join(engines))),
            web.get("/max-tflop", build_text_handler(str(settings.max_tflop))),
            web.get("/bases", bases.on_request),
        ]
        jobs: dict[str, Callable[[], Awaitable[None]]] = {"worker": lambda: keep_workers_running(scorers, runtime)}
        if settings.bases:
            jobs["bases"] = bases.run
        if settings.peers:
            lender = Lender(me, queue, scorers)
            routes += lender.build_routes()
            jobs |= {"peers": peers.discover, "lender": lambda: lender.drop_unused(runtime.stop)}
        if settings.evaluator_socket is not None:
            path = settings.evaluator_socket
            jobs["socket"] = lambda: serve_socket(
                path, build_app(runtime.health, runtime.metrics, routes), runtime.stop
            )
        await serve(runtime, settings.http_listen, jobs, routes)


def validate_sandbox(settings: Settings) -> None:
    """Raise Invalid if this machine lacks a layer of the sandbox that the settings require."""
    needs_landlock = settings.cuda or not settings.allow_no_landlock
    if problem := find_server_problem() if needs_landlock else find_seccomp_problem():
        raise Invalid(Reason.SANDBOX_UNAVAILABLE, problem)


def export_worker_usage(runtime: Runtime) -> None:
    """Export the CPU time and memory of the sandboxed workers, which do nearly all of the service's work."""
    seconds = runtime.metrics.gauge("worker_cpu_seconds", "Total CPU time of the sandboxed workers.")
    seconds.set_function(lambda: measure_descendants().cpu_seconds)
    memory = runtime.metrics.gauge("worker_memory_bytes", "Resident memory of the sandboxed workers.")
    memory.set_function(lambda: measure_descendants().resident_bytes)


def list_engines(*, has_gpu: bool, takes_large: bool = False) -> list[str]:
    """Return the names of the inference engines that this evaluator can run.

    The bit-exact engines are built in. The `cpu` and `cuda` engines need PyTorch.
    """
    has_torch = find_spec("torch") is not None
    return [
        name
        for name, engine in ENGINE_SPECS.items()
        if (has_torch or engine.is_bit_exact)
        and (has_gpu or not engine.needs_gpu)
        and (takes_large or not engine.is_large)
    ]


def build_evaluate(scorers: ScorerPool, peers: Peers, runtime: Runtime) -> Evaluate:
    """Return a function that evaluates a request, logs the result and counts it."""
    evaluations = runtime.metrics.counter("evaluations", "Completed evaluations.", ["code", "reason"])
    seconds = runtime.metrics.histogram("evaluation_seconds", "Duration of an evaluation, from its first slice.")
    starts = runtime.metrics.gauge("worker_starts", "Sandboxed workers started, except after a cancelled evaluation.")
    starts.set_function(lambda: scorers.starts)
    queued = runtime.metrics.gauge("queued_rounds", "Length of the queue: rounds that wait for a worker.")
    queued.set_function(lambda: scorers.queued_rounds)

    async def run(request: EvaluateRequest, get_priority: GetPriority) -> EvaluateResult:
        if unknown := set(list_used_formats(request.architecture, request.evaluator)).difference(request.formats):
            raise Retry(Reason.BAD_FORMAT, f"the calling service lacks {', '.join(sorted(unknown))}: upgrade it")
        async with scorers.score_together(build_jobs(request), get_priority) as scoring, peers.spread(request, scoring):
            result = await evaluate(partial(score_or_abstain, scoring), request, "")
        result = replace(result, engine=f"{scoring.engine}; {describe_platform()}")
        elapsed = time.monotonic() - scoring.started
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


async def keep_workers_running(scorers: ScorerPool, runtime: Runtime) -> None:
    """Start the sandboxed workers in advance, and restart any that exit. The service is ready once all are running."""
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
    """Serve the application on a Unix socket that only this user and group can open."""
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    try:
        await web.UnixSite(runner, path).start()
        os.chmod(path, 0o660)
        await stop.wait()
    finally:
        await runner.cleanup()
