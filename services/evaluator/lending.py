"""HTTP routes through which other evaluator replicas borrow this one's idle workers.

    GET  /replica                               this replica's id and build, and its total and idle workers
    POST /replica/ID/evaluate                   as /evaluate, but never forwarded again
    POST /replica/ID/requests                   store an `EvaluateRequest`, and return its key
    POST /replica/ID/requests/KEY/JOB/FROM/TO   score a slice of its champion (0) or challenger (1) on an idle worker

The routes only return results, so a caller cannot inject one. The id ensures that a request never reaches another
process that has taken over the address.
"""

import asyncio
import time
from contextlib import AsyncExitStack
from dataclasses import asdict, dataclass, field, replace

from aiohttp import web

from services.evaluator.evaluation_queue import EvaluationQueue
from services.evaluator.handlers import build_evaluate_handler, respond
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.stopping import pause
from zarathustra.runtime.web.body import iter_body
from zarathustra.scoring.evaluation import build_jobs
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.pool import ScorerPool
from zarathustra.scoring.scorer import NotDivisible

SECONDS_HEADER = "X-Seconds"  # in a slice's response: the worker's time, excluding model loading
KEEP_SECONDS = 5.0  # a stored request is dropped after this long without a slice request
MAX_KEPT = 64  # small requests would not reach the memory limit


@dataclass(frozen=True)
class Replica:
    """An evaluator replica's id, software build, and numbers of total and idle workers.

    Replicas share work only if their builds are equal, because only then are their results bit-identical.
    """

    id: str
    build: str
    workers: int
    idle: int = 0


@dataclass
class _StoredRequest:
    jobs: tuple[ScoringJob, ScoringJob]
    memory: AsyncExitStack
    used: float = field(default_factory=time.monotonic)
    running: int = 0


class Lender:
    """Lends idle workers to other replicas."""

    def __init__(self, me: Replica, queue: EvaluationQueue, scorers: ScorerPool) -> None:
        self._me = me
        self._queue = queue
        self._scorers = scorers
        self._kept: dict[str, _StoredRequest] = {}

    def build_routes(self) -> list[web.RouteDef]:
        prefix = f"/replica/{self._me.id}"
        return [
            web.get("/replica", self._on_replica),
            web.post(f"{prefix}/evaluate", build_evaluate_handler(self._queue)),
            web.post(f"{prefix}/requests", self._on_request),
            web.post(prefix + r"/requests/{key}/{job:[01]}/{first:\d{1,3}}/{stop:\d{1,3}}", self._on_slice),
        ]

    async def drop_unused(self, stop: asyncio.Event) -> None:
        """Periodically free the requests that other replicas stored here and no longer use, until stopped."""
        while not stop.is_set():
            for key, kept in list(self._kept.items()):
                if not kept.running and time.monotonic() - kept.used > KEEP_SECONDS:
                    await self._kept.pop(key).memory.aclose()
            await pause(stop, 1.0)

    async def _on_replica(self, _: web.Request) -> web.Response:
        return web.json_response(asdict(replace(self._me, idle=self._scorers.idle)))

    async def _on_request(self, request: web.Request) -> web.Response:
        return await respond(request, self._store_request(request))

    async def _on_slice(self, request: web.Request) -> web.Response:
        return await respond(request, self._score(request))

    async def _store_request(self, request: web.Request) -> web.Response:
        async with AsyncExitStack() as memory:
            received = await memory.enter_async_context(self._queue.receive(iter_body(request.content.readany)))
            key = received.key.hex()
            if key not in self._kept:
                if len(self._kept) >= MAX_KEPT:
                    raise Invalid(Reason.TOO_MANY_REQUESTS, "too many requests are stored")
                self._kept[key] = _StoredRequest(build_jobs(received.request), memory.pop_all())
            self._kept[key].used = time.monotonic()
        return web.Response(text=key)

    async def _score(self, request: web.Request) -> web.Response:
        number, first, stop = (int(request.match_info[name]) for name in ("job", "first", "stop"))
        kept = self._kept.get(request.match_info["key"])
        if kept is None or not first < stop <= kept.jobs[number].rounds:
            raise Invalid(Reason.NOT_FOUND, "no stored request has these rounds")
        kept.running += 1
        try:
            scored = await self._scorers.score_if_idle(kept.jobs[number], range(first, stop))
        except NotDivisible as error:
            raise Invalid(Reason.BAD_ARGUMENT, "this engine cannot score in slices") from error
        finally:
            kept.running -= 1
            kept.used = time.monotonic()
        return web.Response(body=scored.body, headers={SECONDS_HEADER: str(scored.seconds)})
