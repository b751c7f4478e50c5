"""Tests of the owner's side of a competition on the real contracts: publishing, cancelling and releasing."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest
import pytest_asyncio
from aiohttp import web

from tests.kit.bases import write_tiny_base
from tests.kit.chain.competition import BEST, PRIZE_ARTEFACTS, PRIZE_TERMS, TERMS, Contest, prepare_contest
from tests.kit.chain.market import TestMarket, Verdict, deploy_release, open_market
from tests.kit.scoring.chat_competition import build_chat_competition
from tests.kit.scoring.holdout import TEST_SET
from tests.kit.store.stores import serve_store
from tests.kit.waiting import within
from zarathustra.chain.contract_releases import FOURTH, THIRD
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Rule
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.runtime.http import serve_http
from zarathustra.sdk.competitions.host.closing import close_project
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.projects.download import fetch_files
from zarathustra.sdk.projects.listing import fetch_listing
from zarathustra.sdk.publishing.network_support import validate_network
from zarathustra.sdk.publishing.owner import change_metadata, top_up
from zarathustra.store.unixfs import compute_cid
from zarathustra.store.writer import Writer

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

UNAVAILABLE = Verdict(Code.UNAVAILABLE, 0, 0, 0)


@pytest_asyncio.fixture
async def prepared(market: TestMarket, tmp_path: Path) -> AsyncIterator[Contest]:
    async with prepare_contest(market, tmp_path) as contest:
        yield contest


@pytest_asyncio.fixture
async def contest(prepared: Contest) -> Contest:
    """A competition with a guaranteed prize and one entry."""
    contest = await replace(prepared, artefacts=PRIZE_ARTEFACTS).publish(PRIZE_TERMS)
    await contest.register(0, BEST)
    return contest


@asynccontextmanager
async def serve_uploads(answer) -> AsyncIterator[str]:
    """Run a stand-in for the upload service, whose responses come from `answer(request)`."""
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", answer)
    async with serve_http(app, "127.0.0.1:0") as port:
        yield f"http://127.0.0.1:{port}"


async def reject_as_too_large(request: web.Request) -> web.Response:
    return web.Response(status=413, text="too large") if await request.read() else web.json_response({})


async def store_another_file(request: web.Request) -> web.Response:
    return web.json_response({"cid": compute_cid((await request.read())[:-1])}, status=201)


async def test_publishing_objects_if_claims_close_before_an_adapter_is_scored(prepared, tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    source, terms = write_tiny_base(tmp_path / "tiny"), await prepared.add_deadline(PRIZE_TERMS)
    for tflop, expected in ((11, []), (13, [Rule.SHORT_CLAIM_PERIOD])):  # two runs of 12 fill the period of 600 s
        evaluator, _, files = build_chat_competition(source, tflop * 10**12)
        artefacts = replace(PRIZE_ARTEFACTS, architecture=files["architecture_cid"], evaluator=evaluator)
        network = replace(prepared.reader.network, formats=KNOWN_FORMATS, bases=(artefacts.spec.pinned_base.name,))
        findings = await validate_network(replace(prepared.reader, network=network), artefacts, terms)
        assert [finding.rule for finding in findings] == expected


async def test_terms_of_an_earlier_release_are_published_under_the_networks_rules(prepared: Contest) -> None:
    old = replace(TERMS, quorum_bps=9_000, attempt_blocks=33, bond=2 * TERMS.fee, budget=2 * TERMS.fee)
    contest = await prepared.publish(replace(old, max_reward=100 * old.fee, pool=100 * old.fee, owner_pays_misses=True))
    params = (await contest.reader.market.fetch_project(contest.project_id)).params
    assert (await contest.fetch()).has_check
    assert (params.quorum_bps, params.attempt_blocks, params.bond, params.budget) == (
        6_600,
        20,
        5 * old.fee,
        4 * old.fee,
    )

    await contest.warp((await contest.fetch()).release_from)
    with pytest.raises(Invalid, match="nobody registered an entry: keep the test set"):
        await release_test_set(contest.owner, contest.project_id, TEST_SET)


async def test_margin_is_never_dropped_to_suit_contracts_0_4_0(prepared: Contest, tmp_path: Path) -> None:
    async def publish_margin(contest: Contest, **changes: int) -> int:
        terms = replace(PRIZE_TERMS, min_gain=2_500, **changes)
        contest = await replace(contest, artefacts=PRIZE_ARTEFACTS).publish(terms)
        return (await contest.reader.market.fetch_stored_project(contest.project_id)).min_gain

    assert await publish_margin(prepared) == 2_500
    market = open_market(prepared.market.rpc, await deploy_release(prepared.market.rpc, FOURTH))
    await market.register_operators()
    async with prepare_contest(market, tmp_path) as old:
        with pytest.raises(Invalid, match="do not support a margin"):
            await publish_margin(old)
        assert await publish_margin(old, guaranteed=0) == 2_500
        assert await old.reader.market.fetch_project_ids() == [1]


async def test_licence_and_score_to_beat_stay_as_published(prepared: Contest) -> None:
    def describe(title: str, score: int) -> bytes:
        return json.dumps({"format": "metadata/1", "title": title, "licence": title, "baselineScore": score}).encode()

    artefacts, notices = replace(PRIZE_ARTEFACTS, metadata=describe("MIT", 1)), []
    contest = await replace(prepared, artefacts=artefacts).publish(PRIZE_TERMS)
    await change_metadata(contest.owner, 1, describe("Mine", 2), notify=notices.append)
    assert "stay as published" in notices[0].text

    for replacement, title in ((describe("Mine", 2), "Mine"), (b"malformed", "MIT")):  # as a modified client would
        await contest.owner.market.set_metadata(1, await contest.market.artefacts.add(replacement))
        shown = (await fetch_listing(contest.reader, 1)).metadata
        assert (shown.title, shown.licence, shown.baseline_score) == (title, "MIT", 1)
        assert parse_metadata((await fetch_files(contest.reader, 1))["metadata.json"]) == shown


async def test_guaranteed_prize_can_be_cancelled_only_at_first(contest: Contest) -> None:
    second = await contest.publish(PRIZE_TERMS)
    await close_project(second.owner, second.project_id)
    assert (await second.fetch()).phase is Phase.NO_WINNER

    await contest.warp((await contest.fetch()).details.cancel_until)
    with pytest.raises(Invalid, match=r"could cancel this competition only until \d{4}-.* open for registration"):
        await close_project(contest.owner, contest.project_id)


async def test_test_set_is_neither_uploaded_early_nor_released_before_it_is_stored(contest: Contest) -> None:
    requests = []

    async def record(request: web.Request) -> web.Response:
        requests.append(request)
        return web.json_response({})

    await contest.warp((await contest.fetch()).release_from - 5)
    async with serve_uploads(record) as url:
        with pytest.raises(Invalid, match="can be released from"):
            await release_test_set(replace(contest, upload_url=url).owner, contest.project_id, TEST_SET)
    assert not requests

    await contest.warp((await contest.fetch()).release_from)
    for answer in (reject_as_too_large, store_another_file):
        async with serve_uploads(answer) as url:
            with pytest.raises(Retry, match="or the host loses the guaranteed prize"):
                await release_test_set(replace(contest, upload_url=url).owner, contest.project_id, TEST_SET)
        assert not (await contest.fetch()).has_data


async def test_release_succeeds_if_somebody_else_releases_during_the_upload(
    contest: Contest, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def release_first(uploads: ProjectUploads, test_set: bytes) -> None:
        monkeypatch.setattr(ProjectUploads, "put_test_set", put_test_set)
        await put_test_set(uploads, test_set)
        await release_test_set(contest.entrant(1), contest.project_id, test_set)

    put_test_set = ProjectUploads.put_test_set
    monkeypatch.setattr(ProjectUploads, "put_test_set", release_first)
    await contest.warp((await contest.fetch()).release_from)

    competition = await release_test_set(contest.owner, contest.project_id, TEST_SET)

    assert (competition.phase, competition.details.checks) == (Phase.CHECKING, 1)


async def test_own_node_replaces_the_upload_service_only_if_a_gateway_serves_the_file(
    contest: Contest, tmp_path
) -> None:
    async def release(gateway: str) -> Phase:
        owner = replace(contest, upload_url=url).owner
        reader = replace(owner.reader, network=replace(owner.reader.network, ipfs_gateway_urls=(gateway,)))
        owner = replace(owner, reader=reader, writer=Writer(own, source=reader.artefacts))
        return (await release_test_set(owner, contest.project_id, TEST_SET)).phase

    await contest.warp((await contest.fetch()).release_from)
    async with (
        serve_uploads(reject_as_too_large) as url,
        serve_store(tmp_path / "own") as own,
        serve_store(tmp_path / "other") as other,
    ):
        with pytest.raises(Retry):
            await release(other)
        assert await release(own) is Phase.CHECKING


async def test_colleague_releases_again_after_an_unavailable_check_until_the_budget_is_spent(prepared: Contest) -> None:
    contest = await replace(prepared, artefacts=PRIZE_ARTEFACTS).publish(replace(PRIZE_TERMS, budget=4 * TERMS.fee))
    await contest.register(0, BEST)
    await contest.warp((await contest.fetch()).release_from)
    colleague = contest.entrant(1)
    releasing = asyncio.create_task(release_test_set(colleague, contest.project_id, TEST_SET, wait=True))
    for number in (1, 2):
        await contest.wait_for(lambda competition, number=number: competition.details.checks == number)
        await contest.end_check(UNAVAILABLE)
    with pytest.raises(Invalid, match="top-up 1 --budget"):
        await within(releasing)

    await top_up(contest.owner, contest.project_id, budget=TERMS.fee)
    assert (await release_test_set(colleague, contest.project_id, TEST_SET)).phase is Phase.CHECKING
    await contest.market.certify(Verdict(champion_score=-7, challenger_score=-7))
    assert (await release_test_set(colleague, contest.project_id, TEST_SET)).phase is Phase.CLAIMS  # it settles
    listing = await fetch_listing(contest.reader, contest.project_id)
    assert ([one.index for one in listing.submissions], listing.entries, listing.baseline_test_score) == ([0], 0, -7)


async def test_contracts_0_3_0_refuse_a_prize_and_release_after_the_upload(rpc: HttpRpc, tmp_path: Path) -> None:
    market = open_market(rpc, await deploy_release(rpc, THIRD))
    await market.register_operators()
    async with prepare_contest(market, tmp_path) as prepared:
        with pytest.raises(Invalid, match="do not support a guaranteed prize") as refused:
            await replace(prepared, artefacts=PRIZE_ARTEFACTS).publish(PRIZE_TERMS)
        assert refused.value.reason is Reason.EARLIER_CONTRACTS
        contest = await prepared.publish()
        assert (contest.project_id, (await contest.fetch()).has_check) == (1, False)

        await contest.warp((await contest.fetch()).release_from)
        async with serve_uploads(reject_as_too_large) as url:
            with pytest.raises(Retry):
                await release_test_set(replace(contest, upload_url=url).owner, contest.project_id, TEST_SET)
        assert not (await contest.fetch()).is_released
        assert (await release_test_set(contest.owner, contest.project_id, TEST_SET)).phase is Phase.CLAIMS
        assert await contest.reader.artefacts.fetch(compute_cid(TEST_SET), max_bytes=len(TEST_SET)) == TEST_SET
