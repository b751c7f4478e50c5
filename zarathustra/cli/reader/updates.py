"""`zarathustra project updates`: shows a project's announcements, edits and write-up."""

import click

from zarathustra.cli.context import ID, echo_json, json_option, network_option
from zarathustra.cli.output import echo_warning
from zarathustra.cli.running import read
from zarathustra.core.errors import Retry
from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.write_ups import fetch_write_up
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.projects.updates import Update, fetch_updates, quote_lines
from zarathustra.sdk.projects.win_notes import Note, describe_notes, find_earlier_notes, find_notes


@click.command()
@click.argument("project_id", type=ID)
@json_option
@network_option
def updates(network: Network, project_id: int, as_json: bool) -> None:
    """Show a project's announcements and edits with their dates, and its winners' write-ups."""
    found, write_up = read(network, lambda reader: _fetch(reader, ProjectId(project_id)))
    notes, earlier = read(network, lambda reader: _find_notes(reader, ProjectId(project_id)))
    if as_json:
        echo_json({"updates": list(found), "write_up": write_up, "notes": notes, "earlier_notes": earlier})
        return
    click.echo(repr(found))
    if write_up:
        click.echo(f"\nThe winner's write-up\n{quote_lines(write_up)}")
    for text in describe_notes(notes or (), earlier or {}):
        click.echo(f"\n{text}")


async def _find_notes(
    reader: Reader, project_id: ProjectId
) -> tuple[list[Note] | None, dict[ProjectId, list[Note]] | None]:
    """Return the notes of a project and of its predecessors. None stands for a failure."""
    if await is_in_competition(reader, project_id):
        return [], {}
    notes = await find_notes(reader, project_id)
    return notes, None if notes is None else await find_earlier_notes(reader, project_id)


async def _fetch(reader: Reader, project_id: ProjectId) -> tuple[list[Update], str | None]:
    found = await fetch_updates(reader, project_id)
    try:
        return found, await fetch_write_up(reader, project_id)
    except Retry as error:
        echo_warning(f"The winner's write-up may be missing: {error.explain()}.")
        return found, None
