"""Reads the limits on deposits: the guardian's deposit stop and the prize caps. Contracts before 0.5.0 have neither."""

from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import ViewCall, fetch_view
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei


def has_deposit_limits(contract: Contract) -> bool:
    """Return whether a market or AvsGovernance is of a release that can limit deposits."""
    return "areDepositsStopped" in contract.abi.functions


async def fetch_is_stopped(rpc: Rpc, contract: Contract) -> bool:
    """Return whether the guardian has stopped deposits into a market or into AvsGovernance."""
    if not has_deposit_limits(contract):
        return False
    view = ViewCall(contract, "areDepositsStopped")
    return bool(view.parse(await fetch_view(rpc, view))[0])


async def fetch_prize_cap(rpc: Rpc, market: Contract, token: Address) -> Wei:
    """Return the cap on a project's reward pool in a token, or zero if there is none."""
    if not has_deposit_limits(market):
        return Wei(0)
    view = ViewCall(market, "prizeCapOf", (token,))
    return Wei(view.parse(await fetch_view(rpc, view))[0])


async def validate_deposits_open(rpc: Rpc, contract: Contract) -> None:
    """Raise Invalid(REVERTED) during a deposit stop, as the contract would, but before any upload or token approval."""
    if await fetch_is_stopped(rpc, contract):
        raise Invalid(Reason.REVERTED, "deposits are stopped, so nothing was paid", error="DepositsStopped")


async def validate_pool(rpc: Rpc, market: Contract, token: Token, pool: int) -> None:
    """Raise Invalid(BAD_TERMS) if a reward pool of this size would exceed the market's cap."""
    if 0 < (cap := await fetch_prize_cap(rpc, market, token.address)) < pool:
        why = f"this network caps prizes and reward pools at {token.format(cap)}, and yours is {token.format(pool)}"
        raise Invalid(Reason.BAD_TERMS, why)
