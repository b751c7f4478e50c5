"""Tests of `zarathustra submission` as a subprocess, including interrupting and resuming it."""

import json
import re
import signal
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
import pytest_asyncio

from devnet.example import load_artefacts
from devnet.parts.anvil import Anvil
from tests.kit.chain.accounts import TERMS
from tests.kit.chain.anvil import mine
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, TestMarket
from tests.kit.chain.releases import on_unsealed_contracts
from tests.kit.command_line import fill_folder, start_command
from tests.kit.forked_cli import Command
from tests.kit.waiting import until, within
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.types import Cid, ProjectId, Wei
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.sdk.network.client import open_client, open_reader
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.submissions.contributor import commit, create_ticket, save_or_reuse_ticket
from zarathustra.sdk.submissions.tickets import TicketFolder, load_ticket
from zarathustra.sdk.submissions.winner_key import KEEPER_BLOCKS

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

INTERRUPTED = 130
TICKETS = "tickets of contributor"
CID = Cid("bafkreibupl3ocy5dbtayhfcufrkk6ndrmacm4aoms3edylyw2eaqgcsgmu")


@dataclass(frozen=True)
class Run:
    """The exit status and output of a command."""

    status: int
    out: str
    err: str


@dataclass(frozen=True)
class Shell:
    """Runs commands of the command group `group` as a user, on a network with an open project."""

    rpc: Rpc
    network: NetworkFile
    folder: Path
    group: str = "submission"

    @property
    def tickets(self) -> list[Path]:
        return sorted((self.folder / TICKETS).glob("*.json"))

    async def start(self, *arguments: str) -> Command:
        return await start_command(self.folder, "contributor", self.group, *arguments)

    async def finish(self, process: Command) -> Run:
        out, err = await within(process.communicate())
        return Run(process.returncode or 0, out.decode(), err.decode())

    async def run(self, *arguments: str) -> Run:
        return await self.finish(await self.start(*arguments))

    async def is_broadcast(self) -> bool:
        """Return whether a transaction is pending."""
        status = await self.rpc.call("txpool_status")
        return bool(int(status["pending"], 16))

    async def fetch_paid(self) -> Wei:
        async with open_reader(self.network.network) as reader:
            return await reader.market.fetch_balance(self.network.record.deployment.model_submission)


@pytest_asyncio.fixture
async def shell(anvil: Anvil, market: TestMarket, tmp_path: Path) -> AsyncIterator[Shell]:
    async with fill_folder(market, anvil.url, tmp_path, {"contributor": ACCOUNTS[CONTRIBUTOR]}) as network:
        yield Shell(market.rpc, network, tmp_path)


@pytest.mark.parametrize("signal_number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
async def test_resume_after_an_interrupted_commit_pays_one_bond(shell: Shell, signal_number: signal.Signals) -> None:
    before = await shell.fetch_paid()
    await shell.rpc.call("evm_setAutomine", False)
    process = await shell.start("submit", "1", "model.safetensors", "--force")
    await until(shell.is_broadcast)
    process.send_signal(signal_number)
    interrupted = await shell.finish(process)
    [ticket] = shell.tickets
    if signal_number is not signal.SIGKILL:
        assert interrupted.status == INTERRUPTED
        assert "zarathustra submission resume" in interrupted.err
        assert "no bond is paid, unless the transaction is still pending" in interrupted.err
        assert "Traceback" not in interrupted.err

    await shell.rpc.call("evm_setAutomine", True)
    resumed = await shell.run("resume")
    assert (resumed.status, resumed.err) == (0, "")
    assert "committed       submission 1 of project 1" in resumed.out
    assert "offered         submission 1" in resumed.out
    assert await shell.fetch_paid() - before == TERMS.bond
    assert shell.tickets == [ticket]  # kept until the submission is final


@on_unsealed_contracts
async def test_second_model_waits_for_its_turn_and_can_be_stopped(shell: Shell) -> None:
    submit = "submit", "1", "model.safetensors", "--force", "--accept", "unsealed-model"
    assert (await shell.run(*submit)).status == 0
    assert not [*(shell.folder / TICKETS).glob("*.safetensors")]  # deleted once operators have the model
    (shell.folder / "model.safetensors").write_bytes(build_random_parameters(load_artefacts().architecture, seed=8))
    process = await shell.start(*submit)
    advice = " ".join((await within(process.stdout.readuntil(b"sign-reveal 1 2 FILE"))).decode().split())
    assert re.search(r"around 20\S+ \S+ UTC you may stop .* before 20\S+ \S+ UTC.* whole bond of 0.2 ETH", advice)
    process.send_signal(signal.SIGINT)
    stopped = await shell.finish(process)
    assert (stopped.status, len(shell.tickets)) == (INTERRUPTED, 2)
    assert "submission 2 is committed; it is revealed when its turn comes" in stopped.err


async def test_resume_without_tickets_names_the_folder_and_fails_if_a_reveal_needs_one(shell: Shell) -> None:
    idle = await shell.run("resume")
    assert (idle.status, f"no open ticket for this network in {TICKETS}" in idle.err) == (0, True)
    async with open_client(shell.network.network, ACCOUNTS[CONTRIBUTOR], poll_seconds=0.01) as client:
        await commit(client, await create_ticket(client, ProjectId(1), CID))
    run = await shell.run("resume", "--json")
    [report] = json.loads(run.out)
    assert (run.status, report["error"]["reason"]) == (1, "bad_ticket")
    assert "bond at stake with submission 1 of project 1" in run.err


async def test_submit_reports_the_submissions_status_on_timeout(shell: Shell) -> None:
    run = await shell.run("submit", "1", "model.safetensors", "--force", "--json", "--wait", "0")
    error = json.loads(run.out)["error"]
    assert (run.status, error["reason"]) == (4, "still_running")
    assert (error["details"]["project_id"], error["details"]["index"]) == ("1", "1")


async def test_wait_outlasts_a_win_until_it_has_published_the_key(shell: Shell, market: TestMarket) -> None:
    offered = await shell.run("submit", "1", "model.safetensors", "--force", "--min-reward", "1 ETH", "--json")
    key = load_ticket(shell.tickets[0]).key
    await market.certify(IMPROVED)
    early = await shell.run("resume", "--wait", "0", "--json")
    assert (early.status, len(shell.tickets)) == (4, 1)

    await mine(shell.rpc, KEEPER_BLOCKS)
    done = await shell.run("resume", "--wait", "--json")

    assert (json.loads(done.out)[0]["reward"]["status"], shell.tickets) == ("credited", [])
    assert (await market.reader.fetch_offer(1, 1)).key == key
    assert all(key.hex() not in run.out + run.err for run in (offered, early, done))


async def test_list_suggests_retrying_later_when_the_node_is_unreachable(shell: Shell) -> None:
    save_network(replace(shell.network, rpc_urls=("http://127.0.0.1:1",)), shell.folder / "network.json")
    run = await shell.run("list", "--json")
    assert (run.status, json.loads(run.out)["error"]["reason"]) == (3, "rpc_unreachable")


async def test_resume_reports_a_malformed_ticket_and_finishes_the_others(shell: Shell) -> None:
    (shell.folder / TICKETS).mkdir()
    (shell.folder / TICKETS / f"{shell.network.record.chain_id}-0-junk.json").write_text('{"format": "ticket/1"}')
    async with open_client(shell.network.network, ACCOUNTS[CONTRIBUTOR], poll_seconds=0.01) as client:
        await save_or_reuse_ticket(client, TicketFolder(shell.folder / TICKETS), ProjectId(1), CID, b"")
    run = await shell.run("resume")
    assert run.status == 1
    assert "bad_ticket" in run.err
    assert "Traceback" not in run.err
    assert "revealed        submission 1" in run.out


@pytest.mark.parametrize(
    ("signal_number", "command"),
    [
        (signal.SIGINT, ("top-up", "1", "--pool", "7 wei")),
        (signal.SIGKILL, ("publish", "mine", "--yes")),
    ],
)
async def test_payment_rerun_after_an_interrupted_broadcast_pays_once(
    shell: Shell, signal_number: signal.Signals, command: tuple[str, ...]
) -> None:
    owner = replace(shell, group="project")
    await owner.run("init", "mine")
    before = await shell.fetch_paid()
    await shell.rpc.call("evm_setAutomine", False)
    process = await owner.start(*command)
    await until(shell.is_broadcast)
    process.send_signal(signal_number)
    interrupted = await shell.finish(process)
    if signal_number is signal.SIGINT:
        assert interrupted.status == INTERRUPTED
        assert "repeat the same command" in interrupted.err

    await shell.rpc.call("evm_mine")
    await shell.rpc.call("evm_setAutomine", True)
    price = await shell.fetch_paid() - before
    again = await owner.run(*command)
    assert (again.status, "run this again" in again.err) == (0, True)
    assert await shell.fetch_paid() - before == price > 0
    if "publish" in command:
        assert "already open" in (await owner.run(*command)).out
        command = (*command, "--accept", "second-project")
    await owner.run(*command)  # after a reported success, repeating the command pays again
    assert await shell.fetch_paid() - before == 2 * price


async def test_fund_rerun_after_being_killed_pays_each_account_once(shell: Shell) -> None:
    operator = replace(shell, group="operator")
    keys = json.loads((await operator.run("keygen", "keys", "--json")).out)
    await shell.rpc.call("evm_setAutomine", False)
    process = await operator.start("fund", "keys", "1 ETH")
    await until(shell.is_broadcast)
    process.kill()
    await shell.finish(process)

    await shell.rpc.call("evm_mine")
    await shell.rpc.call("evm_setAutomine", True)
    assert (await operator.run("fund", "keys", "1 ETH")).status == 0
    balances = [await shell.rpc.call("eth_getBalance", keys[name], "latest") for name in ("signing", "keeper")]
    assert balances == [hex(10**18)] * 2
