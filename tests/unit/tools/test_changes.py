"""Tests which files `make test-changed` takes as changed, and which tests belong to them."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tools.changes import find_tests, list_changed_files

TESTS = {
    "unit/core/test_fees.py": "",
    "unit/core/test_rewards.py": "from zarathustra.core import fees, rewards",
    "property/core/test_fees.py": "",
    "chain/sdk/test_paying.py": "from zarathustra.core.fees import Fee\nfrom zarathustra.core.bonds import Bond",
    "e2e/devnet/test_demo.py": "from zarathustra.core.bonds import Bond",
    "unit/services/portal/test_pages.py": "from tests.kit.pages import render",
    "unit/docs/test_links.py": "",
    "golden/wire/test_bytes.py": "",
}


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def run_git(root: Path, *arguments: str) -> None:
    command = ("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", *arguments)
    subprocess.run(command, cwd=root, env={"PATH": os.environ["PATH"]}, check=True)  # noqa: S603


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        (
            "zarathustra/core/fees.py",
            ["property/core/test_fees.py", "unit/core/test_fees.py", "unit/core/test_rewards.py"],
        ),
        ("zarathustra/core/bonds.py", ["chain/sdk/test_paying.py"]),
        ("services/portal/templates/home.html", ["unit/services/portal/test_pages.py"]),
        ("tests/kit/pages.py", ["unit/services/portal/test_pages.py"]),
        ("tests/golden/wire.json", ["golden/wire/test_bytes.py"]),
        ("tests/e2e/devnet/test_demo.py", ["e2e/devnet/test_demo.py"]),
        ("docs/install.md", ["unit/docs/test_links.py"]),
        ("tests/unit/core/test_deleted.py", []),
        ("tests/conftest.py", []),
    ],
)
def test_nearest_tests_belong_to_a_file(changed: str, expected: list[str], tmp_path: Path) -> None:
    for name, source in TESTS.items():
        write(tmp_path / "tests" / name, source)

    assert find_tests([Path(changed)], tmp_path) == [Path("tests", name) for name in expected]


@pytest.mark.skipif(shutil.which("git") is None, reason="needs git")
def test_changes_are_those_of_the_branch_and_of_the_working_tree(tmp_path: Path) -> None:
    def commit(*names: str) -> None:
        for name in names:
            write(tmp_path / name, "ignored\n")
        run_git(tmp_path, "add", *names)
        run_git(tmp_path, "commit", "--message=Add files")

    run_git(tmp_path, "init", "--initial-branch=main")
    commit(".gitignore", "edited", "deleted", "unchanged")
    run_git(tmp_path, "branch", "feature")
    commit("later on main")
    run_git(tmp_path, "switch", "feature")
    commit("committed")
    (tmp_path / "deleted").unlink()
    for name in ("edited", "ignored", "new/café"):
        write(tmp_path / name, "new")

    assert list(map(str, list_changed_files("main", tmp_path))) == ["committed", "deleted", "edited", "new/café"]
    with pytest.raises(ValueError, match=r"git cannot list the changes .*master.* name a base"):
        list_changed_files("master", tmp_path)
