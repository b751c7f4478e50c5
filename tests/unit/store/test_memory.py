"""Tests specific to the in-memory store. The conformance tests cover what all stores share."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.store.cid import Codec, compute_block_id
from zarathustra.store.memory import MemoryStore


async def test_is_pinned_reports_whether_a_file_was_added_with_a_pin() -> None:
    store = MemoryStore()
    assert store.is_pinned(await store.add(b"pinned"))
    assert not store.is_pinned(await store.add(b"not pinned", is_pinned=False))


def test_block_that_does_not_match_its_id_is_rejected() -> None:
    with pytest.raises(Invalid):
        MemoryStore().put_block(compute_block_id(Codec.RAW, b"some"), b"other")
