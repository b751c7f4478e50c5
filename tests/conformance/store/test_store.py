"""Conformance tests for every content store: in-memory, embedded, and Kubo if `IPFS_API_URL` is set."""

import os
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.kit.store.dags import encode_directory
from tests.kit.store.samples import GOLDEN_LAYOUTS
from tests.kit.store.stores import KINDS, Store, open_store
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.store.cid import Codec, compute_block_id, parse_cid
from zarathustra.store.pin_names import PinEnd, format_pin_name
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid

CHAIN_ID = int.from_bytes(os.urandom(6))  # a real node keeps the pins of earlier runs
END, LATER, ELSEWHERE = format_pin_name(CHAIN_ID, 99), format_pin_name(CHAIN_ID, 100), format_pin_name(CHAIN_ID + 1, 99)
SIZES = (0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES + 7)


@pytest.fixture(params=KINDS)
async def store(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Store]:
    async with open_store(request, tmp_path) as opened:
        yield opened


def fresh(size: int) -> bytes:
    """Return random content that no node has yet. A real node still has the files of earlier test runs."""
    return os.urandom(size)


@pytest.mark.parametrize("size", SIZES)
async def test_file_of_any_size_is_read_back_under_its_computed_cid(store: Store, size: int) -> None:
    data = fresh(size)
    cid = await store.writer.add(data)
    assert cid == compute_cid(data)
    assert await store.reader.fetch(cid, max_bytes=size) == data


async def test_file_larger_than_any_artefact_is_rejected(store: Store) -> None:
    with pytest.raises(Invalid) as caught:
        await store.writer.add(bytes(MAX_ARTEFACT_BYTES + 1))
    assert caught.value.reason is Reason.OVERSIZE


async def test_other_encodings_of_a_cid_fetch_the_same_file(store: Store) -> None:
    data = fresh(2 * CHUNK_BYTES)
    block_id = parse_cid(await store.writer.add(data))
    for text in (block_id.v0_text, "f" + block_id.to_bytes(version=1).hex()):
        assert await store.reader.fetch(text, max_bytes=len(data)) == data


@pytest.mark.parametrize("size", [1000, 2 * CHUNK_BYTES])
async def test_file_one_byte_over_the_limit_is_rejected_as_oversize(store: Store, size: int) -> None:
    cid = await store.writer.add(fresh(size))
    with pytest.raises(Invalid) as caught:
        await store.reader.fetch(cid, max_bytes=size - 1)
    assert caught.value.reason is Reason.OVERSIZE


async def test_file_that_no_node_has_is_unavailable_and_reported_as_absent(store: Store) -> None:
    with pytest.raises(Retry) as caught:
        await store.reader.fetch(compute_cid(fresh(32)), max_bytes=100)
    assert caught.value.reason is Reason.UNAVAILABLE
    assert caught.value.details["is_absent"] is True


@pytest.mark.parametrize("size", [0, 3 * CHUNK_BYTES + 7])
async def test_prepare_returns_the_file_size_or_raises_like_fetch(store: Store, size: int) -> None:
    cid = await store.writer.add(fresh(size))
    assert await store.reader.prepare(cid, max_bytes=size) == size
    with pytest.raises(Retry, match="unavailable"):
        await store.reader.prepare(compute_cid(fresh(32)), max_bytes=100)
    with pytest.raises(Invalid, match="oversize"):
        await store.reader.prepare(await store.writer.add(fresh(size + 1)), max_bytes=size)


@pytest.mark.parametrize("is_pinned", [True, False])
@pytest.mark.parametrize("layout", GOLDEN_LAYOUTS)
async def test_pinned_or_copied_file_is_served_after_its_source_node_is_gone(
    store: Store, layout: str, is_pinned: bool
) -> None:
    data = fresh(2 * CHUNK_BYTES + 1)
    cid = store.elsewhere.add_as(data, GOLDEN_LAYOUTS[layout])
    with pytest.raises(Retry):
        await store.reader.fetch(cid, max_bytes=len(data))

    await (store.writer.pin if is_pinned else store.writer.copy)(cid)
    store.elsewhere.forget_everything()

    assert await store.reader.fetch(cid, max_bytes=len(data)) == data


async def test_pinning_a_partly_stored_file_copies_the_missing_blocks(store: Store) -> None:
    first, second = fresh(CHUNK_BYTES), fresh(10)
    await store.writer.add(first)
    cid = await store.elsewhere.add(first + second)
    await store.writer.pin(cid)
    assert await store.reader.fetch(cid, max_bytes=CHUNK_BYTES + 10) == first + second


async def test_pinning_a_file_that_no_node_has_fails_as_unavailable(store: Store) -> None:
    with pytest.raises(Retry) as caught:
        await store.writer.pin(compute_cid(fresh(32)))
    assert caught.value.reason is Reason.UNAVAILABLE


async def test_pinning_a_file_over_the_limit_fails_as_oversize(store: Store) -> None:
    cid = await store.elsewhere.add(fresh(2 * CHUNK_BYTES))
    with pytest.raises(Invalid) as caught:
        await store.writer.pin(cid, max_bytes=CHUNK_BYTES)
    assert caught.value.reason is Reason.OVERSIZE


async def test_pinning_a_directory_is_rejected(store: Store) -> None:
    block = encode_directory("readme", compute_block_id(Codec.RAW, fresh(10)))
    block_id = compute_block_id(Codec.DAG_PB, block)
    store.elsewhere.put_block(block_id, block)
    with pytest.raises(Invalid) as caught:
        await store.writer.pin(block_id.cid)
    assert caught.value.reason is Reason.BAD_DAG


async def test_file_shared_by_projects_is_unpinned_at_the_latest_expiry(store: Store) -> None:
    cid = await store.elsewhere.add(fresh(2 * CHUNK_BYTES))
    for end in (END, LATER, END):
        await store.writer.pin(cid, end=end)
    assert [await store.writer.release(head) for head in (END, LATER, LATER)] == [0, 1, 0]


@pytest.mark.parametrize("ends", [(None, END), (END, None), (END, ELSEWHERE)])
async def test_file_that_others_still_need_stays_pinned(store: Store, ends: tuple[PinEnd | None, ...]) -> None:
    cid = await store.elsewhere.add(fresh(100))
    for end in ends:
        await store.writer.pin(cid, end=end)
    assert [await store.writer.release(head) for head in (LATER, ELSEWHERE)] == [0, 0]
