"""Reads which deposits the contracts accept: tokens, minimum fees, prize caps and the guardian's deposit stop."""

from typing import Final

from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_view, pin_block
from zarathustra.chain.nodes.quantities import format_data, parse_data
from zarathustra.chain.nodes.rpc import Call, Rpc
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei

# Storage slots of `Ledger.tokens` and `Ledger.tokenCount` in ModelSubmission. They are the same in every release.
TOKENS_SLOT: Final = 5
TOKEN_COUNT_SLOT: Final = 7


async def fetch_market_tokens(rpc: Rpc, market: Contract) -> list[Address]:
    """Return every ERC-20 token that a market has ever allowed. No view function lists them, so this reads storage."""
    block = pin_block((await fetch_head(rpc)).block_hash)

    def build_call(slot: bytes) -> Call:
        return Call("eth_getStorageAt", (format_data(market.address), format_data(slot), block), parse_data)

    (word,) = await rpc.call_many([build_call(TOKEN_COUNT_SLOT.to_bytes(32))])
    numbers = range(1, int.from_bytes(word[-2:]) + 1)
    calls = [build_call(keccak(number.to_bytes(32) + TOKENS_SLOT.to_bytes(32))) for number in numbers]
    return [Address(terms[-20:]) for terms in await rpc.call_many(calls)]


async def fetch_min_fee(rpc: Rpc, market: Contract, token: Address) -> Wei:
    """Return a market's minimum fee in a token. Zero means that new projects cannot use the token."""
    view = ViewCall(market, "minFeeOf", (token,))
    return Wei(view.parse(await fetch_view(rpc, view))[0])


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
