"""End-to-end test of three full sites, one of which is destroyed in the middle of a competition."""

import asyncio
import shutil
from dataclasses import replace
from functools import partial
from pathlib import Path

import aiohttp
import pytest
from rich.console import Console

from devnet.accounts import open_account
from devnet.competition import choose_period, prepare
from devnet.diamonds import LIGHTGBM, XGBOOST
from devnet.network import READY_SECONDS, Devnet, build_specs, run_devnet
from devnet.running.progress import Progress
from devnet.separate import separate_evaluators
from devnet.sites import Site
from zarathustra.chain.calls import fetch_head
from zarathustra.core.entrant import Stage
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.sdk.accounts.gasless import withdraw_to
from zarathustra.sdk.audits.verdicts import check_evidence, collect_evidence
from zarathustra.sdk.competitions.entering import Entrant
from zarathustra.sdk.competitions.hosting import release_test_set
from zarathustra.sdk.competitions.registration import EntryOptions, enter_competition, register
from zarathustra.sdk.inference.loading import fetch_predictor
from zarathustra.sdk.network.client import open_client, open_reader
from zarathustra.sdk.network.polling import wait_for_project_open, wait_for_time
from zarathustra.sdk.publishing.folders import share_labels
from zarathustra.sdk.publishing.owner import publish_project
from zarathustra.sdk.submissions.retrying import log_notice
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keys import EcdsaSecretKey

RUN_SECONDS = 1_200.0
WALLET = Address(bytes(range(20)))


@pytest.mark.slow
async def test_free_entrant_is_paid_and_the_winner_predicts_after_a_site_is_destroyed(tmp_path: Path) -> None:
    (work := tmp_path / "work").mkdir()
    plan, tickets, period_s = await prepare(work), TicketFolder(work / "tickets"), 2 * choose_period()
    specs = partial(separate_evaluators, build_specs)
    async with (
        run_devnet(
            tmp_path, Progress(Console()), site_count=3, has_relayer=True, period_s=period_s, choose_specs=specs
        ) as devnet,
        asyncio.timeout(RUN_SECONDS),
        open_account(devnet) as owner,
        open_account(devnet) as rival,
        open_client(devnet.network, EcdsaSecretKey.generate()) as entrant,  # has no ETH
    ):
        assert owner.writer is entrant.writer is None  # neither has an IPFS node
        deadline = (await fetch_head(devnet.rpc)).timestamp_s + period_s
        terms = replace(plan.project.terms, deadline=deadline, seed_delay=2, dispute_blocks=3)
        project_id = await publish_project(owner, plan.project.artefacts, terms, test_set=plan.project.test_set)
        assert await share_labels(owner.reader, plan.project, project_id, log_notice) == devnet.relayer_url
        entry = await enter_competition(entrant, tickets, project_id, plan.models[LIGHTGBM], EntryOptions(), log_notice)
        assert (entry.relayer, entry.placement and entry.placement.place) == (devnet.relayer_url, 1)
        await register(rival, tickets, project_id, plan.models[XGBOOST])
        await wait_for_project_open(owner.reader, project_id)

        await destroy(devnet, devnet.sites[0])
        await wait_for_time(owner.reader, deadline)
        await release_test_set(owner, project_id, plan.project.test_set, wait=True)
        resuming = (Entrant(one, tickets, project_id).resume(until_final=True) for one in (entrant, rival))
        assert [position.stage for position in await asyncio.gather(*resuming)] == [Stage.WON, Stage.OUTRANKED]
        await withdraw_to(entrant, ZERO_ADDRESS, WALLET)
        assert await owner.reader.market.fetch_balance(WALLET) > terms.guaranteed

        for site in devnet.sites[1:]:
            await collect_garbage(devnet, site)
        async with open_reader(devnet.network) as reader:
            assert len((await fetch_predictor(reader, project_id)).predict(plan.new_rows).values) > 0
            winner = (await reader.market.fetch_stored_project(project_id)).champion_index
            assert not any(check_evidence(await collect_evidence(reader, project_id, winner)).values())


async def destroy(devnet: Devnet, site: Site) -> None:
    """Kill the first site's broker and services, among them the indexer and the portal, and delete their data."""
    names = [process.spec.name for process in devnet.supervisor.processes]
    for name in names:
        if name.endswith(f"-{site.number}") or name in ("indexer", "notifier", "portal"):
            await devnet.supervisor.remove(name)
    await site.broker.kill()
    for name in ("kafka", "store"):
        shutil.rmtree(devnet.directory / f"{name}-{site.number}")


async def collect_garbage(devnet: Devnet, site: Site) -> None:
    """Delete every block that is not pinned. A store keeps recent ones, so it restarts without that grace period."""
    (spec,) = (one.spec for one in devnet.supervisor.processes if one.spec.name == f"store-{site.number}")
    await devnet.supervisor.remove(spec.name)
    devnet.supervisor.start(replace(spec, environment={**spec.environment, "KEEP_SECONDS": "0"}))
    await devnet.supervisor.wait_until_ready([spec.name], timeout_s=READY_SECONDS)
    async with aiohttp.ClientSession(raise_for_status=True) as session:
        await (await session.post(f"{site.store_url}/api/v0/repo/gc")).read()
