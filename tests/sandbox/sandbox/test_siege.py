"""Run a corpus of malicious programs in the sandbox, both as a project's evaluator and inside a live worker.

The tests repeat in each environment ("place") that operators use. A failure inside the sandbox proves nothing if the
environment itself blocks the program, so a second test requires most programs to succeed outside it.
"""

import json
import subprocess
import sys
from functools import lru_cache

import pytest

from tests.kit.paths import ROOT
from tests.kit.sandbox.attacker import ACHIEVED
from tests.kit.sandbox.corpus import PROGRAMS
from tests.kit.sizes import slow_except

COMMON = ["--worker", "--nobody --container"]
PLACES = slow_except([*COMMON, "--nobody --worker", "--container --worker", "--nobody --container --worker"], *COMMON)


@lru_cache
def lay_siege(place: str) -> dict[str, dict[str, str]]:
    """Run the corpus in one environment and return each program's report, grouped by host process."""
    command = [sys.executable, "-m", "tests.kit.sandbox.siege", *place.split()]
    output = subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE).stdout  # noqa: S603
    reports: dict[str, dict[str, str]] = json.loads(output)
    return reports


@pytest.mark.parametrize("name", PROGRAMS)
@pytest.mark.parametrize("place", PLACES)
def test_hostile_program_achieves_nothing_in_the_sandbox(place: str, name: str) -> None:
    reports = {process: programs[name] for process, programs in lay_siege(place).items() if process != "unjailed"}
    assert ACHIEVED not in reports.values(), reports


@pytest.mark.parametrize("place", PLACES)
def test_most_hostile_programs_succeed_outside_the_sandbox(place: str) -> None:
    assert [*lay_siege(place)["unjailed"].values()].count(ACHIEVED) >= 100
