"""Tests a competition from registration to the reward, through the CLI and the Python API."""

import asyncio
import json
import re
import shutil
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import numpy as np
import pytest_asyncio
from safetensors.numpy import load

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import BAD, BEST, ENTRANTS, Contest, prepare_contest
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket, Verdict
from tests.kit.command_line import PASSWORD, run_command, start_command
from tests.kit.scoring.holdout import TRAINING_FILE
from tests.kit.store.stores import serve_store
from tests.kit.waiting import within
from zarathustra import Zarathustra
from zarathustra.core.competition import Phase, Stage
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.formats.evaluators.holdout import FORMAT
from zarathustra.sdk.accounts.profiles import Profile
from zarathustra.sdk.competitions.entrant.registration import register
from zarathustra.sdk.competitions.host.hosting import save_test_set_copy
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile, load_network, save_network
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

STILL_RUNNING = 4  # exit status
KEYS = {"owner": ACCOUNTS[OWNER], "winner": ENTRANTS[0], "loser": ENTRANTS[1]}


@dataclass(frozen=True)
class Shell:
    """Runs commands as the owner or an entrant of competition 1."""

    contest: Contest
    folder: Path

    async def run(self, account: str, *arguments: str, status: int = 0) -> str:
        """Return the command's output, with its line breaks and alignment removed."""
        out, err = await run_command(self.folder, account, *arguments, status=status)
        return " ".join((err if status == 1 else out).split())

    async def resume(self, account: str) -> str:
        """Run `submission resume`, and return the entrant's new stage."""
        await self.run(account, "submission", "resume", "--wait", "0", status=STILL_RUNNING)
        return json.loads(await self.run(account, "submission", "list", "--json"))[-1]["stage"]


@pytest_asyncio.fixture
async def shell(anvil: Anvil, market: TestMarket, tmp_path: Path, monkeypatch) -> AsyncIterator[Shell]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "password").write_text(PASSWORD)
    for name, key in KEYS.items():
        save_ecdsa_keystore(tmp_path / f"{name}.json", key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    for name, content in {"best": BEST, "bad": BAD, "training": TRAINING_FILE}.items():
        (tmp_path / f"{name}.safetensors").write_bytes(content)
    async with serve_store(tmp_path / "store") as url:
        network = NetworkFile((anvil.url,), url, market.record, engines=("exact",), formats=(FORMAT,))
        async with open_client(network.network, KEYS["owner"]) as owner:
            owner.writer.fetch = owner.reader.artefacts.fetch  # the test market reads and writes through one object
            async with prepare_contest(replace(market, artefacts=owner.writer), tmp_path) as contest:
                save_network(replace(network, upload_url=contest.upload_url), tmp_path / "network.json")
                save_test_set_copy(contest.test_set)
                yield Shell(await contest.publish(), tmp_path)


async def test_commands_show_winner_and_loser_each_stage_and_the_next_step(shell: Shell) -> None:
    contest = shell.contest
    assert "open for registration until" in await shell.run("winner", "project", "show", "1")
    assert "registering gas only" in await shell.run("winner", "submission", "quote", "1")
    assert "stays on this machine" in await shell.run("winner", "submission", "submit", "1", "best.safetensors")
    await shell.run("loser", "submission", "submit", "1", "bad.safetensors")
    assert "wrong_phase" in await shell.run("owner", "project", "release-test-set", "1", status=1)

    await contest.warp((await contest.fetch()).release_from)
    wrong = await shell.run("owner", "project", "release-test-set", "1", "training.safetensors", status=1)
    assert "wrong_test_set" in wrong
    assert "Operators first score" in await shell.run("owner", "project", "release-test-set", "1")
    await contest.end_check(Verdict())
    assert "claims until" in await shell.run("owner", "project", "release-test-set", "1")
    assert "has no winner" in (await run_command(shell.folder, "owner", "verify", "1", status=2))[1]
    assert "never left this machine" in await shell.run("loser", "submission", "resume")
    assert await shell.resume("winner") == "claimed"

    await contest.end_claims()
    assert await shell.resume("winner") == "verifying"
    await contest.verify()
    await contest.keep("settle")
    credit = await contest.reader.market.fetch_credit(contest.entrant(0).address, ZERO_ADDRESS)
    prize = format_ether(credit)
    assert f"You won project 1 and a prize of {prize}." in await shell.run("winner", "submission", "resume")
    for command in ("project show 1", "project list", "project watch 1", "submission quote 1"):
        ending = await shell.run("loser", *command.split())
        assert f"{prize}, won by 0x" in ending
        assert not re.search("OPEN|The best entry|registering", ending)
    assert f"it has won {prize}" in await shell.run("loser", "submission", "show", "1", "2")
    assert f"won the prize of {prize}" in await shell.run("winner", "submission", "list")
    assert "same score as the entry in place 1 of 1" in await shell.run(
        "winner", "submission", "dry-run", "1", "best.safetensors"
    )
    assert re.search(r"IMPROVED RMSE 0\.\d+ \+\d", await shell.run("winner", "submission", "list"))
    assert "won by submission 2" in await shell.run("owner", "project", "show", "1")
    assert "won by submission 2" in await shell.run("owner", "project", "watch", "1")


async def test_waiting_resume_takes_over_a_competition_that_is_entered_later(shell: Shell) -> None:
    second = await shell.contest.publish()
    tickets, client = TicketFolder(shell.folder / "tickets of winner"), shell.contest.entrant(0)
    await register(client, tickets, 1, BAD)
    process = await start_command(shell.folder, "winner", "submission", "resume", "--wait")
    try:
        await within(process.stdout.readuntil(b"registered in project 1"))
        await register(client, tickets, 2, BEST)
        await second.release()
        await within(process.stdout.readuntil(b"staked in project 2"))
    finally:
        process.kill()
        await process.communicate()

    shutil.rmtree(tickets.path)  # as on another machine
    error = await shell.run("winner", "submission", "resume", "--wait", "0", status=1)
    assert "bond at stake with claim 1 in project 2" in error
    assert "Project 1 has 1 registration of this account with no ticket" in error


async def test_python_api_registers_releases_wins_and_loads_the_champion(shell: Shell) -> None:
    def open_project(account: str):
        network, profile = load_network(Path("network.json")), Profile(key_file=Path(f"{account}.json"))
        return Zarathustra(network, profile, TicketFolder(Path("tickets")), lambda _prompt: PASSWORD).project(1)

    contest, owner, winner = shell.contest, open_project("owner"), open_project("winner")
    registered = await asyncio.to_thread(winner.submit, "best.safetensors")
    assert registered.stage is Stage.REGISTERED
    assert "(`project.resume(wait=True)` in Python)" in registered.status
    await contest.warp((await contest.fetch()).release_from)
    assert (await asyncio.to_thread(owner.release_test_set)).phase is Phase.CHECKING
    await contest.end_check(Verdict())
    assert (await asyncio.to_thread(winner.resume, seconds=0)).stage is Stage.CLAIMED
    await contest.end_claims()
    assert (await asyncio.to_thread(winner.resume)).stage is Stage.VERIFYING
    await contest.verify()
    await contest.keep("settle")
    paid = await asyncio.to_thread(winner.network.withdraw)
    won = await asyncio.to_thread(winner.resume)
    assert won.stage is Stage.WON
    assert won.status == f"You won project 1 and a prize of {format_ether(paid)}, which has been paid out."

    champion = await asyncio.to_thread(owner.load_champion)
    np.testing.assert_equal(dict(champion.tensors), load(BEST))
