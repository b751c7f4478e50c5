"""What the routes of the AVS ecosystem's WebAPI have in common: one costly question at a time, one shape of answers.

body ─▶ parse ─▶ another one is open? ─▶ answer ─▶ 200 {"data": …, "error": false, "message": …}
          └ 400             └ 429           ├ Invalid ─▶ 409
                                            └ Retry ───▶ 503
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import Any, Final, TypeVar

from aiohttp import web

from zarathustra.core.errors import Invalid, Retry
from zarathustra.runtime.http import MAX_BODY_BYTES, serve_http
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.web.body import find_status, read_within

T = TypeVar("T")

BODY_SECONDS: Final = 5.0
RETRY_AFTER_SECONDS: Final = 12  # the next block may bring what is missing
REFUSED, BUSY, NOT_NOW = 409, 429, 503


@dataclass(frozen=True)
class Reply:
    """What is answered; `data` as JSON has it."""

    data: object
    message: str = ""


def build_route(path: str, parse: Callable[[bytes], T], answer: Callable[[T], Awaitable[Reply]]) -> web.RouteDef:
    """Build a route for POST. `parse` raises Invalid; `answer` raises Invalid to refuse, and Retry if it cannot now."""
    answering = asyncio.Lock()

    async def on_question(request: web.Request) -> web.Response:
        try:
            question = parse(await read_within(BODY_SECONDS, request.read))
        except Invalid as error:
            return _refuse(find_status(error), str(error))
        if answering.locked():
            return _refuse(BUSY, "another question is being answered")
        async with answering:
            try:
                reply = await answer(question)
            except Invalid as error:
                return _refuse(REFUSED, str(error))
            except Retry as error:
                return _refuse(NOT_NOW, str(error))
        return web.json_response({"data": reply.data, "error": False, "message": reply.message})

    return web.post(path, on_question)


async def serve_web_api(routes: Iterable[web.RouteDef], runtime: Runtime, listen: str) -> None:
    """Answer questions until stopped: a job of the service."""
    app = web.Application(client_max_size=MAX_BODY_BYTES)
    app.add_routes(routes)
    async with serve_http(app, listen) as port:
        runtime.log.info("WebAPI started", http_port=port)
        await runtime.stop.wait()


def _refuse(status: int, message: str) -> web.Response:
    """Say that there is no answer."""
    headers = {"Retry-After": str(RETRY_AFTER_SECONDS)} if status in {BUSY, NOT_NOW} else {}
    body: dict[str, Any] = {"data": None, "error": True, "message": message}
    return web.json_response(body, status=status, headers=headers)
