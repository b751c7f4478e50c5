"""The prerendered --help of each command. Importing a command only to describe it can take seconds."""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import click

from zarathustra.system.manual import link_pages

PAGES: Final = Path(__file__).with_suffix(".json")  # written by `make generate`
WIDTH: Final = 78  # click's, in any terminal of 80 columns or more


def find_page(arguments: Sequence[str]) -> str | None:
    """Return the help text if the arguments are only a command's name and --help."""
    if list(arguments[-1:]) != ["--help"]:
        return None
    lines = json.loads(PAGES.read_bytes()).get(" ".join(["zarathustra", *arguments[:-1]]))
    return None if lines is None else link_pages("\n".join(lines))


def render_pages(root: click.Group) -> str:
    """Return the content of PAGES. This imports all commands."""
    contexts = walk_commands(click.Context(root, info_name="zarathustra", terminal_width=WIDTH))
    pages = {
        # Click's own method leaves citations of the manual as they are. Their addresses differ between users.
        context.command_path: click.Command.get_help(context.command, context).split("\n")
        for context in contexts
        if context.command.add_help_option
    }
    return json.dumps(pages, indent=1, sort_keys=True) + "\n"


def walk_commands(context: click.Context) -> Iterator[click.Context]:
    """Yield a context and those of all commands below it."""
    yield context
    if isinstance(context.command, click.Group):
        for name, command in context.command.commands.items():
            yield from walk_commands(click.Context(command, context, name, **command.context_settings))
