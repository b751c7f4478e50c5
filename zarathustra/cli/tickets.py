"""The option --tickets, which contributors' and auditors' commands share."""

from pathlib import Path

import click

from zarathustra.cli.context import FOLDER, F
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.system.config_folder import find_folder


def tickets_option(command: F) -> F:
    """Add the --tickets option: the folder with the secrets for revealing submissions, passed as a `TicketFolder`."""

    def open_ticket_folder(_context: click.Context, _parameter: click.Parameter, value: Path | None) -> TicketFolder:
        return TicketFolder(value or find_folder() / "tickets")

    option = click.option(
        "--tickets",
        envvar="ZARATHUSTRA_TICKETS",
        type=FOLDER,
        callback=open_ticket_folder,
        help="The folder for tickets, the files needed to reveal your entries. By default, zarathustra/tickets in "
        "$XDG_CONFIG_HOME or ~/.config.",
    )
    return option(command)
