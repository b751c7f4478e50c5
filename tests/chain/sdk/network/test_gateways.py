"""Tests of owners and contributors without an IPFS node, against complete gateways that each have their own store."""

import json
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from aiohttp import web

from devnet.example import load_artefacts
from devnet.parts.anvil import Anvil
from tests.kit.chain.accounts import TERMS
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BEST, PRIZE_ARTEFACTS, PRIZE_TERMS, Contest
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, OPERATOR_KEYS, OWNER, TestMarket, Verdict
from tests.kit.gateway_sites import GatewaySite, open_sites
from tests.kit.publishing import publish_project
from tests.kit.scoring.holdout import TEST_SET
from tests.kit.simnet.evaluator import evaluate
from tests.kit.waiting import until
from zarathustra.chain.gateways import GatewaysContract
from zarathustra.core.competition import Stage
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import OperatorId, ProjectId, SubmissionIndex
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.handshake import HANDSHAKE_PATH, Handshake
from zarathustra.operator.assessment import Assessor
from zarathustra.operator.own_gateway import OwnGateway
from zarathustra.runtime.http import serve_http
from zarathustra.sdk.audits.verdicts import check_evidence, collect_evidence
from zarathustra.sdk.competitions.entrant.claimant import CHECK_BLOCKS
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.registration import register
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.inference.loading import fetch_predictor
from zarathustra.sdk.network.client import Client, build_client, open_client, open_reader
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, Network, NetworkFile, dump_network, parse_network_file
from zarathustra.sdk.projects.download import fetch_files
from zarathustra.sdk.projects.folder import CHAMPION, METADATA
from zarathustra.sdk.publishing.owner import change_metadata
from zarathustra.sdk.submissions.contributor import commit, create_ticket, show
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.store.node import Node
from zarathustra.store.unixfs import compute_cid
from zarathustra.store.writer import Writer

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


@pytest.fixture
def network(market: TestMarket, anvil: Anvil, tmp_path: Path) -> Network:
    """A network whose file has no IPFS address and no upload service."""
    file = NetworkFile((anvil.url,), "", market.record, engines=PROCESSOR_ENGINES, formats=OPT_IN_FORMATS)
    return parse_network_file(dump_network(file), tmp_path).network


@pytest_asyncio.fixture
async def sites(market: TestMarket, anvil: Anvil, tmp_path: Path) -> AsyncIterator[list[GatewaySite]]:
    async with open_sites(market, anvil.url, tmp_path) as started:
        yield started


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The path, query and body's CID of every request that a client has made to a gateway, except downloads."""
    requests, request = list[str](), GatewayClient.request

    async def record(client: GatewayClient, peer: Any, method: str, path: str, **options: Any) -> Any:
        if not client._http._guard.networks and not path.startswith("/ipfs/"):  # gateways use the same class
            requests.append(f"{path} {options.get('query')} {compute_cid(options.get('body') or b'')}")
        return await request(client, peer, method, path, **options)

    monkeypatch.setattr(GatewayClient, "request", record)
    return requests


@dataclass
class Liar:
    """A gateway that confirms every upload, and serves nothing. With `redirect_to`, it only redirects."""

    handshake: Handshake
    redirect_to: str = ""
    sizes: dict[str, int] = field(default_factory=dict)

    async def on_request(self, request: web.Request) -> web.Response:
        if request.path == HANDSHAKE_PATH:
            return web.json_response(self.handshake.to_json())
        if self.redirect_to:
            return web.Response(status=307, headers={"Location": self.redirect_to + request.path})
        if body := await request.read():
            self.sizes[compute_cid(body)] = len(body)
            return web.json_response({"cid": compute_cid(body)}, status=201)
        return web.json_response({"bytes": self.sizes.get(request.path.rpartition("/")[2]), "public": True})

    @asynccontextmanager
    async def serve(self, listen: str = "127.0.0.1:0") -> AsyncIterator[str]:
        app = web.Application()
        app.router.add_route("*", "/{path:.*}", self.on_request)
        async with serve_http(app, listen) as port:
            yield f"http://127.0.0.1:{port}"


def build_liar(market: TestMarket, *operators: OperatorId) -> Liar:
    return Liar(Handshake(market.domain, frozenset(operators)))


def connect(network: Network, account: int) -> AbstractAsyncContextManager[Client]:
    return open_client(network, ACCOUNTS[account], poll_seconds=0.01)


async def certify(market: TestMarket, site: GatewaySite) -> None:
    """Evaluate the open task with only the files that one site can get, and post the verdict with its report."""
    task = await market.open_task()
    seed = market.deployment.derive_seed(task, await market.tasks.fetch_seed_header(task.seed_block))
    async with Node(site.store_url) as node, OwnGateway(site.private_url, node) as source:
        found = await until_found(lambda: Assessor(source, evaluate).assess(task, seed, gives_up_on_challenger=False))
    report = await Writer(site.store_url, source=market.artefacts).add(found.report, is_pinned=False)
    scores = found.scores
    numbers = scores.champion_score, scores.challenger_score, scores.gain_lower_bound
    await market.certify(Verdict(scores.code, *numbers, report_cid=report))


async def wait_until_served(site: GatewaySite, *cids: str) -> None:
    async def is_served() -> bool:
        return all([(await site.call(f"/v1/files/{cid}"))[1].get("public") for cid in cids])

    await until(is_served)


async def test_competition_is_won_with_the_owner_offline_one_site_destroyed_and_one_lying(
    market: TestMarket,
    network: Network,
    sites: list[GatewaySite],
    sent: list[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def switch_to(machine: str) -> None:
        monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / machine))

    (lying, destroyed, first, second), files = sites, PRIZE_ARTEFACTS
    chain, tickets, project_id = Contest(market, "", tmp_path, project_id=1), TicketFolder(tmp_path / "t"), ProjectId(1)
    await lying.stop()
    async with build_liar(market, lying.operator).serve(lying.url.removeprefix("http://")):
        switch_to("owner")
        async with connect(network, OWNER) as owner:
            await publish_project(owner, files, await chain.add_deadline(PRIZE_TERMS), test_set=TEST_SET)
            with pytest.raises(Invalid, match="can be released from"):
                await release_test_set(owner, project_id, TEST_SET)
        await certify(market, first)
        await wait_until_served(first, compute_cid(files.metadata))
        await destroyed.stop()

        switch_to("entrant")
        async with connect(network, CONTRIBUTOR) as client:
            assert (await fetch_files(client.reader, project_id))[CHAMPION] == files.parameters
            await register(client, tickets, project_id, BEST)
            assert compute_cid(TEST_SET) not in str(sent)

            await chain.warp((await chain.fetch()).release_from)
            async with connect(network, OWNER) as owner:
                await release_test_set(owner, project_id, TEST_SET)
            await certify(market, second)
            await chain.keep("settle")
            await wait_until_served(second, compute_cid(TEST_SET))

            entrant = Entrant(client, tickets, project_id)
            assert (await entrant.resume(seconds=0)).stage is Stage.CLAIMED
            assert compute_cid(BEST) not in str(sent)
            await chain.end_claims()
            await entrant.resume(seconds=0)
            await mine(market.rpc, CHECK_BLOCKS)
            sent.clear()
            await entrant.resume(seconds=0)
            assert f"/v1/files/{compute_cid(BEST)}" in str(sent)  # it checks the holders until the verdict
            await certify(market, first)
            await chain.keep("settle")
            assert (await entrant.resume(seconds=0)).stage is Stage.WON

        switch_to("reader")
        async with open_reader(network) as reader:
            index = (await reader.market.fetch_stored_project(project_id)).champion_index
            evidence = await until_found(lambda: collect_evidence(reader, project_id, index, evaluate=evaluate))
            assert not any(check_evidence(evidence).values())
            await first.collect_garbage()
            await second.collect_garbage()
            assert (await fetch_files(reader, project_id))[CHAMPION] == BEST
            await fetch_predictor(reader, project_id)

            await first.stop()
            await second.stop()
            assert f"submission {index}," in (await fetch_predictor(reader, project_id)).description
            switch_to("newcomer")
            with pytest.raises(Retry, match="no gateway serves the file"):
                await fetch_predictor(reader, project_id)


async def until_found(download: Any) -> Any:
    """Repeat a download until the gateways have seen the transaction that names its files."""
    found = []

    async def has_found() -> bool:
        with suppress(Retry):
            found.append(await download())
        return bool(found)

    await until(has_found)
    return found[0]


async def test_continuous_project_runs_on_the_gateways_that_have_room(
    market: TestMarket, network: Network, sites: list[GatewaySite]
) -> None:
    async def fill(site: GatewaySite) -> None:
        await site.stop()
        site.settings = {"active_bytes": 8}
        await site.start()

    files = load_artefacts()
    model, metadata = build_random_parameters(files.architecture, seed=7), b'{"format": "metadata/1", "title": "New"}'
    await fill(sites[0])
    await fill(sites[1])
    async with connect(network, OWNER) as owner, connect(network, CONTRIBUTOR) as client:
        project_id = await publish_project(owner, files, TERMS)
        await change_metadata(owner, project_id, metadata)
        pulled = (await fetch_files(client.reader, project_id))[METADATA]
        assert json.loads(pulled) == json.loads(metadata) | {"licence": "Apache-2.0"}  # the licence stays as published
        await market.certify(Verdict())

        ticket = await create_ticket(client, project_id, compute_cid(model))
        assert await commit(client, ticket) == 1
        await show(client, ticket, SubmissionIndex(1), model)
        for site in sites:
            await wait_until_served(site, ticket.parameters_cid)

        await fill(sites[2])
        with pytest.raises(Retry, match=r"too few of the operators' gateways accepted.*3 store_full"):
            await publish_project(owner, files, TERMS)
        assert await market.reader.fetch_project_ids() == [project_id]


async def test_private_redirecting_and_foreign_urls_receive_no_upload(market: TestMarket, network: Network) -> None:
    operators = [keys.operator_id for keys in OPERATOR_KEYS]
    target, redirecting = build_liar(market, *operators), build_liar(market, *operators)
    other_network = Liar(Handshake(replace(market.domain, chain_id=1), frozenset(operators)))
    other_operator = build_liar(market, operators[0])

    async def assert_refused(url: str, cause: str, chosen: Network = network) -> None:
        for operator in operators[1:]:
            await GatewaysContract(market.owner, market.deployment).set_url(operator, url)
        async with open_reader(chosen, market.rpc) as reader:
            with pytest.raises(Retry, match=cause):
                await publish_project(build_client(reader, market.owner), load_artefacts(), TERMS)

    async with AsyncExitStack() as stack:
        servers = target, redirecting, other_network, other_operator
        urls = [await stack.enter_async_context(server.serve()) for server in servers]
        redirecting.redirect_to = urls[0]
        await assert_refused(urls[0], "gateway_failed", replace(network, rpc_urls=("https://node.invalid",)))
        await assert_refused(urls[1], "status_307")
        await assert_refused(urls[2], "wrong_gateway")
        await assert_refused(urls[3], "wrong_gateway")
    assert [server.sizes for server in servers] == [{}] * 4
    assert not await market.reader.fetch_project_ids()
