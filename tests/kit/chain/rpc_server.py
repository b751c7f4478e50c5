"""A JSON-RPC server on loopback whose responses come from a function that the test supplies."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

from aiohttp import web

from devnet.parts.ports import find_free_port

SECRET_PATH = "/v3/secret-api-key"
HEAD_METHOD = "eth_blockNumber"  # clients send this unprompted, to compare their endpoints

Respond = Callable[[Any], Any]
"""A sync or async function from a parsed request body to a response body or an aiohttp response."""


class Server:
    """A JSON-RPC handler that records requests and responds with `respond`, which a test may replace."""

    def __init__(self, respond: Respond) -> None:
        self.respond = respond
        self.all_bodies: list[Any] = []
        self.url = ""

    @property
    def bodies(self) -> list[Any]:
        """The recorded requests, except unbatched `eth_blockNumber` requests."""
        return [body for body in self.all_bodies if isinstance(body, list) or body["method"] != HEAD_METHOD]

    def count(self, method: str) -> int:
        """Return the number of calls to a method, including those in batches."""
        calls = [call for body in self.all_bodies for call in (body if isinstance(body, list) else [body])]
        return sum(call["method"] == method for call in calls)

    async def handle(self, request: web.Request) -> web.StreamResponse:
        body = await request.json()
        self.all_bodies.append(body)
        answer = self.respond(body)
        if asyncio.iscoroutine(answer):
            answer = await answer
        return answer if isinstance(answer, web.StreamResponse) else web.json_response(answer)


@asynccontextmanager
async def serve(respond: Respond) -> AsyncIterator[Server]:
    """Run a JSON-RPC server for the duration of the block."""
    server = Server(respond)
    app = web.Application()
    app.add_routes([web.post(SECRET_PATH, server.handle)])
    runner = web.AppRunner(app, shutdown_timeout=0.1)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        server.url = f"http://127.0.0.1:{runner.addresses[0][1]}{SECRET_PATH}"
        yield server
    finally:
        await runner.cleanup()


def unreachable_url() -> str:
    """Return a loopback URL on which nothing is listening."""
    return f"http://127.0.0.1:{find_free_port()}{SECRET_PATH}"


def answer_with(result: Any) -> Respond:
    return lambda body: {"jsonrpc": "2.0", "id": body["id"], "result": result}


def refuse_with(error: Any, status: int = 200) -> Respond:
    """Respond with a JSON-RPC error. A batch gets a single error."""

    def respond(body: Any) -> web.Response:
        number = None if isinstance(body, list) else body["id"]
        return web.json_response({"jsonrpc": "2.0", "id": number, "error": error}, status=status)

    return respond


def respond_with_status(status: int, text: str, headers: dict[str, str] | None = None) -> Respond:
    return lambda _body: web.Response(status=status, text=text, headers=headers)


def cut_off(text: str = '{"jsonrpc":"2.0","id":0,"result":[{"address":') -> Respond:
    """Respond with a truncated body."""
    return lambda _body: web.Response(status=200, text=text, content_type="application/json")


async def hang(_body: Any) -> Any:
    """Never respond."""
    await asyncio.sleep(3_600)
