"""Runs a reader in a process of its own, for libraries that can crash on a user's file."""

import os
import subprocess
import sys
from types import ModuleType


def run_reader(script: ModuleType, content: bytes, *arguments: str) -> subprocess.CompletedProcess[bytes]:
    """Run one of our modules as a script, with a file's content on its stdin."""
    return subprocess.run(  # noqa: S603
        [sys.executable, "-P", str(script.__file__), *arguments],
        input=content,
        capture_output=True,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        check=False,
    )
