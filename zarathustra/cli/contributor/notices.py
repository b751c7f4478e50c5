"""Prints the SDK's progress messages and its warnings about a project."""

from contextlib import suppress
from functools import partial
from typing import Final

import click

from zarathustra.cli.context import Steps, wrap
from zarathustra.cli.output import echo_warning
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.submissions.contributor import is_revealed
from zarathustra.sdk.submissions.retrying import Notice, retry

INDENT: Final = 16  # the column where the texts of `Steps` start


def print_notice(steps: Steps, notice: Notice) -> None:
    """Print a progress message on standard output, or on standard error if it is a warning."""
    text = wrap(notice.text, indent=INDENT)
    if not notice.is_warning:
        steps.add(notice.label, text, **notice.facts)
        could_hide_wallet = steps.as_json and "pay_to" in notice.facts  # not every command prints its steps' document
        if not could_hide_wallet:
            return
    with suppress(OSError):  # a closed terminal must not end a command that holds a bond
        click.echo(f"{notice.label:<{INDENT}}{text}", err=True)


async def print_reveal(reader: Reader, project_id: ProjectId, index: SubmissionIndex, steps: Steps) -> None:
    """Check on chain whether the submission was revealed, and print the result."""
    place = f"submission {index} of project {project_id}"
    notify = partial(print_notice, steps)
    if await retry(lambda: reader.market.fetch_offer(project_id, index), notify):
        steps.add("offered", f"{place}, sealed until it wins")
    elif await retry(lambda: is_revealed(reader, project_id, index), notify):
        steps.add("revealed", place)
    else:
        steps.add("not revealed", f"{place} has ended without a reveal")


async def print_engine_warning(reader: Reader, project_id: ProjectId) -> None:
    """Warn on standard error if the project's scoring engine can let a worse model win."""
    from zarathustra.sdk.projects.engines import fetch_engine_warning  # loads numpy

    if warning := await fetch_engine_warning(reader, project_id):
        echo_warning(warning)
