"""Runs `network create` on geth with its default limits, and gives the founder only the ETH that it asks for."""

import os
import re
from decimal import Decimal
from pathlib import Path

import pytest

from devnet.parts.geth import Geth
from tests.kit.chain.geth import skip_without_geth
from tests.kit.forked_cli import fork_command
from zarathustra.chain.contract_releases import NEWEST
from zarathustra.chain.deployments.deploy import ORDER
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.public_chains import HOODI
from zarathustra.chain.sending.pool import AccountView
from zarathustra.sdk.network.config import load_network
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore, write_private

KEY, PASSWORD = EcdsaSecretKey.from_int(0xF0), "correct horse"
START = 4_000_000_000  # in the future, so that each block advances the clock by one second
OPERATORS = [f"--operator=0x{digit * 40}" for digit in "123"]


@pytest.mark.parametrize(
    "fork_time",
    [
        pytest.param(None, id="osaka", marks=pytest.mark.slow),
        pytest.param(0, id="amsterdam"),
        pytest.param(START + 5, id="halfway", marks=pytest.mark.slow),
    ],
)
async def test_network_is_created_within_its_quote(tmp_path: Path, fork_time: int | None) -> None:
    async def create() -> str:
        arguments = ("network", "create", "ml.example.org", "--chain=hoodi", "--preset=test", *OPERATORS, "--yes")
        arguments += (f"--public-rpc-url={chain.url}", "--key-file=key.json", "--password-file=password")
        process = await fork_command(arguments, tmp_path, {**os.environ, "XDG_CONFIG_HOME": str(tmp_path)})
        return " ".join(b"".join(await process.communicate()).decode().split())

    async def fund_and_create() -> tuple[int, list[int]]:
        """Return the gas that the command quotes, and that of each contract which it then deploys."""
        amounts = re.search(r"can cost ([\d.]+) ETH: send ([\d.]+) ETH", await create()).groups()
        cost, missing = (int(Decimal(amount) * 10**18) for amount in amounts)
        account = AccountView(rpc, compute_address(KEY))
        quoted = cost // (await account.fetch_fees()).max_fee
        await chain.fund(rpc, compute_address(KEY), await account.fetch_balance() + missing)
        return quoted, [int(gas) for gas in re.findall(r"block \d+ (\d+) gas", await create())]

    skip_without_geth()
    save_ecdsa_keystore(tmp_path / "key.json", KEY, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    write_private(tmp_path / "password", PASSWORD)
    chain = Geth(chain_id=HOODI.chain_id, amsterdam_time=fork_time, genesis_time_s=START)
    async with chain, HttpRpc([chain.url]) as rpc:
        _, before = await fund_and_create() if fork_time else (0, [])  # at the new prices, the ETH runs out
        quoted, used = await fund_and_create()
    assert len(before + used) == len(ORDER) + 4  # with the factory, the timelock, Gateways and OperatorKeys
    assert sum(used) < quoted < 1.4 * sum(used)
    assert load_network(tmp_path / "ml.example.org/public/network.json").deployment.release is NEWEST
    assert "SCORING_HOURS='1'" in (tmp_path / "ml.example.org/relayer.env").read_text()
