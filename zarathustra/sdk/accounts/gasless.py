"""The requests of an account that may have no ETH: withdrawing a prize, moving it to a wallet, and setting a name."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from typing import Final

from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contracts import SendingContract, find_fact
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.gas_quotes import fetch_max_cost
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.pool import AccountView
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.chain.tokens import TokenContract
from zarathustra.chain.wallets import is_dead_end
from zarathustra.core import gas_costs
from zarathustra.core.competition import Phase
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import Withdrawn
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, ProjectId, Wei
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.messages import validate_members, validate_name
from zarathustra.relaying.responses import WithdrawalState
from zarathustra.sdk.accounts.amounts import fetch_balances
from zarathustra.sdk.accounts.credits import withdraw_credit
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.network.relayers import list_relayers, list_relayers_of, sign_in, try_relayers

CONFIRMATION_SECONDS: Final = 300.0  # for a relayer's transaction to be mined
FAILOVER_SECONDS: Final = 90.0  # for the same, before the next relayer is asked too


async def needs_relayer(client: Client) -> bool:
    """Return whether an account cannot pay for a transaction, and has a relayer to ask."""
    if not client.reader.network.relayers or client.sign is None:
        return False
    view = AccountView(client.reader.rpc, client.address)
    return await view.fetch_balance() < await fetch_max_cost(client.reader.rpc, gas_costs.PAYMENT)


async def set_display_name(client: Client, name: str, *, members: Sequence[str] | None = None) -> None:
    """Set the name that leaderboards show for an account at every relayer. An empty name removes it.

    `members` are the names of a team that shares the account. None leaves them as they are.

    Raises the first relayer's error, for example if the name is taken there, after it has tried all of them.
    """
    validate_name(name)
    validate_members(members or ())

    async def set_name(relayer: RelayerClient) -> None:
        account = await sign_in(client, relayer)
        await account.set_name(name)
        if members is not None:
            await account.set_members(members)

    requests = [[one] for one in list_relayers(client.reader.network)] or [[]]
    for result in await asyncio.gather(*(try_relayers(one, set_name) for one in requests), return_exceptions=True):
        if result is not None:
            raise result


def validate_recipient(reader: Reader, to: Address) -> None:
    """Raise Invalid(BAD_ARGUMENT) if money sent to an address would be lost for certain."""
    if is_dead_end(reader.deployment, to) or to in reader.network.tokens.values():
        raise Invalid(Reason.BAD_ARGUMENT, "this is the zero address or a contract's, not a wallet's")


async def withdraw_to(client: Client, token: Address, to: Address | None) -> Wei:
    """Withdraw an account's credit in one token to `to`, by default to the account itself, and return the amount.

    If the account has no ETH for gas, a relayer sends its prize. Raises Invalid if it is owed nothing.
    """
    if to is not None:
        validate_recipient(client.reader, to)
        if (project_id := await find_undelivered_prize(client, token, to)) is not None:
            return await _deliver_prize(client, project_id, token, to)
    if not await needs_relayer(client):
        return await withdraw_credit(client, token, to or client.address)
    if not (credit := await client.reader.market.fetch_credit(client.address, token)):
        raise await _explain_missing_credit(client, token)
    if to is None and token != ZERO_ADDRESS:
        why = "this account has no ETH, so it could not move the tokens on: name your wallet's address with `to` (--to)"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    try:
        return await _withdraw_prize(client, token, to or client.address, credit)
    except (Invalid, Retry) as error:
        error.add_note(
            "Your prize is safe in the contract. With a little ETH for gas, you need no relayer to withdraw."
        )
        raise


async def find_undelivered_prize(client: Client, token: Address, to: Address) -> ProjectId | None:
    """Return the competition whose prize still waits as a credit of `to`, the payee that the account named there."""
    reader = client.reader
    if to == client.address or not await reader.market.fetch_credit(to, token):
        return None
    async for project_id in _iter_won_competitions(reader, client.address, token):
        if (await reader.holdout.fetch_payee(project_id, client.address)).address == to:
            return project_id
    return None


async def _deliver_prize(client: Client, project_id: ProjectId, token: Address, payee: Address) -> Wei:
    if await needs_relayer(client):
        why = (
            "the prize is safe as a credit of that wallet, and no relayer has sent it yet. To send it yourself, first "
            f"send a little ETH for gas to {format_address(client.address)}"
        )
        raise Invalid(Reason.LOW_BALANCE, why)
    market = SendingContract(client.sender, client.reader.deployment.get_market(project_id))
    return find_fact(await market.send("withdrawFor", payee, token), Withdrawn).amount


async def authorize_withdrawal(client: Client, relayer: RelayerClient, project_id: ProjectId, to: Address) -> None:
    """Sign the withdrawal of a competition's prize to `to`, and give it to a relayer."""
    market = client.reader.market
    token, now = (
        (await market.fetch_stored_project(project_id)).token,
        (await fetch_head(client.reader.rpc)).timestamp_s,
    )
    nonce = await market.fetch_withdrawal_nonce(project_id, client.address)
    await (await sign_in(client, relayer)).withdraw(project_id, to, now=now, token=token, nonce=nonce)


async def send_funds(client: Client, token: Address, amount: Wei, to: Address) -> Receipt:
    """Transfer ETH or a token from the account's own balance. Raises Invalid(LOW_BALANCE) if that or gas is short."""
    reader = client.reader
    validate_recipient(reader, to)
    currency, balances = await reader.tokens.fetch(token), await fetch_balances(reader, client.address, [token])
    if amount > (balance := balances.get(currency, Wei(0))):
        raise Invalid(Reason.LOW_BALANCE, f"the account has only {currency.format(balance)}")
    is_coin, cost = token == ZERO_ADDRESS, await fetch_max_cost(reader.rpc, gas_costs.PAYMENT)
    left_for_gas = balances[ETH] - amount if is_coin else balances[ETH]
    if left_for_gas < cost:
        advice = "send less" if is_coin else f"first send that to {format_address(client.address)}"
        raise Invalid(Reason.LOW_BALANCE, f"the account needs up to {ETH.format(cost)} for gas: {advice}")
    if is_coin:
        return (await client.sender.send(Transaction(to, b"", amount))).receipt
    return await TokenContract(reader.rpc, client.sender, token).transfer(to, amount)


async def _explain_missing_credit(client: Client, token: Address) -> Invalid:
    """Build the error for an account without credit. Anybody may have paid its prize out to it, with `withdrawFor`."""
    error = Invalid(Reason.NOT_FOUND, "you have no credit in this token; a prize is credited after its dispute period")
    currency = await client.reader.tokens.fetch(token)
    if token != ZERO_ADDRESS and (held := (await fetch_balances(client.reader, client.address, [token])).get(currency)):
        error.add_note(
            f"The account itself holds {currency.format(held)}. To move that to your wallet, send a little ETH for gas "
            f"to {format_address(client.address)}, and run `zarathustra account send`."
        )
    return error


async def _withdraw_prize(client: Client, token: Address, to: Address, credit: Wei) -> Wei:
    reader = client.reader
    project_id = await anext(_iter_won_competitions(reader, client.address, token), None)
    if project_id is None:
        raise Invalid(
            Reason.LOW_BALANCE, "this account has no ETH for gas, and relayers send only competitions' prizes"
        )

    relayers = await list_relayers_of(reader.network, project_id)

    async def fetch_sent() -> Wei:
        return Wei(max(0, credit - await reader.market.fetch_credit(client.address, token)))

    async def request(relayer: RelayerClient) -> Wei:
        if sent := await fetch_sent():  # an earlier relayer was only slow
            return sent
        await authorize_withdrawal(client, relayer, project_id, to)
        seconds = CONFIRMATION_SECONDS if relayer is relayers[-1] else min(FAILOVER_SECONDS, CONFIRMATION_SECONDS)
        for _ in range(int(seconds / POLL_SECONDS)):
            status = await relayer.fetch_status(project_id, client.address)
            if sent := await fetch_sent():
                return sent
            if status.withdrawal is WithdrawalState.FAILED:
                why = f"the relayer did not send the prize: {status.withdrawal_detail}"
                raise Invalid(Reason.RELAYER_DECLINED, why)
            await asyncio.sleep(POLL_SECONDS)
        raise Retry(Reason.RELAYER_FAILED, "the relayer has not sent the prize yet", relayer=relayer.url)

    return await try_relayers(relayers, request)


async def _iter_won_competitions(reader: Reader, account: Address, token: Address) -> AsyncIterator[ProjectId]:
    """Yield the competitions in a token that an account has won, the latest first."""
    for project_id in reversed(await reader.market.fetch_project_ids()):
        competition = await reader.holdout.fetch_competition(project_id)
        if competition.phase is Phase.WON and get_ruleset(competition).allows_relayers:
            winner = (await reader.holdout.fetch_claim(project_id, competition.best)).author
            if winner == account and (await reader.market.fetch_stored_project(project_id)).token == token:
                yield project_id
