"""Generates `docs/reference/cli.md`, which lists every `zarathustra` command with its purpose."""

from collections.abc import Iterator
from inspect import cleandoc

import click

from tools.pages.markdown import build_list, build_page, build_paragraph, capitalise, quote

INTRODUCTION = """\
`zarathustra COMMAND --help` describes a command, its options, and the environment variables that can set them.
`zarathustra config init` saves network and key in a profile; variables override it, and options override both.
Nearly every command prints one JSON document with `--json`. Exit status: 0 done; 1 rejected or failed; 2
wrong usage; 3 a node or service did not respond, so try again later; 4 a wait timed out.
"""
OTHERS = "others"


def build_cli(root: click.Group) -> str:
    """Build the page, with one list for each command group and one for the commands without a group."""
    groups = {name: one for name, one in sorted(root.commands.items()) if isinstance(one, click.Group)}
    single = {name: one for name, one in sorted(root.commands.items()) if name not in groups}
    blocks = [build_paragraph(INTRODUCTION)]
    for name, group in groups.items():
        blocks += [f"## {name}", build_list(_describe(path, one) for path, one in _walk(name, group))]
    blocks += [f"## {capitalise(OTHERS)}", build_list(_describe(name, one) for name, one in single.items())]
    return build_page("Command line", "the commands in `zarathustra/cli`", *blocks)


def _walk(path: str, group: click.Group) -> Iterator[tuple[str, click.Command]]:
    if group.invoke_without_command:
        yield path, group
    for name, command in sorted(group.commands.items()):
        if isinstance(command, click.Group):
            yield from _walk(f"{path} {name}", command)
        else:
            yield f"{path} {name}", command


def _describe(path: str, command: click.Command) -> str:
    """Format a command with its arguments and the first sentence of its help."""
    arguments = [one.make_metavar(click.Context(command)) for one in command.params if isinstance(one, click.Argument)]
    first_line = cleandoc(command.help or "").split("\n\n")[0]
    sentence = " ".join(first_line.split()).partition(". ")[0].removesuffix(".")
    return f"{quote(' '.join([path, *arguments]))}: {sentence}"
