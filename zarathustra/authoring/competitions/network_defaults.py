"""Fills in what a new project takes from its network: prices, tokens and the block time."""

from contextlib import suppress
from dataclasses import replace

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS, fetch_block_seconds
from zarathustra.chain.deposits import validate_pool
from zarathustra.chain.gas_quotes import fetch_gas_quote
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Wei
from zarathustra.drafting.options import Options
from zarathustra.sdk.accounts.amounts import resolve_amount
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network


async def adapt_options(options: Options, network: Network | None, connect: OpenReader = open_reader) -> Options:
    """Fill in a competition's options from the network: the prize's token, the fees and the block time.

    Raises Invalid if the prize is not an amount of a token that the network allows, or exceeds the network's cap.
    """
    priced = await _resolve_prize(options, network, connect)
    return replace(priced, block_seconds=await measure_block_seconds(network, connect))


async def _resolve_prize(options: Options, network: Network | None, connect: OpenReader) -> Options:
    if options.prize is None:
        return await _add_prices(options, Wei(0), network, connect) if options.is_invited else options
    try:
        token, amount = await resolve_amount(options.prize, network, connect)
    except Invalid as error:
        raise Invalid(error.reason, f"`prize` (--prize): {error.message}", **error.details) from error
    if not amount:
        raise Invalid(
            Reason.BAD_TERMS,
            "`prize` (--prize) must be more than 0. For a class, use `invited=True` (--invited) and no prize",
        )
    options = replace(options, prize=token.format(amount, grouped=False), token=token)
    return await _add_prices(options, amount, network, connect)


async def _add_prices(options: Options, prize: Wei, network: Network | None, connect: OpenReader) -> Options:
    """Validate the prize, and add the network's minimum fee and gas price. ETH has defaults if no node responds."""
    if network is None:
        return options
    token, market = options.token, network.deployment.get_newest_market()
    try:
        async with connect(network) as reader:
            min_fee = await reader.market.fetch_min_fee(token.address)
            await validate_pool(reader.rpc, market, token, prize)
            gas = await fetch_gas_quote(reader.rpc, market, token.address)
    except Retry:
        if token != ETH:
            raise
        return options
    if prize and not min_fee:
        raise Invalid(
            Reason.BAD_TERMS, f"`prize` (--prize): this network does not allow projects that pay in {token.symbol}"
        )
    return replace(options, min_fee=min_fee or options.min_fee, gas=gas)


async def measure_block_seconds(network: Network | None, connect: OpenReader = open_reader) -> float:
    """Return the chain's block time in seconds, or Ethereum's if there is no network or no RPC node responds.

    `project check` measures the block time again later.
    """
    if network is not None:
        with suppress(Retry):
            async with connect(network) as reader:
                return await fetch_block_seconds(reader.rpc)
    return ETHEREUM_BLOCK_SECONDS
