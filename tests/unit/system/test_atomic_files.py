"""Tests that new files are created atomically and never overwrite existing ones."""

import errno
import os
import stat
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest

from tests.kit.effects import Effects, Killed, watch_folder
from tests.kit.full_disk import limit_files
from zarathustra.system.atomic_files import PRIVATE, SHARED, create_file, replace_file, sync_folder, write_new

WriteFile = Callable[..., None]


def test_write_new_does_not_overwrite_an_existing_file(tmp_path: Path) -> None:
    path = tmp_path / "key"
    write_new(path, b"first", mode=PRIVATE)
    with pytest.raises(FileExistsError):
        write_new(path, b"other", mode=PRIVATE)
    assert (path.read_bytes(), path.stat().st_mode & 0o777) == (b"first", PRIVATE)


def test_write_new_leaves_nothing_behind_on_a_full_disk(tmp_path: Path) -> None:
    with limit_files(1), pytest.raises(OSError, match="large"):
        write_new(tmp_path / "block", b"content", mode=PRIVATE)
    assert list(tmp_path.iterdir()) == []


def test_sync_folder_closes_its_file_descriptor(tmp_path: Path) -> None:
    opened = len(os.listdir("/proc/self/fd"))
    sync_folder(tmp_path)
    assert len(os.listdir("/proc/self/fd")) == opened


@pytest.mark.parametrize("write", [create_file, replace_file])
def test_write_killed_at_any_step_leaves_the_old_or_the_new_file(tmp_path: Path, write: WriteFile) -> None:
    path = tmp_path / "file"
    old = None if write is create_file else b"old"
    found = set()
    for allowed in range(5):
        path.unlink(missing_ok=True)
        if old is not None:
            path.write_bytes(old)
        with suppress(Killed), watch_folder(tmp_path, Effects(allowed)):
            write(path, b"new", mode=PRIVATE)
        found.add(path.read_bytes() if path.exists() else None)
    assert found == {old, b"new"}


def test_create_file_does_not_overwrite_an_existing_file(tmp_path: Path) -> None:
    create_file(tmp_path / "key", b"first", mode=PRIVATE)
    with pytest.raises(FileExistsError):
        create_file(tmp_path / "key", b"other", mode=PRIVATE)
    assert [path.read_bytes() for path in tmp_path.iterdir()] == [b"first"]


def test_create_file_works_without_hard_links_or_directory_fsync(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EPERM, "test")

    monkeypatch.setattr(os, "link", refuse)
    real_sync = os.fsync
    monkeypatch.setattr(os, "fsync", lambda one: refuse() if stat.S_ISDIR(os.fstat(one).st_mode) else real_sync(one))
    test_create_file_does_not_overwrite_an_existing_file(tmp_path)


def test_replace_file_preserves_a_symlink_and_the_targets_mode(tmp_path: Path) -> None:
    create_file(tmp_path / "file", b"old", mode=PRIVATE)
    (tmp_path / "link").symlink_to("file")
    replace_file(tmp_path / "link", b"new", mode=SHARED)
    assert (tmp_path / "link").is_symlink()
    assert ((tmp_path / "file").read_bytes(), (tmp_path / "file").stat().st_mode & 0o777) == (b"new", PRIVATE)
