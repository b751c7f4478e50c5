"""Click classes whose --help has whole summaries, under the headings of `help_sections.py`.

They use click's own formatter, because cloup 4 needs a newer click than Faust allows.
"""

import sys
from collections.abc import Mapping

import click

from zarathustra.cli.help_sections import COMMANDS, OPTIONS, Sections
from zarathustra.system.manual import link_pages

Row = tuple[str, str]  # a term and its description


class CitingCommand(click.Command):
    """A command whose --help gives the addresses of the manual's pages that it cites."""

    def get_help(self, ctx: click.Context) -> str:
        return link_pages(super().get_help(ctx))


class SectionedCommand(CitingCommand):
    """A command whose --help groups its options by task."""

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        rows = {one.opts[0]: row for one in self.get_params(ctx) if (row := one.get_help_record(ctx))}
        _write_sections(formatter, rows, OPTIONS.get(_get_path(ctx), {}), "options")


class SectionedGroup(CitingCommand, click.Group):
    """A group whose --help groups its commands by task, and wraps their summaries instead of truncating them."""

    def list_summaries(self) -> Mapping[str, str]:
        """Return the first sentence of each visible command's help, by the command's name."""
        return {name: one.get_short_help_str(sys.maxsize) for name, one in self.commands.items() if not one.hidden}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        rows = {name: (name, summary) for name, summary in self.list_summaries().items()}
        _write_sections(formatter, rows, COMMANDS.get(_get_path(ctx), {}), "commands")


def _get_path(context: click.Context) -> str:
    """Return a command's words without the program's name, such as "project init"."""
    return f"{_get_path(context.parent)} {context.info_name}".strip() if context.parent else ""


def _write_sections(formatter: click.HelpFormatter, rows: Mapping[str, Row], sections: Sections, noun: str) -> None:
    """Write the rows under their headings, followed by those that no section names."""
    rest = dict(rows)
    grouped = {title: [rest.pop(name) for name in names.split() if name in rest] for title, names in sections.items()}
    grouped[f"Other {noun}" if sections else noun.capitalize()] = list(rest.values())
    for title, members in grouped.items():
        if members:
            with formatter.section(title):
                formatter.write_dl(members)
