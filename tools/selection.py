"""Divides the Python tests among checks, so that each test is in exactly one.

The marker `slow` decides between the gate and the nightly run. Within a run, a test belongs to the check with the
longest path that contains it. One check has the path `tests`, and so takes every test that no other check names.
"""

import sys
from collections.abc import Mapping, Sequence
from pathlib import PurePath
from typing import Final

GATE: Final = "not slow"
NIGHTLY: Final = "slow"


def build_commands(paths: Mapping[str, Sequence[str]], markers: str) -> dict[str, tuple[str, ...]]:
    """Return each check's pytest command, given its paths below `tests`. Raises ValueError if none has the path `.`."""
    claimed = [PurePath("tests", path) for own in paths.values() for path in own]
    if PurePath("tests") not in claimed or len(set(claimed)) < len(claimed):
        raise ValueError("each path needs exactly one check, and one check must take the remaining tests")
    commands = {}
    for name, own in paths.items():
        roots = [PurePath("tests", path) for path in own]
        ignored = [path for path in claimed if any(root in path.parents for root in roots)]
        commands[name] = build_command(markers, *roots, *(f"--ignore={path}" for path in ignored))
    return commands


def build_command(markers: str, *selection: PurePath | str) -> tuple[str, ...]:
    return (sys.executable, "-m", "pytest", "-q", "-m", markers, *map(str, selection))


def find_check(paths: Mapping[str, Sequence[str]], file: PurePath) -> str:
    """Return the name of the check that a test file belongs to. The file is relative to the repository."""
    checks = {PurePath("tests", path): name for name, own in paths.items() for path in own}
    return next(checks[path] for path in (file, *file.parents) if path in checks)
