"""`zarathustra project start-leaderboard`: gives a relayer the labels of a competition's public leaderboard."""

from pathlib import Path

import click

from zarathustra.cli.context import FILE, ID, echo_command_result, json_option, network_option
from zarathustra.cli.running import read
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.types import ProjectId
from zarathustra.files.reading import read_file
from zarathustra.sdk.competitions.leaderboard_rows import start_leaderboard
from zarathustra.sdk.network.config import Network


@click.command("start-leaderboard")
@click.argument("project_id", type=ID)
@click.argument("file", type=FILE, required=False)
@json_option
@network_option
def start(network: Network, project_id: int, file: Path | None, as_json: bool) -> None:
    """Give a relayer the labels of the public leaderboard, if `project publish` could not. It is safe to repeat.

    FILE is the .leaderboard-labels.safetensors file that `project init` wrote. By default, the copy that `project
    publish` saved on this machine is used.
    """
    labels = None if file is None else read_file(file, max_bytes=MAX_DATA_BYTES)
    url = read(network, lambda reader: start_leaderboard(reader, ProjectId(project_id), labels))
    echo_command_result({"project_id": project_id, "relayer": url}, {"leaderboard": f"kept by {url}"}, as_json=as_json)
