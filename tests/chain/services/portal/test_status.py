"""Tests `/v1/status` and the status page against real contracts, with gateways and a relayer that can fail."""

import json
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

from aiohttp import web

from services.portal.projection.fold import store_tip
from services.portal.status import monitor
from tests.kit.chain.market import OPERATOR_KEYS
from tests.kit.portal.market import MarketChain, enter, publish
from tests.kit.portal.relayer import DIGESTS, serve_relayer
from tests.kit.portal.site import SHORT_S, Site, open_site
from tests.kit.waiting import until
from zarathustra.chain.gateways import GatewaysContract, GatewaysReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Outage, Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.gateways.handshake import Handshake
from zarathustra.runtime.http import serve_http

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

OPERATORS = [one.operator_id for one in OPERATOR_KEYS]


@asynccontextmanager
async def serve_gateways(market) -> AsyncIterator[dict[int, Handshake]]:
    """Publish a gateway for each operator, and yield their handshakes for the test to change."""
    handshakes = {number: Handshake(market.domain, frozenset({one})) for number, one in enumerate(OPERATORS)}

    async def respond(request: web.Request) -> web.Response:
        found = handshakes.get(int(request.match_info["number"]))
        return web.json_response(found.to_json()) if found else web.Response(status=404)

    app = web.Application()
    app.router.add_get("/{number}/v1/gateway", respond)
    async with serve_http(app, "127.0.0.1:0") as port:
        for number, operator in enumerate(OPERATORS):
            await GatewaysContract(market.owner, market.deployment).set_url(
                operator, f"http://127.0.0.1:{port}/{number}"
            )
        yield handshakes


async def expect(site: Site, status: int, **states: str) -> None:
    """Wait until exactly these checks are not ok. The portal must stay ready."""

    async def is_reached() -> bool:
        found, _, body = await site.ask("/v1/status?nocache=1")
        checks = {one["name"]: one["state"] for one in json.loads(body)["checks"] if one["state"] != "ok"}
        return (found, checks) == (status, states) and site.runtime.health.is_ready

    await until(is_reached)
    await site.wait_for("/network", "can pay a winner" if status == 200 else "unable to pay a winner")


async def test_status_follows_each_fault_and_its_repair(market, tmp_path, monkeypatch):
    async def set_balances(amount: int, *accounts: bytes) -> None:
        for account in accounts:
            await market.rpc.call("anvil_setBalance", f"0x{account.hex()}", hex(amount))

    monkeypatch.setattr(monitor, "ROUND_SECONDS", SHORT_S)
    monkeypatch.setattr(monitor, "CHAIN_SECONDS", 0)
    chain, options = MarketChain(), {"deployment": market.deployment, "peer_networks": ("127.0.0.0/8",)}
    chain.mine(*publish())
    async with (
        serve_gateways(market) as gateways,
        serve_relayer() as relayer,
        open_site(tmp_path, chain, rpc=market.rpc, public_relayer_urls=(relayer.url,), **options) as site,
    ):
        await expect(site, 503, chain="failing", relayers="failing")
        await set_balances(10**18, DIGESTS.relayer)
        async with site.database.write() as connection:
            await store_tip(connection, Header(9, bytes(32), bytes(32), int(time.time())))
        await expect(site, 200)

        info = relayer.responses["relayer"]
        relayer.responses["relayer"] = replace(info, is_ready=False)
        await expect(site, 503, relayers="failing")
        relayer.responses["relayer"] = info
        await set_balances(1_000, *OPERATORS)
        await expect(site, 503, gas="failing")
        await set_balances(10**18, OPERATORS[2])
        del gateways[0]
        await expect(site, 200, gateways="warning")
        gateways[2], relayer.is_down = replace(gateways[2], is_ready=False), True
        await expect(site, 503, gateways="warning", quorum="failing", gas="failing", relayers="failing")

        gateways[2], relayer.is_down = replace(gateways[2], is_ready=True), False
        chain.mine(*enter(1, 1, Outcome.WORSE, 0)[:2])  # in 1970
        site.publish(chain.records)
        await expect(site, 503, gateways="warning", tasks="failing")


class FailingRpc(Rpc):
    def __init__(self, rpc):
        self.rpc, self.error = rpc, None

    async def call_many(self, calls):
        if self.error:
            raise self.error
        return await self.rpc.call_many(calls)


async def test_private_website_explains_outages_and_promises_no_payment(market, tmp_path, monkeypatch):
    for name in ("ROUND_SECONDS", "START_ROUND_SECONDS"):
        monkeypatch.setattr(monitor, name, SHORT_S)
    rpc, published = FailingRpc(market.rpc), "https://127.0.0.1:1/gateway"
    options = {"deployment": market.deployment, "peer_networks": ("127.0.0.0/8",), "private_network": True}
    async with serve_gateways(market):
        (internal,) = (await GatewaysReader(rpc, market.deployment).fetch_urls(OPERATORS[:1])).values()
        await GatewaysContract(market.owner, market.deployment).set_url(OPERATORS[0], published)
        options["internal_gateways"] = (f"{published}={internal}",)
        async with open_site(tmp_path, MarketChain(), rpc=rpc, **options) as site:
            home = await site.wait_for("/", "The network is still starting")
            assert [word for word in (b"paid", b"pays", b"payment", b"escrow") if word in home.lower()] == []
            async with site.database.write() as connection:
                await store_tip(connection, Header(9, bytes(32), bytes(32), int(time.time())))
            for kind, notice in ((Outage, "The disk is full."), (Retry, "The chain does not respond")):
                await expect(site, 200)
                assert b'id="outage"' not in (await site.ask("/"))[2]
                rpc.error = kind(Reason.RPC_UNREACHABLE, "the disk is full")
                await site.wait_for("/", notice)
                await expect(site, 503, chain="failing")
                rpc.error = None


async def test_balances_are_read_once_between_two_readings_of_the_chain(market):
    reader = monitor.StatusReader(market.rpc, market.deployment, {})
    prices = (await reader.refresh()).prices
    before = await reader.fetch_affordable_verdicts(OPERATORS, prices), await reader.fetch_funds(OPERATORS[0], prices)
    for account in OPERATORS:
        await market.rpc.call("anvil_setBalance", f"0x{account.hex()}", "0x0")
    assert await reader.fetch_affordable_verdicts(OPERATORS, prices) == before[0] > 0
    assert await reader.fetch_funds(OPERATORS[0], prices) == before[1]


async def test_portal_that_has_caught_up_stays_ready_without_kafka_but_not_without_its_database(tmp_path):
    async with open_site(tmp_path, MarketChain()) as site:
        await site.wait_for("/v1/health", '"is_ready":true')
        for reason, status in (("bus_unreachable", 200), ("database_unreachable", 503)):
            site.runtime.health.wait_for("broken", reason)
            assert (await site.ask("/readyz"))[0] == status
            await site.wait_for("/v1/health", '"is_ready":false')
