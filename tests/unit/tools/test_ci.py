"""Tests how `.ci/run` installs its programs, on a PATH that has only stand-ins."""

import shutil
import subprocess

import pytest

from tools.paths import ROOT

INSTALL = "-qq install --yes --no-install-recommends nginx postgresql prometheus"


@pytest.mark.parametrize(
    ("user", "status", "ci", "installer", "runs_gate"),
    [
        (0, 0, "true", "apt-get", True),
        (1001, 0, "true", "sudo -n apt-get", True),
        (1001, 1, "true", "sudo -n apt-get", False),
        (1001, 1, "", "sudo -n apt-get", True),
    ],
)
def test_missing_programs_are_installed_and_ci_fails_without_them(user, status, ci, installer, runs_gate, tmp_path):
    record = 'echo "${0##*/} $*" >> log'
    programs = {"id": f"echo {user}", "dirname": "echo tools", "chromium": "", "python3": "", "make": record}
    for name, body in (programs | dict.fromkeys(("sudo", "apt-get"), f"{record}; exit {status}")).items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "tools").mkdir()
    (tmp_path / "tools/real_parts.py").touch()

    command = [shutil.which("bash"), ROOT / ".ci/run"]
    done = subprocess.run(command, cwd=tmp_path, env={"PATH": str(tmp_path), "CI": ci}, check=False)  # noqa: S603

    log = (tmp_path / "log").read_text().splitlines()
    assert f"{installer} {INSTALL}" in log
    assert (done.returncode == 0, log[-1].startswith("make")) == (runs_gate, runs_gate)
