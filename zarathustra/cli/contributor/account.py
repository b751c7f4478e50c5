"""`zarathustra account`: shows an account's balance, credit and payments, and withdraws the credit."""

from collections.abc import Sequence

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.cli.context import (
    ADDRESS,
    Account,
    echo_command_result,
    echo_json,
    echo_table,
    format_time,
    signing_options,
)
from zarathustra.cli.running import act, read
from zarathustra.core.events import Credited, Withdrawn
from zarathustra.core.formatting.amounts import format_ether, format_payment
from zarathustra.core.timeline import Seen
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei
from zarathustra.sdk.accounts.credits import fetch_credit
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.contributor import withdraw

token_option = click.option(
    "--token",
    type=ADDRESS,
    default=format_address(ZERO_ADDRESS),
    help="The address of an ERC-20 token. By default, ETH.",
)


@click.group()
def account() -> None:
    """Show your balance, and withdraw what the contracts owe you."""


@account.command()
@token_option
@signing_options
def show(network: Network, account: Account, token: Address, as_json: bool) -> None:
    """Show your address, your ETH balance, and your credit (the amount that you can withdraw)."""
    address = account.address

    async def fetch_balance_and_credit(reader: Reader) -> tuple[Wei, Wei]:
        return await reader.market.fetch_balance(address), await fetch_credit(reader, address, token)

    balance, credit = read(network, fetch_balance_and_credit)
    rows = {
        "address": format_address(address),
        "balance": format_ether(balance),
        "credit": format_payment(token, credit),
    }
    document = {"address": address, "balance": balance, "credit": credit, "token": token}
    echo_command_result(document, rows, as_json=as_json)


@account.command("withdraw")
@token_option
@signing_options
def withdraw_command(network: Network, account: Account, token: Address, as_json: bool) -> None:
    """Transfer all your credit to your account: rewards, refunded bonds and leftover escrow."""
    amount = act(network, account.unlock(), lambda client: withdraw(client, token=token))
    rows = {"withdrawn": format_payment(token, amount)}
    echo_command_result({"withdrawn": amount, "token": token}, rows, as_json=as_json)


@account.command()
@signing_options
def history(network: Network, account: Account, as_json: bool) -> None:
    """List your credits and withdrawals."""
    address = account.address

    async def fetch_payments(reader: Reader) -> Sequence[Seen]:
        search = EventSearch(reader.rpc, reader.deployment)
        return await search.find_payments(address, reader.deployment.deployed_at)

    payments = read(network, fetch_payments)
    if as_json:
        echo_json([{"event": type(one.fact).__name__, **vars(one)} for one in payments])
        return
    echo_table(("UTC", "what", "amount", "transaction"), map(_describe, payments))


def _describe(payment: Seen) -> tuple[str, str, str, str]:
    fact = payment.fact
    amount = format_payment(fact.token, fact.amount) if isinstance(fact, Credited | Withdrawn) else ""
    return format_time(payment.time_ms), type(fact).__name__.lower(), amount, format_data(payment.transaction_hash)[:10]
