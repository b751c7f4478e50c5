"""Tests of the gateway's list of projects, on nodes that reorg, lag or lack logs."""

from collections.abc import Sequence
from contextlib import suppress

import pytest

from devnet.parts.anvil import Anvil
from services.gateway.files import catalog as catalog_module
from services.gateway.files.catalog import ChainCatalog
from tests.kit.chain.aged_node import AgedRpc
from tests.kit.chain.anvil import mine, reorganise
from tests.kit.chain.holdout import DIGEST, GUARANTEED, open_competition
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import IMPROVED, TestMarket, Verdict, make_params
from tests.kit.chain.pruned_node import Pruning, serve_pruned
from tests.kit.gateway_files import FakePeers, MemoryBlocks
from tests.kit.waiting import until
from zarathustra.chain.events.window import OVERLAP_BLOCKS
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import Call, HttpRpc, Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.retention import Tier
from zarathustra.operator.input_store import InputStore
from zarathustra.store.pin_names import format_pin_name

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def start(market: TestMarket, store: MemoryBlocks, rpc: Rpc | None = None) -> ChainCatalog:
    catalog = ChainCatalog(rpc or market.rpc, market.deployment, store, FakePeers())
    await catalog.restore()
    await catch_up(catalog)
    return catalog


async def catch_up(catalog: ChainCatalog) -> None:
    async def refresh() -> bool:
        with suppress(Retry):
            return await catalog.refresh()
        return False

    await until(refresh)


async def test_reorged_reveal_leaves_its_model_listed_and_a_reorged_project_goes(market: TestMarket) -> None:
    project_id = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    await market.commit_and_reveal(project_id, "bafkmodel")
    await market.owner_market.create_project(make_params())
    catalog = await start(market, MemoryBlocks())
    assert (len(catalog.projects), catalog.projects[project_id].list_pending(catalog.head)) == (2, [1])

    await reorganise(market.rpc, 2)
    await catch_up(catalog)
    (history,) = catalog.projects.values()
    assert (history.list_pending(catalog.head), history.list_recent(catalog.head), history.verdicts) == ([], [1], 1)


@pytest.mark.parametrize("pruning", Pruning)
async def test_restart_on_a_pruned_node_learns_from_the_state_what_it_has_missed(
    market: TestMarket, anvil: Anvil, pruning: Pruning
) -> None:
    competition, store = await open_competition(market, guaranteed=GUARANTEED), MemoryBlocks()
    await start(market, store)
    await competition.register(market.contributor, "bafkmodel")
    await competition.release()
    missed = await market.owner_market.create_project(make_params())
    pruned_until = await market.tasks.fetch_block_number()
    await mine(market.rpc, 3)
    recent = await market.owner_market.create_project(make_params())

    async with serve_pruned(anvil.url, pruned_until, pruning) as node, HttpRpc([node.url]) as rpc:
        catalog = await start(market, store, rpc)
        history = catalog.projects[competition.project_id]
        assert (history.test_set, history.has_check, history.ended_at) == (DIGEST, True, None)
        assert (set(catalog.projects), catalog.unknown) == ({competition.project_id, recent}, 1)
        assert (await catalog.fetch_project(competition.project_id)).params == history.params
    catalog = await start(market, store)
    assert (catalog.projects[missed].params, catalog.unknown, len(store.pins)) == (make_params(), 0, 1)


async def test_restart_reads_only_what_is_new(
    market: TestMarket,
) -> None:
    async def record(batch: Sequence[Call]) -> None:
        calls.extend(batch)

    calls, store = list[Call](), MemoryBlocks()
    project_id = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    await market.commit_and_reveal(project_id, "bafkmodel")
    await market.owner_market.close_project(project_id)
    assert (await start(market, store)).projects[project_id].ended_at is None  # its last verdict is open
    await market.certify(IMPROVED)
    await mine(market.rpc, OVERLAP_BLOCKS)
    before = await start(market, store)
    assert before.projects[project_id].ended_at == before.head - OVERLAP_BLOCKS

    catalog = await start(market, store, HookedRpc(market.rpc, before=record))
    assert catalog.projects == before.projects
    assert sum(call.method == "eth_call" for call in calls) == 2  # the number of projects, and the minimum fee
    await mine(market.rpc)
    await catch_up(catalog)
    firsts = [int(call.params[0]["fromBlock"], 16) for call in calls if call.method == "eth_getLogs"]
    assert firsts == [before.head + 1 - OVERLAP_BLOCKS] * 2

    store.blocks.clear()  # a damaged checkpoint only costs time
    assert (await start(market, store)).projects == before.projects


async def test_competition_that_ends_without_an_event_is_noticed(
    market: TestMarket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(catalog_module, "AUDIT_SECONDS", 0)
    competition = await open_competition(market, guaranteed=GUARANTEED)
    catalog = await start(market, MemoryBlocks())
    assert catalog.projects[competition.project_id].ended_at is None
    await competition.skip_to((await competition.fetch()).deadline)  # nobody has entered
    await catch_up(catalog)
    assert catalog.projects[competition.project_id].ended_at is not None


async def test_node_that_is_behind_the_checkpoint_removes_no_project(market: TestMarket, anvil: Anvil) -> None:
    snapshot, store = await market.rpc.call("evm_snapshot"), MemoryBlocks()
    project_id = await market.owner_market.create_project(make_params())
    await start(market, store)
    await market.rpc.call("evm_revert", snapshot)
    async with HttpRpc([anvil.url]) as rpc:
        catalog = ChainCatalog(rpc, market.deployment, store, FakePeers())
        await catalog.restore()
        with pytest.raises(Retry, match="behind"):
            await catalog.refresh()
    assert project_id in catalog.projects


async def test_retention_lasts_as_many_days_with_four_second_blocks(market: TestMarket) -> None:
    project_id, store, day = await market.owner_market.create_project(make_params()), MemoryBlocks(), 21_600
    task = await market.open_task()
    await market.certify(Verdict())
    for cid, verdict in (("bafkloser", Verdict()), ("bafkwinner", IMPROVED)):
        await market.commit_and_reveal(project_id, cid)
        await market.certify(verdict)
    await market.owner_market.close_project(project_id)
    await start(market, store, AgedRpc(market.rpc, 1_000))  # its checkpoint counts twelve seconds, as in release 0.6.0

    rpc = AgedRpc(market.rpc, 1_001, block_seconds=4)
    history = (await start(market, store, rpc)).projects[project_id]
    assert [history.list_recent(days * day) for days in (28, 29)] == [[1], []]
    assert [history.list_tiers(days * day)[0] for days in (28, 29)] == [Tier.ACTIVE, Tier.ARCHIVE]
    reader, chain_id = MarketReader(rpc, market.deployment), market.deployment.chain_id
    end = await InputStore(market.artefacts, reader, chain_id).fetch_pin_end(task)
    assert end == format_pin_name(
        chain_id, max(task.deadline, (await reader.fetch_stored_project(project_id)).open_until) + 7 * day
    )
