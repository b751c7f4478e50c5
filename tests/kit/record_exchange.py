"""The record side of gateways with its production wiring, connected in memory by links that a test can cut."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from services.gateway.records.peers import Peers
from services.gateway.records.routes import RecordRoutes
from services.gateway.records.site import Site
from services.gateway.records.tasks import ActiveTasks
from services.gateway.records.wiring import Ports, build_record_jobs
from tests.kit.chain.gateways import FakeGateways
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId
from zarathustra.gateways.client import GatewayClient, Response
from zarathustra.gateways.directory import Peer, fetch_directory
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import cancel_on_stop

Respond = Callable[[str, Mapping[str, str]], Awaitable[Response]]
"""A server's response to a poll, given the client's address and the query."""

POLL_S = 0.25


@dataclass
class Internet:
    """The gateways' servers by URL, the URLs on chain, and the links that are cut in both directions."""

    domain: Domain
    published: FakeGateways = field(default_factory=lambda: FakeGateways({}))
    servers: dict[str, Respond] = field(default_factory=dict)
    cut: set[frozenset[str]] = field(default_factory=set)

    async def run_gateway(
        self, url: str, own: frozenset[OperatorId], chain: Any, ports: Ports, runtime: Runtime
    ) -> None:
        """Run a gateway's record side until it is stopped or cancelled. `chain` is a real or fake task reader."""
        clock = BlockClock(chain.fetch_block_number, poll_seconds=POLL_S)
        fetch = partial(fetch_directory, chain, self.published.fetch_urls)
        peers = Peers(fetch, _MemoryClient(self, url), own, runtime)
        site = Site(self.domain, ActiveTasks(chain), runtime)
        routes = RecordRoutes(site, None)

        async def respond(client: str, query: Mapping[str, str]) -> Response:
            response = await routes.respond(client, query)
            assert isinstance(response.body, bytes)
            return Response(response.status, response.body)

        jobs = {
            "clock": partial(clock.run, runtime.stop),
            "peers": partial(cancel_on_stop, partial(peers.run, clock), runtime.stop),
            **build_record_jobs(site, peers, clock, ports),
        }
        self.servers[url] = respond
        try:
            await runtime.run_jobs(jobs)
        finally:
            del self.servers[url]


class _MemoryClient(GatewayClient):
    """Calls the servers of an `Internet` directly, so that no socket is involved in simulated time."""

    def __init__(self, internet: Internet, url: str) -> None:
        self._internet = internet
        self._url = url

    async def verify(self, peer: Peer) -> Peer:
        self._connect(peer)
        return peer

    async def request(  # type: ignore[override]
        self, peer: Peer, _method: str, _path: str, *, query: Mapping[str, str], max_bytes: int, seconds: float
    ) -> Response:
        try:
            async with asyncio.timeout(seconds):
                response = await self._connect(peer)(self._url.removeprefix("https://"), query)
        except TimeoutError as error:
            raise Retry(Reason.GATEWAY_FAILED, "the gateway did not respond in time") from error
        self._connect(peer)  # the link may have been cut during the wait
        if len(response.body) > max_bytes:
            raise Retry(Reason.GATEWAY_FAILED, "the gateway's response is too large")
        return response

    def _connect(self, peer: Peer) -> Respond:
        if peer.url not in self._internet.servers or {self._url, peer.url} in self._internet.cut:
            raise Retry(Reason.GATEWAY_FAILED, "the gateway cannot be reached")
        return self._internet.servers[peer.url]
