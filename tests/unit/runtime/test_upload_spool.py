"""Tests of upload manifests, and of which unfinished uploads keep their space."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from random import Random

import pytest

from tests.kit.simulated_time import simulate
from zarathustra.core.errors import Invalid, Retry
from zarathustra.runtime.uploads.manifest import compute_manifest, parse_manifest
from zarathustra.runtime.uploads.spool import IDLE_SECONDS, MAX_UPLOADS, Lease, PartialUpload, Priority, Spool
from zarathustra.store.unixfs import CHUNK_BYTES, LINKS_PER_NODE, compute_cid


async def iter_pieces(*pieces: bytes) -> AsyncIterator[bytes]:
    for piece in pieces:
        await asyncio.sleep(0)
        yield piece


async def fill(spool: Spool, key: str, blocks: int, priority: Priority = Priority.ANONYMOUS) -> PartialUpload:
    """Upload blocks that hold the key twice. The key's first word names the client."""
    upload = spool.add(PartialUpload(key, key.partition(" ")[0], priority, blocks * CHUNK_BYTES))
    for index in range(blocks):
        await spool.write(upload, index, iter_pieces(key.encode(), key.encode()))
    return upload


@pytest.mark.parametrize("size", [CHUNK_BYTES + 1, 2 * CHUNK_BYTES, LINKS_PER_NODE * CHUNK_BYTES + 1])
def test_manifest_determines_the_cid(size: int) -> None:
    content = b"start".ljust(size)
    assert parse_manifest(compute_manifest(content).encode()).root.cid == compute_cid(content)


@pytest.mark.parametrize("body", [b"", (1).to_bytes(8) + bytes(32), b"\xff" * 72, (2**19).to_bytes(8) + bytes(63)])
def test_malformed_manifest_is_rejected(body: bytes) -> None:
    with pytest.raises(Invalid, match="bad_argument"):
        parse_manifest(body)


@pytest.mark.parametrize("seed", range(5))
async def test_flood_neither_evicts_a_committed_file_nor_mixes_up_blocks(seed: int) -> None:
    spool, random = Spool(max_bytes=12 * CHUNK_BYTES), Random(seed)

    async def attack(key: str, blocks: int) -> None:
        with suppress(Retry):
            upload = await fill(spool, key, blocks, Priority(random.randrange(2)))
            assert await spool.read(upload) == 2 * blocks * key.encode()

    jobs = [attack(f"{number}", random.randint(1, 4)) for number in range(60)]
    jobs.insert(at := random.randrange(60), fill(spool, "claimant", 8, Priority.COMMITTED))
    assert await spool.read((await asyncio.gather(*jobs))[at]) == 16 * b"claimant"
    assert sum(len(one.offsets) for one in spool.uploads.values()) <= 12


async def test_client_that_announces_the_most_makes_room() -> None:
    spool = Spool(max_bytes=7 * CHUNK_BYTES)
    for key, blocks in {"modest": 3, "greedy 1": 2, "greedy 2": 2, "new": 1}.items():
        await fill(spool, key, blocks)
    assert list(spool.uploads) == ["modest", "greedy 2", "new"]


async def test_empty_manifests_do_not_evict_an_upload_in_progress() -> None:
    spool = Spool()
    await fill(spool, "honest", 1)
    for number in range(MAX_UPLOADS + 5):
        await fill(spool, f"{number}", 0)
    assert ("honest" in spool.uploads, len(spool.uploads)) == (True, MAX_UPLOADS)


def test_abandoned_upload_loses_its_priority() -> None:
    async def run() -> list[str]:
        spool = Spool(max_bytes=CHUNK_BYTES)
        await fill(spool, "abandoned", 1, Priority.COMMITTED)
        with pytest.raises(Retry, match="too many uploads"):
            await fill(spool, "early", 1)
        await asyncio.sleep(IDLE_SECONDS + 1)
        await fill(spool, "late", 1)
        return list(spool.uploads)

    assert simulate(run()) == ["late"]


async def test_one_entrants_manifests_do_not_lock_out_a_lower_priority() -> None:
    spool = Spool()
    for number in range(MAX_UPLOADS):
        await fill(spool, f"entrant {number}", 0, Priority.ENTRANT)
    assert await spool.read(await fill(spool, "labels", 1)) == 2 * b"labels"


async def test_concurrent_copies_of_a_block_count_against_their_upload() -> None:
    spool = Spool(max_bytes=8 * CHUNK_BYTES)
    await fill(spool, "honest", 3)
    small = await fill(spool, "small", 1)
    await asyncio.gather(*(spool.write(small, 0, iter_pieces(b"x")) for _ in range(5)), return_exceptions=True)
    assert list(spool.uploads) == ["honest"]


def test_lease_protects_a_slow_upload_until_it_is_idle() -> None:
    async def run() -> None:
        spool, lease = Spool(max_bytes=CHUNK_BYTES), Lease("entry")
        upload = spool.add(PartialUpload("slow", "slow", Priority.ENTRANT, 9 * CHUNK_BYTES, lease=lease))
        for index in range(3):
            await asyncio.sleep(IDLE_SECONDS - 1)
            await spool.write(upload, index, iter_pieces(b"x"))
            spool.drop(await fill(spool, "other", 1, Priority.COMMITTED))
        await asyncio.sleep(IDLE_SECONDS + 1)
        await spool.write(upload, 3, iter_pieces(b"x"))
        await fill(spool, "other", 1, Priority.COMMITTED)
        assert list(spool.uploads) == ["other"]

    simulate(run())
