"""A host finds out before paying whether servers know `evaluator/9` and have time for a large test set."""

from dataclasses import replace

import aiohttp
import pytest

from tests.kit.chain.competition import BEST, PRIZE_ARTEFACTS, PRIZE_TERMS, Contest
from tests.kit.portal.live import open_live_site
from tests.kit.relayer import run_relayer
from tests.kit.scoring.holdout import large_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TEST_SET_BYTES
from zarathustra.core.types import ZERO_ADDRESS, ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.responses import RelayerInfo
from zarathustra.runtime.uploads.manifest import Manifest
from zarathustra.sdk.competitions.entrant.relayer_views import fetch_views
from zarathustra.sdk.competitions.host.hosting import validate_download_time
from zarathustra.sdk.competitions.relayer_formats import rank_relayers, require_capable_relayer
from zarathustra.sdk.publishing.network_support import validate_network
from zarathustra.sdk.publishing.relayer_payments import plan_late_payments
from zarathustra.sdk.publishing.relayer_quotes import RelayerBudget
from zarathustra.sdk.training.starter_kit import pull_project
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import CHUNK_BYTES

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

DECLARED, PROJECT = 2 * MAX_DATA_BYTES, ProjectId(1)


def declare_size(prepared: Contest) -> Contest:
    return replace(prepared, artefacts=replace(PRIZE_ARTEFACTS, evaluator=large_evaluator(DECLARED, gain="plain")))


async def test_network_is_refused_if_its_upload_service_lacks_a_later_format(prepared):
    evaluator = b"from zarathustra.formats.versions import EVALUATOR_99\n"
    reader = replace(prepared.reader, network=replace(prepared.reader.network, formats=("evaluator/99",)))
    with pytest.raises(Invalid, match="upload service is too old for evaluator/99"):
        await validate_network(
            reader, replace(prepared.artefacts, evaluator=evaluator), await prepared.add_deadline(PRIZE_TERMS)
        )


async def test_upload_service_applies_the_declared_size(prepared):
    contest = await declare_size(prepared).publish(PRIZE_TERMS)
    await contest.register(0, BEST)
    await contest.release()

    async def announce(size: int) -> str:
        manifest = Manifest(size, bytes(32 * -(-size // CHUNK_BYTES)))
        url = f"{contest.upload_url}/v1/projects/1/test-set/blocks"
        async with aiohttp.ClientSession() as session, session.post(url, data=manifest.encode()) as response:
            return (await response.json(content_type=None))["reason"]

    assert [await announce(DECLARED), await announce(DECLARED + 1)] == ["wrong_test_set", "oversize"]


async def test_relayer_that_lists_no_formats_is_not_paid_and_comes_last_for_entrants(prepared, monkeypatch):
    contest = await declare_size(prepared).publish(PRIZE_TERMS)
    fetch_info = RelayerClient.fetch_info

    async def fetch_without_formats(client: RelayerClient) -> RelayerInfo:
        info = await fetch_info(client)
        return replace(info, formats=()) if client.url == old.url else info

    monkeypatch.setattr(RelayerClient, "fetch_info", fetch_without_formats)
    other = replace(contest, folder=contest.folder / "other")
    other.folder.mkdir()
    async with run_relayer(other, key=EcdsaSecretKey.from_int(0xD001)) as old, run_relayer(contest) as new:
        reader = replace(contest.reader, network=replace(contest.reader.network, relayers=(old.url, new.url)))
        plan = await plan_late_payments(reader, contest.owner.address, PROJECT, RelayerBudget(1, "1 ETH"))
        views, _errors = await fetch_views(reader, PROJECT, ZERO_ADDRESS)
        assert [relayer.url for relayer in await rank_relayers(reader, PROJECT)] == [new.url, old.url]

    assert [quote.problem for quote in plan.quotes] == ["the relayer's release is too old for evaluator/9", ""]
    assert plan.request.workload.test_set_bytes == DECLARED
    assert [(view.url, view.offer.lends) for view in views] == [(new.url, True), (old.url, False)]


async def test_nothing_promises_the_services_of_an_only_relayer_that_is_too_old(prepared, monkeypatch, tmp_path):
    contest = await declare_size(prepared).publish(PRIZE_TERMS)
    market, fetch_info = contest.market, RelayerClient.fetch_info

    async def fetch_without_formats(client: RelayerClient) -> RelayerInfo:
        return replace(await fetch_info(client), formats=())

    monkeypatch.setattr("services.portal.relayers.POLL_SECONDS", 0.05)
    async with (
        run_relayer(contest) as old,
        open_live_site(
            tmp_path, market.rpc, market.deployment, market.artefacts, public_relayer_urls=(old.url,)
        ) as site,
    ):
        await site.wait_for("/projects/1/brief.md", "lent by the relayer")
        monkeypatch.setattr(RelayerClient, "fetch_info", fetch_without_formats)
        await site.wait_for("/projects/1/brief.md", "only if you claim a gain")
        page = (await site.ask("/projects/1"))[2].decode()
        reader = replace(contest.reader, network=replace(contest.reader.network, relayers=(old.url,)))
        plan = await plan_late_payments(reader, contest.owner.address, PROJECT, RelayerBudget(1, "1 ETH"))
        await pull_project(reader, PROJECT, tmp_path / "pulled")
        with pytest.raises(Invalid, match="too old for evaluator/9, so there can be no leaderboard"):
            await require_capable_relayer(reader, PROJECT)

    assert "Enter for free" not in page
    assert "lends the bond" not in page
    assert "only if you claim a gain" in (tmp_path / "pulled" / "brief.md").read_text()
    assert plan.describe().startswith("Entry is not free, because the network's relayers are too old")
    assert "pay-relayers" not in plan.describe()


def test_large_test_set_needs_a_task_whose_first_half_covers_its_download():
    terms = replace(PRIZE_TERMS, attempt_blocks=50, max_attempts=8)
    validate_download_time(MAX_DATA_BYTES, terms, block_seconds=0.1)
    validate_download_time(MAX_TEST_SET_BYTES, terms, block_seconds=2)
    with pytest.raises(Invalid, match="have 200 s to download the test set, which takes 215 s"):
        validate_download_time(MAX_TEST_SET_BYTES, terms, block_seconds=1)
