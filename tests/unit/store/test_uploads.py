"""Tests that uploads to the embedded store are atomic and respect its size limits."""

import os
import shutil
import time
from pathlib import Path

import pytest

from zarathustra.core.errors import Invalid, Retry
from zarathustra.store.blocks import DirectoryBlocks
from zarathustra.store.cid import BlockId, Codec, compute_block_id
from zarathustra.store.space import SpaceLimits

FIRST, SECOND = b"first block", b"second block"


def id_of(block: bytes) -> BlockId:
    return compute_block_id(Codec.RAW, block)


def files_in(root: Path) -> list[str]:
    return [path.name for path in root.rglob("*") if path.is_file() and path.name != "lock"]


def test_committed_upload_stores_every_block(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        upload = blocks.begin_upload()
        for block in (FIRST, SECOND, FIRST):
            upload.put(id_of(block), block)
        with pytest.raises(Retry):
            blocks.get(id_of(FIRST))  # blocks are invisible until the commit
        upload.commit()
        upload.close()
        assert (blocks.get(id_of(FIRST)), blocks.get(id_of(SECOND))) == (FIRST, SECOND)
        assert blocks.space.used_bytes == len(FIRST) + len(SECOND)


def test_upload_closed_without_a_commit_leaves_nothing_behind(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        upload = blocks.begin_upload()
        upload.put(id_of(FIRST), FIRST)
        upload.close()
        upload.close()
        assert (files_in(tmp_path), list((tmp_path / "incoming").iterdir())) == ([], [])
        assert blocks.space.used_bytes == 0


def test_upload_whose_commit_fails_uses_no_space(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        upload = blocks.begin_upload()
        upload.put(id_of(FIRST), FIRST)
        shutil.rmtree(tmp_path / "blocks")
        with pytest.raises(FileNotFoundError):
            upload.commit()
        upload.close()
        assert blocks.space.used_bytes == 0


def test_write_from_a_thread_after_close_is_rejected(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        upload = blocks.begin_upload()
        upload.close()
        with pytest.raises(RuntimeError):
            upload.put(id_of(FIRST), FIRST)
        with pytest.raises(RuntimeError):
            upload.commit()
        assert files_in(tmp_path) == []


def test_failed_upload_keeps_blocks_that_were_already_stored(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.put(id_of(FIRST), FIRST)
        upload = blocks.begin_upload()
        upload.put(id_of(FIRST), FIRST)
        with pytest.raises(Invalid):
            upload.put(id_of(SECOND), FIRST)
        upload.close()
        assert blocks.get(id_of(FIRST)) == FIRST
        assert blocks.space.used_bytes == len(FIRST)


def test_upload_interrupted_by_a_crash_is_removed_and_not_counted(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.put(id_of(FIRST), FIRST)
        blocks.begin_upload().put(id_of(SECOND), SECOND)
    with DirectoryBlocks(tmp_path) as blocks:
        assert files_in(tmp_path) == [id_of(FIRST).digest.hex()]
        assert blocks.space.used_bytes == len(FIRST)


@pytest.mark.parametrize(("quota", "is_stored"), [(len(FIRST), True), (len(FIRST) - 1, False)])
def test_quota_can_be_filled_to_the_last_byte(tmp_path: Path, quota: int, is_stored: bool) -> None:
    with DirectoryBlocks(tmp_path, SpaceLimits(quota_bytes=quota, min_free_bytes=0)) as blocks:
        if is_stored:
            blocks.put(id_of(FIRST), FIRST)
        else:
            with pytest.raises(Retry, match=r"^store_full:"):
                blocks.put(id_of(FIRST), FIRST)
        assert blocks.space.used_bytes == (len(FIRST) if is_stored else 0)


def test_put_that_would_leave_too_little_free_space_is_rejected(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path, SpaceLimits(min_free_bytes=1 << 60)) as blocks:
        with pytest.raises(Retry, match=r"^store_full:"):
            blocks.put(id_of(FIRST), FIRST)
        assert blocks.space.is_full


def test_existing_block_is_accepted_when_the_quota_is_full(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path, SpaceLimits(quota_bytes=len(FIRST), min_free_bytes=0)) as blocks:
        blocks.put(id_of(FIRST), FIRST)
        blocks.put(id_of(FIRST), FIRST)
        assert blocks.space.used_bytes == len(FIRST)


def test_repaired_block_is_counted_once(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.put(id_of(FIRST), FIRST)
        [path] = tmp_path.glob("blocks/*/*")
        path.write_bytes(b"x")
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.put(id_of(FIRST), FIRST)
        assert blocks.space.used_bytes == len(FIRST)


def test_upload_fails_if_a_reused_block_is_removed_concurrently(tmp_path: Path) -> None:
    """Otherwise the client would be told that its file is stored, and would pin a file with a missing block."""
    with DirectoryBlocks(tmp_path) as blocks:
        upload = blocks.begin_upload()
        for block in (FIRST, SECOND):
            blocks.put(id_of(block), block)
            upload.put(id_of(block), block)
        blocks.remove_if_unused_since(id_of(FIRST).digest, time.time() + 60)
        with pytest.raises(Retry):
            upload.commit()


def test_block_stored_exactly_at_the_cutoff_is_kept(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.put(id_of(FIRST), FIRST)
        [path] = tmp_path.glob("blocks/*/*")
        os.utime(path, (1000, 1000))
        assert not blocks.remove_if_unused_since(id_of(FIRST).digest, 1000.0)
        assert blocks.remove_if_unused_since(id_of(FIRST).digest, 1000.1)
