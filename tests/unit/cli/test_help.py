"""Tests that every --help is complete and grouped. New commands are found automatically."""

import re
from inspect import cleandoc

import click
import pytest

from devnet.arguments import COMMANDS as DEVNET_COMMANDS
from devnet.arguments import build_parser
from zarathustra.cli.help_pages import walk_commands
from zarathustra.cli.help_sections import COMMANDS, OPTIONS
from zarathustra.cli.main import cli

MAX_UNGROUPED = {"commands": 6, "options": 11}
SENTENCE = re.compile(r"[A-Z].*[^.]\.", re.DOTALL)


@pytest.fixture(scope="module")
def contexts():
    return {one.command_path: one for one in walk_commands(click.Context(cli, info_name=""))}


def list_options(command):
    return {one.opts[0]: one for one in command.params if isinstance(one, click.Option) and not one.hidden}


def list_commands(command):
    return {name: one for name, one in getattr(command, "commands", {}).items() if not one.hidden}


def test_each_group_lists_the_whole_first_sentence_of_its_commands(contexts):
    for path, context in contexts.items():
        page = "".join(context.get_help().split())
        for name, command in list_commands(context.command).items():
            sentence = re.split(r"(?<=\.)\s+(?![a-z\d])|\n\n", cleandoc(command.help or ""))[0]
            assert SENTENCE.fullmatch(sentence), f"{path} {name}"
            assert name + "".join(sentence.split()) in page, f"{path} needs cls=SectionedGroup"


def test_each_option_is_listed_with_a_sentence(contexts):
    for path, context in contexts.items():
        page = context.get_help()
        for flag, option in list_options(context.command).items():
            assert SENTENCE.fullmatch(option.help or ""), f"{path} {flag}"
            assert f"\n  {option.get_help_record(context)[0]}" in page


@pytest.mark.parametrize(
    ("noun", "table", "list_names"), [("commands", COMMANDS, list_commands), ("options", OPTIONS, list_options)]
)
def test_each_name_in_a_long_list_has_one_heading(contexts, noun, table, list_names):
    assert table.keys() <= contexts.keys()
    for path, context in contexts.items():
        names = list_names(context.command)
        if path in table or len(names) > MAX_UNGROUPED[noun]:
            grouped = " ".join(table.get(path, {}).values()).split()
            assert sorted(grouped) == sorted(names.keys() - {"--json"}), f"update {path!r} in help_sections.py"
            assert all(f"\n{title}:\n" in context.get_help() for title in table[path]), f"{path} needs a `cls`"


def test_devnet_describes_each_command_and_option_in_a_sentence():
    parser = build_parser()
    page = "".join(parser.format_help().split())
    for text in [*DEVNET_COMMANDS.values(), *(one.help for one in parser._actions if one.option_strings)]:
        assert SENTENCE.fullmatch(text)
        assert "".join(text.split()) in page
