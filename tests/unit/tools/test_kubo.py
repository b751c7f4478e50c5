"""Tests for finding or building Kubo for the nightly run, and for the message when that is impossible."""

from pathlib import Path

import pytest

from tools.kubo import BINARY_VARIABLE, NoKuboError, find_kubo


def test_explicitly_configured_kubo_binary_is_used(tmp_path: Path) -> None:
    program = tmp_path / "ipfs"
    program.touch(mode=0o755)
    assert find_kubo({BINARY_VARIABLE: str(program)}, tmp_path / "built") == program


@pytest.mark.parametrize(
    ("environment", "cause"), [({BINARY_VARIABLE: "nowhere"}, "names no program: nowhere"), ({}, "there is no Go")]
)
def test_missing_kubo_binary_and_compiler_are_reported(tmp_path: Path, environment: dict[str, str], cause: str) -> None:
    with pytest.raises(NoKuboError, match=cause):
        find_kubo({"PATH": str(tmp_path), **environment}, tmp_path / "built")


def test_previously_built_kubo_is_not_rebuilt(tmp_path: Path) -> None:
    built = tmp_path / "built"
    built.touch()
    assert find_kubo({"PATH": ""}, built) == built
