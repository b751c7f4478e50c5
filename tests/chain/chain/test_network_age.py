"""Starts and commands make as many RPC requests on an old network as on a young one."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from services.gateway.files.catalog import ChainCatalog
from services.gateway.files.events import EventCursor
from services.gateway.pinning import Pinner
from services.performer.competitions import CompetitionWatcher
from tests.kit.chain.accounts import open_account
from tests.kit.chain.aged_node import AgedRpc
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, TestMarket, Verdict, make_params
from tests.kit.gateway_files import FakePeers, MemoryBlocks
from tests.kit.waiting import let_others_run
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.nodes.answers import Call
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.sdk.competitions.entrant_warnings import find_missing_tickets
from zarathustra.sdk.projects.listing import fetch_listing, list_projects
from zarathustra.sdk.submissions.progress import fetch_progress
from zarathustra.sdk.submissions.tickets import TicketFolder

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

YOUNG, OLD = 250_000, 2_600_000  # five weeks, which fill the longest window of recent blocks, and a year
PROJECT = ProjectId(1)


async def finish_project(market: TestMarket) -> None:
    project_id = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    await market.commit_and_reveal(project_id, "bafkmodel")
    await market.certify(IMPROVED)
    await market.owner_market.close_project(project_id)
    await market.owner_market.withdraw_escrow(project_id)
    await market.owner_market.set_metadata(project_id, "bafkedited")


async def start_gateway(market: TestMarket, store: MemoryBlocks) -> ChainCatalog:
    catalog = ChainCatalog(market.rpc, market.deployment, store, FakePeers())
    await catalog.restore()
    while not await catalog.refresh():
        pass
    return catalog


async def find_competitions(market: TestMarket, head: BlockNumber) -> None:
    watcher = CompetitionWatcher(market.rpc, market.deployment, market.task_sender().holdout)
    await watcher.discover(await market.reader.fetch_unfinished_ids(), head)
    await watcher.poll(head)


async def count_requests(market: TestMarket, head: int, tickets: TicketFolder) -> dict[str, int]:
    rpc, store = AgedRpc(market.rpc, head), MemoryBlocks()
    market = replace(market, rpc=rpc)
    client = open_account(market, ACCOUNTS[CONTRIBUTOR])
    pinner = Pinner(
        EventCursor(rpc, market.deployment),
        market.artefacts,
        Runtime("gateway"),
        fetch_head=market.tasks.fetch_block_number,
        fetch_project=market.reader.fetch_stored_project,
        chain_id=1,
        probe_store=let_others_run,
    )
    await start_gateway(market, store)
    actions: dict[str, Callable[[], Awaitable[object]]] = {
        "every start": lambda: validate_deployment(rpc, market.record),
        "open tasks": market.tasks.fetch_open_tasks,
        "keeper's rewards": market.reader.fetch_withheld_rewards,
        "keeper's competitions": lambda: find_competitions(market, BlockNumber(head)),
        "gateway's restart": lambda: start_gateway(market, store),
        "upload service": pinner.pin_revealed,
        "project list": lambda: list_projects(open_account(market, ACCOUNTS[CONTRIBUTOR]).reader, limit=1),
        "project show": lambda: fetch_listing(client.reader, PROJECT),
        "submission show": lambda: fetch_progress(client.reader, PROJECT, SubmissionIndex(1)),
        "submission resume": lambda: find_missing_tickets(client.reader, tickets, client.address, print),
    }
    counts = {}
    for name, action in actions.items():
        rpc.calls = 0
        await action()
        counts[name] = rpc.calls
    return counts


async def test_requests_grow_with_neither_blocks_nor_finished_projects(market: TestMarket, tmp_path: Path) -> None:
    await finish_project(market)
    young = await count_requests(market, YOUNG, TicketFolder(tmp_path))
    await finish_project(market)
    assert await count_requests(market, OLD, TicketFolder(tmp_path)) == young
    assert all(young.values())


async def test_new_gateway_finds_all_files_without_reading_the_blocks_between_projects(market: TestMarket) -> None:
    await finish_project(market)
    complete, nodes = await start_gateway(market, MemoryBlocks()), [AgedRpc(market.rpc, head) for head in (YOUNG, OLD)]
    for rpc in nodes:
        assert (await start_gateway(replace(market, rpc=rpc), MemoryBlocks())).projects == complete.projects
    assert nodes[0].calls == nodes[1].calls


@pytest.mark.parametrize("gas", [24_500, 40_000], ids=["in Holdout", "in the market"])
async def test_projects_are_found_if_the_view_runs_out_of_gas(market: TestMarket, gas: int) -> None:
    holdout = market.deployment.holdouts[0].address

    async def cap_gas(calls: Sequence[Call]) -> None:
        for call in calls:
            if call.method == "eth_call" and call.params[0]["to"].lower() == f"0x{holdout.hex()}":
                call.params[0]["gas"] = hex(gas)

    await market.owner_market.create_project(make_params())
    capped = replace(market, rpc=HookedRpc(market.rpc, before=cap_gas))
    assert await capped.reader.fetch_unfinished_ids() == [PROJECT]
