"""Runs the installed demo and the converters' tests on the newest releases that our ranges allow.

Users get those releases, while every other check runs on the locked ones. Run `python -m tools.newest demo`, or
`python -m tools.newest converters [PYTEST ARGUMENTS]`.
"""

import argparse
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tools.environments import ALL_EXTRAS, TEST_LIBRARIES, create_environment
from tools.paths import ROOT

FOLDER: Final = ROOT / ".cache" / "newest"
TESTS: Final = ("tests/unit/converters",)


def run_demo() -> int:
    """Install the wheel with only the extra that the demo asks for, and run the demo outside the repository."""
    with TemporaryDirectory() as name:
        subprocess.check_call([sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", name], cwd=ROOT)
        (wheel,) = Path(name).glob("*.whl")
        python = create_environment(FOLDER / "demo", Path(sys.executable), [f"{wheel}[devnet]"])
        return subprocess.call([python.with_name("zarathustra"), "devnet", "demo"], cwd=name)


def run_converters(arguments: Sequence[str]) -> int:
    project = f"--editable={ROOT}[{','.join(ALL_EXTRAS)}]"
    python = create_environment(FOLDER / "converters", Path(sys.executable), [project, *TEST_LIBRARIES])
    return subprocess.call([python, "-m", "pytest", "-q", *(arguments or TESTS)], cwd=ROOT)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.newest", description=__doc__)
    parser.add_argument("part", choices=["demo", "converters"])
    parser.add_argument("arguments", nargs=argparse.REMAINDER, help="for pytest")
    options = parser.parse_args()
    return run_demo() if options.part == "demo" else run_converters(options.arguments)


if __name__ == "__main__":
    sys.exit(main())
