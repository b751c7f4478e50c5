"""Models above nginx's default limit reach gateways and relayers over a link that is cut, also from a browser."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import Contest, prepare_contest
from tests.kit.chain.market import TestMarket
from tests.kit.gateway_sites import GatewaySite, open_sites
from tests.kit.nginx import serve_nginx
from tests.kit.portal.browser import open_tab
from tests.kit.portal.live import open_live_site
from tests.kit.portal.visitor import Visitor
from tests.kit.relayer import register_all, run_relayer
from tests.kit.uploads import Uplink, build_large_model, claim_turn, publish_for
from zarathustra.chain.gateways import GatewaysContract
from zarathustra.core.errors import Retry
from zarathustra.gateways.pool import open_pool
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.runtime.uploads.manifest import compute_manifest
from zarathustra.sdk.operators.gateway import probe_gateway
from zarathustra.sdk.submissions.tickets import encode_ticket
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.store.writer import Writer

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MODEL = build_large_model(1_500_000)
CID, CUTS = compute_cid(MODEL), (400_000, 900_000)


@pytest_asyncio.fixture
async def contest(market: TestMarket, tmp_path: Path) -> AsyncIterator[Contest]:
    async with prepare_contest(market, tmp_path) as prepared:
        yield await publish_for(prepared, MODEL)


@asynccontextmanager
async def open_proxied_sites(
    contest: Contest, anvil: Anvil, link: Uplink, **settings: Any
) -> AsyncIterator[list[GatewaySite]]:
    market = contest.market
    async with open_sites(market, anvil.url, contest.folder, **settings) as sites, AsyncExitStack() as stack:
        for site in sites:
            for file in (contest.artefacts.architecture, contest.artefacts.evaluator):
                await Writer(site.store_url, source=market.artefacts).add(file)
            url = await stack.enter_async_context(link.lead_to(await stack.enter_async_context(serve_nginx(site.url))))
            await GatewaysContract(market.owner, market.deployment).set_url(site.operator, url)
        yield sites


async def list_holders(sites: list[GatewaySite]) -> list[GatewaySite]:
    return [site for site in sites if CID in await site.list_pins()]


async def test_claimant_reaches_gateways_whose_quotas_are_used_up(contest: Contest, anvil: Anvil) -> None:
    ticket, market, link = await claim_turn(contest, MODEL), contest.market, Uplink(cuts=[*CUTS])
    async with (
        open_proxied_sites(
            contest, anvil, link, project_bytes=1, address_bytes=len(MODEL), requests_per_minute=0
        ) as sites,
        open_pool(market.rpc, market.deployment, may_be_local=True) as pool,
    ):
        await ProjectUploads(pool, 1).put_model(MODEL, salt=ticket.salt)
        site, _second, *_ = await list_holders(sites)
        assert not link.cuts

        route, proof = "/v1/projects/1/submissions/blocks", f"?cid={CID}&salt=0x{ticket.salt.hex()}"
        manifest, other = (compute_manifest(one).encode() for one in (MODEL, MODEL[:-1]))
        assert await site.call(route + proof, manifest) == (201, {"cid": CID})  # it needs no block again
        refusals = [
            await site.call(path, other) for path in (f"{route}?salt=", route + proof, "/v1/projects/1/test-set/blocks")
        ]
        assert [body["reason"] for _, body in refusals] == ["wrong_phase", "cid_mismatch", "wrong_test_set"]

        async with serve_nginx(site.url) as url:
            await probe_gateway(contest.reader, site.operator, url)
        async with serve_nginx(site.url, directives="client_max_body_size 100k;") as url:
            with pytest.raises(Retry, match="client_max_body_size"):
                await probe_gateway(contest.reader, site.operator, url)


async def test_encrypted_model_reaches_a_relayer_and_is_not_sent_twice(contest: Contest) -> None:
    link = Uplink(cuts=[*CUTS])
    async with run_relayer(contest) as running, serve_nginx(running.url) as proxy, link.lead_to(proxy) as url:
        [entrant] = await register_all(replace(running, client=replace(running.client, url=url)), contest, [MODEL])
        entry, sent = await entrant.leave_encrypted(), link.sent
        again = await entrant.leave_encrypted()
        assert again.sequence > entry.sequence
        assert (replace(again, sequence=entry.sequence), link.cuts) == (entry, [])
        assert link.sent - sent < CHUNK_BYTES


async def test_no_bond_is_paid_if_a_proxy_would_refuse_the_model(contest: Contest) -> None:
    await contest.register(0, MODEL)
    await contest.release()
    async with serve_nginx(contest.upload_url, directives="client_max_body_size 100k;") as url:
        with pytest.raises(Retry, match="a proxy in front"):
            await replace(contest, upload_url=url).resume(0)
    assert not (await contest.fetch()).best
    await contest.resume(0)
    assert (await contest.fetch()).best


async def test_outage_delays_a_claim_only_until_its_last_hours(contest: Contest) -> None:
    await contest.register(0, MODEL)
    await contest.release()
    async with serve_nginx(contest.upload_url, directives="return 502;") as url:
        await contest.warp((await contest.fetch()).claims_until - 600)
        await replace(contest, upload_url=url).resume(0)
    assert (await contest.fetch()).best


@pytest.mark.slow
async def test_browser_leaves_a_large_model_with_a_relayer(contest: Contest, anvil: Anvil) -> None:
    market, link = contest.market, Uplink(cuts=[*CUTS])
    async with (
        run_relayer(contest, in_background=True) as running,
        serve_nginx(running.url) as proxy,
        link.lead_to(proxy) as url,
        open_live_site(
            contest.folder,
            market.rpc,
            market.deployment,
            market.artefacts,
            public_rpc_urls=(anvil.url,),
            public_relayer_urls=(url,),
        ) as portal,
        open_tab() as tab,
    ):
        user = await Visitor.create(tab, portal, contest.entrant(0).address, anvil.url, contest.folder)
        user.wallet.key = contest.keys[0]
        await portal.wait_for("/v1/projects/1/parameters", "ops")
        await portal.wait_for("/projects/1/enter", 'name="trust"')
        await user.open("/projects/1/enter")
        await tab.check("[name=trust]")
        await user.submit(MODEL)
        await user.finish("Register for free", result="the relayer has it")
        assert not link.cuts


@pytest.mark.slow
async def test_browser_uploads_to_a_third_of_the_stake_and_only_after_consent(contest: Contest, anvil: Anvil) -> None:
    ticket, market, link = await claim_turn(contest, MODEL), contest.market, Uplink(cuts=[*CUTS])
    async with (
        open_proxied_sites(contest, anvil, link) as sites,
        open_live_site(
            contest.folder, market.rpc, market.deployment, market.artefacts, public_rpc_urls=(anvil.url,)
        ) as portal,
        open_tab() as tab,
    ):
        user = await Visitor.create(tab, portal, ticket.contributor, anvil.url, contest.folder)
        await user.open_todo("It is your turn")
        await user.press("Reveal")
        await user.choose("Ticket file", encode_ticket(ticket).encode())
        await user.choose("Entry file", MODEL)
        await user.is_told("This uploads your entry")
        assert not await list_holders(sites)
        link.resumed = asyncio.Event()
        user.wallet.is_willing = False  # after a reveal, the gateways would copy the model from each other
        await user.confirm("Reveal the entry")
        await tab.wait_for_selector("dialog progress")
        link.resumed.set()
        await user.finish(result="You rejected the request")
        assert len(await list_holders(sites)) >= 2
        assert not link.cuts
