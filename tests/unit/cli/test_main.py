"""Tests for behaviour that all CLI commands share: output, number handling and failures."""

import io
import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from zarathustra.bus.kafka.grants import SENT_BYTES_A_SECOND
from zarathustra.cli import INTERRUPTED
from zarathustra.cli.context import Steps
from zarathustra.cli.main import main


def run(*arguments: str) -> int:
    """Run the CLI and return its exit status. Any exception other than `SystemExit` fails the test."""
    with pytest.raises(SystemExit) as ended:
        main(arguments)
    return int(ended.value.code or 0)


def fill_output(monkeypatch: pytest.MonkeyPatch) -> None:
    """Redirect stdout to /dev/full, so that every write fails."""
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.FileIO("/dev/full", "w")))


def test_steps_continue_after_an_output_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    fill_output(monkeypatch)
    steps = Steps(as_json=False)
    steps.add("committed", "submission 1", index=1)
    steps.add("revealed", "submission 1", status="revealed")
    assert steps.document == {"index": 1, "status": "revealed"}


def test_output_failure_exits_with_an_error_message(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    fill_output(monkeypatch)
    assert run("reason", "oversize") == 1
    assert "No space left on device" in capsys.readouterr().err


def test_command_continues_if_messages_cannot_be_written() -> None:
    with Path("/dev/full").open("w") as full:
        ended = subprocess.run([sys.executable, "-m", "zarathustra.cli", "reason", "nope"], stderr=full, check=False)
    assert ended.returncode == 2  # the normal status for a usage error


@pytest.mark.parametrize(
    ("arguments", "keys"),
    [
        (("reason", "oversize"), {"code", "short", "long"}),
        (("topics", "acl", "alice", "--service", "indexer"), {"user", "rules"}),
    ],
)
def test_json_flag_prints_a_single_document(
    arguments: tuple[str, ...], keys: set[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(*arguments, "--json") == 0
    assert json.loads(capsys.readouterr().out).keys() == keys


def test_topics_acl_prints_rules_to_stdout_and_the_quota_to_stderr(capsys: pytest.CaptureFixture[str]) -> None:
    assert run("topics", "acl", "alice", "--service", "indexer") == 0
    said = capsys.readouterr()
    assert {line.split()[0] for line in said.out.splitlines()} == {"--add"}
    assert f"--entity-name alice --add-config producer_byte_rate={SENT_BYTES_A_SECOND}" in said.err


def test_character_unsupported_by_the_terminal_is_escaped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shown = io.BytesIO()
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(shown, encoding="latin-1"))
    assert run("project", "init", str(tmp_path / "x…")) == 0
    assert rb"x\u2026/terms.toml" in shown.getvalue()


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("project", "show", "1_0"), "'1_0' is not a whole number"),
        (("project", "show", "１"), "'１' is not a whole number"),
        (("project", "watch", "1", "--timeout", "nan"), "'nan' is not a number of seconds"),
        (("project", "show", "1", "--network", "/dev/zero"), "'/dev/zero' is not a regular file"),
        (("operator", "status", "0" * 300), "is not an address"),
    ],
)
def test_odd_value_that_python_would_accept_is_a_usage_error(
    arguments: tuple[str, ...], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(*arguments) == 2
    assert message in capsys.readouterr().err


def test_interrupt_during_startup_exits_as_interrupted() -> None:
    interrupt = "signal.signal(signal.SIGALRM, signal.default_int_handler); signal.setitimer(signal.ITIMER_REAL, 0.01)"
    command = [sys.executable, "-c", f"import signal; from zarathustra.cli import run; {interrupt}; run()"]
    assert subprocess.run(command, cwd=ROOT, capture_output=True, check=False).returncode == INTERRUPTED  # noqa: S603
