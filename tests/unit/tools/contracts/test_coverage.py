"""Tests for the contract coverage tool: LCOV parsing, the threshold and the list of uncovered lines."""

from pathlib import Path

import pytest

from tools.contracts.coverage import LEAST_PERCENT, Coverage, measure, parse_lcov, percent, render, verdict_of

LCOV = """TN:
SF:src/A.sol
FN:1,A.f
DA:3,7
DA:4,0
DA:5,1
LF:3
end_of_record
SF:src/libraries/B.sol
DA:9,0
end_of_record
SF:test/A.t.sol
DA:1,0
end_of_record
"""


def test_coverage_counts_sources_but_not_tests() -> None:
    files = parse_lcov(LCOV)
    assert list(files) == ["src/A.sol", "src/libraries/B.sol"]
    assert files["src/A.sol"].covered == 2
    assert files["src/A.sol"].uncovered == [4]


def test_duplicate_lcov_line_uses_the_larger_count() -> None:
    """A library is in the report once for each contract that inlines it."""
    files = parse_lcov(
        "SF:src/A.sol\nDA:3,0\nend_of_record\nSF:src/A.sol\nDA:3,2\nend_of_record\nSF:src/A.sol\nDA:3,0\n"
    )
    assert files == {"src/A.sol": Coverage({3: 2})}


def test_coverage_percentage_is_computed_over_lines_not_files() -> None:
    assert percent(parse_lcov(LCOV)) == 50.0


def test_empty_coverage_is_an_error() -> None:
    with pytest.raises(ValueError, match="no line was measured"):
        percent({})


@pytest.mark.parametrize(("covered", "status"), [(94, 1), (95, 0), (100, 0)])
def test_coverage_check_passes_from_95_percent(covered: int, status: int) -> None:
    assert LEAST_PERCENT == 95.0
    files = {"src/A.sol": Coverage({line: int(line < covered) for line in range(100)})}
    assert verdict_of(files) == status


def test_uncovered_lines_are_listed_by_file() -> None:
    rows = render(parse_lcov(LCOV)).splitlines()
    assert rows[0].split() == ["src/A.sol", "2", "of", "3", "4"]
    assert rows[1].split() == ["src/libraries/B.sol", "0", "of", "1", "9"]
    assert rows[-1].startswith("lines covered: 50.0 %")


def test_forge_failure_raises_an_error(tmp_path: Path) -> None:
    forge = tmp_path / "node_modules" / "@foundry-rs" / "forge-linux-amd64" / "bin" / "forge"
    forge.parent.mkdir(parents=True)
    forge.write_text("#!/bin/sh\nexit 1\n")
    forge.chmod(0o755)
    with pytest.raises(RuntimeError, match="forge"):
        measure(tmp_path, tmp_path / "lcov.info")
