"""Runs the relayer's benchmark with a few entrants, so that its figures can always be measured again."""

import subprocess
import sys

import pytest

from tests.kit.paths import ROOT


@pytest.mark.slow
def test_benchmark_pays_the_best_entry_and_names_each_transaction() -> None:
    printed = subprocess.check_output(
        [sys.executable, "-m", "benchmarks.competitions.relayed", "6"], cwd=ROOT, text=True
    )

    assert "the best entry's wallet is paid" in printed
    assert {"registerMany:", "claimFor:", "enterAndReveal:", "settle:", "withdrawFor:"} <= set(printed.split())
