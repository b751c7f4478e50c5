"""Conformance tests of `BlockStore`: the in-memory fake, the embedded store, and Kubo if IPFS_API_URL is set."""

import secrets
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.kit.gateway_files import MemoryBlocks
from tests.kit.store.stores import KINDS, open_node
from zarathustra.store.node import BlockStore, Node
from zarathustra.store.unixfs import CHUNK_BYTES


@pytest.fixture(params=KINDS)
async def store(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[BlockStore]:
    if request.param == "memory":
        yield MemoryBlocks()
        return
    async with open_node(request, tmp_path) as url, Node(url) as node:
        yield node


async def test_only_a_complete_file_can_be_pinned_renamed_and_unpinned(store: BlockStore) -> None:
    file = MemoryBlocks()
    root = file.add(secrets.token_bytes(CHUNK_BYTES + 16))  # a shared Kubo node must not have it from an earlier run
    assert (await store.find_block(root), await store.fetch_pins(root)) == (None, {})
    await store.put_block(root, file.blocks[root])
    assert (await store.find_block(root), await store.pin(root, "first")) == (file.blocks[root], False)

    for block_id, block in file.blocks.items():
        await store.put_block(block_id, block)
    assert [await store.pin(root, name) for name in ("first", "second")] == [True, True]
    assert await store.fetch_pins(root) == {root: "second"}
    assert (await store.fetch_pins())[root] == "second"

    for _ in range(2):
        await store.unpin(root)
    assert root not in await store.fetch_pins()
