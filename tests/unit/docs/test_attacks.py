"""Tests that every entry in the documented lists of attacks and roles cites tests that exist."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
ROLES = ROOT / "docs" / "spec" / "contracts.md"
AUDITING = ROOT / "docs" / "spec" / "auditing.md"
NAMED = re.compile(r"`((?:test|invariant)_\w+)`")
DEFINED = re.compile(r"(?:function|def) ((?:test|invariant)_\w+)\(")


def test_every_attack_entry_names_tests() -> None:
    entries = re.split(r"^- ", AUDITING.read_text().partition("\n## Attacks\n")[2], flags=re.MULTILINE)[1:]

    assert entries
    assert [entry for entry in entries if not NAMED.search(entry)] == []


def test_every_role_row_names_tests() -> None:
    table = next(block for block in ROLES.read_text().split("\n\n") if block.startswith("| role |"))
    rows = table.splitlines()[2:]

    assert rows
    assert [row for row in rows if not NAMED.search(row)] == []


@pytest.mark.parametrize("page", [ROLES, AUDITING], ids=["roles", "auditing"])
def test_tests_named_on_the_page_exist(page: Path) -> None:
    files = [*(ROOT / "contracts" / "test").rglob("*.t.sol"), *(ROOT / "tests").rglob("test_*.py")]
    existing = {name for file in files for name in DEFINED.findall(file.read_text())}

    assert sorted(set(NAMED.findall(page.read_text())) - existing) == []
