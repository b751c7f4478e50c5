"""Measures the startup CPU time and memory of commands and services: `python -m benchmarks.startup`.

The comparison is a Python process that does nothing. Each case runs five times in new processes, and the minimum
counts, because other load on the machine can only add time.
"""

import os
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from zarathustra.cli.start import FOLDER, SERVICES

RUNS: Final = 5
COMMANDS: Final = (
    "--version",
    "--help",
    "reason oversize",
    "project --help",
    "submission submit --help",
    "devnet --help",
)
MIB: Final = 1024  # ru_maxrss is in KiB


@dataclass(frozen=True)
class Cost:
    """The CPU time and peak memory of one process."""

    cpu_seconds: float
    memory_mib: float


def main() -> None:
    """Measure and print."""
    cases: dict[str, tuple[str, ...]] = {"python -c pass": ("-c", "pass")}
    cases |= {f"zarathustra {text}": ("-m", "zarathustra.cli", *text.split()) for text in COMMANDS}
    cases["imports of an entrant's script"] = ("-c", "from zarathustra import Zarathustra; import web3")
    cases |= {f"imports of {name}": ("-c", f"import services.{name}.wiring") for name in SERVICES}
    print(f"{'':<36}{'CPU s':>8}{'MiB':>8}")
    for name, arguments in cases.items():
        costs = [measure(arguments) for _ in range(RUNS)]
        cpu_seconds = min(cost.cpu_seconds for cost in costs)
        print(f"{name:<36}{cpu_seconds:>8.2f}{min(cost.memory_mib for cost in costs):>8.0f}")


def measure(arguments: Sequence[str]) -> Cost:
    """Run Python once. Raises CalledProcessError if it fails."""
    process = subprocess.Popen([sys.executable, *arguments], cwd=FOLDER, stdout=subprocess.DEVNULL)  # noqa: S603
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, process.args)
    return Cost(usage.ru_utime + usage.ru_stime, usage.ru_maxrss / MIB)


if __name__ == "__main__":
    main()
