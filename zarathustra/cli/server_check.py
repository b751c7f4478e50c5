"""The check that a server has both layers of the sandbox, before anything is staked or started on it."""

import sys
from typing import Final

import click

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sandbox.support import find_server_problem

UNCHECKED: Final = "The server needs Landlock and seccomp: run `zarathustra operator check-server` on it first"

other_server_option: Final = click.option(
    "--other-server", is_flag=True, help="The services will run on another machine, so do not check this one's kernel."
)


@click.command("check-server")
def check_server() -> None:
    """Check that this machine can sandbox models.

    A server needs both Landlock and seccomp. Run this on it before you stake from another machine.
    """
    require_sandbox()
    click.echo("This machine has Landlock and seccomp.")


def require_sandbox() -> None:
    """Raise Invalid unless this machine has both layers."""
    if problem := find_server_problem():
        raise Invalid(Reason.SANDBOX_UNAVAILABLE, problem)


def validate_server(*, is_elsewhere: bool) -> None:
    """Raise Invalid if this machine is the server and lacks a layer. For another server, say how to check it."""
    if is_elsewhere or sys.platform != "linux":
        click.echo(f"warning: {UNCHECKED}.", err=True)
    elif problem := find_server_problem():
        advice = "Nothing was paid. If the services will run on another machine, add --other-server"
        raise Invalid(Reason.SANDBOX_UNAVAILABLE, f"{problem}. {advice}")


def warn_about_server(*, is_elsewhere: bool) -> None:
    """Warn if the services could not start on this machine. Commands that stake nothing go on."""
    if not is_elsewhere and (problem := find_server_problem()):
        click.echo(f"warning: The services cannot run here: {problem}. {UNCHECKED}.", err=True)
