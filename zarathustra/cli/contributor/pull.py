"""`zarathustra project pull`: downloads a project's files for training."""

from pathlib import Path

import click

from zarathustra.cli.context import FOLDER, ID, Steps, champion_option, echo_json, json_option, network_option
from zarathustra.cli.contributor.notices import print_engine_warning, print_notice
from zarathustra.cli.output import show_progress, showing_progress
from zarathustra.cli.running import read
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.sdk.training.starter_kit import pull_project


@click.command()
@click.argument("project_id", type=ID)
@click.argument("folder", type=FOLDER, required=False)
@click.option(
    "--all-rows",
    is_flag=True,
    help="Also download the training rows on the host's own server, which then sees your IP address. Repeat the "
    "command to resume.",
)
@champion_option
@json_option
@network_option
def pull(
    network: Network,
    project_id: int,
    folder: Path | None,
    as_json: bool,
    champion: int | None = None,
    all_rows: bool = False,
) -> None:
    """Download a project's files into FOLDER, by default `project-PROJECT_ID`.

    Start with brief.md, which explains the rules and the other files: data/ and sample_submission.csv in a competition
    on predictions, and otherwise the script train.py. A project that was built from a table also has its public rows
    in train.parquet or train.csv. leaderboard.safetensors has the inputs of the rows of a competition's leaderboard.

    A continuous project's winners may describe their methods in winners-notes.txt. Pulling it into the same folder
    again updates the champion, the brief and those notes, and keeps your files.
    """
    chosen = folder or Path(f"project-{project_id}")

    def notify(notice: Notice) -> None:
        show_progress("")  # the notice would continue the status line
        print_notice(Steps(as_json=as_json), notice)

    with showing_progress(f"downloading project {project_id}"):
        paths = read(
            network,
            lambda reader: pull_project(
                reader, ProjectId(project_id), chosen, notify, champion=champion, all_rows=all_rows
            ),
        )
    read(network, lambda reader: print_engine_warning(reader, ProjectId(project_id)))
    files = [str(path) for path in paths]
    if as_json:
        echo_json({"project_id": project_id, "files": files})
    else:
        click.echo("\n".join(files))
