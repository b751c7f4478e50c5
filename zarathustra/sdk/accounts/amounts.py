"""Amounts with their tokens: an account's balances, and an amount whose unit chooses the token, such as a prize."""

from collections.abc import Iterable

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH, ETH_UNITS, Token, split_amount
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei
from zarathustra.sdk.network.client import OpenReader, Reader, open_reader
from zarathustra.sdk.network.config import Network


async def fetch_balances(reader: Reader, account: Address, more: Iterable[Address] = ()) -> dict[Token, Wei]:
    """Return an account's ETH balance, and its nonzero balances of the network file's tokens and those in `more`."""
    balances = {ETH: await reader.market.fetch_balance(account)}
    for address in dict.fromkeys((*reader.network.tokens.values(), *more)):
        token = await reader.tokens.fetch(address)
        if token != ETH and token.symbol and (balance := await fetch_token_balance(reader.rpc, address, account)):
            balances[token] = balance
    return balances


async def resolve_amount(text: str, network: Network | None, connect: OpenReader = open_reader) -> tuple[Token, Wei]:
    """Return the token and the amount in "2 ETH", "5000 USDC", or a number followed by a token's address.

    A symbol must be in the network file. Raises Invalid if the text is no such amount, and Retry if the token's
    decimals cannot be read because no node responds.
    """
    number, unit = split_amount(text)
    if not unit:
        raise Invalid(Reason.BAD_TERMS, f"{text[:40]!r} needs a unit, as in '2 ETH' or '5000 USDC'")
    if unit.lower() in ETH_UNITS:
        return ETH, ETH.parse(text)
    if network is None:
        raise Invalid(Reason.BAD_SETTING, f"an amount in {unit} needs a network: run `zarathustra config init`")
    async with connect(network) as reader:
        token = await reader.tokens.find(unit)
    if not token.symbol:
        why = f"{unit} is not a token with a usable symbol and decimals; if it is, list it in the network file"
        raise Invalid(Reason.BAD_SETTING, why)
    return token, token.parse(f"{number} {token.symbol}")


def name_token(network: Network, address: Address) -> str:
    """Return the value of --token for an ERC-20 token: its symbol in the network file, or its address. "" for ETH."""
    symbols = {listed: symbol for symbol, listed in network.tokens.items()}
    return "" if address == ZERO_ADDRESS else symbols.get(address, format_address(address))
