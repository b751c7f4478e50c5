"""Tells the tests that need torch from those that `make test` can run.

Here, torch stands for all that only `make prepare` installs, such as CatBoost, Polars and helm. A test file needs it if
it imports such a package, itself or at the top level of one of our modules. A file that gets there in another way, such
as a lazy import of the product or a subprocess, says so with `pytestmark = pytest.mark.torch`.

The other tests run with those packages hidden, so that a missing marker also fails on a machine that has them.
"""

import os
import re
from functools import cache
from pathlib import Path
from typing import Final

from tools.imports import find_loaded_packages
from tools.paths import ROOT

MARKER: Final = re.compile(r"^(pytestmark = .*| +)pytest\.mark\.torch\b", re.MULTILINE)  # a list may be wrapped
OPTIONAL_IMPORT: Final = re.compile(r'\bimportorskip\("(\w+)')  # would silently skip its test if the package is hidden
HIDING_FOLDER: Final = ROOT / "tools" / "hiding"


def needs_torch(file: Path, root: Path = ROOT) -> bool:
    source = file.read_text(encoding="utf-8")
    if MARKER.search(source):
        return True
    packages = find_loaded_packages(file, root).union(OPTIONAL_IMPORT.findall(source))
    return not packages.isdisjoint(list_large_packages())


def build_hiding_variables() -> dict[str, str]:
    """Return the environment variables with which Python does not find the packages that `make test` leaves out."""
    folders = filter(None, (str(HIDING_FOLDER), os.environ.get("PYTHONPATH")))
    return {"PYTHONPATH": os.pathsep.join(folders), "HIDDEN_PACKAGES": " ".join(sorted(list_large_packages()))}


@cache
def list_large_packages() -> frozenset[str]:
    """Return the Python packages that `make prepare` installs, but `make test` does not."""
    return frozenset((_read_lock("torch.txt") | _read_lock("imports.txt")) - _read_lock("python.txt"))


def _read_lock(name: str) -> set[str]:
    text = (ROOT / "locks" / name).read_text(encoding="utf-8")
    return {package.replace("-", "_") for package in re.findall(r"^([\w-]+)==", text, re.MULTILINE)}
