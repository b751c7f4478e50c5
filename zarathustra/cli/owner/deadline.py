"""`zarathustra project extend`: moves the deadline of a class."""

import asyncio
import time

import click

from zarathustra.cli.context import ID, Account, echo_command_result, signing_options
from zarathustra.cli.running import act
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.deadlines import parse_deadline
from zarathustra.sdk.competitions.host.extending import describe_last_moment, extend_deadline
from zarathustra.sdk.network.config import Network


@click.command()
@click.argument("project_id", type=ID)
@click.argument("deadline")
@signing_options
def extend(network: Network, account: Account, project_id: ProjectId, deadline: str, as_json: bool) -> None:
    """Move the deadline of a class later. Links and entries stay valid.

    DEADLINE is a date such as 2027-02-01, a time such as 2027-02-01T18:00+01:00, or a period from now such as 7d. Do
    this before the old deadline: it can no longer change once the test set can be released.
    """
    seconds = parse_deadline(deadline, now=time.time())
    competition = act(network, account.unlock(), lambda client: extend_deadline(client, project_id, seconds))
    rows = {"deadline": format_date(competition.deadline), "release from": format_date(competition.release_from)}
    if network.relayers:
        rows["entries close"] = asyncio.run(describe_last_moment(network, competition))
    document = {"project_id": project_id, "deadline": competition.deadline, "release_from": competition.release_from}
    echo_command_result(document, rows, as_json=as_json)
