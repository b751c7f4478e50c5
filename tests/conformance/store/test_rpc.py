"""Compatibility tests with ipfshttpclient 0.7.0, for the embedded store and for Kubo if `IPFS_API_URL` is set."""

import asyncio
import io
import os
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import aiohttp
import ipfshttpclient
import pytest

from tests.kit.store.stores import NODES, open_node
from zarathustra.core.errors import Retry
from zarathustra.store.cid import Codec, compute_block_id
from zarathustra.store.endpoints import format_multiaddr
from zarathustra.store.memory import MemoryStore
from zarathustra.store.pin_names import format_pin_name
from zarathustra.store.unixfs import CHUNK_BYTES, LAYOUT_V0, build_file, compute_cid
from zarathustra.store.writer import CONTENT_STORE, Writer


@pytest.fixture(params=NODES)
async def url(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[str]:
    async with open_node(request, tmp_path) as opened:
        yield opened


async def ask(url: str, method: str, *arguments: object, **options: object) -> Any:
    """Call the blocking client in a thread, because the embedded store runs on this event loop."""

    def call() -> Any:
        bound: Any = ipfshttpclient.Client(format_multiaddr(url), timeout=20)
        for name in method.split("."):
            bound = getattr(bound, name)
        return bound(*arguments, **options)

    return await asyncio.to_thread(call)


def fresh(size: int) -> bytes:
    return os.urandom(size)


async def test_add_with_client_defaults_returns_a_v0_cid(url: str) -> None:
    data = fresh(CHUNK_BYTES + 1)
    expected = build_file(data, lambda _block_id, _block: None, layout=LAYOUT_V0)
    added = await ask(url, "add", io.BytesIO(data))
    assert (added["Hash"], added["Size"]) == (expected.block_id.v0_text, str(expected.dag_size))


async def test_add_with_only_hash_stores_nothing(url: str) -> None:
    data = fresh(100)
    added = await ask(url, "add", io.BytesIO(data), raw_leaves=True, cid_version=1, only_hash=True)
    assert added["Hash"] == compute_cid(data)
    with pytest.raises(ipfshttpclient.exceptions.ErrorResponse, match="could not find"):
        await ask(url, "block.get", added["Hash"], offline=True)


async def test_file_added_without_pin_is_stored_unpinned(url: str) -> None:
    added = await ask(url, "add", io.BytesIO(fresh(100)), raw_leaves=True, cid_version=1, pin=False)
    assert len(await ask(url, "block.get", added["Hash"])) == 100
    with pytest.raises(ipfshttpclient.exceptions.ErrorResponse, match="not pinned"):
        await ask(url, "pin.ls", added["Hash"])


@pytest.mark.parametrize(
    ("offset", "length"),
    [(0, None), (0, 0), (0, 10), (5, 10), (CHUNK_BYTES - 3, 6), (CHUNK_BYTES, 1), (2 * CHUNK_BYTES + 9, 5), (10**7, 1)],
)
async def test_cat_returns_the_requested_byte_range(url: str, offset: int, length: int | None) -> None:
    data = fresh(2 * CHUNK_BYTES + 10)
    added = await ask(url, "add", io.BytesIO(data), raw_leaves=True, cid_version=1)
    options = {"offset": offset} if length is None else {"offset": offset, "length": length}
    expected = data[offset:] if length is None else data[offset : offset + length]
    assert await ask(url, "cat", added["Hash"], **options) == expected


async def test_block_get_and_stat_match_the_block_that_was_put(url: str) -> None:
    block = fresh(50)
    put = await ask(url, "block.put", io.BytesIO(block))
    assert put["Key"] == compute_block_id(Codec.RAW, block).cid
    assert await ask(url, "block.get", put["Key"]) == block
    stat = await ask(url, "block.stat", put["Key"])
    assert (stat["Key"], stat["Size"]) == (put["Key"], 50)


async def test_adding_and_removing_pins_updates_the_pin_list(url: str) -> None:
    added = await ask(url, "add", io.BytesIO(fresh(100)), raw_leaves=True, cid_version=1, pin=False)
    name = added["Hash"]
    assert (await ask(url, "pin.add", name))["Pins"] == [name]
    assert (await ask(url, "pin.ls", name))["Keys"][name]["Type"] == "recursive"
    assert name in (await ask(url, "pin.ls", type="recursive"))["Keys"]
    assert (await ask(url, "pin.rm", name))["Pins"] == [name]
    assert name not in (await ask(url, "pin.ls", type="recursive"))["Keys"]
    with pytest.raises(ipfshttpclient.exceptions.ErrorResponse, match="not pinned"):
        await ask(url, "pin.rm", name)


async def test_pin_name_set_by_another_program_is_listed_and_preserved(url: str) -> None:
    cid = (await ask(url, "add", io.BytesIO(fresh(100)), raw_leaves=True, cid_version=1))["Hash"]
    await ask(url, "pin.add", cid, opts={"name": "mine"})
    await Writer(url, source=MemoryStore()).pin(cid, end=format_pin_name(1, 10))
    answers = [await ask(url, "pin.ls", cid, opts={"names": names}) for names in ("true", "false")]
    assert [answer["Keys"][cid]["Name"] for answer in answers] == ["mine", ""]


async def test_pin_queried_by_v0_cid_is_listed_under_that_cid(url: str) -> None:
    name = (await ask(url, "add", io.BytesIO(fresh(CHUNK_BYTES + 1))))["Hash"]
    assert name.startswith("Qm")
    assert list((await ask(url, "pin.ls", name))["Keys"]) == [name]


async def test_capacity_check_rejects_oversized_pins_but_not_unpinned_files_on_kubo(url: str) -> None:
    writer = Writer(url, source=MemoryStore())
    await writer.validate_room(1, is_pinned=True)
    with pytest.raises(Retry, match="store_full"):
        await writer.validate_room(1 << 60, is_pinned=True)
    if (await ask(url, "version"))["System"] != CONTENT_STORE:
        await writer.validate_room(1 << 60)


async def test_capacity_check_counts_only_pinned_files(url: str) -> None:
    writer = Writer(url, source=MemoryStore())

    async def find_room() -> int:
        with pytest.raises(Retry) as full:
            await writer.validate_room(1 << 60, is_pinned=True)
        return int(str(full.value.details["free"]))

    sizes = (CHUNK_BYTES + 1, 100)
    cids = [await writer.add(fresh(size), is_pinned=False) for size in (*sizes, CHUNK_BYTES)]
    before = await find_room()
    await writer.validate_room(before, is_pinned=True)
    for cid in cids[:2]:
        await writer.pin(cid)
    assert before - await find_room() == sum(sizes)


async def test_pinning_fails_if_a_block_is_missing(url: str) -> None:
    data = fresh(CHUNK_BYTES + 1)
    blocks: dict[object, bytes] = {}
    root = build_file(data, blocks.__setitem__).block_id
    await ask(url, "block.put", io.BytesIO(blocks[root]), opts={"cid-codec": "dag-pb"})
    with pytest.raises(ipfshttpclient.exceptions.ErrorResponse, match="could not find"):
        await ask(url, "pin.add", root.cid, offline=True)


async def test_rpc_api_rejects_get_requests(url: str) -> None:
    async with aiohttp.ClientSession() as session, session.get(f"{url}/api/v0/version") as response:
        assert response.status == 405
