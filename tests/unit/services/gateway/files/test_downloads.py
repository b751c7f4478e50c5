"""Tests of a gateway's transfers and of its rule for absent files, among simulated peers."""

import asyncio
from collections.abc import Sequence

import pytest

from services.gateway.files.downloads import MIN_DRIP_SECONDS
from services.gateway.files.private import WAIT_SECONDS, OwnFiles
from services.gateway.files.replication import Replicator
from services.gateway.files.sources import MAX_REQUESTS_TO_PEER
from tests.kit.gateway_files import (
    MIB,
    Conduct,
    FakeCatalog,
    FakePeer,
    FakePeers,
    MemoryBlocks,
    make_file,
    run_replicator,
)
from tests.kit.simulated_time import now_ms, simulate
from zarathustra.core.errors import Retry
from zarathustra.core.events import TaskOpened
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO32, ProjectId
from zarathustra.store.cid import BlockId
from zarathustra.store.downloader import FindBlock
from zarathustra.store.pulls import PullState
from zarathustra.system.loop_clock import get_time

MODEL = make_file("model", 2 * MIB)
ROOT = MemoryBlocks().add(MODEL)


def hold(content: bytes = MODEL, **delays: float) -> FakePeer:
    peer = FakePeer(Conduct.HONEST, MemoryBlocks(), **delays)
    peer.store.add(content)
    return peer


def many(count: int, conduct: Conduct = Conduct.HONEST) -> list[FakePeer]:
    return [FakePeer(conduct) for _ in range(count)]


async def pull_to_end(replicator: Replicator, root: BlockId = ROOT, max_bytes: int = 64 * MIB) -> PullState:
    """Keep asking, as an operator's services do."""
    state = PullState.PENDING
    while state is PullState.PENDING:
        state = await replicator.downloads.pull(root, max_bytes=max_bytes, seconds=WAIT_SECONDS)
    return state


def pull_from(peers: Sequence[FakePeer], *fallbacks: FindBlock) -> tuple[PullState, float]:
    """Return how a pull of MODEL ends, and after how many seconds."""

    async def run() -> tuple[PullState, float]:
        store, started = MemoryBlocks(), now_ms()
        async with run_replicator(store, FakeCatalog(), FakePeers(*peers), fallbacks=fallbacks) as replicator:
            state = await pull_to_end(replicator)
        assert store.has(ROOT) == (state is PullState.STORED)
        return state, (now_ms() - started) / 1_000

    return simulate(run())


def open_task(catalog: FakeCatalog, model: BlockId, deadline: int, *, is_competition: bool = False) -> ProjectId:
    project_id = catalog.open(model, is_competition=is_competition)
    catalog.reveal(project_id, model)
    catalog.emit(project_id, TaskOpened(ZERO32, project_id, 1, 0, ZERO32, 1, 0, 1, 0, deadline))
    return project_id


@pytest.mark.parametrize("conduct", [Conduct.SILENT, Conduct.STALLING, Conduct.LYING])
def test_availability_is_judged_correctly_among_127_peers_despite_faults(
    conduct: Conduct,
) -> None:
    faulty = [*many(1, Conduct.DEAD), *many(12, conduct)]
    state, seconds = pull_from([*faulty, *many(113), hold(lookup_seconds=0.5)])
    assert (state, seconds < 10) == (PullState.STORED, True)
    state, seconds = pull_from([*faulty, *many(114)])
    assert (state, seconds < 30) == (PullState.ABSENT, True)


@pytest.mark.parametrize("conduct", [Conduct.DEAD, Conduct.SILENT, Conduct.STALLING, Conduct.PROXY])
def test_file_is_not_absent_while_more_than_a_third_of_the_stake_does_not_deny_it(conduct: Conduct) -> None:
    assert pull_from([*many(3, conduct), *many(5)])[0] is PullState.ABSENT
    assert pull_from([*many(4, conduct), *many(4)])[0] is PullState.UNAVAILABLE


def test_ipfs_fallback_delivers_what_no_peer_has_and_its_outage_prevents_absence() -> None:
    async def fail(_block_id: BlockId) -> bytes:
        raise Retry(Reason.UNAVAILABLE, "no endpoint serves the block")

    assert pull_from(many(2), fail, hold().store.find_block)[0] is PullState.STORED
    assert pull_from(many(2), fail)[0] is PullState.UNAVAILABLE
    assert pull_from(many(2), MemoryBlocks().find_block)[0] is PullState.ABSENT


def test_dripping_file_is_absent_only_once_every_task_that_needs_it_is_half_over() -> None:
    async def run() -> None:
        dripper, catalog = hold(make_file("test set", 48 * MIB), block_seconds=9), FakeCatalog()
        root = MemoryBlocks().add(make_file("test set", 48 * MIB))
        open_task(catalog, root, deadline=100)
        open_task(catalog, root, deadline=2)  # an attacker's own task, which names the same file
        async with run_replicator(MemoryBlocks(), catalog, FakePeers(dripper, *many(5))) as replicator:
            pull = replicator.downloads.pull
            assert await pull(root, max_bytes=64 * MIB, seconds=3 * MIN_DRIP_SECONDS) is PullState.PENDING
            catalog.head = 50
            assert await pull(root, max_bytes=64 * MIB, seconds=WAIT_SECONDS) is PullState.ABSENT

    simulate(run())


def test_owner_cannot_cover_a_dripping_test_set_with_a_fresh_task_that_names_it() -> None:
    async def run() -> PullState:
        dripper, catalog = hold(make_file("test set", 48 * MIB), block_seconds=9), FakeCatalog()
        root = MemoryBlocks().add(make_file("test set", 48 * MIB))
        open_task(catalog, root, deadline=2, is_competition=True)
        open_task(catalog, root, deadline=100)
        async with run_replicator(MemoryBlocks(), catalog, FakePeers(dripper, *many(5))) as replicator:
            await asyncio.sleep(2 * MIN_DRIP_SECONDS)
            return await replicator.downloads.pull(root, max_bytes=64 * MIB, seconds=WAIT_SECONDS)

    assert simulate(run()) is PullState.ABSENT


def test_peers_that_hold_parts_of_a_file_deliver_them_but_do_not_prevent_its_absence() -> None:
    holders = [hold(), hold()]
    leaves = [block_id for block_id in holders[0].store.blocks if block_id != ROOT]
    del holders[0].store.blocks[leaves[-1]], holders[1].store.blocks[leaves[-1]]

    async def run() -> PullState:
        store = MemoryBlocks()
        async with run_replicator(store, FakeCatalog(), FakePeers(*holders)) as replicator:
            await pull_to_end(replicator)
            assert store.blocks == holders[0].store.blocks
            await asyncio.sleep(MIN_DRIP_SECONDS)
            return await pull_to_end(replicator)

    assert simulate(run()) is PullState.ABSENT


def test_transfer_that_begins_in_the_second_half_gets_time_to_finish() -> None:
    async def run() -> None:
        catalog = FakeCatalog()
        open_task(catalog, ROOT, deadline=2)
        async with run_replicator(MemoryBlocks(), catalog, FakePeers(hold(block_seconds=9), *many(5))) as replicator:
            assert await pull_to_end(replicator) is PullState.STORED

    simulate(run())


def test_transfer_moves_from_a_dripping_peer_to_one_that_got_the_file_later() -> None:
    async def run() -> float:
        content, late, started = make_file("large", 32 * MIB), FakePeer(), now_ms()
        peers = FakePeers(hold(content, block_seconds=9), late)
        asyncio.get_running_loop().call_later(10, late.store.add, content)
        async with run_replicator(MemoryBlocks(), FakeCatalog(), peers) as replicator:
            assert await pull_to_end(replicator, MemoryBlocks().add(content)) is PullState.STORED
        return (now_ms() - started) / 1_000

    assert simulate(run()) < 60  # the first peer alone would need 300 s


def test_holder_that_breaks_off_after_some_blocks_is_not_absence_at_once() -> None:
    async def run() -> list[PullState]:
        holder = hold(block_seconds=1)
        asyncio.get_running_loop().call_later(1.5, holder.store.blocks.clear)
        async with run_replicator(MemoryBlocks(), FakeCatalog(), FakePeers(holder, *many(5))) as replicator:
            first = await pull_to_end(replicator)
            await asyncio.sleep(MIN_DRIP_SECONDS)
            return [first, await pull_to_end(replicator)]

    assert simulate(run()) == [PullState.UNAVAILABLE, PullState.ABSENT]


def test_callers_share_one_transfer_and_each_keeps_its_own_size_limit() -> None:
    async def run() -> None:
        peers = FakePeers(hold())
        async with run_replicator(MemoryBlocks(), FakeCatalog(), peers) as replicator:
            states = await asyncio.gather(*(pull_to_end(replicator, ROOT, size) for size in (MIB, 2 * MIB, 2 * MIB)))
        assert states == [PullState.INVALID, PullState.STORED, PullState.STORED]
        assert peers.requests == 2 + 9  # two lookups, and each block once

    simulate(run())


def test_stalling_peer_holds_few_connections_however_many_files_are_wanted() -> None:
    async def run() -> None:
        peers = FakePeers(FakePeer(Conduct.STALLING), *many(2))
        async with run_replicator(MemoryBlocks(), FakeCatalog(), peers) as replicator:
            roots = [MemoryBlocks().add(make_file(number)) for number in range(50)]
            assert set(await asyncio.gather(*(pull_to_end(replicator, root) for root in roots))) == {PullState.ABSENT}
        assert max(peers.connections.values()) <= 2 * MAX_REQUESTS_TO_PEER

    simulate(run())


def test_127_peers_take_few_connections_whether_they_hold_the_files_or_stall() -> None:
    async def run() -> None:
        holder = FakePeer(lookup_seconds=0.5, block_seconds=3)
        roots = [holder.store.add(make_file(number, MIB)) for number in range(12)]
        peers = FakePeers(*many(12, Conduct.STALLING), *[holder] * 115)
        async with run_replicator(MemoryBlocks(), FakeCatalog(), peers) as replicator:
            assert set(await asyncio.gather(*(pull_to_end(replicator, root) for root in roots))) == {PullState.STORED}
        assert peers.connections.total() <= 2 * 127 + 32

    simulate(run())


def test_peers_that_drip_bytes_neither_hide_a_holder_nor_prevent_absence() -> None:
    state, seconds = pull_from([*many(12, Conduct.DRIPPING), hold(lookup_seconds=0.5)])
    assert (state, seconds < 90) == (PullState.STORED, True)
    assert pull_in_second_half(FakePeer(Conduct.DRIPPING)) is PullState.ABSENT


def test_throttling_holder_prevents_absence_until_the_second_half() -> None:
    assert pull_from([FakePeer(Conduct.BUSY), *many(5)])[0] is PullState.UNAVAILABLE
    assert pull_in_second_half(FakePeer(Conduct.BUSY)) is PullState.ABSENT


def test_file_is_not_absent_before_the_ipfs_fallback_has_answered() -> None:
    assert pull_in_second_half(FakePeer(), lambda _block_id: asyncio.sleep(1e6)) is PullState.PENDING


@pytest.mark.parametrize("lag_s, state", [(0, PullState.ABSENT), (86_400, PullState.UNAVAILABLE)])
def test_gateway_on_a_syncing_node_does_not_take_itself_for_the_whole_network(lag_s: int, state: PullState) -> None:
    async def run() -> PullState:
        catalog = FakeCatalog()
        catalog.lag_s = lag_s
        async with run_replicator(MemoryBlocks(), catalog, FakePeers()) as replicator:
            return await OwnFiles(replicator)._pull(ROOT, MIB)

    assert simulate(run()) is state


def pull_in_second_half(peer: FakePeer, *fallbacks: FindBlock) -> PullState:
    async def run() -> PullState:
        catalog = FakeCatalog()
        open_task(catalog, ROOT, deadline=2)
        async with run_replicator(
            MemoryBlocks(), catalog, FakePeers(peer, *many(5)), fallbacks=fallbacks
        ) as replicator:
            while not replicator.is_ready:
                await asyncio.sleep(1)
            return await replicator.downloads.pull(ROOT, max_bytes=64 * MIB, seconds=2 * MIN_DRIP_SECONDS)

    return simulate(run())


def test_file_that_takes_longer_than_the_store_keeps_blocks_is_downloaded_once() -> None:
    stored_at: dict[BlockId, float] = {}

    class ExpiringBlocks(MemoryBlocks):
        async def put_block(self, block_id: BlockId, block: bytes) -> None:
            self.blocks[block_id], stored_at[block_id] = block, get_time()
            self.blocks = {one: kept for one, kept in self.blocks.items() if get_time() - stored_at[one] < 900}

    async def run() -> None:
        holder, store, catalog = FakePeer(block_seconds=100), ExpiringBlocks(), FakeCatalog()
        root = holder.store.add(make_file("large", 12 * MIB))
        catalog.open(root)
        async with run_replicator(store, catalog, FakePeers(holder)):
            await asyncio.sleep(14 * 100)  # the root, and 48 blocks in fours
        assert root in store.pins

    simulate(run())
