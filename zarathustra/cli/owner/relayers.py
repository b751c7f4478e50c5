"""`zarathustra project pay-relayers`, and the options and output that `project publish` shares with it."""

import sys
from dataclasses import asdict
from typing import Final

import click

from zarathustra.cli.context import ID, Account, F, Steps, signing_options, wrap
from zarathustra.cli.output import echo_warning
from zarathustra.cli.running import act, read
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.messages import DEFAULT_ENTRANTS
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.publishing.relayer_payments import plan_late_payments, send_payments
from zarathustra.sdk.publishing.relayer_quotes import FreeEntryPlan, RelayerBudget
from zarathustra.sdk.submissions.retrying import Notice

INDENT: Final = 16  # the column where the texts of `Steps` start


def payment_options(command: F) -> F:
    """Add --entrants, --max-relayer-price and --yes."""
    entrants = click.option(
        "--entrants",
        type=int,
        default=DEFAULT_ENTRANTS,
        metavar="COUNT",
        help=f"The number of free entrants that you pay relayers for. By default {DEFAULT_ENTRANTS}.",
    )
    price = click.option(
        "--max-relayer-price",
        metavar="AMOUNT",
        help="The most to pay each of two relayers, or 0 to pay none. By default 0.1 ETH, and at most a tenth of a "
        "prize in ETH.",
    )
    yes = click.option("--yes", is_flag=True, help="Do not ask for confirmation. Required without a terminal.")
    return entrants(price(yes(command)))


@click.command("pay-relayers")
@click.argument("project_id", type=ID)
@click.option("--top-up", is_flag=True, help="Pay again, for further --entrants or because gas has become expensive.")
@payment_options
@signing_options
def pay(
    network: Network,
    account: Account,
    project_id: ProjectId,
    top_up: bool,
    entrants: int,
    max_relayer_price: str | None,
    yes: bool,
    as_json: bool,
) -> None:
    """Pay relayers to keep entering a competition free, if `project publish` could not.

    Without --top-up, a relayer that you have paid from this machine is only told about that payment again, in case it
    has lost its data.
    """
    budget = RelayerBudget(entrants, max_relayer_price, top_up)
    address, steps = account.address, Steps(as_json=as_json)
    plan = read(network, lambda reader: plan_late_payments(reader, address, project_id, budget))
    show_plan(steps, plan)
    if plan.has_only_outdated_relayers and not plan.accepted:
        why = "no relayer can serve this competition until its operator upgrades it"
        raise Retry(Reason.RELAYER_FAILED, why).with_own_remedy()
    if plan.cost and not yes:
        if as_json or not sys.stdin.isatty():
            raise click.UsageError("cannot ask for confirmation here; add --yes")
        click.confirm("pay", abort=True)
    paid = act(network, account.unlock(), lambda client: send_payments(client, project_id, plan, print_warning))
    if not paid:
        why = f"no relayer has confirmed a payment for project {project_id}: try again later"
        raise Retry(Reason.RELAYER_FAILED, why).with_own_remedy()
    show_paid(steps, paid)
    steps.finish()


def show_plan(steps: Steps, plan: FreeEntryPlan) -> None:
    """Show each relayer's quote, and whether entering will be free to the end."""
    for quote in plan.quotes:
        steps.add("relayer", wrap(quote.describe(), indent=INDENT))
    steps.add("free entry", wrap(plan.describe(), indent=INDENT), quotes=[asdict(quote) for quote in plan.quotes])
    steps.note(free_entry=plan.describe())


def show_paid(steps: Steps, urls: list[str]) -> None:
    """Show the relayers that have confirmed their payment."""
    steps.note(paid_relayers=urls)
    for url in urls:
        steps.add("paid", url)


def print_warning(notice: Notice) -> None:
    echo_warning(notice.text)
