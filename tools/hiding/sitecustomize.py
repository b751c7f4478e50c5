"""Makes the packages in the variable `HIDDEN_PACKAGES` look as if they were not installed.

Python imports this file when it starts, if this folder is on `PYTHONPATH`. So it also applies to a test's subprocesses.
"""

import os
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType

HIDDEN = frozenset(os.environ.get("HIDDEN_PACKAGES", "").split())


class HidingFinder(PathFinder):
    """Python's finder for `sys.path`, except that it does not find the hidden packages."""

    @classmethod
    def find_spec(
        cls, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        return None if fullname in HIDDEN else super().find_spec(fullname, path, target)


sys.meta_path[:] = [HidingFinder if finder is PathFinder else finder for finder in sys.meta_path]
