import os
from math import inf
from pathlib import Path

import pytest

from tests.kit.full_disk import limit_files
from zarathustra.core.errors import Invalid, Retry
from zarathustra.store.blocks import DirectoryBlocks
from zarathustra.store.cid import BlockId, Codec, compute_block_id
from zarathustra.store.unixfs import MAX_BLOCK_BYTES

BLOCK = b"a block"
BLOCK_ID = compute_block_id(Codec.RAW, BLOCK)


def path_of(root: Path, block_id: BlockId) -> Path:
    [path] = root.glob(f"blocks/*/{block_id.digest.hex()}")
    return path


def test_stored_block_survives_a_restart(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.put(BLOCK_ID, BLOCK)
        blocks.pin(BLOCK_ID)
    with DirectoryBlocks(tmp_path) as blocks:
        assert blocks.get(BLOCK_ID) == BLOCK
        assert blocks.pins() == [BLOCK_ID]


def test_pin_name_is_stored_in_a_pin_file_compatible_with_older_releases(tmp_path: Path) -> None:
    earlier = compute_block_id(Codec.RAW, b"pinned by an earlier release")
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.pin(BLOCK_ID, "a name")
        Path(tmp_path, "pins", earlier.cid).touch()
        assert [blocks.get_pin_name(one) for one in (BLOCK_ID, earlier)] == ["a name", ""]
    assert {path.name for path in Path(tmp_path, "pins").iterdir()} == {BLOCK_ID.cid, earlier.cid}


def test_put_raises_store_full_on_a_full_disk_and_recovers_later(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        with limit_files(1), pytest.raises(Retry, match=r"^store_full:"):
            blocks.put(BLOCK_ID, BLOCK)
        blocks.put(BLOCK_ID, BLOCK)
        assert blocks.get(BLOCK_ID) == BLOCK


def test_unknown_block_is_unavailable(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks, pytest.raises(Retry, match=r"^unavailable:"):
        blocks.get(BLOCK_ID)


@pytest.mark.parametrize("damage", [b"", b"a bloc", b"b block"])
def test_corrupt_block_is_detected_and_repaired_by_storing_it_again(tmp_path: Path, damage: bytes) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.put(BLOCK_ID, BLOCK)
        path_of(tmp_path, BLOCK_ID).write_bytes(damage)
        with pytest.raises(Retry, match=r"^cid_mismatch:"):
            blocks.get(BLOCK_ID)

        blocks.put(BLOCK_ID, BLOCK)
        assert blocks.get(BLOCK_ID) == BLOCK


def test_block_over_the_exchange_size_limit_is_rejected(tmp_path: Path) -> None:
    largest, larger = bytes(MAX_BLOCK_BYTES), bytes(MAX_BLOCK_BYTES + 1)
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.put(compute_block_id(Codec.RAW, largest), largest)
        with pytest.raises(Invalid, match=r"^oversize:"):
            blocks.put(compute_block_id(Codec.RAW, larger), larger)


def test_same_bytes_under_both_codecs_share_one_file(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.put(BLOCK_ID, BLOCK)
        assert blocks.get(compute_block_id(Codec.DAG_PB, BLOCK)) == BLOCK


def test_partial_file_from_a_crash_is_removed_on_open(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path):
        pass
    leftover = tmp_path / "incoming" / "0123"
    leftover.write_bytes(b"half")
    with DirectoryBlocks(tmp_path):
        assert not leftover.exists()


def test_directory_in_use_is_rejected_without_leaking_an_open_file(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path):
        opened = len(os.listdir("/proc/self/fd"))
        with pytest.raises(Invalid, match=r"^bad_setting:"), DirectoryBlocks(tmp_path):
            pass
        assert len(os.listdir("/proc/self/fd")) == opened


def test_unpin_removes_the_pin_and_a_second_call_raises_retry(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        blocks.pin(BLOCK_ID)
        blocks.unpin(BLOCK_ID)
        assert blocks.pins() == []
        with pytest.raises(Retry):
            blocks.unpin(BLOCK_ID)


def test_listing_skips_a_block_that_is_removed_concurrently(tmp_path: Path) -> None:
    """Garbage collection runs concurrently with all other calls."""
    named = [(compute_block_id(Codec.RAW, b"%d" % number), b"%d" % number) for number in range(2_000)]
    shard = [one for one in named if one[0].digest[-1] == 0]  # one folder, which is listed in a single call
    with DirectoryBlocks(tmp_path) as blocks:
        for block_id, block in shard:
            blocks.put(block_id, block)
        listing = blocks.stored()
        seen = next(listing).digest
        others = [block_id.digest for block_id, _ in shard if block_id.digest != seen]
        assert others
        assert all(blocks.remove_if_unused_since(digest, inf) for digest in others)
        assert not any(blocks.remove_if_unused_since(digest, inf) for digest in others)
        assert list(listing) == []
