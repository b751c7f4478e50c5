"""Tests for the command line of `tools.checks`."""

import subprocess
import sys

from tools.paths import ROOT


def test_nightly_run_with_an_unknown_tier_lists_the_valid_tiers() -> None:
    command = (sys.executable, "-m", "tools.checks", "--nightly", "--only", "nothing")
    done = subprocess.run(command, check=False, cwd=ROOT, capture_output=True, text=True)  # noqa: S603  our own program

    assert done.returncode == 2
    assert "there are lint, contracts, chain" in done.stderr
