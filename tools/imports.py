"""Finds the imports of the repository's Python files, without running them.

Parsing every file would take seconds in each run of the checks. The formatter gives all imports the same shape, so a
regular expression is enough.
"""

import re
from functools import cache
from pathlib import Path
from typing import Final

LONG_STRING: Final = re.compile(r'"""[\s\S]*?"""')  # can hold a script, which has imports of its own
STATEMENT: Final = re.compile(r"^( *)(?:import ([\w.]+)|from ([\w.]+) import (\([^)]*\)|.*))", re.MULTILINE)


@cache
def read_imports(file: Path, *, with_nested: bool = False) -> frozenset[str]:
    """Return the dotted names that a file imports. `with_nested` adds the imports in functions and other blocks."""
    source = LONG_STRING.sub("", file.read_text(encoding="utf-8"))
    names = set()
    for indent, module, package, members in STATEMENT.findall(source):
        if with_nested or not indent:
            names.add(module or package)
            names.update(f"{package}.{member}" for member in re.findall(r"\w+", members))  # each may be a module
    return frozenset(names)


def find_loaded_packages(file: Path, root: Path) -> set[str]:
    """Return the top-level packages that a file imports anywhere, or that load with its imports from `root`."""
    waiting = set(read_imports(file, with_nested=True))
    loaded: set[str] = set()
    while waiting:
        loaded |= waiting
        waiting = {name for module in waiting for name in _list_loaded_with(module, root)} - loaded
    return {name for name in loaded if "." not in name}


@cache
def _list_loaded_with(module: str, root: Path) -> frozenset[str]:
    """Return a module's parent package and, if the module is below `root`, the imports at its top level."""
    path = root.joinpath(*module.split("."))
    files = [file for file in (path.with_suffix(".py"), path / "__init__.py") if file.is_file()]
    parent = module.rpartition(".")[0] or module
    return frozenset({parent}).union(*map(read_imports, files))
