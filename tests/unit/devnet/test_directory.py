"""Tests of the folders that a local network accepts."""

from pathlib import Path

import pytest

from devnet.parts.chain import ChainError
from devnet.resume import claim_directory


def test_folder_is_resumed_only_by_up_and_only_once_at_a_time(tmp_path: Path) -> None:
    for _ in range(2):
        with claim_directory(tmp_path, can_resume=True):
            assert "already running" in refuse(tmp_path, can_resume=True)
    assert "cannot resume" in refuse(tmp_path, can_resume=False)


def test_users_own_files_are_left_alone(tmp_path: Path) -> None:
    (file := tmp_path / "chain").touch()
    assert "cannot resume" in refuse(tmp_path, can_resume=True)
    assert "as a folder" in refuse(file, can_resume=True)
    assert [*tmp_path.iterdir()] == [file]


def refuse(directory: Path, *, can_resume: bool) -> str:
    with pytest.raises(ChainError) as refused, claim_directory(directory, can_resume=can_resume):
        pass
    return str(refused.value)
