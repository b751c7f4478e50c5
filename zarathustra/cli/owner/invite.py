"""`zarathustra project invite` and `grades`: turn a roster into join links, and into a grade sheet."""

import csv
from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import partial, wraps
from io import StringIO
from pathlib import Path
from typing import Any, cast

import click

from zarathustra.cli.context import FILE, ID, NEW_FILE, Account, F, echo_json, signing_options
from zarathustra.cli.owner.relayers import print_warning
from zarathustra.cli.running import act, read
from zarathustra.core.formatting.spreadsheets import escape_cell
from zarathustra.core.types import ProjectId
from zarathustra.files.user_files import reserve_file
from zarathustra.sdk.competitions.host import invitations
from zarathustra.sdk.competitions.host.grades import fetch_grades
from zarathustra.sdk.competitions.host.rosters import Person, list_people
from zarathustra.sdk.network.config import Network
from zarathustra.system.atomic_files import PRIVATE


def roster_options(command: F) -> F:
    """Add --names and --count, which the command receives as `people`, and --output."""

    @click.option("--names", type=FILE, help="The roster: a CSV export, or one name per line. It is not published.")
    @click.option("--count", type=int, help="Number the people from 1 to this instead. Raise it to add more.")
    @click.option("--output", type=NEW_FILE, help="Write the CSV to this file, in an encoding that Excel detects.")
    @wraps(command)
    def with_people(*arguments: Any, names: Path | None, count: int | None, output: Path | None, **options: Any) -> Any:
        if (names is None) == (count is None):
            raise click.UsageError("pass either --names FILE or --count NUMBER")
        if names and output and output.exists() and output.samefile(names):
            raise click.UsageError("--output would overwrite the roster")
        return command(*arguments, people=list_people(names or count or 0), output=output, **options)

    return cast(F, with_people)


@click.command()
@click.argument("project_id", type=ID)
@roster_options
@click.option("--website", metavar="URL", help="The website that the links lead to. By default, the network's own.")
@click.option("--replace", metavar="PERSON", help="Revoke the link and the entries of this name, e-mail address or ID.")
@signing_options
def invite(
    network: Network,
    account: Account,
    project_id: ProjectId,
    people: list[Person],
    output: Path | None,
    website: str | None,
    replace: str | None,
    as_json: bool,
) -> None:
    """Print each person's join code as CSV, and in a class their join link. This is free.

    A person keeps the same link until you replace it, so run this again to add people, or to see who has joined.
    """
    issue = partial(invitations.invite, website=website, replace=replace, notify=print_warning)
    issued = act(network, account.unlock(), lambda client: issue(client, project_id, people))
    _show_table(project_id, "invitations", issued, output, as_json=as_json)
    if as_json:
        return
    if issued[0].link:
        click.echo("Send each person their own link, privately. It is all that they need, on any device.", err=True)
        return
    command = f"zarathustra submission submit {project_id} FILE --join CODE"
    click.echo(f"Send each person their own code, privately. They enter with\n  {command}", err=True)
    if not read(network, lambda reader: reader.market.fetch_stored_project(project_id)).max_reward:
        click.echo("For links that work on any device, add --website URL.", err=True)


@click.command()
@click.argument("project_id", type=ID)
@roster_options
@signing_options
def grades(
    network: Network, account: Account, project_id: ProjectId, people: list[Person], output: Path | None, as_json: bool
) -> None:
    """Print the grade sheet as CSV: each person's place, final and public score, and number and times of entries.

    Use the roster that you gave to `project invite`. Scores are in the metric's own unit, and times in UTC.
    """
    rows = act(network, account.unlock(), lambda client: fetch_grades(client, project_id, people, notify=print_warning))
    _show_table(project_id, "grades", rows, output, as_json=as_json)


def _show_table(
    project_id: ProjectId, name: str, records: Sequence[object], output: Path | None, *, as_json: bool
) -> None:
    rows = [
        {key: value.isoformat() if isinstance(value, datetime) else value for key, value in vars(one).items()}
        for one in records
    ]
    if output:
        with reserve_file(output, is_overwriting=True, mode=PRIVATE) as write:
            write(_format_csv(rows).encode("utf-8-sig"))
    if as_json:
        echo_json({"project_id": project_id, name: rows})
    else:
        click.echo(f"Wrote {len(rows):,} {name} to {output}.\n" if output else _format_csv(rows), nl=False)


def _format_csv(rows: Sequence[Mapping[str, object]]) -> str:
    """Format rows without the columns that do not apply, such as `email` for a plain list of names."""
    columns, text = [name for name in rows[0] if any(row[name] != "" for row in rows)], StringIO()
    table = csv.writer(text, lineterminator="\n")
    table.writerow(columns)
    for row in rows:
        table.writerow(escape_cell(one) if isinstance(one, str) else one for one in map(row.get, columns))
    return text.getvalue()
