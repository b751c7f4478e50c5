"""Tests that the notifier reads a token's symbol and decimals from the chain."""

from pathlib import Path

from devnet.parts.anvil import Anvil
from devnet.token import deploy_usdc
from services.notifier.settings import Settings
from services.notifier.tokens import Tokens
from services.notifier.wiring import open_erc20_lookup
from tests.kit.chain.market import TestMarket
from zarathustra.runtime.settings import Secret

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_amount_is_named_with_the_symbol_on_chain(anvil: Anvil, market: TestMarket, tmp_path: Path) -> None:
    usdc = await deploy_usdc(market.owner)
    files = {"deployment_file": tmp_path, "rules_file": tmp_path}
    settings = Settings(kafka_bootstrap_servers="", eth_rpc_urls=Secret(anvil.url), **files)
    async with open_erc20_lookup(settings, market.deployment.chain_id) as fetch_token:
        tokens = Tokens(fetch_token)
        await tokens.learn(usdc.address)
    assert tokens.get(usdc.address).format(2_500_000_000) == "2,500 USDC"
