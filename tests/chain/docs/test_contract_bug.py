"""Rehearses the runbook "A bug in the contracts": its commands run as written, around a running competition."""

import asyncio
import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from tests.kit.chain.competition import BEST, PRIZE_ARTEFACTS, PRIZE_TERMS, prepare_contest
from tests.kit.chain.market import (
    ACCOUNTS,
    CONTRIBUTOR,
    DEV_KEYS,
    ETHER,
    OWNER,
    build_parameters,
    deploy_release,
    make_params,
    make_sender,
    open_market,
)
from tests.kit.command_line import PASSWORD
from tests.kit.paths import ROOT
from zarathustra.chain.contract_releases import FOURTH
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deploy_parameters import DAY_S, TimelockParameters, TokenParameters
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.cli.main import cli
from zarathustra.core.errors import Invalid
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.sdk.network.config import NetworkFile, load_network_file, save_network
from zarathustra.sdk.publishing.owner import top_up
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PAGE = (ROOT / "docs/guides/maintenance.md").read_text("utf-8").replace("\\\n", "")
KEYS = {"owner": ACCOUNTS[OWNER], "admin": ACCOUNTS[OWNER], "guardian": ACCOUNTS[CONTRIBUTOR]}
USDC = TokenParameters(Address(b"\x11" * 20), min_fee=300_000, prize_cap=5 * 10**9)


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("ZARATHUSTRA_NETWORK", "network.json")
    monkeypatch.setenv("ZARATHUSTRA_KEY_PASSWORD_FILE", "password")
    Path("password").write_text(PASSWORD)
    for name, key in KEYS.items():
        save_ecdsa_keystore(Path(f"{name}.json"), key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)


async def run(command: str) -> str:
    ended = await asyncio.to_thread(CliRunner().invoke, cli, shlex.split(command), catch_exceptions=False)
    assert ended.exit_code == 0, ended.output
    return ended.stdout


async def follow(rpc: HttpRpc, heading: str) -> None:
    """Run a section's commands, and compare the output that it shows."""
    section = PAGE.partition(f"# {heading}")[2].partition("\n#")[0]
    steps = re.findall(r"^\$ zarathustra (.*)\n([^$`]*)", section, re.MULTILINE)
    assert steps
    for command, shown in steps:
        if "--execute" in command:
            await rpc.call("evm_increaseTime", 2 * DAY_S)
            await rpc.call("evm_mine")
        assert set(shown.splitlines()) - {"…"} <= set((await run(command)).splitlines())


async def test_new_money_stops_the_winner_is_paid_and_a_new_market_opens(anvil: Anvil, rpc: HttpRpc, tmp_path) -> None:
    sender = make_sender(rpc, DEV_KEYS[OWNER])
    parameters = replace(
        build_parameters(sender.address, coin_prize_cap=PRIZE_TERMS.pool, tokens=(USDC,)),
        admin=TimelockParameters((sender.address,), (ZERO_ADDRESS,)),
        guardian=compute_address(KEYS["guardian"]),
    )
    market = open_market(rpc, await deploy(sender, rpc, parameters, chain_id=DEFAULT_CHAIN_ID))
    await market.register_operators()
    save_network(NetworkFile((anvil.url,), "", market.record, tokens={"USDC": USDC.address}), Path("network.json"))

    async with prepare_contest(market, tmp_path) as prepared:
        contest = await replace(prepared, artefacts=PRIZE_ARTEFACTS).publish(PRIZE_TERMS)
        with pytest.raises(Invalid, match="reward pools at 2 ETH, and yours is 3 ETH"):
            await top_up(contest.owner, 1, pool=ETHER)
        with pytest.raises(Invalid, match="GUARDIAN"):
            await run("admin stop-deposits --key-file admin.json")

        await follow(rpc, "1.")
        with pytest.raises(Invalid, match="deposits are stopped, so nothing was paid"):
            await contest.publish(PRIZE_TERMS)
        await follow(rpc, "2.")

        await top_up(contest.owner, 1, budget=1)
        await contest.register(0, BEST)
        await contest.release()
        await contest.resume(0)
        await contest.end_claims()
        await contest.resume(0)
        await contest.verify()
        await contest.keep("settle")
        assert (
            await contest.reader.market.fetch_credit(contest.entrant(0).address, ZERO_ADDRESS) >= PRIZE_TERMS.guaranteed
        )

    before = await contest.reader.market.fetch_balance(sender.address)
    await follow(rpc, "3.")
    assert await contest.reader.market.fetch_balance(sender.address) > before

    await follow(rpc, "4.")
    shown = await run(f"admin params show --network next.json --token 0x{USDC.address.hex()}")
    assert re.search(r"prize cap +2 ETH\nmin fee of \w+ +300000\nprize cap of \w+ +5000000000", shown)
    await follow(rpc, "Cap the prizes")
    successor = open_market(rpc, load_network_file(Path("next.json")).record)
    assert await successor.owner_market.create_project(make_params(pool=5 * ETHER)) == 2**32 + 1
    with pytest.raises(Invalid, match="DepositsStopped"):
        await market.owner_market.create_project(make_params(pool=ETHER))


async def test_stop_closes_a_new_market_and_names_the_older_contracts(anvil: Anvil, rpc: HttpRpc) -> None:
    save_network(NetworkFile((anvil.url,), anvil.url, await deploy_release(rpc, FOURTH)), Path("network.json"))
    with pytest.raises(Invalid, match=r"^earlier_contracts"):
        await run(f"admin params set-prize-cap 0x{ZERO_ADDRESS.hex()} 1 --key-file admin.json")
    await run("admin deploy-market 1 --out next.json --key-file admin.json")
    with pytest.raises(Invalid, match="deposits stay open in market 0 and stake"):
        await run("admin stop-deposits --network next.json --key-file admin.json")
    assert "stopped: market 1\n" in await run("admin params show --network next.json")
    assert await run("admin resume-deposits --market 1 --network next.json --key-file admin.json") == "market 1  open\n"
