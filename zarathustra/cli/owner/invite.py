"""`zarathustra project invite`: prints the join codes of a competition by invitation."""

import csv
import sys
from dataclasses import asdict, astuple
from pathlib import Path
from typing import Final

import click

from zarathustra.cli.context import FILE, ID, Account, echo_json, signing_options
from zarathustra.cli.running import act
from zarathustra.core.types import ProjectId
from zarathustra.files.user_files import read_text
from zarathustra.sdk.competitions.host import invitations
from zarathustra.sdk.network.config import Network

MAX_NAMES_BYTES: Final = 2**20


@click.command()
@click.argument("project_id", type=ID)
@click.option("--names", type=FILE, help="A text file with one name or e-mail address per line. It is not published.")
@click.option("--count", type=int, help="Number the codes from 1 to this instead. Raise it to get more codes.")
@signing_options
def invite(
    network: Network, account: Account, project_id: ProjectId, names: Path | None, count: int | None, as_json: bool
) -> None:
    """Print a join code for each person as CSV, with the account that has used it. This is free.

    A name or number always gets the same code, so run this again to see who has joined. A code cannot be revoked.
    """
    if (names is None) == (count is None):
        raise click.UsageError("pass either --names FILE or --count NUMBER")
    people = invitations.list_names(read_text(names, max_bytes=MAX_NAMES_BYTES).splitlines() if names else count or 0)
    issued = act(network, account.unlock(), lambda client: invitations.invite(client, project_id, people))
    if as_json:
        echo_json({"project_id": project_id, "invitations": [asdict(one) for one in issued]})
        return
    csv.writer(sys.stdout, lineterminator="\n").writerows([("name", "code", "account"), *map(astuple, issued)])
    command = f"zarathustra submission submit {project_id} FILE --join CODE"
    click.echo(f"Send each person their own code, privately. They enter with\n  {command}", err=True)
