"""The lifecycle of every service: startup, running its jobs, graceful shutdown and exit codes.

load settings → logs → HTTP server → jobs, which wait for their conditions → ready → SIGTERM, SIGINT or a job ends
→ not ready → stop event set → jobs drain → exit 0, or 1 if the service failed, 2 if a setting is wrong

If an RPC node or Kafka is down at startup, the service waits for it and is live but not ready. If the service hangs,
while running or exiting, its `Watchdog` kills it.
"""

import asyncio
import os
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, field
from random import Random, SystemRandom

from aiohttp import web
from aiohttp.typedefs import Middleware

from zarathustra.core.errors import Invalid, Outage, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.runtime.health import DRAINING, Health
from zarathustra.runtime.http import MAX_BODY_BYTES, build_app, respond_with_outage, serve_http
from zarathustra.runtime.settings import list_unknown, load_settings, public_fields
from zarathustra.runtime.stopping import pause
from zarathustra.runtime.watchdog import Watchdog
from zarathustra.system.garbage_collection import collect_as_usual
from zarathustra.system.private_authority import find_authority_problem, share_authority_with_requests
from zarathustra.telemetry.log import Logger, configure_logging, get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.telemetry.tracing import SILENT, Tracer, open_tracer

Job = Callable[[], Awaitable[None]]

EXIT_FAILED = 1
EXIT_BAD_SETTING = 2  # a restart does not help: a person must change something
SETTING_REASONS = frozenset({Reason.BAD_SETTING, Reason.WRONG_DEPLOYMENT, Reason.UNFIT_CHAIN})
TURN_SECONDS = 180.0  # heartbeat timeout of a loop; a rebalance or an RPC failover can take a minute
START_AGAIN_SECONDS = 3.0  # retry in-process, to avoid a storm of restarts when Kafka comes back
IMPORT_SECONDS = 20.0  # a service imports web3.py and other libraries while it starts
DRAIN_SECONDS = 8.0  # below the 30 s of Kubernetes and the 10 s of the devnet, after which they kill
STARTING = "the service is still starting. Try again in a few minutes"
START_OBSTACLES = {
    Reason.STORE_FULL: "the service cannot start because the server's disk is full",
    Reason.BUS_UNREACHABLE: "the service is still starting, and waits for its Kafka broker",
    Reason.RPC_UNREACHABLE: "the service is still starting, and waits for the chain, which does not respond",
}


def now_ms() -> int:
    """Return the milliseconds since the epoch."""
    return time.time_ns() // 1_000_000


@dataclass
class Runtime:
    """The context of a running service: name, stop event, health, clock, tracer, randomness, metrics and log."""

    service: str
    health: Health = field(default_factory=Health)
    stop: asyncio.Event = field(default_factory=asyncio.Event)
    now_ms: Callable[[], int] = now_ms  # must advance with the event loop's clock, which all waits use
    tracer: Tracer = SILENT
    random: Random = field(default_factory=SystemRandom)  # for delays, not for secrets
    stand_in: AsyncExitStack = field(default_factory=AsyncExitStack)  # temporary HTTP server until `serve` runs

    def __post_init__(self) -> None:
        self.metrics = Metrics(self.service)
        self._last_turns = self.metrics.gauge(
            "last_turn_timestamp_seconds", "Unix time of each loop's last heartbeat", ["loop"]
        )
        self.log: Logger = get_logger(component=self.service)
        self.has_begun = False  # whether its jobs have started

    def note_turn(self, loop: str) -> None:
        """Record a loop's heartbeat. Call it in every iteration: a service with a stalled loop is not live."""
        self.health.note_turn(loop, within_s=TURN_SECONDS)
        self._last_turns.labels(loop=loop).set(self.now_ms() / 1000)

    def end_turns(self, loop: str) -> None:
        """Stop expecting heartbeats from a loop that has ended while the service keeps running. Idempotent."""
        self.health.forget_loop(loop)
        with suppress(KeyError):  # it never sent a heartbeat
            self._last_turns.remove(loop)

    async def run_jobs(self, jobs: Mapping[str, Job]) -> None:
        """Run the named jobs until `stop` is set, then let them drain.

        Each job watches `stop` itself. A job that ends early stops the others, even without an error, because no other
        job does its work. Jobs that still run after DRAIN_SECONDS are cancelled. Raises the error of the job that ended
        first; later errors are logged.
        """
        self.has_begun = True
        tasks = [asyncio.create_task(_as_coroutine(job), name=name) for name, job in jobs.items()]
        stopper = asyncio.create_task(self.stop.wait())
        ended_first: set[asyncio.Task[None]] = set()
        try:
            await asyncio.wait({*tasks, stopper}, return_when=asyncio.FIRST_COMPLETED)
            ended_first = {task for task in tasks if task.done()}
            self.health.wait_for("lifecycle", DRAINING)
            self.health.forget_loops()
            self.stop.set()
            await asyncio.wait(tasks, timeout=DRAIN_SECONDS)
        finally:
            for task in (*tasks, stopper):
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        self._raise_first_failure(sorted(tasks, key=lambda task: task not in ended_first))

    def _raise_first_failure(self, tasks: Iterable["asyncio.Task[None]"]) -> None:
        errors = [error for task in tasks if not task.cancelled() and (error := task.exception()) is not None]
        for error in errors[1:]:
            self.log.error("Job failed while draining", error=repr(error))
        if errors:
            raise errors[0]


def run_service[S](
    service: str,
    settings_class: type[S],
    start: Callable[[S, Runtime], Awaitable[None]],
    *,
    environ: Mapping[str, str] = os.environ,
    watchdog: Watchdog | None = None,
) -> None:
    """Run a service from its `__main__`, applying the `log_level` and `trace_url` settings if it has them.

    Returns after a normal stop. Raises SystemExit with EXIT_BAD_SETTING or EXIT_FAILED after a failure.
    """
    try:
        settings = load_settings(settings_class, environ)
        configure_logging(service, level=getattr(settings, "log_level", "INFO"))
        if unknown := list_unknown(settings_class, environ):
            get_logger().warning("Variables are no settings of this service, and left out", names=unknown)
        if problem := find_authority_problem():
            get_logger().warning("SSL_CERT_FILE is unusable, so its authorities are not trusted", error=problem)
    except Invalid as error:
        sys.stderr.write(f"{service}: {error}\n")
        raise SystemExit(EXIT_BAD_SETTING) from error
    try:
        _run_with_watchdog(service, settings, start, watchdog or Watchdog())
    except ZarathustraError as error:
        get_logger().error("Service failed", reason=error.reason.code, error=str(error))
        raise SystemExit(EXIT_BAD_SETTING if error.reason in SETTING_REASONS else EXIT_FAILED) from error
    except Exception:  # noqa: BLE001  # the outermost function: log the bug as JSON, then exit with 1
        get_logger().exception("Service crashed")
        raise SystemExit(EXIT_FAILED) from None


def _run_with_watchdog[S](
    service: str, settings: S, start: Callable[[S, Runtime], Awaitable[None]], watchdog: Watchdog
) -> None:
    async def start_watched(settings: S, runtime: Runtime) -> None:
        watchdog.watch(runtime.health, runtime.stop)
        await start(settings, runtime)

    with share_authority_with_requests(), watchdog.guarding(), asyncio.Runner() as runner:
        runner.get_loop().call_later(IMPORT_SECONDS, collect_as_usual)
        try:
            runner.run(run_until_stopped(service, settings, start_watched))
        finally:
            watchdog.begin_exit()  # closing the runner waits for all tasks and executor threads


async def serve(
    runtime: Runtime,
    listen: str,
    jobs: Mapping[str, Job],
    routes: Iterable[web.RouteDef] = (),
    *,
    middlewares: Iterable[Middleware] = (),
    max_body_bytes: int = MAX_BODY_BYTES,
    max_connections: int | None = None,
) -> None:
    """Run a service's background jobs, and serve its health checks, metrics and `routes` on `listen` meanwhile."""
    app = build_app(runtime.health, runtime.metrics, routes, middlewares=middlewares, max_body_bytes=max_body_bytes)
    await runtime.stand_in.aclose()
    async with serve_http(app, listen, max_connections=max_connections) as port:
        runtime.log.info("Service started", http_port=port)
        await runtime.run_jobs(jobs)
    runtime.log.info("Service stopped")


async def run_until_stopped[S](service: str, settings: S, start: Callable[[S, Runtime], Awaitable[None]]) -> None:
    """Call `start`, retrying while a dependency is unavailable, until SIGTERM or SIGINT sets the stop event.

    A temporary HTTP server reports what startup is waiting for, until the service's own server runs. Errors from
    `start` propagate, including Retry once the jobs have started.
    """
    stop, tracer = asyncio.Event(), open_tracer(service, getattr(settings, "trace_url", None))
    loop = asyncio.get_running_loop()
    for name in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(name, stop.set)
    log, health = get_logger(component=service), Health()
    log.info("Settings loaded", **public_fields(settings))
    health.wait_for("start", "starting")
    outage = Outage(Reason.UNAVAILABLE, STARTING)

    async def on_early_request(request: web.Request) -> web.Response:
        """Ask a client to come back. It would take the status 404 for a wrong URL or a missing file."""
        return respond_with_outage(request, outage)

    async with AsyncExitStack() as stand_in:
        listen = getattr(settings, "http_listen", "127.0.0.1:0")
        with suppress(OSError):  # a command may run next to its service; `serve` reports a port in use
            app = build_app(health, Metrics(service), [web.route("*", "/{path:.*}", on_early_request)])
            await stand_in.enter_async_context(serve_http(app, listen))
        while not stop.is_set():
            runtime = Runtime(service, stop=stop, tracer=tracer, stand_in=stand_in)
            try:
                await start(settings, runtime)
                break
            except Retry as error:
                if runtime.has_begun:
                    raise
                outage = _explain_wait(error)
                is_new = health.wait_for("start", error.reason.code)  # warn only once, as an outage may be long
                (log.warning if is_new else log.debug)("Start waits", reason=error.reason.code, error=str(error))
                await pause(stop, START_AGAIN_SECONDS)


def _explain_wait(error: Retry) -> Outage:
    """Tell users why the start waits. The text of any other error than an Outage may name an internal server."""
    message = error.message if isinstance(error, Outage) else START_OBSTACLES.get(error.reason, STARTING)
    return Outage(Reason.UNAVAILABLE, message)


async def _as_coroutine(job: Job) -> None:
    await job()
