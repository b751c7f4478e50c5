"""`zarathustra submission write-up`: publishes how a competition was won."""

from pathlib import Path

import click

from zarathustra.cli.context import FILE, ID, Account, echo_command_result, signing_options
from zarathustra.cli.running import act
from zarathustra.core.types import ProjectId
from zarathustra.files.user_files import read_text
from zarathustra.formats.posts import MAX_WRITE_UP_BYTES
from zarathustra.sdk.competitions.write_ups import attach_write_up
from zarathustra.sdk.network.config import Network


@click.command("write-up")
@click.argument("project_id", type=ID)
@click.argument("file", type=FILE)
@signing_options
def write_up(network: Network, account: Account, project_id: int, file: Path, as_json: bool) -> None:
    """Publish how you won a competition. This is free.

    FILE has up to 20,000 bytes, and is shown as plain text. Another file replaces it, and an empty one removes it.
    """
    text = read_text(file, max_bytes=4 * MAX_WRITE_UP_BYTES)  # other encodings are larger than UTF-8
    relayers = act(network, account.unlock(), lambda client: attach_write_up(client, ProjectId(project_id), text))
    rows = {
        "attached" if text.strip() else "removed": f"the write-up of project {project_id}",
        "relayers": ", ".join(relayers),
    }
    echo_command_result({"project_id": project_id, "relayers": relayers}, rows, as_json=as_json)
