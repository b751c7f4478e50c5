"""`zarathustra submission write-up`: publishes a winner's method."""

from pathlib import Path

import click

from zarathustra.cli.context import FILE, ID, INDEX, Account, echo_command_result, signing_options
from zarathustra.cli.running import act
from zarathustra.cli.tickets import tickets_option
from zarathustra.core.types import ProjectId
from zarathustra.files.user_files import read_text
from zarathustra.formats.posts import MAX_WRITE_UP_BYTES
from zarathustra.sdk.competitions.write_ups import publish_write_up
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.tickets import TicketFolder


@click.command("write-up")
@click.argument("project_id", type=ID)
@click.argument("file", type=FILE)
@click.option(
    "--submission",
    type=INDEX,
    help="In a continuous project, the number of your win or pending submission. By default, the latest.",
)
@tickets_option
@signing_options
def write_up(
    network: Network,
    account: Account,
    tickets: TicketFolder,
    project_id: int,
    file: Path,
    submission: int | None,
    as_json: bool,
) -> None:
    """Publish how you won, and where your code is. This is free.

    FILE has up to 20,000 bytes, and is shown as plain text. Another file replaces it, and an empty one removes it.
    `account set-name` sets the name that appears beside it.
    """
    text = read_text(file, max_bytes=4 * MAX_WRITE_UP_BYTES)  # other encodings are larger than UTF-8
    index, relayers = act(
        network,
        account.unlock(),
        lambda client: publish_write_up(client, tickets, ProjectId(project_id), text, submission),
    )
    subject = "the write-up" if index is None else f"the note on submission {index}"
    rows = {
        "attached" if text.strip() else "removed": f"{subject} of project {project_id}",
        "relayers": ", ".join(relayers),
    }
    echo_command_result({"project_id": project_id, "index": index, "relayers": relayers}, rows, as_json=as_json)
