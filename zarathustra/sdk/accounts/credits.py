"""Reads and withdraws an account's credit: rewards, bonds and fees in the markets, and stake in AvsGovernance.

Stake is credited to accounts that proved an operator's fault, and to an operator that was removed from its slot.
"""

from collections.abc import Iterable
from typing import Final

from zarathustra.chain.deposits import fetch_market_tokens
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei
from zarathustra.sdk.network.client import Client, Reader

NONE: Final = Wei(0)


async def fetch_credit(reader: Reader, account: Address, token: Address) -> Wei:
    """Return the amount of ETH or an ERC-20 token that an account can withdraw from the contracts."""
    return Wei(await reader.market.fetch_credit(account, token) + await _fetch_stake_credit(reader, account, token))


async def fetch_credits(reader: Reader, account: Address, more: Iterable[Address] = ()) -> dict[Token, Wei]:
    """Return all of an account's nonzero credits. Other tokens follow those of the network file and of `more`."""
    named = (ZERO_ADDRESS, await reader.market.fetch_stake_token(), *reader.network.tokens.values(), *more)
    addresses = (*named, *await fetch_payment_tokens(reader))
    amounts = {address: await fetch_credit(reader, account, address) for address in dict.fromkeys(addresses)}
    return {await reader.tokens.fetch(address): amount for address, amount in amounts.items() if amount}


async def fetch_payment_tokens(reader: Reader) -> list[Address]:
    """Return the ERC-20 tokens in which a market can owe money, including those that it no longer allows."""
    lists = [await fetch_market_tokens(reader.rpc, market) for market in reader.deployment.markets.values()]
    return list(dict.fromkeys(token for tokens in lists for token in tokens))


async def withdraw_credit(client: Client, token: Address, to: Address) -> Wei:
    """Transfer all that the contracts owe the account in ETH or one ERC-20 token to `to`, and return the amount.

    Raises Invalid(REVERTED) if the account is owed nothing.
    """
    stake = await _fetch_stake_credit(client.reader, client.address, token)
    if stake == 0:
        return await client.market.withdraw(token, to)
    await client.governance.withdraw(to)
    if await client.reader.market.fetch_credit(client.address, token) == 0:
        return stake
    return Wei(stake + await client.market.withdraw(token, to))


async def _fetch_stake_credit(reader: Reader, account: Address, token: Address) -> Wei:
    return await reader.market.fetch_stake_credit(account) if token == await reader.market.fetch_stake_token() else NONE
