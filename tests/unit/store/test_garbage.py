"""Tests for which blocks the embedded store's garbage collection removes and keeps."""

import os
from pathlib import Path

import pytest

from tests.kit.store.samples import make_content
from zarathustra.core.errors import Retry
from zarathustra.store.blocks import DirectoryBlocks
from zarathustra.store.cid import BlockId, Codec, compute_block_id
from zarathustra.store.dag_pb import Link, encode_branch
from zarathustra.store.garbage import collect_garbage
from zarathustra.store.space import SpaceLimits
from zarathustra.store.unixfs import CHUNK_BYTES, build_file, iter_file

OLD, MOMENT = 1_000.0, 2_000.0
DATA = make_content(3 * CHUNK_BYTES)
PINNED, UNPINNED = DATA[: 2 * CHUNK_BYTES + 1], DATA[CHUNK_BYTES:]


def age_all(root: Path) -> None:
    for path in root.glob("blocks/*/*"):
        os.utime(path, (OLD, OLD))


def is_whole(blocks: DirectoryBlocks, root: BlockId) -> bool:
    try:
        return sum(len(piece) for piece in iter_file(root, blocks.get, max_bytes=1 << 24)) > 0
    except Retry:
        return False


def test_garbage_collection_of_old_files_keeps_the_pinned_one_intact(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        pinned, unpinned = (build_file(data, blocks.put).block_id for data in (PINNED, UNPINNED))
        blocks.pin(pinned)
        age_all(tmp_path)
        removed = collect_garbage(blocks, before=MOMENT)
        # The files share a chunk; it stays.
        assert (len(removed), is_whole(blocks, pinned), is_whole(blocks, unpinned)) == (2, True, False)
        assert blocks.space.used_bytes == sum(stored.size for stored in blocks.stored())


def test_old_file_that_is_added_again_is_kept(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        build_file(UNPINNED, blocks.put)
        age_all(tmp_path)
        again = build_file(UNPINNED, blocks.put).block_id
        assert collect_garbage(blocks, before=MOMENT) == []
        assert is_whole(blocks, again)


def test_file_from_a_slow_upload_is_kept(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        upload = blocks.begin_upload()
        root = build_file(UNPINNED, upload.put).block_id
        for path in tmp_path.glob("incoming/*/*"):
            os.utime(path, (OLD, OLD))
        upload.commit()
        assert collect_garbage(blocks, before=MOMENT) == []
        assert is_whole(blocks, root)


def test_unpinned_file_is_removed_by_the_next_collection(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        root = build_file(PINNED, blocks.put).block_id
        blocks.pin(root)
        age_all(tmp_path)
        assert collect_garbage(blocks, before=MOMENT) == []
        blocks.unpin(root)
        assert len(collect_garbage(blocks, before=MOMENT)) == 4
        assert (list(blocks.stored()), blocks.space.used_bytes) == ([], 0)


def test_nothing_is_collected_if_a_pinned_file_has_a_corrupt_block(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        root = build_file(PINNED, blocks.put).block_id
        blocks.pin(root)
        [path] = tmp_path.glob(f"blocks/*/{root.digest.hex()}")
        path.write_bytes(b"x")
        age_all(tmp_path)
        with pytest.raises(Retry, match=r"^cid_mismatch:"):
            collect_garbage(blocks, before=MOMENT)
        assert len(list(blocks.stored())) == 4


def test_children_of_a_missing_pinned_block_stay_until_the_store_is_nearly_full(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path, SpaceLimits(2 * len(PINNED))) as blocks:
        root = build_file(PINNED, blocks.put).block_id
        blocks.pin(root)
        age_all(tmp_path)
        blocks.remove_if_unused_since(root.digest, MOMENT)
        with pytest.raises(Retry, match=root.cid):
            collect_garbage(blocks, before=MOMENT)
    with DirectoryBlocks(tmp_path, SpaceLimits(len(PINNED))) as blocks:
        assert len(collect_garbage(blocks, before=MOMENT)) == 3


def test_both_files_are_kept_when_a_root_is_also_pinned_as_raw_bytes(tmp_path: Path) -> None:
    with DirectoryBlocks(tmp_path) as blocks:
        root = build_file(PINNED, blocks.put).block_id
        raw = BlockId(Codec.RAW, root.digest)
        # Pins are visited in name order, so create enough of them that some sort before the root and some after.
        others = [build_branch(blocks, Link(raw, len(blocks.get(root))), bytes([number])) for number in range(16)]
        for one in (root, *others):
            blocks.pin(one)
        age_all(tmp_path)
        assert collect_garbage(blocks, before=MOMENT) == []
        assert is_whole(blocks, root)


def build_branch(blocks: DirectoryBlocks, first: Link, tail: bytes) -> BlockId:
    """Store a file that begins with the bytes of `first` and ends with `tail`."""
    last = compute_block_id(Codec.RAW, tail)
    branch = encode_branch([first, Link(last, len(tail))], [first.total_size, len(tail)], version=1)
    blocks.put(last, tail)
    blocks.put(block_id := compute_block_id(Codec.DAG_PB, branch), branch)
    return block_id
