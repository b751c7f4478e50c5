"""Rehearses the upgrade from 0.4.0 and the replacement of an operator, through a timelock."""

import shlex
from collections.abc import Iterable
from pathlib import Path
from string import Template

import pytest

from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from tests.kit.chain.anvil import jump_to_block, mine
from tests.kit.chain.earlier_releases import deploy_earlier
from tests.kit.chain.market import (
    ACCOUNTS,
    CONTRIBUTOR,
    DEV_KEYS,
    OPERATOR_KEYS,
    OWNER,
    STAKE,
    TestMarket,
    Verdict,
    make_params,
    make_sender,
    open_market,
)
from tests.kit.command_line import PASSWORD, run_command
from tests.kit.runbooks import read_commands, run_shell
from tests.kit.signing.key_folder import write_key_folder
from zarathustra.chain.contract_releases import FOURTH, NEWEST
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deploy_parameters import parse_parameters
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.cli.errors import FAILED
from zarathustra.core.project import ProjectStatus
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

DELAY_S = 2 * 86_400
CLOSE = "zarathustra admin close-registration"
FOUNDER, NEWCOMER = (f"0x{compute_address(ACCOUNTS[one]).hex()}" for one in (OWNER, CONTRIBUTOR))
PARAMETERS = parse_parameters(
    dict.fromkeys(("guardian", "resolver", "treasury"), FOUNDER)
    | {"is_registration_open": True, "epoch_blocks": 1, "activation_delay": 0, "min_dispute_blocks": 0}
    | {"timelock": {"delay_s": DELAY_S, "proposers": [FOUNDER], "executors": [FOUNDER]}}
)


def write_files(folder: Path, url: str, market: TestMarket) -> None:
    save_network(NetworkFile((url,), url, market.record), folder / "network.json")  # no command needs a store
    (folder / "password").write_text(PASSWORD)
    for name, account in (("founder", OWNER), ("newcomer", CONTRIBUTOR)):
        save_ecdsa_keystore(folder / f"{name}.json", ACCOUNTS[account], PASSWORD, cost=KeystoreCost.DEVELOPMENT)


async def follow(commands: Iterable[str], market: TestMarket, folder: Path, **variables: str) -> str:
    """Run a page's commands as the founder, skipping the timelock's delay, and return the last one's output."""
    for command in commands:
        program, *arguments = shlex.split(Template(command).substitute(variables))
        if "--execute" in arguments:
            await market.rpc.call("evm_increaseTime", DELAY_S)
            await market.rpc.call("evm_mine")
        if program == "zarathustra":
            output, _ = await run_command(folder, "founder", *arguments)
        else:
            output = run_shell(command, folder)
    return output


async def test_task_of_a_0_4_0_market_settles_after_the_upgrade_and_so_does_a_new_one(
    anvil: Anvil, tmp_path: Path
) -> None:
    async with HttpRpc([anvil.url]) as rpc:
        sender = make_sender(rpc, DEV_KEYS[OWNER])
        old = open_market(rpc, await deploy_earlier(sender, rpc, PARAMETERS, chain_id=DEFAULT_CHAIN_ID, release=FOURTH))
        await old.register_operators()
        running = await old.owner_market.create_project(make_params())
        write_files(tmp_path, anvil.url, old)

        deploy_market, save_deployment, *admit = read_commands("Upgrade a public network")
        await follow([deploy_market, save_deployment], old, tmp_path)
        await open_market(rpc, load_record(tmp_path / "deployment.json")).publish_operator_keys()  # as services do
        await follow(admit, old, tmp_path)

        market = open_market(rpc, load_record(tmp_path / "deployment.json"))
        await market.certify(Verdict())
        new = await market.owner_market.create_project(make_params())
        await market.certify(Verdict())
        assert [market.deployment.get_release(one) for one in (running, new)] == [FOURTH, NEWEST]
        assert {(await market.reader.fetch_project(one)).status for one in (running, new)} == {ProjectStatus.OPEN}


@pytest.mark.parametrize("is_owner_gone", [False, pytest.param(True, marks=pytest.mark.slow)])
async def test_replaced_operator_finishes_its_task_and_withdraws_its_stake(
    anvil: Anvil, tmp_path: Path, is_owner_gone: bool
) -> None:
    *admit, status, deregister, eject, execute, withdraw = read_commands("Replace an operator")
    old = f"0x{OPERATOR_KEYS[0].operator_id.hex()}"
    async with HttpRpc([anvil.url]) as rpc:
        record = await deploy(make_sender(rpc, DEV_KEYS[OWNER]), rpc, PARAMETERS, chain_id=DEFAULT_CHAIN_ID)
        market = open_market(rpc, record)
        write_files(tmp_path, anvil.url, market)
        await market.register_operators()
        await follow([CLOSE, f"{CLOSE} --execute", *admit], market, tmp_path, NEW_OWNER=NEWCOMER)
        market = open_market(rpc, record)  # the commands have used its nonces
        await market.owner_market.create_project(make_params())

        write_key_folder(tmp_path / "keys")
        await run_command(tmp_path, "newcomer", "operator", "register", "keys", "--stake", "2 ETH")
        await market.governance.seal_operator_set()
        assert "2, with 2 ETH" in await follow([status], market, tmp_path, NEW_OPERATOR="keys")
        await follow([eject, execute] if is_owner_gone else [deregister], market, tmp_path, OLD_OPERATOR=old)
        market = open_market(rpc, record)
        await market.governance.seal_operator_set()
        await market.certify(Verdict())

        _, error = await run_command(tmp_path, "founder", *shlex.split(withdraw)[1:-1], old, status=FAILED)
        assert "StillUnbonding" in error

        await jump_to_block(rpc, await market.tasks.fetch_block_number() + PARAMETERS.unbonding_blocks)
        await mine(rpc, 32)  # for the fee history
        before = await market.reader.fetch_balance(market.owner.address)
        await follow([withdraw], market, tmp_path, OLD_OPERATOR=old)
        [receipt] = await rpc.call("eth_getBlockReceipts", "latest")
        gas = int(receipt["gasUsed"], 16) * int(receipt["effectiveGasPrice"], 16)
        assert await market.reader.fetch_balance(market.owner.address) == before + STAKE - gas
