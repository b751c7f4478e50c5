"""`zarathustra submission choose`: the entries that count in a competition."""

from functools import partial

import click

from zarathustra.cli.context import ID, Account, Steps, echo_json, echo_table, is_account_explicit, signing_options
from zarathustra.cli.contributor.notices import print_notice
from zarathustra.cli.running import act
from zarathustra.cli.tickets import tickets_option
from zarathustra.core.types import Cid, ProjectId
from zarathustra.sdk.competitions.entrant.choosing import choose_entries
from zarathustra.sdk.competitions.entrant.joining import confirm_student
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.tickets import TicketFolder


@click.command()
@click.argument("project_id", type=ID)
@click.argument("entries", nargs=-1)
@click.option(
    "--default", "--latest", "latest", is_flag=True, help="Undo your picks, so that the competition's rule decides."
)
@tickets_option
@signing_options
def choose(
    network: Network,
    account: Account,
    tickets: TicketFolder,
    project_id: int,
    entries: tuple[str, ...],
    latest: bool,
    as_json: bool,
) -> None:
    """Choose which of your entries count in a competition. Without ENTRIES, list them, the oldest first.

    By default, your best public score counts, and your latest entries where there is room. Name an entry by its number
    in `submission list`, or by the start of its CID. Later submissions do not replace it. You can choose again until
    the deadline.
    """
    if entries and latest:
        raise click.UsageError("name entries or use --default, but not both")
    names, notify = entries if entries or latest else None, partial(print_notice, Steps(as_json=as_json))
    is_explicit = is_account_explicit()

    async def pick(client: Client) -> dict[Cid, bool]:
        confirm_student(client, tickets, ProjectId(project_id), notify, is_explicit=is_explicit)
        return await choose_entries(client, tickets, ProjectId(project_id), names, notify)

    counts = act(network, account.unlock(), pick)
    if as_json:
        echo_json([{"parameters_cid": cid, "counts": value} for cid, value in counts.items()])
    elif counts:
        echo_table(("entry", "counts"), [(cid, "yes" if value else "no") for cid, value in counts.items()])
