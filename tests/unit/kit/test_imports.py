"""Benchmarks build on the kit, so an import in the other direction would be a cycle."""

import re

from tests.kit.paths import ROOT


def test_no_test_imports_a_benchmark() -> None:
    pattern = re.compile(rb"^ *(from|import) benchmarks\b", re.MULTILINE)
    assert [path for path in (ROOT / "tests").rglob("*.py") if pattern.search(path.read_bytes())] == []
