"""Worthless ERC-20 tokens for trying out projects that pay in a token: a plain one, and a pausable mock USDC.

The administrator allows them through the timelock, like any other token.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zarathustra.chain.abi import Abi, encode_arguments, encode_call, parse_abi
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.governing.administration import set_token
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.transactions import Sender, Transaction
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.administration.calls import open_administrator, perform_and_wait
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.signing.keys import EcdsaSecretKey

PLAIN: Final = "DevelopmentToken"
RESET_FIRST: Final = "ResetFirstToken"
SUPPLY: Final = Wei(10**27)
MIN_FEE: Final = Wei(10**14)  # the same as for ETH
USDC: Final = "USDC"
USDC_CONTRACT: Final = "DevelopmentUsdc"
USDC_MIN_FEE: Final = Wei(250_000)  # 0.25 USDC
USDC_FAUCET: Final = Wei(1_000_000 * 10**6)
ABI_FOLDER: Final = Path(__file__).resolve().parent / "abi"


@dataclass(frozen=True)
class DevelopmentToken:
    """The development token's address, and the faucet account that holds its supply."""

    address: Address
    faucet: TokenContract

    async def give(self, address: Address, amount: Wei) -> None:
        """Transfer `amount` of the development token to `address`."""
        await self.faucet.transfer(address, amount)


@dataclass(frozen=True)
class DevelopmentUsdc:
    """The mock USDC, which has six decimals. Any account, such as `sender`, can mint and pause it."""

    address: Address
    sender: Sender

    async def give(self, address: Address, amount: Wei = USDC_FAUCET) -> None:
        """Mint `amount` for `address`."""
        await self._send("mint", address, amount)

    async def set_paused(self, is_paused: bool) -> None:
        """Make all transfers revert, as the issuer of a stablecoin can, or allow them again."""
        await self._send("pause" if is_paused else "unpause")

    async def _send(self, function: str, *arguments: object) -> None:
        data = encode_call(load_token_abi(USDC_CONTRACT), function, *arguments)
        await self.sender.send(Transaction(self.address, data))


def load_token_abi(name: str = PLAIN) -> Abi:
    """Load the ABI and the bytecode of a contract of `contracts/devtokens`."""
    return parse_abi(name, json.loads((ABI_FOLDER / f"{name}.json").read_text(encoding="utf-8")))


async def deploy_token(rpc: Rpc, sender: Sender, *, name: str = PLAIN) -> DevelopmentToken:
    """Deploy a token from `contracts/devtokens`.

    `sender` gets the supply, and must send no other transaction meanwhile.
    """
    contract = load_token_abi(name)
    arguments = encode_arguments(contract.constructor_inputs, (sender.address, SUPPLY))
    address = compute_contract_address(sender.address, await sender.fetch_next_nonce())
    await sender.send(Transaction(None, contract.bytecode + arguments))
    return DevelopmentToken(address, TokenContract(rpc, sender, address))


async def deploy_usdc(sender: Sender) -> DevelopmentUsdc:
    """Deploy the mock USDC. `sender` must send no other transaction meanwhile."""
    address = compute_contract_address(sender.address, await sender.fetch_next_nonce())
    await sender.send(Transaction(None, load_token_abi(USDC_CONTRACT).bytecode))
    return DevelopmentUsdc(address, sender)


async def allow_tokens(
    file: NetworkFile, key: EcdsaSecretKey, min_fees: Mapping[Address, Wei], *, poll_seconds: float
) -> None:
    """Allow tokens for projects: schedule the calls at the timelock, wait for its delay, and execute them."""
    calls = [set_token(token, min_fee) for token, min_fee in min_fees.items()]
    async with open_administrator(file, key, poll_seconds=poll_seconds) as administrator:
        await perform_and_wait(administrator, calls, poll_seconds=poll_seconds)
