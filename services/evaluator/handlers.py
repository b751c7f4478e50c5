"""The evaluator service's HTTP handlers, which take encoded artefacts and return integer scores."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from aiohttp import web

from services.evaluator.evaluation_queue import EvaluationQueue, Forward
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.runtime.web.body import find_status, iter_body
from zarathustra.wire.evaluator import (
    CACHEABLE_FIELDS,
    CACHED_EVALUATE_PATH,
    CACHED_FILES_PATH,
    FORMATS_HEADER,
    PRIORITY_HEADER,
    SLOTS_HEADER,
    Priority,
)

Handler = Callable[[web.Request], Awaitable[web.Response]]

RETRY_AFTER_SECONDS = 2
CHECK_SECONDS = 0.1  # how often `run_while` checks its condition
PRIORITIES = {str(priority.value): priority for priority in Priority}


def build_cache_routes(queue: EvaluationQueue, forward: Forward | None = None) -> list[web.RouteDef]:
    """Return the routes for callers whose files are public, and may be cached."""

    async def on_files(request: web.Request) -> web.Response:
        return web.Response(text=" ".join(name for name, cid in _read_cids(request).items() if cid in queue.files))

    on_evaluate = build_evaluate_handler(queue, forward, uses_cache=True)
    return [web.get(CACHED_FILES_PATH, on_files), web.post(CACHED_EVALUATE_PATH, on_evaluate)]


def _read_cids(request: web.Request) -> dict[str, Cid]:
    return {name: Cid(request.query[name]) for name in CACHEABLE_FIELDS if name in request.query}


def build_evaluate_handler(
    queue: EvaluationQueue, forward: Forward | None = None, *, uses_cache: bool = False
) -> Handler:
    """Return the handler of POST /evaluate or, with `uses_cache`, of POST /cache/evaluate."""

    async def on_evaluate(request: web.Request) -> web.Response:
        priority = PRIORITIES.get(request.headers.get(PRIORITY_HEADER, ""), Priority.VOTE)
        omitted = _read_cids(request) if uses_cache else None

        async def answer() -> web.Response:
            body = iter_body(request.content.readany)
            return web.Response(body=await queue.answer(body, priority, forward=forward, omitted=omitted))

        response = await respond(request, answer())
        response.headers[SLOTS_HEADER] = str(queue.slots)
        response.headers[FORMATS_HEADER] = ",".join(KNOWN_FORMATS)
        return response

    return on_evaluate


def build_text_handler(text: str) -> Handler:
    """Return a handler that always responds with this text, such as one of the service's settings."""

    async def on_request(_: web.Request) -> web.Response:
        return web.Response(text=text)

    return on_request


async def respond(request: web.Request, work: Coroutine[Any, Any, web.Response]) -> web.Response:
    """Await a handler's `work`, converting Retry and Invalid to error responses. Cancels it on a disconnect."""
    try:
        return await run_while(lambda: request.transport is not None, work)
    except Retry as error:
        headers = {"X-Reason": error.reason.code, "Retry-After": str(RETRY_AFTER_SECONDS)}
        return web.Response(status=503, text=error.reason.code, headers=headers)
    except Invalid as error:
        return web.Response(status=find_status(error), text=error.reason.code, headers={"X-Reason": error.reason.code})


async def run_while[T](is_connected: Callable[[], bool], work: Coroutine[Any, Any, T]) -> T:
    """Await `work`, but cancel it and raise Retry(EVALUATOR_UNREACHABLE) once `is_connected` returns false."""
    task = asyncio.create_task(work)
    try:
        while not (await asyncio.wait([task], timeout=CHECK_SECONDS))[0]:
            if not is_connected():
                raise Retry(Reason.EVALUATOR_UNREACHABLE, "the peer disconnected")
        return task.result()
    finally:
        if task.cancel():
            await asyncio.gather(task, return_exceptions=True)
