"""A worthless ERC-20 token, for trying out projects that pay in a token.

The administrator allows it through the timelock, like any other token.
"""

import asyncio
import json
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zarathustra.chain.abi import Abi, encode_arguments, parse_abi
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.governing.administration import set_token
from zarathustra.chain.governing.timelock import OperationState, ScheduledOperation
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.transactions import Sender, Transaction
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.administration.calls import execute_call, open_administrator, perform
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.signing.keys import EcdsaSecretKey

PLAIN: Final = "DevelopmentToken"
RESET_FIRST: Final = "ResetFirstToken"
SUPPLY: Final = Wei(10**27)
MIN_FEE: Final = Wei(10**14)  # the same as for ETH
ABI_FOLDER: Final = Path(__file__).resolve().parent / "abi"


@dataclass(frozen=True)
class DevelopmentToken:
    """The development token's address, and the faucet account that holds its supply."""

    address: Address
    faucet: TokenContract

    async def give(self, address: Address, amount: Wei) -> None:
        """Transfer `amount` of the development token to `address`."""
        await self.faucet.transfer(address, amount)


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


async def allow_token(file: NetworkFile, key: EcdsaSecretKey, token: Address, *, poll_seconds: float) -> None:
    """Allow the token for projects: schedule the call at the timelock, wait for its delay, execute it."""
    call = set_token(token, MIN_FEE)
    async with open_administrator(file, key, poll_seconds=poll_seconds) as administrator:
        scheduled = await perform(administrator, call)
        if not isinstance(scheduled, ScheduledOperation):
            return  # there is no timelock, so the call was executed directly
        while scheduled.state is OperationState.WAITING:
            await asyncio.sleep(poll_seconds)
            scheduled = await administrator.reader.fetch_operation(scheduled.operation_id)
        await execute_call(administrator, call)
