"""Sends an operator's fees through EigenLayer's RewardsCoordinator, where its delegators claim their share.

    claim ─▶ credit in the market ─ withdrawFor ─▶ the account's vault ─ forwardFees ─▶ RewardsCoordinator

Anyone can send each step, and progress is read from the chain, so an interrupted run is safe to repeat.
"""

from dataclasses import dataclass
from typing import Any, NamedTuple

from zarathustra.chain.calls import ViewCall, fetch_code, fetch_view
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.restaking import eigenlayer
from zarathustra.chain.restaking.backings import BackingTracker
from zarathustra.chain.restaking.eigenlayer import Adapter, fetch_adapter
from zarathustra.chain.standing import Standing
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Bps, Wei
from zarathustra.sdk.accounts.credits import fetch_payment_tokens
from zarathustra.sdk.network.client import Client, Reader


@dataclass(frozen=True)
class Vault:
    """The contract that receives an operator's fees for the delegators of its EigenLayer `account`."""

    address: Address
    account: Address
    adapter: Adapter


class Forwarding(NamedTuple):
    """An amount that was in a vault. `obstacle` says why it is still there, and is empty if it was forwarded."""

    token: Address
    amount: Wei
    obstacle: str = ""


async def find_vault(reader: Reader, standing: Standing) -> Vault | None:
    """Return an operator's vault, or None if the network's adapter cannot forward fees."""
    backings = await BackingTracker(reader.rpc, reader.deployment).fetch()
    adapter = await fetch_adapter(reader.rpc, backings.source)
    if adapter is None or adapter.rewards_coordinator == ZERO_ADDRESS:
        return None
    backed = backings.find(standing.operator)
    account = standing.record.owner if backed is None else backed.backing.account
    return Vault(await _read_adapter(reader, adapter, "vaultOf", account), account, adapter)


async def share_fees(client: Client, standing: Standing) -> Vault:
    """Make the vault the operator's rewards receiver. Raises Invalid(BAD_SETTING) if it could not forward fees."""
    vault = await find_vault(client.reader, standing)
    if vault is None:
        raise Invalid(Reason.BAD_SETTING, "this network has no EigenLayer adapter with a rewards_coordinator")
    if not await _read_adapter(client.reader, vault.adapter, "joinedAt", vault.account):
        raise Invalid(Reason.BAD_SETTING, "the operator has no restaked stake: run `operator register --restake` first")
    if standing.record.rewards_receiver != vault.address:
        await client.governance.set_rewards_receiver(standing.operator, vault.address)
    return vault


async def fetch_commission(reader: Reader, vault: Vault) -> Bps:
    """Return the part of each reward that the operator keeps. It sets this in EigenLayer, which calls it the split."""
    operator_set = (vault.adapter.address, eigenlayer.OPERATOR_SET_ID)
    coordinator = vault.adapter.rewards_coordinator
    return Bps(await eigenlayer.read(reader.rpc, coordinator, "getOperatorSetSplit", vault.account, operator_set))


async def forward_fees(client: Client, vault: Vault) -> list[Forwarding]:
    """Move the vault's credits into it, and submit its balances to EigenLayer. One token's failure stops no other."""
    tokens = (ZERO_ADDRESS, *await fetch_payment_tokens(client.reader))
    results = [await _forward_token(client, vault, token) for token in tokens]
    return [result for result in results if result.amount]


async def _forward_token(client: Client, vault: Vault, token: Address) -> Forwarding:
    reader, adapter = client.reader, SendingContract(client.sender, vault.adapter.contract)
    amount = await reader.market.fetch_credit(vault.address, token)
    try:
        amount = Wei(amount + await _fetch_balance(reader, token, vault.address))
        for market in reader.deployment.markets.values():
            view = ViewCall(market, "creditOf", (vault.address, token))
            if view.parse(await fetch_view(reader.rpc, view))[0]:
                await SendingContract(client.sender, market).send("withdrawFor", vault.address, token)
        if amount:
            await adapter.send("forwardFees", vault.account, token)
    except Invalid as error:
        if error.reason is not Reason.REVERTED:
            raise
        return Forwarding(token, amount, _explain_revert(error))
    return Forwarding(token, amount)


async def _fetch_balance(reader: Reader, token: Address, account: Address) -> Wei:
    if token == ZERO_ADDRESS:
        return await reader.market.fetch_balance(account)
    if not await fetch_code(reader.rpc, token):  # an administrator once allowed a wrong address
        return Wei(0)
    return await fetch_token_balance(reader.rpc, token, account)


def _explain_revert(error: Invalid) -> str:
    return {
        "RewardTooEarly": "EigenLayer pays only for whole days of membership, so claim again in two days",
        "CannotForward": "the adapter cannot forward it; the EigenLayer account can take it with `recoverFees`",
    }.get(str(error.details.get("error")), error.message)


async def _read_adapter(reader: Reader, adapter: Adapter, function: str, account: Address) -> Any:
    view = ViewCall(adapter.contract, function, (account,))
    return view.parse(await fetch_view(reader.rpc, view))[0]
