"""Python callers get advice in Python's terms."""

import inspect

import pytest

import zarathustra
from zarathustra.core.formatting.python_advice import COMPETITION_CALLS, KEYWORDS, SWITCHES, to_python
from zarathustra.sdk.api.connection import run_sync
from zarathustra.telemetry.user_warnings import print_warnings, warn_user

OWNERS = {"account": zarathustra.Zarathustra, "project": zarathustra.ProjectHandle, "": zarathustra}


@pytest.mark.parametrize(
    ("command_line", "python"),
    [
        ("leave it out with --drop", "leave it out with `drop`"),
        ("--group and --time cannot be combined", "`group` and `time_column` cannot be combined"),
        ("or use --metric log-loss.", 'or use `metric="log-loss"`.'),
        ("--metric must be one of", "`metric` must be one of"),
        ("--holdout 0.9 leaves 3 rows", "`holdout=0.9` leaves 3 rows"),
        ("use --pay without --pay-to.", "use `free=False` without `pay_to`."),
        ("Run `zarathustra submission resume --pay --wait`.", "Run `project.resume(free=False, wait=True)`."),
        ("or run it with `--wait 0` daily", "or run it with `seconds=0` daily"),
        ("`zarathustra account withdraw --token USDC --to ADDRESS`", '`account.withdraw(token="USDC", to=…)`'),
        ("`zarathustra project pull 3 FOLDER`", "`account.project(3).pull_to(…)`"),
    ],
)
def test_commands_and_options_become_calls_and_arguments(command_line, python):
    assert to_python(command_line, in_competition=True) == python


@pytest.mark.parametrize(
    "text",
    [
        "Run `zarathustra project top-up 1 --budget '1 ETH'`, and `project close`",
        "give `project init` the option --vec-normalize",
        "pass --force (force=True in Python)",
        "Set `best` (--best) to 0",
        "the column '--drop' is empty",
        "`zarathustra submission resume` reveals a model of a continuous project",
    ],
)
def test_sentence_without_a_python_equivalent_stays_whole(text):
    assert to_python(f"{text}. Or use --drop.") == f"{text}. Or use `drop`."


def test_advice_names_only_calls_and_arguments_that_exist():
    paths = [call.rpartition(".") for call in COMPETITION_CALLS.values()]
    functions = [getattr(OWNERS[owner], name) for owner, _, name in paths]
    functions += [
        zarathustra.SubmissionHandle.extend,
        zarathustra.ProjectHandle.invite,
        zarathustra.create_module_competition,
    ]
    parameters = {name for function in functions for name in inspect.signature(function).parameters}
    assert {*KEYWORDS.values(), *(switch.partition("=")[0] for switch in SWITCHES.values())} <= parameters


def test_unknown_metric_names_the_argument_and_a_way_out(tmp_path):
    with pytest.raises(zarathustra.Invalid, match=r"`metric` must be one of .* your own `loss`"):
        zarathustra.create_competition(tmp_path, {"y": [1]}, target="y", deadline="30d", metric="rouge")


def test_warning_of_a_python_call_is_reworded():
    async def warn() -> None:
        warn_user("Run `zarathustra project close 1`.")

    printed = []
    with print_warnings(printed.append):
        run_sync(warn())
    assert printed == ["Run `account.project(1).close()`."]
