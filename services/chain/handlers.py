"""The chain's JSON-RPC endpoint, which passes filtered requests on to geth."""

import asyncio
from collections.abc import Callable
from http import HTTPStatus
from typing import Final
from weakref import WeakValueDictionary

from aiohttp import web

from services.chain.geth import GethRpc
from services.chain.requests import Request, filter_request
from services.chain.settings import Settings
from zarathustra.chain.nodes.rpc import ALL_LOGS_HEADER
from zarathustra.core.errors import Invalid, Outage, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.http import respond_with_outage
from zarathustra.runtime.rate_limits.per_client import ConcurrencyLimiter, RateLimiter, name_client
from zarathustra.runtime.web.body import find_status, read_within

MAX_BODY_BYTES: Final = 512 * 1024  # geth accepts transactions of 128 KiB, and they arrive in hexadecimal
MAX_RESPONSE_BYTES: Final = 8 << 20  # to a visitor
REQUEST_SECONDS: Final = 30.0
VISITOR_SLOTS: Final = 4  # concurrent calls in geth, so that visitors cannot starve the network's own services
MAX_WAITING: Final = 256  # requests from one address
INVALID_REQUEST: Final = -32_600
# Any page may call the chain, because a request has no authority besides the signatures in it.
CORS: Final = {"Access-Control-Allow-Origin": "*", "Access-Control-Allow-Headers": "Content-Type"}


class RpcHandler:
    """Serves JSON-RPC. Requests that came through the reverse proxy are rate-limited by their IP address."""

    def __init__(
        self, geth: GethRpc, settings: Settings, get_outage: Callable[[], Outage | None] = lambda: None
    ) -> None:
        self._get_outage = get_outage
        self._geth = geth
        self._header = settings.client_address_header
        self._calls = RateLimiter(settings.calls_per_minute)
        self._waiting = ConcurrencyLimiter(MAX_WAITING)
        self._turns = WeakValueDictionary[str, asyncio.Lock]()  # an address takes only one slot
        self._slots = asyncio.Semaphore(VISITOR_SLOTS)

    def build_routes(self) -> list[web.RouteDef]:
        return [web.post("/", self._on_request), web.options("/", _on_preflight), web.get("/outage", self._on_outage)]

    async def _on_outage(self, request: web.Request) -> web.Response:
        """Tell the reverse proxy whether the chain is the reason why another service is down."""
        outage = self._get_outage()
        return respond_with_outage(request, outage) if outage else web.Response(status=HTTPStatus.NO_CONTENT)

    async def _on_request(self, request: web.Request) -> web.Response:
        if outage := self._get_outage():  # reads too, or a client would wait for a block that never comes
            return respond_with_outage(request, outage)
        try:
            async with asyncio.timeout(REQUEST_SECONDS):
                return await self._forward(request)
        except Invalid as error:
            return _build_error(find_status(error), error.message)
        except Retry, TimeoutError, ConnectionError:
            return _build_error(HTTPStatus.SERVICE_UNAVAILABLE, "the node is busy or restarting")

    async def _forward(self, request: web.Request) -> web.Response:
        if self._header not in request.headers:
            calls = filter_request(await read_within(REQUEST_SECONDS, request.read))
            return await _respond(request, await self._geth.exchange(calls))
        with self._waiting.hold(visitor := name_client(request, self._header)):
            body = await read_within(REQUEST_SECONDS, request.read)
            async with self._turns.setdefault(visitor, asyncio.Lock()):
                calls = filter_request(body)
                if isinstance(calls, list):
                    return await _respond(request, b"[" + await self._run_calls(visitor, calls) + b"]")
                return await _respond(request, await self._run_calls(visitor, [calls]))

    async def _run_calls(self, visitor: str, calls: list[Request]) -> bytes:
        """Run a visitor's calls one at a time, because geth limits neither the time nor the memory of a batch."""
        self._calls.take(visitor, len(calls))
        responses = []
        for call in calls:
            responses.append(await self._run_call(call))
            if sum(map(len, responses)) > MAX_RESPONSE_BYTES:
                raise Invalid(Reason.OVERSIZE, "the response is too large: ask for fewer blocks or calls")
        return b",".join(responses)

    async def _run_call(self, call: Request) -> bytes:
        """Run a call in a slot. Even after a timeout, it keeps the slot until geth is done, because geth works on."""
        async with self._slots:
            running = asyncio.create_task(self._geth.exchange(call))
            try:
                return await asyncio.shield(running)
            finally:
                await asyncio.gather(running, return_exceptions=True)


async def _respond(request: web.Request, body: bytes) -> web.Response:
    """Send a response within the caller's turn and time limit, so that unread ones cannot fill the memory."""
    response = web.Response(body=body, content_type="application/json", headers=CORS | {ALL_LOGS_HEADER: "true"})
    try:
        await response.prepare(request)
        await response.write_eof()
    except asyncio.CancelledError:
        if request.transport is not None:
            request.transport.abort()
        raise
    return response


async def _on_preflight(_request: web.Request) -> web.Response:
    return web.Response(status=HTTPStatus.NO_CONTENT, headers=CORS)


def _build_error(status: int, message: str) -> web.Response:
    error = {"jsonrpc": "2.0", "id": None, "error": {"code": INVALID_REQUEST, "message": message}}
    return web.json_response(error, status=status, headers=CORS)
