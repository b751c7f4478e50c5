"""Follows `docs/guides/own-model.md`. With `-s`, it prints the real output, for updating the page."""

import os
import sys
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests.kit.pages import COMMAND, find_missing, save_scripts
from tests.kit.paths import ROOT
from tests.kit.terminal import run_command, run_network, skip_waiting

PAGE = (ROOT / "docs" / "guides" / "own-model.md").read_text(encoding="utf-8")


@pytest.mark.slow
def test_commands_print_the_documented_output(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    (tmp_path / "tutorial").mkdir()
    monkeypatch.chdir(tmp_path / "tutorial")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    save_scripts(PAGE)
    (start, _), *steps = COMMAND.findall(PAGE)
    missing = []

    with run_network(start):
        for command, shown in steps:
            with skip_waiting(2) if "release-test-set" in command else nullcontext():
                missing += find_missing(shown, run_command(command))

    assert any("You won" in shown for _, shown in steps)
    assert missing == []
