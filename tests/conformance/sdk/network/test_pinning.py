"""Tests for the IPFS pinning service client, against a fake of the API calls that it uses."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
from aiohttp import web

from tests.kit.waiting import within
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.settings import Secret
from zarathustra.sdk.network.pinning import TOKEN_VARIABLE, URL_VARIABLE, PinningService, find_pinning_service
from zarathustra.store.unixfs import compute_cid

CID = compute_cid(b"parameters")
TOKEN = "a-token-as-long-as-real-ones"


@dataclass
class Provider:
    """Fake pinning service. A pin advances by one state per poll and finishes in the state `end`."""

    end: str = "pinned"
    requested: list[str] = field(default_factory=list)
    origins: object = None
    delegates: object = None
    states: list[str] = field(default_factory=lambda: ["queued", "pinning"])
    refusals: list[int] = field(default_factory=list)  # HTTP error codes for the next status polls

    async def on_list(self, request: web.Request) -> web.Response:
        known = [self._describe() for cid in self.requested if cid == request.query["cid"]]
        return self._answer(request, {"count": len(known), "results": known})

    async def on_request(self, request: web.Request) -> web.Response:
        pin = await request.json()
        self.requested.append(pin["cid"])
        self.origins = pin.get("origins")
        return self._answer(request, self._describe(), status=202)

    async def on_state(self, request: web.Request) -> web.Response:
        return self._answer(request, self._describe(), status=self.refusals.pop() if self.refusals else 200)

    def _describe(self) -> dict[str, object]:
        status = self.states.pop(0) if self.states else self.end
        return {"requestid": "1", "status": status, "delegates": self.delegates}

    def _answer(self, request: web.Request, document: object, *, status: int = 200) -> web.Response:
        is_known = request.headers["Authorization"] == "Bearer token"
        return web.json_response(document, status=status if is_known else 401)


@dataclass
class OwnNode:
    """Fake Kubo node that reports its addresses and can connect only to the peers in `reachable`."""

    addresses: object = None
    reachable: tuple[str, ...] = ()
    connected: list[str] = field(default_factory=list)
    headers: list[str] = field(default_factory=list)

    async def on_id(self, request: web.Request) -> web.Response:
        self.headers += request.headers
        return web.json_response({"ID": "12D3", "Addresses": self.addresses})

    async def on_connect(self, request: web.Request) -> web.Response:
        self.headers += request.headers
        peer = request.query["arg"]
        if peer not in self.reachable:
            return web.json_response({"Message": "connect: failed to dial", "Code": 0, "Type": "error"}, status=500)
        self.connected.append(peer)
        return web.json_response({"Strings": [f"connect {peer} success"]})


@asynccontextmanager
async def serving_node(node: OwnNode) -> AsyncIterator[str]:
    app = web.Application()
    app.add_routes([web.post("/api/v0/id", node.on_id), web.post("/api/v0/swarm/connect", node.on_connect)])
    async with serve_http(app, "127.0.0.1:0") as port:
        yield f"http://127.0.0.1:{port}"


@asynccontextmanager
async def serving(provider: Provider, token: str) -> AsyncIterator[PinningService]:
    app = web.Application()
    app.add_routes([web.get("/pins", provider.on_list), web.post("/pins", provider.on_request)])
    app.add_routes([web.get("/pins/1", provider.on_state)])
    async with serve_http(app, "127.0.0.1:0") as port:
        yield PinningService(f"http://127.0.0.1:{port}/", Secret(token), poll_seconds=0.001)


async def test_repeated_pin_waits_for_the_copy_and_requests_it_once() -> None:
    provider = Provider()
    async with serving(provider, "token") as service:
        await within(service.pin(CID))
        assert provider.states == []
        await within(service.pin(CID))
    assert provider.requested == [CID]


async def test_pin_keeps_waiting_through_rate_limits_and_service_restarts() -> None:
    provider = Provider(refusals=[429, 502])
    async with serving(provider, "token") as service:
        await within(service.pin(CID))
    assert provider.refusals == []


async def test_pin_exchanges_peer_addresses_between_the_service_and_the_own_node() -> None:
    home, public, named = (f"{place}/tcp/4001/p2p/12D3" for place in ("/ip4/192.168.0.7", "/ip4/8.8.8.8", "/dns4/a.b"))
    provider = Provider(delegates=["/ip4/203.0.113.4/tcp/4001/p2p/12D4", "/dns4/gone/tcp/4001/p2p/12D5"])
    node = OwnNode([home, public, public, named], reachable=("/ip4/203.0.113.4/tcp/4001/p2p/12D4",))
    async with serving(provider, "token") as service, serving_node(node) as url:
        await within(replace(service, ipfs_api_url=url).pin(CID))
    assert provider.origins == [public, named, home]  # publicly reachable addresses come first
    assert node.connected == ["/ip4/203.0.113.4/tcp/4001/p2p/12D4"]
    assert "Authorization" not in node.headers  # the token goes only to the pinning service


@pytest.mark.parametrize("addresses", [None, [], "x", [1], ["/ip4/8.8.8.8/tcp/1/p2p/12D3"] * 3 + ["", "/"]])
@pytest.mark.parametrize("delegates", [None, "x", [1, None], ["?"] * 1_000])
async def test_pin_succeeds_despite_malformed_peer_hints(addresses: object, delegates: object) -> None:
    provider, node = Provider(delegates=delegates), OwnNode(addresses)
    async with serving(provider, "token") as service, serving_node(node) as url:
        await within(replace(service, ipfs_api_url=url).pin(CID))
    assert provider.requested == [CID]


async def test_pin_succeeds_without_hints_if_the_own_node_lacks_the_commands() -> None:
    provider = Provider(delegates=["/ip4/203.0.113.4/tcp/4001/p2p/12D4"])
    async with serving(provider, "token") as service, serve_http(web.Application(), "127.0.0.1:0") as port:
        await within(replace(service, ipfs_api_url=f"http://127.0.0.1:{port}").pin(CID))
    assert (provider.requested, provider.origins) == ([CID], None)


@pytest.mark.parametrize(("end", "token"), [("failed", "token"), ("pinned", "wrong"), ("?", "token")])
async def test_pin_without_a_copy_is_retried_later(end: str, token: str) -> None:
    async with serving(Provider(end), token) as service:
        with pytest.raises(Retry) as caught:
            await within(service.pin(CID))
    assert caught.value.reason is Reason.PINNING_FAILED


@pytest.mark.parametrize(
    ("status", "body", "cause"),
    [
        (409, '{"error": {"reason": "INSUFFICIENT_FUNDS", "details": "Used up"}}', "INSUFFICIENT_FUNDS: Used up"),
        (401, f'{{"message": "{TOKEN} has expired"}}', "*** has expired"),
        (403, "No such\nplan", "No such plan"),
        (502, "<html>", "Bad Gateway"),
        (200, '{"results": [{"status": "failed", "info": {"status_details": "DAG too big"}}]}', "DAG too big"),
    ],
)
async def test_rejected_pin_reports_the_services_reason(status: int, body: str, cause: str) -> None:
    async def refuse(_request: web.Request) -> web.Response:
        return web.Response(status=status, text=body)

    app = web.Application()
    app.add_routes([web.get("/pins", refuse)])
    async with serve_http(app, "127.0.0.1:0") as port:
        with pytest.raises(Retry, match="pinning_failed") as caught:
            await within(PinningService(f"http://127.0.0.1:{port}", Secret(TOKEN)).pin(CID))
    assert caught.value.details["cause"] == cause


def test_pinning_service_and_token_are_read_from_the_environment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert find_pinning_service() is None
    monkeypatch.setenv(URL_VARIABLE, "https://pins.example")
    with pytest.raises(Invalid):
        find_pinning_service()
    (tmp_path / "token").write_text("token\r\n", encoding="utf-16")  # the encoding that Windows PowerShell writes
    monkeypatch.setenv(TOKEN_VARIABLE, str(tmp_path / "token"))
    assert find_pinning_service() == PinningService("https://pins.example", Secret("token"))
    node = "http://127.0.0.1:5001"
    assert find_pinning_service(node) == PinningService("https://pins.example", Secret("token"), ipfs_api_url=node)
