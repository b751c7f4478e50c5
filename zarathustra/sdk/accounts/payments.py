"""Prepares payments to a contract. ETH is sent with the call, while an ERC-20 token needs an allowance first.

An allowance that is too small is set to exactly the amount of the payment. Do not prepare two payments from one account
in one token at the same time, because the second allowance replaces the first.
"""

import asyncio
from typing import Final

from zarathustra.chain.contracts import COIN
from zarathustra.chain.deployments.fitness import validate_chain
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.network.client import Client

NO_COINS: Final = Wei(0)
READ_ATTEMPTS: Final = 30  # an RPC node may lag behind the one that returned the receipt
READ_PAUSE_S: Final = 1.0


async def prepare_payment(
    client: Client,
    token: Address,
    amount: Wei,
    *,
    to: Address | None = None,
    read_attempts: int = READ_ATTEMPTS,
    pause_s: float = READ_PAUSE_S,
) -> Wei:
    """Prepare to pay `amount` of `token` to the contract `to`, by default the newest market. Return the ETH to send.

    For an ERC-20 token, this sets the allowance and returns 0. Raises Invalid with UNFIT_CHAIN if the chain is
    unsupported, LOW_BALANCE if the account holds too little, REVERTED if the token rejects the approval, and
    NOT_APPROVED if the allowance does not appear.
    """
    await validate_chain(client.reader.rpc)
    if token == COIN:
        return amount
    payee = to or client.reader.deployment.get_newest_market().address
    held = TokenContract(client.reader.rpc, client.sender, token)
    await _validate_balance(client, held, token, amount)
    if await held.fetch_allowance(payee) >= amount:
        return NO_COINS

    await _approve(held, payee, amount)
    for _ in range(read_attempts):
        if await held.fetch_allowance(payee) >= amount:
            return NO_COINS
        await asyncio.sleep(pause_s)
    raise Invalid(Reason.NOT_APPROVED, "the token did not grant the allowance", token=format_data(token), needed=amount)


async def validate_token(client: Client, token: Address) -> None:
    """Raise Invalid(REVERTED), as the contract would, if new projects may not pay in this ERC-20 token."""
    if await client.reader.market.fetch_min_fee(token) == 0:
        raise Invalid(
            Reason.REVERTED,
            "the market does not accept the token",
            error="TokenNotAllowed",
            arguments=f"({format_data(token)})",
        )


async def _validate_balance(client: Client, held: TokenContract, token: Address, amount: Wei) -> None:
    balance = await held.fetch_balance(client.address)
    if balance < amount:
        currency = await client.reader.tokens.fetch(token)
        raise Invalid(
            Reason.LOW_BALANCE,
            f"the token balance is too low: the account holds {currency.format(balance)} and needs "
            f"{currency.format(amount)}",
            account=format_data(client.address),
            token=format_data(token),
            balance=balance,
            needed=amount,
        )


async def _approve(held: TokenContract, payee: Address, amount: Wei) -> None:
    """Set the allowance. Some tokens require a non-zero allowance to be reset to zero first."""
    try:
        await held.approve(payee, amount)
    except Invalid:
        if await held.fetch_allowance(payee) == 0:
            raise
        await held.approve(payee, Wei(0))
        await held.approve(payee, amount)
