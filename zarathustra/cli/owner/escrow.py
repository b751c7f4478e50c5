"""`zarathustra project top-up`, `close` and `withdraw`: manage a published project's escrow."""

import sys
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

import click

from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.port import Receipt
from zarathustra.cli.context import ID, Account, F, echo_command_result, signing_options, wrap
from zarathustra.cli.paying import open_payment, paying_once
from zarathustra.cli.running import act, read
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.types import ProjectId, Wei
from zarathustra.sdk.competitions.host.closing import close_project, describe_closing, would_end_entries
from zarathustra.sdk.hub_export.folder import fetch_hub_files
from zarathustra.sdk.inference.loading import NoGraph, NoModel, fetch_predictor
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.champions import review_champions
from zarathustra.sdk.projects.listing import fetch_project_token
from zarathustra.sdk.publishing import owner


def call_options(command: F) -> F:
    """Add the PROJECT_ID argument, --network, the key options and --json."""
    return click.argument("project_id", type=ID)(signing_options(command))


@click.command("top-up")
@click.option(
    "--pool", type=str, default=0, metavar="AMOUNT", help="The amount to add to the reward pool, such as '2 ETH'."
)
@click.option(
    "--budget", type=str, default=0, metavar="AMOUNT", help="The amount to add to the budget for evaluation fees."
)
@call_options
def top_up(project_id: int, pool: str, budget: str, **options: Any) -> None:
    """Add funds to a project that is not closed, in the token that it pays in.

    If the command is interrupted, run it again: it pays only once.
    """
    network, account = options["network"], options["account"]
    token = read(network, partial(fetch_project_token, project_id=ProjectId(project_id)))
    to_pool, to_budget = _parse_amount("--pool", pool, token), _parse_amount("--budget", budget, token)
    if to_pool + to_budget == 0:
        raise click.UsageError("pass an amount with --pool or --budget")
    payment = open_payment(network.deployment, account.address, f"top up project {project_id}", to_pool, to_budget)
    with paying_once(payment, as_json=options["as_json"]):
        add = partial(owner.top_up, pool=to_pool, budget=to_budget, payment=payment)
        send_call("topped up", project_id, add, **options)


def _parse_amount(option: str, text: str, token: Token) -> Wei:
    try:
        return token.parse(text)
    except Invalid as error:
        raise click.BadParameter(error.message, param_hint=option) from error


@click.command()
@click.option("--yes", is_flag=True, help="Do not ask before ending other people's entries. Only a terminal is asked.")
@call_options
def close(project_id: int, yes: bool = False, **options: Any) -> None:
    """Stop accepting submissions. Queued ones are still evaluated and paid.

    A competition with a guaranteed prize can be cancelled only on its first day, and any other until its test set is
    released. After that, close it once it is over. `project withdraw` then returns what was not spent.
    """
    effect = read(options["network"], partial(describe_closing, project_id=ProjectId(project_id)))
    click.echo(wrap(effect, indent=0), err=True)
    may_ask = sys.stdin.isatty() and not (yes or options["as_json"])
    if may_ask and read(options["network"], partial(would_end_entries, project_id=ProjectId(project_id))):
        click.confirm("close it", abort=True, err=True)
    send_call("closed", project_id, close_project, **options)
    keep_champion(options["network"], ProjectId(project_id))


@click.command()
@call_options
def withdraw(project_id: int, **options: Any) -> None:
    """Credit a closed project's remaining funds to its host or owner. `zarathustra account withdraw` pays them out."""
    send_call("credited", project_id, lambda client, one: client.market.withdraw_escrow(one), **options)
    keep_champion(options["network"], ProjectId(project_id))


def keep_champion(network: Network, project_id: ProjectId) -> None:
    """Keep a local copy of the model that the owner has paid for, if there is one. A failure is only a warning."""

    async def load_winner(reader: Reader) -> None:
        index = (await reader.market.fetch_stored_project(project_id)).champion_index
        if index == BASELINE_INDEX:
            return
        review = await review_champions(reader, project_id)
        # After a collapse, the owner must choose a model by its number, so both are kept under theirs.
        for champion in (index, review.fallback) if review.has_collapsed else (None,):
            try:
                await fetch_predictor(reader, project_id, champion)
            except NoGraph:
                await fetch_hub_files(reader, project_id, champion)

    try:
        read(network, load_winner)
    except NoModel:
        return
    except ZarathustraError as error:
        advice = f"run `zarathustra project pull {project_id}` while operators still keep it"
        click.echo(f"warning  cannot save a copy of the champion ({error.reason.code}): {advice}", err=True)


def send_call(
    done: str,
    project_id: int,
    work: Callable[[Client, ProjectId], Awaitable[Receipt | None]],
    *,
    network: Network,
    account: Account,
    as_json: bool,
) -> None:
    """Send one transaction for a project, and print its hash and block. `work` returns None if none was needed."""
    receipt = act(network, account.unlock(), lambda client: work(client, ProjectId(project_id)))
    sent = {"transaction": format_data(receipt.transaction_hash), "block": receipt.block_number} if receipt else {}
    document = {"project_id": project_id, "done": done, **sent}
    echo_command_result(
        document, {done if receipt else f"already {done}": f"project {project_id}", **sent}, as_json=as_json
    )
