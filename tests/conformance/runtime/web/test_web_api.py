"""Tests for the HTTP status codes and retry hints that all WebAPI routes share."""

import asyncio
from typing import Any

import aiohttp

from devnet.parts.ports import find_free_port
from tests.kit.waiting import until, within
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.web.web_api import RETRY_AFTER_SECONDS, Reply, build_route, serve_web_api

LATER = str(RETRY_AFTER_SECONDS)


def parse(body: bytes) -> str:
    if not body:
        raise Invalid(Reason.UNPARSABLE, "empty")
    return body.decode()


async def answer(question: str) -> Reply:
    if question == "refuse":
        raise Invalid(Reason.BAD_ARGUMENT, "no")
    if question == "wait":
        raise Retry(Reason.RPC_UNREACHABLE, "ask node")
    return Reply(question, "said")


async def test_each_web_api_response_has_its_status_and_retry_time() -> None:
    runtime, url = Runtime("test"), f"127.0.0.1:{find_free_port()}"
    serving = asyncio.create_task(serve_web_api([build_route("/ask", parse, answer)], runtime, url))
    async with aiohttp.ClientSession() as session:

        async def ask(question: str) -> tuple[int, str | None, Any]:
            async with session.post(f"http://{url}/ask", data=question) as response:
                return response.status, response.headers.get("Retry-After"), await response.json()

        async def is_up() -> bool:
            try:
                return (await ask("up"))[0] == 200
            except aiohttp.ClientConnectorError:
                return False

        await until(is_up)
        assert await ask("hello") == (200, None, {"data": "hello", "error": False, "message": "said"})
        answers = [await ask(question) for question in ("", "refuse", "wait")]
    assert [(status, again) for status, again, _body in answers] == [(400, None), (409, None), (503, LATER)]
    assert all(body["error"] and body["data"] is None for _status, _again, body in answers)
    runtime.stop.set()
    await within(serving)
