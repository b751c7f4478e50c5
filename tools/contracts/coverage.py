"""Measures the line coverage of `contracts/src`, and fails below 95 %: `python -m tools.contracts.coverage`.

Gas tests are left out. For coverage, forge compiles without the optimizer, into separate folders.
"""

import argparse
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tools.contracts.solidity import CONTRACTS, SOURCES, environment, find_forge

LEAST_PERCENT = 95.0
SETTINGS = {
    "FOUNDRY_PROFILE": "quick",
    "FOUNDRY_DENY": "never",  # the gate shows warnings already
    "FOUNDRY_OUT": "out/coverage",
    "FOUNDRY_CACHE_PATH": "cache/coverage",
}


@dataclass(frozen=True)
class Coverage:
    """Line coverage of one file: the execution count of each line that has code."""

    runs: Mapping[int, int]

    @property
    def covered(self) -> int:
        return sum(count > 0 for count in self.runs.values())

    @property
    def uncovered(self) -> list[int]:
        return sorted(line for line, count in self.runs.items() if count == 0)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.contracts.coverage", description=__doc__)
    parser.add_argument("--contracts", type=Path, default=CONTRACTS, help="another copy of the contracts")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        report = Path(folder) / "lcov.info"
        measure(arguments.contracts, report)
        files = parse_lcov(report.read_text())
    print(render(files))
    return verdict_of(files)


def verdict_of(files: Mapping[str, Coverage]) -> int:
    """Return the exit status: 0 if the coverage is high enough, else 1."""
    return 0 if percent(files) >= LEAST_PERCENT else 1


def measure(contracts: Path, report: Path) -> None:
    """Run all tests with forge's counters. Raises RuntimeError when one fails."""
    command = [find_forge(contracts), "coverage", "--report", "lcov", "--report-file", str(report)]
    run = subprocess.run(command, cwd=contracts, env={**environment(), **SETTINGS}, check=False)
    if run.returncode != 0:
        raise RuntimeError(f"forge coverage ended with status {run.returncode}")


def parse_lcov(text: str) -> dict[str, Coverage]:
    """The files of `src`, from LCOV's text: `SF:` names a file, `DA:` a line and its count.

    >>> parse_lcov("SF:src/A.sol\\nDA:3,1\\nDA:4,0\\nend_of_record\\nSF:test/A.t.sol\\nDA:1,1\\n")
    {'src/A.sol': Coverage(runs={3: 1, 4: 0})}
    """
    runs: dict[str, dict[int, int]] = {}
    file = ""
    for line in text.splitlines():
        kind, _, value = line.partition(":")
        if kind == "SF":
            file = value
        elif kind == "DA" and file.startswith(f"{SOURCES}/"):
            number, count = map(int, value.split(",")[:2])
            known = runs.setdefault(file, {})
            known[number] = max(count, known.get(number, 0))
    return {name: Coverage(counts) for name, counts in sorted(runs.items())}


def percent(files: Mapping[str, Coverage]) -> float:
    """Compute the percentage of covered lines. Raises ValueError if no line was measured."""
    lines = sum(len(file.runs) for file in files.values())
    if not lines:
        raise ValueError("no line was measured")
    return 100 * sum(file.covered for file in files.values()) / lines


def render(files: Mapping[str, Coverage]) -> str:
    """Format a coverage table that lists each file's uncovered lines."""
    rows = [
        f"{name:<40} {file.covered:>4} of {len(file.runs):>4}  {', '.join(map(str, file.uncovered))}".rstrip()
        for name, file in files.items()
    ]
    return "\n".join([*rows, f"lines covered: {percent(files):.1f} %; at least {LEAST_PERCENT} % are wanted"])


if __name__ == "__main__":
    sys.exit(main())
