"""`zarathustra project invite` and `grades`: turn a roster into join links, and into a grade sheet."""

import csv
from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import partial, wraps
from io import StringIO
from pathlib import Path
from typing import Any, cast

import click

from zarathustra.cli.accepting import accept_options
from zarathustra.cli.context import FILE, FOLDER, ID, NEW_FILE, Account, F, echo_json, signing_options, wrap
from zarathustra.cli.help_layout import SectionedCommand
from zarathustra.cli.running import act, read
from zarathustra.core.findings import Accepted
from zarathustra.core.formatting.spreadsheets import escape_cell
from zarathustra.core.types import ProjectId
from zarathustra.files.user_files import reserve_file
from zarathustra.sdk.competitions.host import invitations
from zarathustra.sdk.competitions.host.grading import GradingOptions, grade_class
from zarathustra.sdk.competitions.host.roster_rows import Roster
from zarathustra.sdk.competitions.host.rosters import load_roster
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.system.atomic_files import PRIVATE


def roster_options(command: F) -> F:
    """Add --names and --count, which the command receives as `people`, and the other options of a roster."""

    @click.option(
        "--names", type=FILE, help="The roster: a CSV or Excel export, or one name per line. It is never uploaded."
    )
    @click.option("--count", type=int, help="Number the people from 1 to this instead. Raise it to add more.")
    @click.option(
        "--key",
        metavar="COLUMN",
        help="The roster's column that identifies students. By default, the one that you last invited with, or else "
        "the e-mail address, a student ID or the name.",
    )
    @accept_options
    @click.option("--output", type=NEW_FILE, help="Write the CSV to this file, in an encoding that Excel detects.")
    @wraps(command)
    def with_people(*arguments: Any, names: Path | None, count: int | None, output: Path | None, **options: Any) -> Any:
        if (names is None) == (count is None):
            raise click.UsageError("pass either --names FILE or --count NUMBER")
        if names and output and output.exists() and output.samefile(names):
            raise click.UsageError("--output would overwrite the roster")
        return command(*arguments, people=load_roster(names or count or 0), output=output, **options)

    return cast(F, with_people)


@click.command(cls=SectionedCommand)
@click.argument("project_id", type=ID)
@roster_options
@click.option("--website", metavar="URL", help="The website that the links lead to. By default, the network's own.")
@click.option("--replace", metavar="PERSON", help="Revoke the link and the entries of this name, e-mail address or ID.")
@signing_options
def invite(  # noqa: PLR0913, PLR0917  (one parameter for each option)
    network: Network,
    account: Account,
    project_id: ProjectId,
    people: Roster,
    key: str | None,
    accepted: Accepted,
    output: Path | None,
    website: str | None,
    replace: str | None,
    as_json: bool,
) -> None:
    """Print each person's join code as CSV, and in a class their join link. This is free.

    A person keeps the same link until you replace it, so run this again to add people, or to see who has joined.
    """
    issue = partial(
        invitations.invite, website=website, replace=replace, key=key, accepted=accepted, notify=_print_notice
    )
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


@click.command(cls=SectionedCommand)
@click.argument("project_id", type=ID)
@roster_options
@click.option("--save-entries", type=FOLDER, help="Save each entry that counts in this folder, predictions as CSV.")
@click.option(
    "--late",
    type=(str, FILE),
    metavar="STUDENT FILE",
    multiple=True,
    help="Score a late file, which changes no place. STUDENT is a name, e-mail address or ID. You can repeat this.",
)
@click.option("--test-set", type=FILE, help="The hidden test set. By default, the copy that `project publish` saved.")
@click.option("--folder", type=FOLDER, help="The project's folder, in case the network no longer has its files.")
@signing_options
def grades(
    network: Network,
    account: Account,
    project_id: ProjectId,
    people: Roster,
    output: Path | None,
    as_json: bool,
    late: Sequence[tuple[str, Path]],
    **others: Any,
) -> None:
    """Score a class's entries on this machine, and print the grade sheet as CSV.

    Run this after the deadline, with the roster that you gave to `project invite` or a later export of it. It needs no
    release of the test set. Scores are in the metric's own unit, and times in UTC. If a row has no score, its note
    says why. Classes from before release 0.7.0 and competitions with a prize get the relayers' scores instead.
    """
    if len(dict(late)) < len(late):
        raise click.UsageError("pass --late only once for each student")
    options = GradingOptions(late=dict(late), **others)
    rows = act(
        network, account.unlock(), lambda client: grade_class(client, project_id, people, options, _print_notice)
    )
    _show_table(project_id, "grades", rows, output, as_json=as_json)


def _print_notice(notice: Notice) -> None:
    click.echo(wrap(f"{notice.label}: {notice.text}", indent=0), err=True)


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


def _format_csv(rows: Sequence[Mapping[str, Any]]) -> str:
    """Format rows without the columns that do not apply, such as `email` for a plain list of names.

    The roster's own columns come last, and get a prefix only if their heading is taken.
    """
    columns = [name for name in rows[0] if name != "roster" and any(row[name] != "" for row in rows)]
    if all(row.get("late_score") is None for row in rows):
        columns = [name for name in columns if name != "late_score"]
    own = list(rows[0].get("roster", ()))
    header = columns + [f"roster_{name}" if name in rows[0] else name for name in own]
    body = [[row[name] for name in columns] + [row["roster"].get(name) for name in own] for row in rows]
    text = StringIO()
    for cells in (header, *body):
        csv.writer(text, lineterminator="\n").writerow(
            escape_cell(one) if isinstance(one, str) else one for one in cells
        )
    return text.getvalue()
