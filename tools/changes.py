"""Finds the changed files of a clone, and the test files that belong to them, for `make test-changed`.

This gives quick feedback, and can miss a test that a change breaks from a distance. The gate finds those.
"""

import subprocess
from collections.abc import Iterable, Sequence
from pathlib import Path

from tools.imports import read_imports
from tools.paths import ROOT


def list_changed_files(base: str, root: Path = ROOT) -> list[Path]:
    """List the files that differ from where HEAD left `base`, committed or not. Raises ValueError if git fails."""
    tracked = _run_git(root, "diff", "--name-only", "--no-renames", "-z", "--merge-base", base, "--")
    untracked = _run_git(root, "ls-files", "--others", "--exclude-standard", "-z")
    return sorted(Path(name) for name in (tracked + untracked).split("\0") if name)


def _run_git(root: Path, *arguments: str) -> str:
    done = subprocess.run(("git", *arguments), cwd=root, capture_output=True, text=True, check=False)
    if done.returncode:
        reason = done.stderr.partition("\n")[0]
        raise ValueError(f"git cannot list the changes ({reason}). In a clone, name a base, as in BASE=origin/main")
    return done.stdout


def list_test_files(root: Path = ROOT) -> list[Path]:
    return sorted(file.relative_to(root) for file in (root / "tests").rglob("test_*.py"))


def find_tests(changed: Iterable[Path], root: Path = ROOT) -> list[Path]:
    """Return the changed test files, and those that belong to the other changed files. Paths are relative to `root`."""
    tests = list_test_files(root)
    quick_tests = [test for test in tests if not test.is_relative_to("tests/e2e")]  # whole networks take minutes
    found: set[Path] = set()
    for file in changed:
        if file.is_relative_to("tests") and file.match("test_*.py"):
            found.update({file}.intersection(tests))
        else:
            found.update(_find_own_tests(file, quick_tests, root))
    return sorted(found)


def _find_own_tests(file: Path, tests: Sequence[Path], root: Path) -> list[Path]:
    """Return the tests of the file's package that name or import it. Failing that, look further."""
    if file.suffix == ".md":
        return [test for test in tests if test.is_relative_to("tests/unit/docs")]
    module = ".".join(file.with_suffix("").parts).removesuffix(".__init__")
    importers = [test for test in tests if module in read_imports(root / test, with_nested=True)]
    if file.is_relative_to("tests"):  # a part of the kit, a conftest.py or a golden file
        return importers or [test for test in tests if test.is_relative_to(file.parent) and file.parent.name != "tests"]
    package = Path(*file.parent.parts[1:]) if file.is_relative_to("zarathustra") else file.parent
    neighbours = [test for test in tests if Path(*test.parent.parts[2:]) == package]
    own = [test for test in neighbours if test.stem == f"test_{file.stem}" or test in importers]
    return own or importers or _find_nearest_unit_tests(package, tests)


def _find_nearest_unit_tests(package: Path, tests: Sequence[Path]) -> list[Path]:
    for folder in (package, *package.parents):
        if found := [test for test in tests if test.parent == "tests/unit" / folder]:
            return found
    return []
