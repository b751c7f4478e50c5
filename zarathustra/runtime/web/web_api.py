"""Shared code for the AVS WebAPI routes, which use one response format and serve one request at a time.

body ─▶ parse ─▶ another one running? ─▶ handle ─▶ 200 {"data": …, "error": false, "message": …}
          └ 400             └ 429           ├ Invalid ─▶ 409
                                            └ Retry ───▶ 503
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import Any, Final

from aiohttp import web

from zarathustra.core.errors import Invalid, Retry
from zarathustra.runtime.http import MAX_BODY_BYTES, serve_http
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.web.body import find_status, read_within

BODY_SECONDS: Final = 5.0
RETRY_AFTER_SECONDS: Final = 12  # the next block may bring what is missing
REFUSED, BUSY, NOT_NOW = 409, 429, 503


@dataclass(frozen=True)
class Reply:
    """A successful WebAPI response. `data` must be JSON-serializable."""

    data: object
    message: str = ""


def build_route[T](path: str, parse: Callable[[bytes], T], answer: Callable[[T], Awaitable[Reply]]) -> web.RouteDef:
    """Build a WebAPI POST route. `parse` may raise Invalid (400), and `answer` Invalid (409) or Retry (503)."""
    answering = asyncio.Lock()

    async def on_request(request: web.Request) -> web.Response:
        try:
            question = parse(await read_within(BODY_SECONDS, request.read))
        except Invalid as error:
            return _error_response(find_status(error), str(error))
        if answering.locked():
            return _error_response(BUSY, "another request is in progress")
        async with answering:
            try:
                reply = await answer(question)
            except Invalid as error:
                return _error_response(REFUSED, str(error))
            except Retry as error:
                return _error_response(NOT_NOW, str(error))
        return web.json_response({"data": reply.data, "error": False, "message": reply.message})

    return web.post(path, on_request)


async def serve_web_api(routes: Iterable[web.RouteDef], runtime: Runtime, listen: str) -> None:
    """Serve the WebAPI routes on `listen` until the service stops."""
    app = web.Application(client_max_size=MAX_BODY_BYTES)
    app.add_routes(routes)
    async with serve_http(app, listen) as port:
        runtime.log.info("WebAPI started", http_port=port)
        await runtime.stop.wait()


def _error_response(status: int, message: str) -> web.Response:
    """Build a WebAPI error response, with Retry-After if the failure is temporary."""
    headers = {"Retry-After": str(RETRY_AFTER_SECONDS)} if status in {BUSY, NOT_NOW} else {}
    body: dict[str, Any] = {"data": None, "error": True, "message": message}
    return web.json_response(body, status=status, headers=headers)
