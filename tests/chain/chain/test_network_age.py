"""Starts and commands make as many RPC requests on an old network as on a young one."""

import asyncio
import json
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from services.gateway.files.catalog import ChainCatalog
from services.gateway.pinning import Pinner
from services.performer.competitions import CompetitionWatcher
from tests.kit.chain.accounts import TERMS, open_account
from tests.kit.chain.aged_node import AgedRpc
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import (
    ACCOUNTS,
    BOND,
    CONTRIBUTOR,
    DEV_KEYS,
    FEE,
    IMPROVED,
    OPERATOR_KEYS,
    OWNER,
    TestMarket,
    Verdict,
    build_parameters,
    make_params,
    make_sender,
    open_market,
)
from tests.kit.chain.rpc_server import serve
from tests.kit.command_line import fill_folder
from tests.kit.gateway_files import FakePeers, MemoryBlocks
from tests.kit.waiting import let_others_run
from zarathustra.chain.contract_releases import RELEASES
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deploy_parameters import TimelockParameters
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.deposits import fetch_market_tokens, has_deposit_limits
from zarathustra.chain.events.file_events import EventCursor
from zarathustra.chain.events.logs import FIRST_SPAN
from zarathustra.chain.governing.administration import admit
from zarathustra.chain.governing.timelock import Operation, TimelockContract
from zarathustra.chain.nodes.answers import Call
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.cli.main import cli
from zarathustra.core.types import Address, BlockNumber, ProjectId, SubmissionIndex
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.sdk.administration.calls import (
    Administrator,
    cancel_operation,
    execute_call,
    perform,
)
from zarathustra.sdk.competitions.entrant.entrant_warnings import find_missing_tickets
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.projects.listing import fetch_listing, list_projects
from zarathustra.sdk.submissions.progress import fetch_progress, list_submissions
from zarathustra.sdk.submissions.tickets import TicketFolder

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

YOUNG, OLD = 250_000, 2_600_000  # five weeks, which fill the longest window of recent blocks, and a year
PROJECT = ProjectId(1)
DAY = 7_200
COMMANDS = (
    "account show",
    "admin params show",
    f"operator status 0x{OPERATOR_KEYS[0].operator_id.hex()}",
    "project list",
    "project show 1",
    "submission list --project 1",
    "submission quote 1",
    "submission resume",
    "submission show 1 1",
)
CACHED_COMMANDS = ("account history", "admin roles", "submission list")  # the first run on a machine reads all blocks


@pytest.fixture(autouse=True)
def own_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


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
    complete = await start_gateway(market, MemoryBlocks())
    nodes = [AgedRpc(market.rpc, head, block_seconds=1) for head in (YOUNG, OLD)]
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


async def run(command: str, node: AgedRpc, network: NetworkFile, folder: Path, *, fails: bool = False) -> Result:
    environ = {
        "ZARATHUSTRA_NETWORK": str(folder / "network.json"),
        "ZARATHUSTRA_KEY_FILE": str(folder / "user.json"),
        "ZARATHUSTRA_KEY_PASSWORD_FILE": str(folder / "password"),
        "ZARATHUSTRA_TICKETS": str(folder / "tickets"),
        "XDG_CONFIG_HOME": str(folder),
    }
    async with serve(node.handle) as server:
        save_network(replace(network, rpc_urls=(server.url,)), folder / "network.json")
        result = await asyncio.to_thread(CliRunner().invoke, cli, command, env=environ)
    assert bool(result.exit_code) == fails, (command, result.output, result.exception)
    return result


async def test_commands_scan_as_many_blocks_at_any_age(market, anvil, tmp_path, monkeypatch) -> None:
    terms = replace(TERMS, bond=BOND, fee=FEE)
    async with fill_folder(market, anvil.url, tmp_path, {"user": ACCOUNTS[CONTRIBUTOR]}, terms) as network:
        await market.commit_and_reveal(PROJECT, "bafkmodel")
        await market.certify(IMPROVED)
        for command in (*COMMANDS, *CACHED_COMMANDS):
            scanned = []
            for head in (YOUNG, YOUNG + DAY * 7):
                monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / f"cache of {command} at {head}"))
                is_cached, node = command in CACHED_COMMANDS, AgedRpc(market.rpc, head)
                before = await run(command, AgedRpc(market.rpc, head - DAY), network, tmp_path) if is_cached else None
                result = await run(command, node, network, tmp_path)
                assert before is None or result.output == before.output
                scanned.append(node.scanned)
            # Concurrent scans share an adaptive range, whose length depends on which of them ends first.
            assert scanned[1] == pytest.approx(scanned[0], abs=FIRST_SPAN), command


async def test_node_without_old_logs_hides_nothing_silently(market: TestMarket, anvil: Anvil, tmp_path: Path) -> None:
    async with fill_folder(market, anvil.url, tmp_path, {"user": ACCOUNTS[OWNER]}) as network:
        market = open_market(market.rpc, market.record)  # publishing has used its nonces
        token = await market.offer_token(market.owner)  # it is not in the network file
        await token.faucet.approve(market.deployment.model_submission, 2**96)
        project_id = await market.owner_market.create_project(replace(make_params(), token=token.address))
        await market.certify(Verdict())
        await market.owner_market.close_project(project_id)
        await market.owner_market.withdraw_escrow(project_id)
        await SendingContract(market.owner, market.deployment.get_newest_market()).send("setToken", token.address, 0)
        node = AgedRpc(market.rpc, 3 * DAY, oldest=DAY)

        [credit] = json.loads((await run("account show --json", node, network, tmp_path)).stdout)["credits"]
        assert int(credit["amount"]) == await market.reader.fetch_credit(market.owner.address, token.address)
        for command in ("account history", "admin roles"):
            partial = await run(command, node, network, tmp_path)
            assert f"in blocks {market.record.deployed_at} to " in partial.stderr
            await run(f"{command} --json", node, network, tmp_path, fails=True)
            whole = await run(command, AgedRpc(market.rpc, 2 * DAY), network, tmp_path)
            assert (partial.stdout == whole.stdout) == (command == "admin roles")
            assert (await run(command, node, network, tmp_path)).output == whole.output


async def test_submissions_are_found_without_the_logs_of_the_deployment(market: TestMarket) -> None:
    oldest = await market.tasks.fetch_block_number()
    await finish_project(market)
    rpc = AgedRpc(market.rpc, DAY, oldest=oldest)
    reader, account = open_account(replace(market, rpc=rpc), ACCOUNTS[OWNER]).reader, market.contributor.address
    assert [(one.project_id, one.index) for one in await list_submissions(reader, account)] == [(PROJECT, 1)]
    assert await list_submissions(reader, market.owner.address) == []
    assert await list_submissions(reader, account, project_id=ProjectId(9)) == []


@pytest.mark.parametrize("market", RELEASES, indirect=True, ids=lambda release: release.name)
async def test_storage_lists_every_token_that_was_ever_allowed(market: TestMarket) -> None:
    contract, first, second = market.deployment.get_newest_market(), b"\x01" * 20, b"\0" + b"\xff" * 19
    assert await fetch_market_tokens(market.rpc, contract) == []
    for token, min_fee in ((first, 1), (second, 2**96 - 1), (first, 0)):
        await SendingContract(market.owner, contract).send("setToken", token, min_fee)
    if has_deposit_limits(contract):  # its flag shares a slot with the count
        await SendingContract(market.owner, contract).send("setDepositsStopped", True)
    assert await fetch_market_tokens(market.rpc, contract) == [first, second]


async def test_timelock_calls_need_no_old_logs(rpc: HttpRpc) -> None:
    sender, counts = make_sender(rpc, DEV_KEYS[OWNER]), []
    timelock = TimelockParameters(delay_s=0, proposers=(sender.address,), executors=(sender.address,))
    parameters = replace(build_parameters(sender.address), admin=timelock)
    record = await deploy(sender, rpc, parameters, chain_id=DEFAULT_CHAIN_ID)
    for number, head in enumerate((10**9, 2 * 10**9), 1):  # their timestamps are after the real chain's
        node, call = AgedRpc(rpc, head, oldest=head - DAY), admit(Address(bytes([number]) * 20))
        administrator = Administrator(node, record, sender)
        first = await perform(administrator, call)
        assert await perform(administrator, call) == first
        await execute_call(administrator, call)
        second = await perform(administrator, call)
        assert second.operation_id != first.operation_id
        await cancel_operation(administrator, second.operation_id)
        counts.append(node.calls)
    assert counts[0] == counts[1]

    foreign = Operation((call.to_timelock_call(record),), salt=b"\xee" * 32)
    await TimelockContract(sender, administrator.timelock).schedule(foreign, 0)
    assert (await perform(Administrator(rpc, record, sender), call)).operation == foreign
    old = Administrator(AgedRpc(rpc, YOUNG), record, sender).reader
    assert (await old.fetch_operation(foreign.operation_id)).operation == foreign
    assert await Administrator(AgedRpc(rpc, YOUNG, oldest=DAY), record, sender).reader.fetch_operations()  # cached
    await execute_call(Administrator(rpc, record, sender), call)
