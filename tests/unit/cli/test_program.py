"""Tests that the CLI lists all commands without importing them, and loads each one lazily."""

import re
import subprocess
import sys

import click
import pytest
from click.testing import CliRunner

from tests.kit.paths import ROOT
from tests.kit.wording import find_model_words
from zarathustra.cli.first_steps import FIRST_STEPS
from zarathustra.cli.main import PLACES, cli

HEAVY = {"aiohttp", "aiokafka", "eth_account", "eth_keyfile", "eth_utils", "numpy", "pydantic", "structlog", "torch"}


@pytest.mark.parametrize("name", PLACES)
def test_each_listed_command_exists_and_its_summary_matches_its_help(name: str) -> None:
    command: click.Command = cli.commands[name]
    assert command.get_short_help_str(limit=200) == PLACES[name][1]


@pytest.mark.parametrize("step", [step for steps in FIRST_STEPS.values() for step in steps])
def test_help_starts_with_steps_that_their_commands_can_parse(step: str) -> None:
    assert step in cli.get_help(click.Context(cli)).partition("Options:")[0]
    group, name, *words = step.split()
    command = cli.commands[group].commands[name]
    values, surplus, _ = command.make_parser(click.Context(command)).parse_args(words)
    required = [one.name for one in command.params if isinstance(one, click.Argument) and one.required]
    assert surplus == []
    assert all(isinstance(values[name], str) for name in required)


@pytest.mark.parametrize(
    ("group", "steps"),
    [("project", "list pull init publish release-test-set leaderboard predict"), ("submission", "dry-run submit list")],
)
def test_group_help_starts_with_its_own_steps(group: str, steps: str) -> None:
    start = CliRunner().invoke(cli, [group, "--help"]).output.partition("Options:")[0]
    assert re.findall("(?m)^  ([a-z-]+)", start) == steps.split()


@pytest.mark.parametrize(
    ("group", "names"),
    [
        ("project", "check publish show list watch pull invite pay-relayers leaderboard release-test-set close"),
        ("submission", "quote dry-run submit resume list show watch choose notify deliver write-up refund"),
    ],
)
def test_help_of_commands_that_serve_predictions_names_no_model(group: str, names: str) -> None:
    for command in (cli, cli.commands[group], *(cli.commands[group].commands[name] for name in names.split())):
        assert find_model_words(command.get_help(click.Context(command))) == []


@pytest.mark.parametrize(
    ("arguments", "unneeded"),
    [
        (["--help"], HEAVY),
        (["--version"], HEAVY),
        (["reason", "oversize"], HEAVY),
        (["project", "show", "--help"], HEAVY - {"aiohttp", "structlog"}),
    ],
)
def test_command_imports_only_the_modules_it_uses(arguments: list[str], unneeded: set[str]) -> None:
    """Importing everything would add seconds to each command."""
    program = (
        "import sys, zarathustra.cli.main as program\n"
        f"try: program.main({arguments!r})\n"
        f"except SystemExit: pass\n"
        f"sys.exit(' '.join({unneeded!r} & sys.modules.keys()) or 0)"
    )
    ended = subprocess.run([sys.executable, "-c", program], check=False, cwd=ROOT, capture_output=True, text=True)  # noqa: S603  our own interpreter
    assert (ended.returncode, ended.stderr) == (0, "")
