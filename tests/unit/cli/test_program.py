"""Tests that the CLI lists all commands without importing them, and loads each one lazily."""

import re
import shlex
import subprocess
import sys
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from tests.kit.paths import ROOT
from tests.kit.wording import find_model_words
from zarathustra.cli.first_steps import FIRST_STEPS
from zarathustra.cli.help_pages import WIDTH, find_page
from zarathustra.cli.main import PLACES, cli
from zarathustra.sdk.projects.folder import locate_test_set

HEAVY = {"aiohttp", "aiokafka", "eth_account", "eth_keyfile", "eth_utils", "numpy", "pydantic", "structlog", "torch"}


@pytest.mark.parametrize("name", PLACES)
def test_each_listed_command_exists_and_its_summary_matches_its_help(name: str) -> None:
    command: click.Command = cli.commands[name]
    assert command.get_short_help_str(limit=200) == PLACES[name][1]


@pytest.mark.parametrize("step", [step for steps in FIRST_STEPS.values() for step in steps])
def test_help_has_steps_that_their_commands_can_parse(step: str) -> None:
    assert step in cli.get_help(click.Context(cli)).partition("Options:")[0]
    group, name, *words = shlex.split(step.replace("\\\n", ""))
    command = cli.commands[group].commands[name]
    values, surplus, _ = command.make_parser(click.Context(command)).parse_args(words)
    required = [one.name for one in command.params if isinstance(one, click.Argument) and one.required]
    assert surplus == []
    assert all(isinstance(values[name], str) for name in required)


def test_hosts_step_creates_a_hidden_test_set_and_a_prize(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.delenv("ZARATHUSTRA_NETWORK", raising=False)
    Path("rows.csv").write_text(
        "x,COLUMN\n" + "".join(f"{row / 7},{row + 3 * (row**2 % 401)}\n" for row in range(1000))
    )
    (step,) = (step for step in FIRST_STEPS["To host one"] if step.startswith("project init"))

    result = CliRunner().invoke(cli, step.replace("\\\n", "").replace("FILE", "rows.csv"))

    assert result.exit_code == 0, result.output
    assert locate_test_set(Path("FOLDER")).exists()
    assert re.search(r'(?m)^prize = "1 ETH"', Path("FOLDER/terms.toml").read_text())


@pytest.mark.parametrize(
    ("group", "steps"),
    [
        (
            "project",
            "init check publish watch pull list pull init publish release-test-set leaderboard predict "
            "init invite grades",
        ),
        ("submission", "dry-run submit dry-run submit list"),
    ],
)
def test_group_help_has_its_own_steps(group: str, steps: str) -> None:
    before_options = CliRunner().invoke(cli, [group, "--help"]).output.partition("Options:")[0]
    assert re.findall("(?m)^  ([a-z-]+)", before_options.partition("\nTo ")[2]) == steps.split()


@pytest.mark.parametrize("path", [[], ["project"], ["submission"]])
def test_help_lists_every_command_before_the_first_steps(path: list[str]) -> None:
    group = cli.commands[path[0]] if path else cli
    before_steps, found, _ = CliRunner().invoke(cli, [*path, "--help"]).output.partition("\nTo ")
    assert found
    assert set(group.list_summaries()) <= set(re.findall("(?m)^  ([a-z-]+)", before_steps))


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
        (["project", "init", "--help"], HEAVY),
        (["project", "show", "1", "--help"], HEAVY - {"aiohttp", "structlog"}),
        (["submission", "quote", "1", "--help"], {"zarathustra.cli.contributor.submit", "zarathustra.sdk.audits"}),
        (["operator", "status", "FOLDER", "--help"], {"zarathustra.cli.operator.init", "aiokafka", "numpy"}),
        (["admin", "roles", "--json", "--help"], {"zarathustra.cli.administrator.deploy", "aiokafka", "numpy"}),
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


@pytest.mark.parametrize("command", ["project", "submission submit"])
def test_prerendered_help_is_that_of_the_command(command: str) -> None:
    arguments = [*command.split(), "--help"]
    printed = CliRunner().invoke(cli, arguments, prog_name="zarathustra", terminal_width=WIDTH).output
    assert f"{find_page(arguments)}\n" == printed
