"""Tests how `.ci/run` installs its programs, on a PATH that has only stand-ins."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tools.paths import ROOT

INSTALL = "-qq install --yes --no-install-recommends nginx postgresql prometheus prometheus-alertmanager"
GATE = ["make test", "make prepare", "make test-rest"]


def run_ci(folder: Path, *options: str, user: int = 0, ci: str = "true", failing: str = "") -> tuple[int, list[str]]:
    """Return the script's exit status and the commands that it ran. Those that match the pattern `failing` fail."""
    record = f'line="${{0##*/}} $*"; echo "$line" >> log; case "$line" in {failing or "none"}) exit 1;; esac'
    programs = {"id": f"echo {user}", "dirname": "echo tools", "chromium": "", "python3.14": ""}
    for name, body in (programs | dict.fromkeys(("sudo", "apt-get", "make", "nice"), record)).items():
        (folder / name).write_text(f"#!/bin/sh\n{body}\n")
        (folder / name).chmod(0o755)
    (folder / "tools").mkdir()
    (folder / "tools/real_parts.py").touch()

    command = [shutil.which("bash"), ROOT / ".ci/run", *options]
    done = subprocess.run(command, cwd=folder, env={"PATH": str(folder), "CI": ci}, check=False)  # noqa: S603
    return done.returncode, (folder / "log").read_text().splitlines()


def list_targets(log: list[str]) -> list[str]:
    return [line for line in log if line.startswith("make")]


@pytest.mark.parametrize(
    ("user", "failing", "ci", "installer", "runs_gate"),
    [
        (0, "", "true", "apt-get", True),
        (1001, "", "true", "sudo -n apt-get", True),
        (1001, "sudo*", "true", "sudo -n apt-get", False),
        (1001, "sudo*", "", "sudo -n apt-get", True),
    ],
)
def test_missing_programs_are_installed_and_ci_fails_without_them(user, failing, ci, installer, runs_gate, tmp_path):
    status, log = run_ci(tmp_path, user=user, ci=ci, failing=failing)

    assert f"{installer} {INSTALL}" in log
    assert (status == 0, list_targets(log) == GATE) == (runs_gate, runs_gate)


@pytest.mark.parametrize("options", [(), ("--install-only",)])
def test_failed_build_of_geth_fails_the_script(options, tmp_path):
    status, log = run_ci(tmp_path, *options, ci="", failing="*DEVNET_GETH")

    assert status == 1
    assert "make test-rest" not in log


@pytest.mark.parametrize("command", GATE)
def test_failed_target_fails_the_gate_and_the_others_still_run(command, tmp_path):
    status, log = run_ci(tmp_path, failing=f'"{command}"')

    assert (status, list_targets(log)) == (1, GATE)


def test_install_only_runs_no_check(tmp_path):
    status, log = run_ci(tmp_path, "--install-only")

    assert (status, list_targets(log)) == (0, [])
    assert any(line.endswith("DEVNET_GETH") for line in log)
