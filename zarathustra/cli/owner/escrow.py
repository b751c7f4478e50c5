"""`zarathustra project top-up`, `close` and `withdraw`: manage a published project's escrow."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

import click

from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.port import Receipt
from zarathustra.cli.context import AMOUNT, ID, Account, F, echo_command_result, signing_options
from zarathustra.cli.paying import open_payment, paying_once
from zarathustra.cli.running import act
from zarathustra.core.types import ProjectId, Wei
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.publishing import owner


def call_options(command: F) -> F:
    """Add the PROJECT_ID argument, --network, the key options and --json."""
    return click.argument("project_id", type=ID)(signing_options(command))


@click.command("top-up")
@click.option("--pool", type=AMOUNT, default=0, help="The amount to add to the reward pool, such as '2 ETH'.")
@click.option("--budget", type=AMOUNT, default=0, help="The amount to add to the budget for evaluation fees.")
@call_options
def top_up(project_id: int, pool: Wei, budget: Wei, **options: Any) -> None:
    """Add funds to a project that is not closed.

    If the command is interrupted, run it again: it pays only once.
    """
    if pool + budget == 0:
        raise click.UsageError("pass an amount with --pool or --budget")
    network, account = options["network"], options["account"]
    payment = open_payment(network.deployment, account.address, f"top up project {project_id}", pool, budget)
    with paying_once(payment, as_json=options["as_json"]):
        add = partial(owner.top_up, pool=pool, budget=budget, payment=payment)
        send_call("topped up", project_id, add, **options)


@click.command()
@call_options
def close(project_id: int, **options: Any) -> None:
    """Stop accepting submissions. Queued ones are still evaluated and paid."""
    send_call("closed", project_id, lambda client, one: client.market.close_project(one), **options)


@click.command()
@call_options
def withdraw(project_id: int, **options: Any) -> None:
    """Credit a closed project's remaining funds to its owner. `zarathustra account withdraw` then pays them out."""
    send_call("credited", project_id, lambda client, one: client.market.withdraw_escrow(one), **options)


def send_call(
    done: str,
    project_id: int,
    work: Callable[[Client, ProjectId], Awaitable[Receipt]],
    *,
    network: Network,
    account: Account,
    as_json: bool,
) -> None:
    """Send one transaction for a project, and print its hash and block."""
    receipt = act(network, account.unlock(), lambda client: work(client, ProjectId(project_id)))
    sent = {"transaction": format_data(receipt.transaction_hash), "block": receipt.block_number}
    document = {"project_id": project_id, "done": done, **sent}
    echo_command_result(document, {done: f"project {project_id}", **sent}, as_json=as_json)
