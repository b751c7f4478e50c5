"""Tests of `zarathustra account` and of named amounts, with the mock USDC and a token that the network file omits."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from devnet.parts.anvil import Anvil
from devnet.token import MIN_FEE, USDC_MIN_FEE, deploy_usdc
from tests.kit.chain.accounts import TERMS, publish
from tests.kit.chain.market import ACCOUNTS, DEV_KEYS, OWNER, TestMarket, make_sender
from tests.kit.command_line import fill_folder, run_command
from zarathustra.chain.abi import MODEL_SUBMISSION
from zarathustra.chain.contracts import SendingContract
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.accounts.amounts import resolve_amount
from zarathustra.sdk.network.config import save_network

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def credit_owner(market: TestMarket, token: Address, fee: Wei) -> None:
    """Publish a project of 20,000 fees and close it, which credits the owner with all but one of them."""
    amounts = {"pool": 19_990 * fee, "budget": 10 * fee, "max_reward": 10 * fee, "bond": 2 * fee, "fee": fee}
    project_id = await publish(market, replace(TERMS, token=token, **amounts))  # type: ignore[arg-type]
    await market.owner_market.close_project(project_id)
    await market.owner_market.withdraw_escrow(project_id)


async def test_credit_in_every_token_is_listed_and_withdrawn(anvil: Anvil, market: TestMarket, tmp_path: Path) -> None:
    async def run(*arguments: str, status: int = 0) -> str:
        return " ".join("".join(await run_command(tmp_path, "owner", "account", *arguments, status=status)).split())

    async with fill_folder(market, anvil.url, tmp_path, {"owner": ACCOUNTS[OWNER]}) as written:
        faucet, owner = make_sender(market.rpc, DEV_KEYS[3]), market.owner.address
        usdc, unlisted = await deploy_usdc(faucet), await market.offer_token(faucet)
        contract = SendingContract(market.owner, market.deployment.get_contract(MODEL_SUBMISSION))
        await contract.send("setToken", usdc.address, USDC_MIN_FEE)
        await usdc.give(owner, Wei(6_000 * 10**6))
        await unlisted.give(owner, Wei(20_000 * MIN_FEE))
        await credit_owner(market, usdc.address, USDC_MIN_FEE)
        await credit_owner(market, unlisted.address, MIN_FEE)
        file = replace(written, tokens={"USDC": usdc.address})
        save_network(file, tmp_path / "network.json")

        shown = await run("show")
        assert "tokens 1,000 USDC credit 4,999.75 USDC and 1.9999 DEV" in shown
        assert f"withdraw --token 0x{unlisted.address.hex()}" in shown
        assert "withdraw --token USDC" in await run("withdraw", status=1)
        assert json.loads(await run("withdraw", "--token", "usdc", "--json"))["withdrawn"] == 4_999_750_000
        assert "sent 999.75 USDC to 0x7777" in await run("send", "999.75 USDC", "--to", "0x" + "77" * 20)

        prize = Token(usdc.address, "USDC", 6), 5 * 10**9
        for text in ("5000 USDC", f"5000 0x{usdc.address.hex()}"):
            assert await resolve_amount(text, file.network) == prize
        assert await resolve_amount("2 ETH", None) == (ETH, 2 * 10**18)
        for text, cause in (
            ("5000", "needs a unit"),
            ("5 DEV", "no token 'DEV'"),
            (f"5 0x{owner.hex()}", "not a token"),
        ):
            with pytest.raises(Invalid, match=cause):
                await resolve_amount(text, file.network)

        await usdc.set_paused(True)
        with pytest.raises(Invalid, match="reverted"):
            await usdc.give(owner)
