"""Pay for verified improvements in machine learning, earn by making them, or run the network that verifies them."""

import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from io import FileIO, TextIOWrapper
from types import MappingProxyType
from typing import Any, Final, NoReturn

import click

from zarathustra.cli.extras import EXTRAS, describe_missing
from zarathustra.cli.first_steps import FirstStepsGroup
from zarathustra.cli.help_pages import find_page
from zarathustra.cli.lazy import LazyCommands
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.runtime.version import VERSION

# Each command's module and summary, so that --help can list the commands without importing them.
PLACES: Final[Mapping[str, tuple[str, str]]] = MappingProxyType(
    {
        "account": ("contributor.account", "Back up or restore your account, show its balance, and withdraw prizes."),
        "admin": (
            "administrator.admin",
            "Deploy and administer the contracts: admission of operators, parameters, pausing and disputes.",
        ),
        "base": ("operator.base", "Download, verify and list the pretrained bases that LoRA projects build on."),
        "completion": ("reader.completion", "Print the tab-completion script for SHELL."),
        "config": ("reader.config", "Manage profiles, each of which saves a network and a key."),
        "dead-letters": (
            "operator.dead_letters",
            "Inspect and replay the Kafka records that a service failed to process.",
        ),
        "devnet": ("start", "Run a local test network with play money."),
        "network": ("reader.config", "Join, list, create and administer networks."),
        "operator": ("operator.operator", "Set up and manage an operator: keys, stake, status and health checks."),
        "project": ("owner.project", "Create, publish, download and manage projects and competitions."),
        "reason": ("reader.reason", "Explain a reason code from a log, a metric, a dead letter or a report."),
        "run": ("start", "Run one of an operator's services."),
        "submission": ("contributor.submission", "Test and submit entries, and track their results."),
        "topics": ("operator.topics", "Create the missing Kafka topics."),
        "verify": (
            "reader.verify",
            "Verify the operators' verdict on a submission by scoring it again locally.",
        ),
    }
)
EPILOG: Final = """\
A profile saves the network and your key. The variables ZARATHUSTRA_NETWORK, ZARATHUSTRA_KEY_FILE and
ZARATHUSTRA_KEY_PASSWORD_FILE override the profile, and options override both.

A failed command prints a reason code and an explanation. The exit status is 0 for success, 1 for a failure (including a
wrong setting or deployment), 2 for a usage error, 3 if a node or service did not respond (try again later), and 4 if a
wait timed out.
"""
SILENT: Final = frozenset({"completion", "devnet", "reason", "run"})  # skip the logging setup, to start faster


class Messages(FileIO):
    """A stream for stderr that ignores write failures.

    Otherwise a closed pipe could stop a command halfway through a submission, and the user would lose the bond.
    """

    def write(self, text: Any, /) -> int:
        with suppress(OSError):
            return super().write(text)
        return len(text)


class Program(FirstStepsGroup):
    """The top-level click group."""

    def list_summaries(self) -> Mapping[str, str]:
        """Return the commands' summaries without importing the commands."""
        return {name: summary for name, (_, summary) in PLACES.items()}


@click.group(
    help=__doc__,
    epilog=EPILOG,
    cls=Program,
    commands=LazyCommands(
        {name: f"zarathustra.cli.{module}:{name.replace('-', '_')}" for name, (module, _) in PLACES.items()}
    ),
)
@click.option("--profile", envvar="ZARATHUSTRA_PROFILE", help="The profile to use instead of the active one.")
@click.option("--log-level", default="WARNING", show_default=True, help="Level of the JSON log on standard error.")
@click.version_option(VERSION, message="%(version)s")
@click.pass_context
def cli(context: click.Context, profile: str | None, log_level: str) -> None:
    if context.invoked_subcommand not in SILENT:
        from zarathustra.cli.output import echo_warning
        from zarathustra.cli.progress_bar import ProgressBar
        from zarathustra.telemetry.log import configure_logging
        from zarathustra.telemetry.progress import watch_transfers
        from zarathustra.telemetry.user_warnings import print_warnings, shorten_python_warnings

        wants_log = context.get_parameter_source("log_level") is not click.core.ParameterSource.DEFAULT
        configure_logging("cli", level=log_level, is_plain=not wants_log)
        context.with_resource(shorten_python_warnings())
        context.with_resource(watch_transfers(ProgressBar()))
        context.with_resource(print_warnings(echo_warning))


def main(arguments: Sequence[str] | None = None) -> None:
    """Run one command and exit with its status. `arguments` defaults to `sys.argv`."""
    as_json = "--json" in (sys.argv if arguments is None else arguments)
    if isinstance(sys.stdout, TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # titles and paths can have any character
    if (real := sys.__stderr__) and real is sys.stderr and not real.isatty():
        messages = Messages(real.fileno(), "w", closefd=False)
        sys.stderr = TextIOWrapper(messages, real.encoding, real.errors, write_through=True)
    try:
        page = find_page(sys.argv[1:] if arguments is None else arguments)
        if page is None:
            cli(arguments, prog_name="zarathustra")
        else:  # as a command, so that click handles a closed pipe and the exit status
            click.Command("help", callback=lambda: click.echo(page))([])
    except ZarathustraError as error:
        _exit_with_error(error, as_json=as_json)
    except ModuleNotFoundError as error:
        package = (error.name or "").partition(".")[0]
        if package not in EXTRAS:
            raise
        _exit_with_error(describe_missing(package), as_json=as_json)
    except OSError as error:
        _exit_with_error(
            Invalid(Reason.UNREADABLE, "cannot access a file or write the output", cause=error), as_json=as_json
        )


def _exit_with_error(error: ZarathustraError, *, as_json: bool) -> NoReturn:
    from zarathustra.cli.errors import describe_error, find_status, to_document
    from zarathustra.cli.output import echo_json, ignore_output_errors

    click.echo(describe_error(error), err=True)
    with ignore_output_errors():
        if as_json:
            echo_json({"error": to_document(error)})
        click.echo(nl=False)  # flush now, or a full disk would raise again at exit
    sys.exit(find_status(error))


if __name__ == "__main__":
    main()
