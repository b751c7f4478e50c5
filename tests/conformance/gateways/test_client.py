"""Tests of the guarded HTTP client against a gateway on loopback that misbehaves."""

import asyncio
import gzip
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from ipaddress import ip_network

import pytest
from aiohttp import web

from zarathustra.core.digests import Domain
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, OperatorId, Wei
from zarathustra.gateways.client import GatewayClient, Response
from zarathustra.gateways.directory import Peer
from zarathustra.gateways.handshake import HANDSHAKE_PATH, Handshake
from zarathustra.runtime.http import serve_http

DOMAIN = Domain(1, Address(b"\x09" * 20))
OPERATOR = OperatorId(b"\x01" * 20)
COMPRESSED = gzip.compress(bytes(100_000))


@dataclass
class Server:
    url: str = ""
    handshake: object = field(default_factory=Handshake(DOMAIN, frozenset({OPERATOR})).to_json)
    paths: list[str] = field(default_factory=list)
    done: asyncio.Event = field(default_factory=asyncio.Event)

    async def on_request(self, request: web.Request) -> web.Response:
        self.paths.append(request.path)
        if request.path == "/stall":
            await self.done.wait()
        return {
            HANDSHAKE_PATH: web.json_response(self.handshake),
            "/redirect": web.Response(status=307, headers={"Location": "/echo"}),
            "/compressed": web.Response(body=COMPRESSED, headers={"Content-Encoding": "gzip"}),
            "/large": web.Response(body=bytes(1_001)),
            "/full": web.json_response({"reason": "store_full"}, status=503),
        }.get(request.path, web.Response(body=await request.read()))

    async def post(self, client: GatewayClient, path: str, seconds: float = 60) -> Response:
        peer = Peer(self.url, {OPERATOR: Wei(1)})
        return await client.request(peer, "POST", path, body=b"model", max_bytes=1_000, seconds=seconds)


@pytest.fixture
async def server() -> AsyncIterator[Server]:
    server, app = Server(), web.Application()
    app.router.add_route("*", "/{path:.*}", server.on_request)
    async with serve_http(app, "127.0.0.1:0") as port:
        server.url = f"http://localhost:{port}"
        yield server
        server.done.set()


@pytest.fixture
async def client() -> AsyncIterator[GatewayClient]:
    async with GatewayClient(DOMAIN, may_be_local=True) as client:
        yield client


async def test_one_handshake_precedes_all_requests(server: Server, client: GatewayClient) -> None:
    assert await server.post(client, "/echo") == Response(200, b"model")
    assert (await server.post(client, "/full")).reason is Reason.STORE_FULL
    assert server.paths == [HANDSHAKE_PATH, "/echo", "/full"]


@pytest.mark.parametrize("handshake", [Handshake(DOMAIN, frozenset()).to_json(), "a home page"])
async def test_foreign_server_receives_no_upload_until_it_matches(
    server: Server, client: GatewayClient, handshake: object
) -> None:
    right, server.handshake = server.handshake, handshake
    with pytest.raises(Retry) as raised:
        await server.post(client, "/echo")
    assert (raised.value.reason, server.paths) == (Reason.WRONG_GATEWAY, [HANDSHAKE_PATH])

    server.handshake = right
    assert (await server.post(client, "/echo")).is_success


async def test_private_address_receives_nothing_unless_its_network_is_allowed(server: Server) -> None:
    async with GatewayClient(DOMAIN, networks=[ip_network("192.0.2.0/24")]) as client:
        with pytest.raises(Retry, match="not a public address"):
            await server.post(client, "/echo")
    assert server.paths == []
    async with GatewayClient(DOMAIN, networks=[ip_network("127.0.0.0/8")]) as client:
        assert (await server.post(client, "/echo")).is_success


async def test_plain_http_is_refused_on_a_public_network(server: Server) -> None:
    async with GatewayClient(DOMAIN) as client:
        with pytest.raises(Retry, match="must use HTTPS"):
            await server.post(client, "/echo")


async def test_redirect_is_not_followed(server: Server, client: GatewayClient) -> None:
    assert not (await server.post(client, "/redirect")).is_success
    assert "/echo" not in server.paths


async def test_response_is_not_decompressed(server: Server, client: GatewayClient) -> None:
    assert (await server.post(client, "/compressed")).body == COMPRESSED


async def test_large_and_stalling_responses_fail(server: Server, client: GatewayClient) -> None:
    with pytest.raises(Retry, match="too large"):
        await server.post(client, "/large")
    with pytest.raises(Retry, match="in time"):
        await server.post(client, "/stall", seconds=0.01)
