"""Terminal and JSON output of commands. This module imports no heavy dependencies."""

import json
import sys
import textwrap
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any, Final

import click

from zarathustra.core.errors import escape
from zarathustra.telemetry.status_line import clear_status_line, overwrite_line
from zarathustra.wire.json_view import to_json_value

WIDTH: Final = 80  # columns; fixed, whatever the terminal's width


def json_option[F: Callable[..., Any]](command: F) -> F:
    """Add the --json flag, which the command receives as `as_json`."""
    return click.option("--json", "as_json", is_flag=True, help="Print the result as JSON.")(command)


@contextmanager
def ignore_output_errors() -> Iterator[None]:
    """Context manager that ignores a closed pipe or a full disk on standard output, so that the command continues."""
    try:
        yield
    except OSError:
        sys.stdout = None  # drop the buffer, which would raise again at exit


def echo_json(value: object) -> None:
    """Print a value as indented JSON."""
    click.echo(json.dumps(to_json_value(value), indent=2, sort_keys=True))


def echo_rows(rows: Mapping[str, object]) -> None:
    """Print names and values in two columns."""
    width = max(map(len, rows), default=0)
    for name, value in rows.items():
        echo_plain(f"{name:<{width}}  {value}".rstrip())


def echo_command_result(document: object, rows: Mapping[str, object], *, as_json: bool) -> None:
    """Print a command's result as JSON if `as_json` is set, and otherwise as two columns."""
    if as_json:
        echo_json(document)
    else:
        echo_rows(rows)


def echo_plain(text: str) -> None:
    """Print text with its control characters escaped, because it may come from untrusted users."""
    click.echo("\n".join(map(escape, text.split("\n"))))


def echo_table(names: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Print a table with a header row and aligned columns."""
    cells = [names, *([str(value) for value in row] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    for row in cells:
        echo_plain("  ".join(f"{value:<{width}}" for value, width in zip(row, widths, strict=True)).rstrip())


def show_progress(text: str) -> None:
    """Replace the terminal's status line on standard error; an empty text clears it. Pipes and files get nothing."""
    overwrite_line(sys.stderr, text)


@contextmanager
def showing_progress(text: str) -> Iterator[None]:
    """Show a status line on the terminal while the block runs."""
    show_progress(text)
    try:
        yield
    finally:
        show_progress("")


def format_time(time_ms: int | None) -> str:
    """Format Unix milliseconds as a UTC date and time, or return an empty string for None."""
    return "" if time_ms is None else datetime.fromtimestamp(time_ms / 1_000, UTC).strftime("%Y-%m-%d %H:%M")


def wrap(text: str, *, indent: int) -> str:
    """Wrap a text that follows a label of `indent` characters. Its own line breaks are kept."""
    blank = " " * indent
    wrapper = textwrap.TextWrapper(
        WIDTH, blank, blank, break_long_words=False, break_on_hyphens=False
    )  # as in rule ids
    return "\n".join(map(wrapper.fill, text.split("\n"))).strip()


def echo_warning(text: str) -> None:
    clear_status_line()
    click.echo(wrap(f"warning: {text}", indent=0), err=True)


class Steps:
    """Reports a command's progress: one line per step, or with --json a single document at the end."""

    def __init__(self, *, as_json: bool) -> None:
        self.as_json = as_json
        self.document: dict[str, object] = {}

    def add(self, name: str, text: object, **facts: object) -> None:
        """Print a step as `name` and `text`, and add `facts` to the JSON document.

        Output errors are ignored: a command that has paid a bond must still reveal the model.
        """
        self.note(**facts)
        if not self.as_json:
            with ignore_output_errors():
                echo_plain(f"{name:<15} {text}")

    def note(self, **facts: object) -> None:
        """Add fields to the JSON document without printing a line."""
        self.document.update(facts)

    def finish(self) -> None:
        """Print the JSON document, if --json was given."""
        if self.as_json:
            echo_json(self.document)
