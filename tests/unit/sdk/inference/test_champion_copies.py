"""Tests of the local copy of a project's champion."""

from pathlib import Path

import pytest

from zarathustra.core.errors import Retry
from zarathustra.sdk.inference.champion_copies import ChampionCopy
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import LAYOUT_V0


async def load(folder: Path, network: MemoryStore, *cids: str, champion: int = 1) -> list[bytes]:
    copy = ChampionCopy(folder, network)
    files = [await copy.fetch(cid, max_bytes=100) for cid in cids]
    copy.save(champion)
    return files


def list_files(folder: Path) -> list[Path]:
    return list(folder.glob("b*"))


async def test_copy_outlives_the_network_whatever_layout_its_cid_has(tmp_path: Path) -> None:
    network = MemoryStore()
    cids = await network.add(b"architecture"), network.add_as(b"winner", LAYOUT_V0)
    await load(tmp_path, network, *cids)
    assert await load(tmp_path, MemoryStore(), *cids) == [b"architecture", b"winner"]


async def test_damaged_copy_is_never_used_and_is_replaced(tmp_path: Path) -> None:
    network = MemoryStore()
    cid = await network.add(b"winner")
    await load(tmp_path, network, cid)
    (path,) = list_files(tmp_path)
    path.write_bytes(b"winnex")
    with pytest.raises(Retry, match=r"^unavailable"):
        await load(tmp_path, MemoryStore(), cid)
    assert await load(tmp_path, network, cid) == [b"winner"] == [path.read_bytes()]


async def test_new_champion_replaces_the_old_one(tmp_path: Path) -> None:
    network = MemoryStore()
    shared, old, new = [await network.add(content) for content in (b"architecture", b"old", b"new")]
    await load(tmp_path, network, shared, old)
    await load(tmp_path, network, shared, new, champion=2)
    assert sorted(path.read_bytes() for path in list_files(tmp_path)) == [b"architecture", b"new"]


async def test_files_of_one_champion_accumulate(tmp_path: Path) -> None:
    network = MemoryStore()
    model, rows, source = [await network.add(content) for content in (b"model", b"rows", b"source")]
    await load(tmp_path, network, model, rows)
    await load(tmp_path, network, model, source)
    assert await load(tmp_path, MemoryStore(), rows, source) == [b"rows", b"source"]
