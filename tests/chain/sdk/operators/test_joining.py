"""Tests of a new operator's costs, and of the checks before it pays, when the stake is an ERC-20 token."""

from pathlib import Path

import pytest

from devnet.parts.anvil import Anvil
from devnet.token import deploy_token
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, DEV_KEYS, ETHER, OWNER, build_parameters, make_sender
from tests.kit.signing.key_folder import write_key_folder
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Wei
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.operators.joining import fetch_costs, fetch_obstacles, register_keys

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_joining_with_a_token_stake_asks_for_the_token_and_registers_once(
    anvil: Anvil, rpc: HttpRpc, tmp_path: Path
) -> None:
    admin, keys, stake = make_sender(rpc, DEV_KEYS[OWNER]), write_key_folder(tmp_path / "keys"), Wei(2 * ETHER)
    token = await deploy_token(rpc, admin)
    record = await deploy(
        admin, rpc, build_parameters(admin.address, stake_token=token.address), chain_id=anvil.chain_id
    )
    network = NetworkFile((anvil.url,), "http://127.0.0.1:1", record).network
    async with open_client(network, ACCOUNTS[CONTRIBUTOR], poll_seconds=0.01) as client:
        reader = client.reader
        with pytest.raises(Invalid, match="minimum stake"):
            await fetch_costs(reader, record, keys, stake=Wei(1), gas=Wei(0))
        costs = await fetch_costs(reader, record, keys, stake=stake, gas=Wei(0))
        await token.give(client.address, Wei(stake - 5))
        obstacles = await fetch_obstacles(reader, record, client.address, costs)
        assert [(name, advice.split(" of ")[0]) for name, advice in obstacles.items()] == [
            ("tokens", "send 0.000000000000000005 DEV")
        ]

        await token.give(client.address, Wei(5))
        assert not await fetch_obstacles(reader, record, client.address, costs)
        await register_keys(client, keys, stake=costs.stake, stake_token=token.address)
        assert not (await fetch_costs(reader, record, keys, stake=stake, gas=Wei(0))).is_due

        await client.governance.deregister_operator(keys.operator_id)
        with pytest.raises(Invalid, match="cannot register twice"):
            await fetch_costs(reader, record, keys, stake=stake, gas=Wei(0))
