"""Prices gas allowances at the chain's current fees, in ETH or in a project's token."""

import asyncio
from fractions import Fraction

from zarathustra.chain.abi import Contract
from zarathustra.chain.deposits import fetch_min_fee
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.gas_schedule import fetch_gas_schedule
from zarathustra.chain.sending.pool import BASE_FEE_HEADROOM, AccountView
from zarathustra.core.gas_costs import TASK, GasQuote, GasUse
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei


async def fetch_max_cost(rpc: Rpc, *uses: GasUse) -> Wei:
    """Return the most ETH that transactions with these allowances can cost now."""
    schedule, fees = await asyncio.gather(fetch_gas_schedule(rpc), AccountView(rpc, ZERO_ADDRESS).fetch_fees())
    return Wei(schedule.compute_gas(*uses) * fees.max_fee)


async def fetch_gas_quote(rpc: Rpc, market: Contract, token: Address) -> GasQuote | None:
    """Return the price of gas in a token, or None if the market does not allow both that token and ETH.

    The contracts have no price oracle, so the ratio of the market's minimum fees serves as the exchange rate.
    """
    rate = Fraction(1)
    if token != ZERO_ADDRESS:
        in_token, in_wei = [await fetch_min_fee(rpc, market, one) for one in (token, ZERO_ADDRESS)]
        if not in_token or not in_wei:
            return None
        rate = Fraction(in_token, in_wei)
    fees = await AccountView(rpc, market.address).fetch_fees()
    base_fee = (fees.max_fee - fees.priority_fee) // BASE_FEE_HEADROOM
    task_gas = (await fetch_gas_schedule(rpc)).compute_gas(TASK)
    return GasQuote(Wei(base_fee + fees.priority_fee), Wei(2 * base_fee + fees.priority_fee), task_gas, rate)
