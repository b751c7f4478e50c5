"""`zarathustra account`: an account's balance, credit, payments, name and backup."""

import asyncio
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import cast

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.cli.context import (
    ADDRESS,
    NEW_FILE,
    PASSWORD_FILE,
    Account,
    Steps,
    ask_password,
    echo_command_result,
    echo_json,
    echo_table,
    format_time,
    json_option,
    optional_account_options,
    signing_options,
    wrap,
)
from zarathustra.cli.contributor.notices import print_notice
from zarathustra.cli.help_layout import SectionedGroup
from zarathustra.cli.history_gaps import build_gap_warning
from zarathustra.cli.json_fields import add_amounts
from zarathustra.cli.reader.config import IS_PRIVATE, NETWORK_SOURCE, NetworkSource, private_option
from zarathustra.cli.running import act, read
from zarathustra.cli.tickets import tickets_option
from zarathustra.core.decoding import decode_leniently
from zarathustra.core.errors import Invalid
from zarathustra.core.events import Credited, Withdrawn
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.timeline import Seen
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei
from zarathustra.sdk.accounts.amounts import fetch_balances, resolve_amount
from zarathustra.sdk.accounts.backup import BACKUP_FILE, MAX_BACKUP_BYTES, load_secret, save_profile, write_backup
from zarathustra.sdk.accounts.credits import fetch_credits
from zarathustra.sdk.accounts.gasless import send_funds, set_display_name, withdraw_to
from zarathustra.sdk.accounts.new_account import create_account
from zarathustra.sdk.accounts.rewards import Reward, fetch_withheld_rewards, release_due_rewards
from zarathustra.sdk.accounts.sign_ins import begin_sign_in, finish_sign_in
from zarathustra.sdk.competitions.entrant.joining import describe_sign_in, open_join_link
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.config import Network, NetworkFile, load_network_file
from zarathustra.sdk.network.published import PrivateNetworkError, fetch_network_file
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.account_secret import parse_secret
from zarathustra.signing.ecdsa import compute_address

token_option = click.option(
    "--token",
    metavar="TOKEN",
    default=format_address(ZERO_ADDRESS),
    help="The symbol or address of an ERC-20 token, such as USDC. By default, ETH.",
)


@click.group(cls=SectionedGroup)
def account() -> None:
    """Back up or restore your account, show its balance, and withdraw prizes."""


@account.command()
@token_option
@signing_options
def show(network: Network, account: Account, token: str, as_json: bool) -> None:
    """Show your address, your balances, your credit (the amount that you can withdraw), and withheld rewards."""
    address = account.address

    async def fetch_and_print(reader: Reader) -> None:
        chosen = await reader.tokens.find(token)
        owed = await fetch_credits(reader, address)
        balances = await fetch_balances(reader, address, [chosen.address])
        held = {one: amount for one, amount in balances.items() if one != ETH}
        rows = {"address": format_address(address), "balance": ETH.format(balances[ETH])}
        rows |= ({"tokens": _join(held)} if held else {}) | {"credit": _join(owed or {chosen: Wei(0)})}
        withheld = await fetch_withheld_rewards(reader, address)
        rows |= _describe_withheld(withheld, indent=len("withheld  "))
        credit = owed.get(chosen, 0)
        document = {"address": address, "balance": balances[ETH], "credit": credit, "token": chosen.address}
        lists = {"balances": _list_amounts(balances), "credits": _list_amounts(owed), "withheld": withheld}
        echo_command_result(add_amounts(document | lists), rows | _explain_withdrawal(network, owed), as_json=as_json)

    read(network, fetch_and_print)


def _describe_withheld(rewards: Sequence[Reward], *, indent: int) -> dict[str, str]:
    lines = [wrap(str(reward), indent=indent) for reward in rewards]
    return {"withheld": ("\n" + " " * indent).join(lines)} if lines else {}


def _join(amounts: Mapping[Token, Wei]) -> str:
    return " and ".join(token.format(amount) for token, amount in amounts.items())


def _list_amounts(amounts: Mapping[Token, Wei]) -> list[dict[str, object]]:
    return [
        {"token": token.address, "symbol": token.symbol, "decimals": token.decimals, "amount": amount}
        for token, amount in amounts.items()
    ]


def _explain_withdrawal(network: Network, owed: Mapping[Token, Wei]) -> dict[str, str]:
    """Return a row for each credit in an ERC-20 token, with the command that withdraws it."""
    rows = {}
    for token, amount in owed.items():
        name = token.symbol if token.symbol in network.tokens else format_address(token.address)
        if token != ETH:
            rows[f"in {name}"] = f"`zarathustra account withdraw --token {name}` pays out {token.format(amount)}"
    return rows


@account.command("withdraw")
@token_option
@click.option("--to", type=ADDRESS, help="The address that receives the money. By default, your account's.")
@signing_options
def withdraw_command(network: Network, account: Account, token: str, as_json: bool, to: Address | None) -> None:
    """Transfer all your credit in one token to your account: rewards, refunded bonds and leftover escrow.

    Rewards that are still in their dispute period are listed with their dates.

    If you have won a competition and have no ETH, a relayer pays the gas.
    """

    async def withdraw_and_print(client: Client) -> None:
        chosen, owed = await client.reader.tokens.find(token), await fetch_credits(client.reader, client.address)
        others = _explain_withdrawal(network, {one: amount for one, amount in owed.items() if one != chosen})
        withheld = await release_due_rewards(client, chosen.address)
        try:
            amount = await withdraw_to(client, chosen.address, to)
        except Invalid as error:
            for hint in others.values():
                error.add_note(f"{hint}.")
            for reward in withheld:
                error.add_note(f"Withheld: {reward}.")
            raise
        rows = {"withdrawn": chosen.format(amount)} | ({"to": format_address(to)} if to else {}) | others
        rows |= _describe_withheld(withheld, indent=max(map(len, rows)) + 2)
        document = {"withdrawn": amount, "token": chosen.address, "withheld": withheld}
        echo_command_result(add_amounts(document), rows, as_json=as_json)

    act(network, account.unlock(), withdraw_and_print)


@account.command()
@click.argument("amount")
@click.option("--to", type=ADDRESS, required=True, help="The address that receives the money.")
@signing_options
def send(network: Network, account: Account, amount: str, as_json: bool, to: Address) -> None:
    """Send an AMOUNT such as "5000 USDC" from your account's balance to another address. This needs ETH for gas."""

    async def send_and_print(client: Client) -> None:
        token, value = await resolve_amount(amount, network)
        await send_funds(client, token.address, value, to)
        rows = {"sent": token.format(value), "to": format_address(to)}
        echo_command_result(add_amounts({"sent": value, "token": token.address, "to": to}), rows, as_json=as_json)

    act(network, account.unlock(), send_and_print)


@account.command()
@click.argument("file", type=NEW_FILE, default=BACKUP_FILE)
@json_option
@optional_account_options
@click.pass_context
def backup(context: click.Context, account: Account | None, file: Path, as_json: bool) -> None:
    """Write your account's secret to FILE, by default zarathustra-secret.txt. If you have no account, create one.

    The secret restores the account on any machine and on the website. Share it only with your team.
    """
    if account is None:
        new = create_account(context.find_root().params.get("profile"), password_file=context.params["password_file"])
        account = Account(cast(Path, new.key_file), new.password_file)
    write_backup(file, key := account.unlock())
    address = compute_address(key)
    rows = {"address": format_address(address), "secret": f"in {file}; anybody who has it can take your prizes"}
    echo_command_result({"address": address, "file": str(file)}, rows, as_json=as_json)


@account.command()
@click.argument("file", required=False)
@click.option("--network", type=NETWORK_SOURCE, metavar="URL|FILE", help="The network's website or its file.")
@private_option
@click.option(
    "--password-file",
    type=PASSWORD_FILE,
    help="A file with a password for the saved key. By default, a random one is saved next to the key.",
)
@json_option
@click.pass_context
def restore(
    context: click.Context, file: str | None, network: NetworkSource | None, password_file: Path | None, as_json: bool
) -> None:
    """Restore an account from the secret in FILE, and save it in the profile, which becomes the active one.

    Without FILE, the secret is read from a prompt or from standard input. To restore an entry, submit its file again.
    """
    key = load_secret(file) if file else parse_secret(_read_secret())
    network_file = load_network_file(network) if isinstance(network, Path) else network
    name = save_profile(context.find_root().params.get("profile"), network_file, key, password_file=password_file)
    address = compute_address(key)
    rows = {"address": format_address(address), "profile": name}
    echo_command_result({"address": address, "profile": name}, rows, as_json=as_json)


@account.command()
@click.argument("link", required=False)
@private_option
@tickets_option
@json_option
@click.pass_context
def join(context: click.Context, link: str | None, tickets: TicketFolder, as_json: bool) -> None:
    """Open the join LINK of a class: save its network and account as a profile, which becomes the active one.

    This signs every other student out of this computer. Your other classes stay open if their links have your name.

    Without LINK, it is read from a prompt or from standard input, and stays out of your shell's history.
    """
    website, code, name = begin_sign_in(link or _read_secret("Join link"))
    file = _fetch_class_network(website, is_private=context.meta[IS_PRIVATE])

    async def open_link(client: Client) -> list[Notice]:
        await open_join_link(client, tickets, code)
        return await describe_sign_in(client, code.project_id, name)

    notices = act(file.network, code.key, open_link)
    profile = context.find_root().params.get("profile") or f"class-{code.project_id}-{code.address.hex()[:6]}"
    save_profile(profile, file, code.key)
    finish_sign_in(file.network.deployment.chain_id, code, name)
    steps = Steps(as_json=as_json)
    steps.note(project_id=code.project_id, address=code.address, profile=profile)
    steps.add("joined", f"project {code.project_id}, with the profile {profile}")
    for notice in notices:
        print_notice(steps, notice)
    steps.add("get the data", f"zarathustra project pull {code.project_id}")
    steps.add("then run", f"zarathustra submission submit {code.project_id} FILE")
    steps.finish()


def _fetch_class_network(website: str, *, is_private: bool) -> NetworkFile:
    """Download a website's network file. On a terminal, a student can allow a private network without the option."""
    try:
        return asyncio.run(fetch_network_file(website, is_private=is_private))
    except PrivateNetworkError:
        question = (
            f"{website!r} is a private network, which can use plain HTTP, and can send your requests to your intranet "
            "and to this machine. Do you trust it?"
        )
        if not (sys.stdin.isatty() and click.confirm(question, err=True)):
            raise
    return asyncio.run(fetch_network_file(website, is_private=True))


def _read_secret(prompt: str = "Secret") -> str:
    if sys.stdin.isatty():
        return ask_password(prompt)
    return decode_leniently(sys.stdin.buffer.read(MAX_BACKUP_BYTES))  # the secret has a checksum


@account.command("set-name")
@click.argument("name")
@click.option(
    "--members", metavar="NAMES", help="Your team's members, separated by commas. An empty text removes them."
)
@signing_options
def set_name(network: Network, account: Account, name: str, as_json: bool, members: str | None = None) -> None:
    """Set the name that records and leaderboards show for your account. This is free, and an empty NAME removes it."""
    names = None if members is None else [one.strip() for one in members.split(",") if one.strip()]
    act(network, account.unlock(), lambda client: set_display_name(client, name, members=names))
    rows = {"name": name or "none"} | ({} if names is None else {"members": ", ".join(names) or "none"})
    echo_command_result({"name": name, "members": names}, rows, as_json=as_json)


@account.command()
@signing_options
def history(network: Network, account: Account, as_json: bool) -> None:
    """List your credits and withdrawals."""
    address = account.address

    async def fetch_and_print(reader: Reader) -> None:
        search = EventSearch(reader.rpc, reader.deployment)
        on_gap = build_gap_warning("payments", as_json=as_json)
        payments = await search.find_payments(address, reader.deployment.deployed_at, on_gap=on_gap)
        if as_json:
            echo_json(add_amounts([{"event": type(one.fact).__name__, **vars(one)} for one in payments]))
        else:
            echo_table(("UTC", "what", "amount", "transaction"), [await _describe(reader, one) for one in payments])

    read(network, fetch_and_print)


async def _describe(reader: Reader, payment: Seen) -> tuple[str, str, str, str]:
    fact, amount = payment.fact, ""
    if isinstance(fact, Credited | Withdrawn):
        amount = (await reader.tokens.fetch(fact.token)).format(fact.amount)
    return format_time(payment.time_ms), type(fact).__name__.lower(), amount, format_data(payment.transaction_hash)[:10]
