"""Tests that a visitor who abandons requests cannot pile up work in geth, or responses in memory."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from pathlib import Path
from unittest.mock import AsyncMock

from aiohttp import web

from services.chain.handlers import MAX_RESPONSE_BYTES, REQUEST_SECONDS, RpcHandler
from services.chain.settings import Settings
from tests.kit.simulated_time import simulate

BODY = b'{"id": 1, "method": "eth_call"}'
REQUEST = b"POST / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.%d\r\nContent-Length: %d\r\n\r\n%b"


@asynccontextmanager
async def serve(geth: AsyncMock) -> AsyncIterator[web.Server]:
    app = web.Application()
    app.add_routes(RpcHandler(geth, Settings(data_dir=Path(), chain_id=1)).build_routes())
    await (runner := web.AppRunner(app)).setup()
    try:
        yield runner.server
    finally:
        await runner.cleanup()


async def send(server: web.Server, visitor: int) -> closing[socket.socket]:
    """Send a request whose response is never read, and let a simulated second pass."""
    ours, theirs = socket.socketpair()
    ours.sendall(REQUEST % (visitor, len(BODY), BODY))
    await asyncio.get_running_loop().connect_accepted_socket(server, theirs)
    await asyncio.sleep(1)
    return closing(ours)


def test_call_that_times_out_keeps_its_slot_until_geth_is_done() -> None:
    async def respond_slowly(_call: object) -> bytes:
        return await asyncio.sleep(2 * REQUEST_SECONDS, b"{}")

    async def main() -> None:
        async with serve(geth := AsyncMock(exchange=AsyncMock(side_effect=respond_slowly))) as server:
            with await send(server, 1), await send(server, 1), await send(server, 1):
                await asyncio.sleep(2 * REQUEST_SECONDS)
                assert geth.exchange.call_count == 1
            with await send(server, 1):
                assert geth.exchange.call_count == 2

    simulate(main())


def test_unread_response_holds_up_only_its_address_and_is_dropped() -> None:
    async def main() -> None:
        async with serve(geth := AsyncMock(exchange=AsyncMock(return_value=bytes(MAX_RESPONSE_BYTES)))) as server:
            with await send(server, 1), await send(server, 1), await send(server, 2):
                assert geth.exchange.call_count == 2
                await asyncio.sleep(2 * REQUEST_SECONDS)
                assert not server.connections

    simulate(main())
