"""Hosts and entrants find out before paying whether servers are recent enough, and have time for a large test set."""

from dataclasses import replace

import aiohttp
import pytest

from tests.kit.chain.competition import BEST, PRIZE_ARTEFACTS, PRIZE_TERMS, Contest
from tests.kit.portal.live import open_live_site
from tests.kit.relayed_world import PAY_TO
from tests.kit.relayed_world import world as world  # noqa: PLC0414
from tests.kit.relayer import LABELS, release_with_real_check, run_relayer
from tests.kit.scoring.holdout import large_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TEST_SET_BYTES
from zarathustra.core.types import ZERO_ADDRESS, ProjectId
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.responses import RelayerInfo
from zarathustra.runtime.uploads.manifest import Manifest
from zarathustra.sdk.competitions.entrant import relayer_views
from zarathustra.sdk.competitions.host.hosting import validate_download_time
from zarathustra.sdk.competitions.leaderboard_rows import start_leaderboard
from zarathustra.sdk.network.relayers import find_leaderboard_host
from zarathustra.sdk.publishing.network_support import validate_network
from zarathustra.sdk.publishing.relayer_payments import plan_late_payments
from zarathustra.sdk.publishing.relayer_quotes import RelayerBudget
from zarathustra.sdk.training.starter_kit import pull_project
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import CHUNK_BYTES

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

DECLARED, PROJECT = 2 * MAX_DATA_BYTES, ProjectId(1)
NEW_WALLET = b"\x78" * 20
TOO_OLD = "is older than release 0.11.0, so its operator must upgrade it"


def declare_size(prepared: Contest) -> Contest:
    return replace(prepared, artefacts=replace(PRIZE_ARTEFACTS, evaluator=large_evaluator(DECLARED, gain="plain")))


async def test_network_is_refused_if_its_upload_service_is_too_old_for_a_standard_format(prepared, monkeypatch):
    monkeypatch.setattr("services.gateway.handlers.KNOWN_FORMATS", ("evaluator/2",))
    with pytest.raises(Invalid, match="upload service is too old for evaluator/9"):
        await validate_network(
            prepared.reader, declare_size(prepared).artefacts, await prepared.add_deadline(PRIZE_TERMS)
        )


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


def report_formats(monkeypatch: pytest.MonkeyPatch, url: str, formats: tuple[str, ...]) -> None:
    """Have the relayer at `url` list other formats, as another release would."""

    async def call(client: RelayerClient, *arguments):
        response = await original(client, *arguments)
        is_changed = client.url == url and isinstance(response, RelayerInfo)
        return replace(response, formats=formats) if is_changed else response

    original = RelayerClient.call
    monkeypatch.setattr(RelayerClient, "call", call)


async def test_relayer_without_a_later_format_is_not_paid_and_comes_last_for_entrants(world, monkeypatch):
    old, new = await world.start_relayer(), await world.start_relayer()
    later = (*KNOWN_FORMATS, "evaluator/99")
    report_formats(monkeypatch, new.url, later)
    monkeypatch.setattr(relayer_views, "KNOWN_FORMATS", later)
    monkeypatch.setattr(ProjectSpec, "opt_in_formats", ["evaluator/99"])
    reader = world.list_on_network(old, new).open(0).reader
    plan = await plan_late_payments(reader, world.contest.owner.address, PROJECT, RelayerBudget(1, "1 ETH"))
    views, _errors = await relayer_views.fetch_views(reader, PROJECT, ZERO_ADDRESS)

    assert [quote.problem for quote in plan.quotes] == ["the relayer's release is too old for evaluator/99", ""]
    assert [(view.url, view.offer.lends) for view in views] == [(new.url, True), (old.url, False)]
    assert await relayer_views.has_capable_relayer(reader, PROJECT)
    assert not await relayer_views.has_capable_relayer(world.list_on_network(old).open(0).reader, PROJECT)


async def test_second_relayer_serves_entrants_beside_one_that_is_too_old(world, monkeypatch):
    old, new = await world.start_relayer(), await world.start_relayer()
    report_formats(monkeypatch, old.url, ("evaluator/9",))
    entrants = world.list_on_network(old, new)
    assert (await entrants.enter(0, BEST, **PAY_TO)).holders == (new.url,)
    assert f"{old.url} {TOO_OLD}" in entrants.warnings
    await entrants.enter(0, BEST, **PAY_TO | {"pay_to": NEW_WALLET})
    await release_with_real_check(world.contest)
    await world.finish(new)
    assert await world.is_paid(NEW_WALLET)


async def test_wallet_change_fails_while_a_relayer_that_is_too_old_has_the_earlier_wallet(world, monkeypatch):
    old, new = await world.start_relayer(), await world.start_relayer()
    entrants = world.list_on_network(old, new)
    await entrants.enter(0, BEST, **PAY_TO)
    report_formats(monkeypatch, old.url, ())
    with pytest.raises(Invalid, match=f"prize may not go to 0x7878.*{TOO_OLD}"):
        await entrants.enter(0, BEST, is_free=True, **PAY_TO | {"pay_to": NEW_WALLET})


async def test_leaderboard_goes_to_the_relayer_that_is_not_too_old(prepared, monkeypatch):
    contest = await prepared.publish(PRIZE_TERMS)
    second = {"key": EcdsaSecretKey.from_int(0xD001), "data_dir": contest.folder / "second"}
    async with run_relayer(contest) as old, run_relayer(contest, **second) as new:
        await old.client.put_labels(PROJECT, LABELS)
        report_formats(monkeypatch, old.url, ())
        reader = replace(contest.reader, network=replace(contest.reader.network, relayers=(old.url, new.url)))
        assert await start_leaderboard(reader, PROJECT, LABELS) == new.url
        assert (await find_leaderboard_host(reader.network, PROJECT)).url == new.url


async def test_nothing_promises_the_services_of_an_only_relayer_that_is_too_old(prepared, monkeypatch, tmp_path):
    contest = await declare_size(prepared).publish(PRIZE_TERMS)
    market = contest.market
    monkeypatch.setattr("services.portal.relayers.POLL_SECONDS", 0.05)
    async with (
        run_relayer(contest) as old,
        open_live_site(
            tmp_path, market.rpc, market.deployment, market.artefacts, public_relayer_urls=(old.url,)
        ) as site,
    ):
        await site.wait_for("/projects/1/brief.md", "lent by the relayer")
        report_formats(monkeypatch, old.url, ())
        await site.wait_for("/projects/1/brief.md", "only if you claim a gain")
        page = (await site.ask("/projects/1"))[2].decode()
        reader = replace(contest.reader, network=replace(contest.reader.network, relayers=(old.url,)))
        plan = await plan_late_payments(reader, contest.owner.address, PROJECT, RelayerBudget(1, "1 ETH"))
        await pull_project(reader, PROJECT, tmp_path / "pulled")
        with pytest.raises(Invalid, match=TOO_OLD):
            await find_leaderboard_host(reader.network, PROJECT)

    assert "Enter for free" not in page
    assert "lends the bond" not in page
    assert "only if you claim a gain" in (tmp_path / "pulled" / "brief.md").read_text()
    assert plan.request.workload.test_set_bytes == DECLARED
    assert plan.describe().startswith("Entry is not free, because the network's relayers are too old")
    assert "pay-relayers" not in plan.describe()


def test_large_test_set_needs_a_task_whose_first_half_covers_its_download():
    terms = replace(PRIZE_TERMS, attempt_blocks=50, max_attempts=8)
    validate_download_time(MAX_DATA_BYTES, terms, block_seconds=0.1)
    validate_download_time(MAX_TEST_SET_BYTES, terms, block_seconds=2)
    with pytest.raises(Invalid, match="have 200 s to download the test set, which takes 215 s"):
        validate_download_time(MAX_TEST_SET_BYTES, terms, block_seconds=1)
