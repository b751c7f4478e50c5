"""Tests of what a gateway pulls, keeps and evicts, in simulated time."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import wraps

import pytest

from services.gateway.files import manifests, replication
from services.gateway.files.eviction import GRACE_SECONDS
from services.gateway.files.manifests import MAX_DEPTH, MAX_OWNER_FILES
from services.gateway.files.replication import MAX_HEAD_SECONDS, RELOAD_SECONDS, REPLAN_BLOCKS, Replicator
from services.gateway.files.settings import FileSettings
from services.gateway.files.unpaid import KEEP_SECONDS
from tests.kit.gateway_files import (
    MIB,
    OPEN_UNTIL,
    Conduct,
    FakeCatalog,
    FakePeer,
    FakePeers,
    MemoryBlocks,
    make_file,
    run_replicator,
)
from tests.kit.simulated_time import simulate
from zarathustra.core.errors import Retry
from zarathustra.core.events import MetadataChanged
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.project_history import KEPT_BLOCKS
from zarathustra.core.retention import Tier
from zarathustra.formats.evaluators.holdout import FORMAT, MIN_ROWS
from zarathustra.runtime.settings import load_settings
from zarathustra.store.cid import BlockId


@dataclass
class World:
    """A chain, one peer that holds every published file, and our own store."""

    catalog: FakeCatalog = field(default_factory=FakeCatalog)
    holder: FakePeer = field(default_factory=FakePeer)
    store: MemoryBlocks = field(default_factory=MemoryBlocks)

    def publish(self, name: object, size: int = 100) -> BlockId:
        return self.holder.store.add(make_file(name, size))

    def link(self, *roots: BlockId) -> BlockId:
        return self.holder.store.add(json.dumps({"links": [f"ipfs://{root.cid}" for root in roots]}).encode())

    def describe(self, **document: object) -> str:
        return self.holder.store.add(json.dumps(document).encode()).cid

    def run(self, *others: FakePeer, **options: object):
        budgets = {tier: options.pop(tier.value) for tier in Tier if tier.value in options}
        return run_replicator(self.store, self.catalog, FakePeers(self.holder, *others), budgets, **options)

    async def keeps(self, *roots: BlockId) -> list[bool]:
        """Wait for the gateway, collect the garbage, and return which of the files are still there."""
        await asyncio.sleep(30)
        self.store.collect_garbage()
        return list(map(self.store.has, roots))

    async def keeps_later(self, *roots: BlockId, seconds: int = GRACE_SECONDS) -> list[bool]:
        """Like `keeps`, after the chain's clock has jumped, by default past the day that an eviction takes."""
        await asyncio.sleep(30)
        self.catalog.lag_s -= seconds
        self.catalog.head += REPLAN_BLOCKS
        return await self.keeps(*roots)


def simulated(test: Callable[[World], Awaitable[None]]) -> Callable[[], None]:
    @wraps(test)
    def run() -> None:
        simulate(test(World()))

    del run.__wrapped__  # or pytest would look for a fixture
    return run


async def upload(replicator: Replicator, content: bytes, client: str, *, is_for_competition: bool = False) -> BlockId:
    root = replicator.site.inventory.store.add(content)
    await replicator.site.unpaid.add(root, client, len(content), is_for_competition=is_for_competition)
    await replicator.note_stored(root)
    return root


@simulated
async def test_winner_survives_garbage_collection_long_after_the_end_but_older_models_do_not(world: World) -> None:
    baseline, first, loser, second, winner = models = [world.publish(number) for number in range(5)]
    project_id = world.catalog.open(baseline)
    for index, model in enumerate(models[1:], start=1):
        world.catalog.reveal(project_id, model, index)
        world.catalog.settle(project_id, index, is_better=model != loser)
    async with world.run() as replicator:
        assert await world.keeps(*models) == [True] * 5
        world.holder.store.blocks.clear()
        world.catalog.change(project_id, ended_at=OPEN_UNTIL)
        world.catalog.head = OPEN_UNTIL + 100 * KEPT_BLOCKS
        assert await world.keeps_later(baseline, second, winner, first, loser) == [True, True, True, False, False]
        assert replicator.layout.projects[Tier.ARCHIVE] == 1
    async with world.run():
        assert await world.keeps(winner) == [True]


@simulated
async def test_hundred_cheap_projects_evict_no_paid_winner_and_delay_no_task(world: World) -> None:
    catalog, winner = world.catalog, world.publish("winner", MIB)
    paid = catalog.open(world.publish("baseline"), fee=10)
    catalog.reveal(paid, winner)
    catalog.settle(paid, is_better=True)
    catalog.change(paid, ended_at=1)
    catalog.head += KEPT_BLOCKS
    others = FakePeer(Conduct.STALLING), FakePeer()
    async with world.run(*others, active=4 * MIB, archive=3 * MIB) as replicator:
        assert await world.keeps(winner) == [True]
        for number in range(100):
            nowhere = [MemoryBlocks().add(make_file((number, link))) for link in range(2)]
            cheap = catalog.create(world.publish(number, MIB // 3), metadata=world.link(*nowhere))
            if number % 2:
                catalog.settle(cheap, 0)
                catalog.change(cheap, ended_at=1)
        await asyncio.sleep(400)

        model = world.publish("model", 2 * MIB)
        assert await replicator.downloads.pull(model, max_bytes=2 * MIB, seconds=20) == "stored"
        newcomer = world.publish("newcomer", MIB)
        catalog.open(newcomer, fee=10)
        await asyncio.sleep(30)
        assert await world.keeps_later(winner, newcomer) == [True, True]
        assert 5 * MIB < sum(map(len, world.store.blocks.values())) <= 7 * MIB


@simulated
async def test_admitted_competition_is_never_evicted_even_by_a_restart_with_a_smaller_budget(world: World) -> None:
    catalog, modest, rich = world.catalog, world.publish("modest", MIB), world.publish("rich", MIB)
    project_id = catalog.open(modest, is_competition=True)
    async with world.run(active=MAX_DATA_BYTES + 2 * MIB, archive=0) as replicator:
        assert await world.keeps(modest) == [True]
        with pytest.raises(Retry, match="no room for another competition"):
            replicator.validate_competition(1)
        catalog.open(rich, fee=1_000, is_competition=True)
        assert await world.keeps_later(modest, rich) == [True, False]

    model, attachment = world.publish("model", MIB), world.publish("attachment", MIB)
    catalog.reveal(project_id, model)
    catalog.emit(project_id, MetadataChanged(project_id, world.link(attachment).cid))
    async with world.run(active=0, archive=0):
        assert await world.keeps_later(modest, model, attachment) == [True, True, False]


@simulated
async def test_competition_reserves_the_size_that_its_evaluator_declares(world: World) -> None:
    holdout = {"rows": MIN_ROWS, "codec": "dag-pb", "bytes": 200 * MIB}
    evaluator, baseline = world.describe(format="evaluator/9", holdout=holdout), world.publish("baseline")
    async with world.run(active=300 * MIB, archive=0) as replicator:
        replicator.validate_competition(MIB, 200 * MIB)
        world.catalog.open(baseline, is_competition=True, evaluator_cid=evaluator)
        assert await world.keeps_later(baseline) == [True]
        assert 200 * MIB < replicator.layout.promised < 210 * MIB
        replicator.validate_competition(MIB)
        with pytest.raises(Retry, match="no room for another competition"):
            replicator.validate_competition(MIB, 200 * MIB)


@simulated
async def test_competition_whose_upload_was_accepted_is_kept_although_another_took_its_room(world: World) -> None:
    async with world.run(active=MAX_DATA_BYTES + MIB, archive=0, unpaid_bytes=2 * MAX_DATA_BYTES) as replicator:
        ours = await upload(replicator, make_file("ours"), "owner", is_for_competition=True)
        world.catalog.open(other := world.publish("other"), is_competition=True)
        assert await world.keeps(other) == [True]
        world.catalog.open(ours, is_competition=True)
        await asyncio.sleep(KEEP_SECONDS)
        assert await world.keeps(ours, other) == [True, True]
        assert replicator.site.unpaid.used == 0


@simulated
async def test_owner_cannot_get_the_inputs_of_its_checked_competition_evicted(world: World) -> None:
    catalog = world.catalog
    baseline, base, test_set, training = (world.publish(number, MIB) for number in range(4))
    holdout = {"rows": MIN_ROWS, "codec": "dag-pb"}
    cids = {
        "architecture_cid": world.describe(base={"cid": base.cid}),
        "evaluator_cid": world.describe(format=FORMAT, holdout=holdout, data={"cid": training.cid}),
    }
    project_id = catalog.open(baseline, is_competition=True, **cids)
    catalog.change(project_id, test_set=test_set.digest, has_check=True)
    async with world.run(active=0, archive=5 * MIB):  # the owner has filled the first budget
        assert await world.keeps(baseline, base, test_set, training) == [True] * 4
        catalog.open(world.publish("rich", 9 * MIB // 2), fee=1_000)
        assert await world.keeps_later(baseline, base, test_set, training) == [True, True, True, False]


@simulated
async def test_winners_of_admitted_competitions_do_not_take_the_space_that_tasks_need(world: World) -> None:
    project_id = world.catalog.open(world.publish("baseline"), is_competition=True)
    async with world.run(quota=MIB) as replicator:
        await asyncio.sleep(30)
        world.catalog.reveal(project_id, model := world.store.add(make_file("model", 3 * MIB)))
        await replicator.note_stored(model)
        assert await world.keeps(model) == [False]


@pytest.mark.parametrize(("limit", "value"), [("MAX_OWNER_FILES", 9), ("MAX_OWNER_BYTES", 5 * MIB // 2)])
def test_links_of_old_edits_do_not_displace_the_published_data(
    monkeypatch: pytest.MonkeyPatch, limit: str, value: int
) -> None:
    async def run(world: World) -> None:
        data, *attachments = (world.publish(number, MIB) for number in range(5))
        project_id = world.catalog.create(world.publish("baseline"), metadata=world.link(world.link(data)))
        for attachment in attachments:
            world.catalog.emit(project_id, MetadataChanged(project_id, world.link(attachment).cid))
        async with world.run():
            assert await world.keeps_later(data, attachments[-1], attachments[0]) == [True, True, False]

    monkeypatch.setattr(manifests, limit, value)
    simulate(run(World()))


def test_base_model_is_served_although_the_owner_has_used_up_its_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run(world: World) -> None:
        base, attachment = world.publish("base", MIB), world.publish("attachment", MIB)
        architecture = world.describe(base={"cid": base.cid})
        world.catalog.create(
            world.publish("baseline", 2 * MIB), metadata=world.link(attachment), architecture_cid=architecture
        )
        async with world.run() as replicator:
            await asyncio.sleep(30)
            assert [replicator.site.inventory.list_public_roots(root) for root in (base, attachment)] == [[base], []]

    monkeypatch.setattr(manifests, "MAX_OWNER_BYTES", 5 * MIB // 2)
    simulate(run(World()))


@simulated
async def test_huge_submitted_model_does_not_get_its_project_evicted(world: World) -> None:
    baseline, huge = world.publish("baseline", MIB), world.publish("huge", 4 * MIB)
    world.catalog.reveal(world.catalog.open(baseline), huge)
    async with world.run(active=2 * MIB, archive=2 * MIB, unpaid_bytes=MIB):
        assert await world.keeps_later(baseline, huge) == [True, False]


@simulated
async def test_links_are_followed_only_to_a_limited_depth_and_number(world: World) -> None:
    chain = [world.publish("end")]
    for _ in range(MAX_DEPTH + 1):
        chain.insert(0, world.link(chain[0]))
    wide = [world.publish(number) for number in range(MAX_OWNER_FILES + 10)]
    world.catalog.create(world.publish("deep"), metadata=chain[0])
    world.catalog.create(world.publish("wide"), metadata=world.link(*wide))
    async with world.run():
        assert await world.keeps(*chain) == [True] * (MAX_DEPTH + 1) + [False]
        assert sum(await world.keeps(*wide)) == MAX_OWNER_FILES - 2  # besides the baseline and the metadata


@simulated
async def test_file_that_nobody_has_is_asked_for_less_and_less_often_until_its_project_changes(world: World) -> None:
    labels, peers = MemoryBlocks().add(make_file("labels")), FakePeers(world.holder)
    project_id = world.catalog.create(world.publish("baseline"), metadata=world.link(labels))
    async with run_replicator(world.store, world.catalog, peers):
        await asyncio.sleep(2_500)
        assert peers.requests < 20
        world.publish("labels")
        world.catalog.settle(project_id, 0)
        assert await world.keeps(labels) == [True]


@simulated
async def test_store_that_loses_its_data_under_a_running_gateway_is_refilled(world: World) -> None:
    world.catalog.open(baseline := world.publish("baseline", MIB))
    async with world.run():
        assert await world.keeps(baseline) == [True]
        world.store.blocks, world.store.pins = {}, {}
        await asyncio.sleep(RELOAD_SECONDS)
        assert await world.keeps(baseline) == [True]


@simulated
async def test_earlier_champions_outlast_losers_and_make_way_for_a_pending_model(world: World) -> None:
    project = world.catalog.open(world.publish("baseline"))
    loser, *winners, pending = (world.publish(index, MIB) for index in range(7))
    for index, model in enumerate([loser, *winners], start=1):
        world.catalog.reveal(project, model, index)
        world.catalog.settle(project, index, is_better=model != loser)
    async with world.run(active=4 * MIB + MIB // 2, archive=0):
        assert await world.keeps_later(loser, *winners) == [False, False, True, True, True, True]
        world.catalog.head += KEPT_BLOCKS
        world.catalog.reveal(project, pending, 7)
        assert await world.keeps_later(*winners, pending) == [False, False, True, True, True, True]


@simulated
async def test_node_that_is_still_syncing_causes_no_eviction(world: World) -> None:
    world.catalog.open(baseline := world.publish("baseline"), is_competition=True)
    async with world.run():
        assert await world.keeps(baseline) == [True]
    world.holder.store.blocks.clear()
    projects, world.catalog.projects, world.catalog.lag_s = world.catalog.projects, {}, MAX_HEAD_SECONDS
    async with world.run(active=0, archive=0):
        assert await world.keeps(baseline) == [True]
        world.catalog.projects, world.catalog.lag_s = projects, 0
        assert await world.keeps(baseline) == [True]
        world.catalog.projects = {}  # a reorg
        assert await world.keeps(baseline) == [True]
        assert await world.keeps_later(baseline) == [False]


@simulated
async def test_pins_of_projects_that_the_node_never_reports_stay_and_are_served(world: World) -> None:
    roots = {label: world.store.add(make_file(label, MIB)) for label in ("competition", "kept")}
    world.store.pins = {root: f"zarathustra-gateway/1/{label}" for label, root in roots.items()}  # as 0.4.0 wrote them
    async with world.run(active=0, archive=0) as replicator:
        assert await world.keeps_later(*roots.values()) == [True, True]
        assert all(map(replicator.site.inventory.list_public_roots, roots.values()))


@simulated
async def test_restarted_gateway_serves_its_checkpoint_without_a_node(world: World) -> None:
    world.catalog.open(baseline := world.publish("baseline"))
    world.catalog.is_down = True
    async with world.run() as replicator:
        assert await world.keeps(baseline) == [True]
        assert (replicator.is_ready, replicator.site.inventory.list_public_roots(baseline)) == (True, [baseline])


@simulated
async def test_eviction_takes_a_day_across_restarts_and_a_larger_budget_cancels_it(world: World) -> None:
    world.catalog.open(baseline := world.store.add(make_file("baseline")))
    for budget, stays in ((MIB, True), (0, True), (MIB, True), (0, True), (0, False)):
        async with world.run(active=budget, archive=0):
            assert await world.keeps_later(baseline, seconds=GRACE_SECONDS * 2 // 3) == [stays]


@simulated
async def test_nothing_is_deleted_while_an_unfinished_project_is_unknown(world: World) -> None:
    world.catalog.open(baseline := world.publish("baseline"))
    async with world.run():
        assert await world.keeps(baseline) == [True]
    world.catalog.unknown = 1
    async with world.run(active=0, archive=0) as replicator:
        unpaid = await upload(replicator, make_file("unpaid", 4 * MIB), "owner")
        with pytest.raises(Retry, match="until it has read the chain"):
            await upload(replicator, make_file("newer"), "newcomer")
        await asyncio.sleep(KEEP_SECONDS)
        assert await world.keeps_later(baseline, unpaid) == [True, True]
        world.catalog.unknown = 0
        world.catalog.head += REPLAN_BLOCKS
        assert await world.keeps_later(baseline, unpaid) == [False, False]


@simulated
async def test_upload_does_not_expire_before_the_node_has_the_blocks_that_could_pay_for_it(world: World) -> None:
    world.catalog.lag_s = MAX_HEAD_SECONDS // 2
    async with world.run() as replicator:
        paid_late = await upload(replicator, make_file("paid late"), "owner")
        await asyncio.sleep(KEEP_SECONDS)
        assert await world.keeps(paid_late) == [True]


def test_linked_file_stays_if_the_store_loses_the_file_that_links_to_it(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run(world: World) -> None:
        metadata = world.link(training := world.publish("training"))
        world.catalog.create(world.publish("baseline"), metadata=metadata)
        async with world.run() as replicator:
            assert await world.keeps(training) == [True]
            del world.store.blocks[metadata], world.holder.store.blocks[metadata]
            replicator.note_lost(metadata)
            assert await world.keeps_later(training) == [True]

    monkeypatch.setattr(manifests, "MAX_CACHED_DOCUMENTS", 1)
    simulate(run(World()))


def test_files_that_wait_for_eviction_do_not_fill_the_store(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run(world: World) -> None:
        async with world.run(active=MIB + MIB // 2, archive=0):
            for fee in range(1, 6):
                world.catalog.open(world.publish(fee, MIB), fee=fee)
                await asyncio.sleep(30)
            assert len(world.store.pins) == 2

    monkeypatch.setattr(replication, "MAX_EXCESS_BYTES", MIB)
    simulate(run(World()))


def test_paid_upload_does_not_expire_while_it_waits_for_an_eviction(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run(world: World) -> None:
        world.catalog.open(cheap := world.publish("cheap", MIB))
        async with world.run(active=MIB + MIB // 2, archive=0) as replicator:
            assert await world.keeps(cheap) == [True]
            world.catalog.open(paid := await upload(replicator, make_file("paid", MIB), "owner"), fee=2)
            await asyncio.sleep(120)
            assert await world.keeps(cheap, paid) == [True, True]
            assert await world.keeps_later(cheap, paid) == [False, True]

    monkeypatch.setattr(replication, "MAX_EXCESS_BYTES", 0)
    monkeypatch.setattr("services.gateway.files.unpaid.KEEP_SECONDS", 60)
    simulate(run(World()))


@simulated
async def test_archive_keeps_a_winner_before_a_richer_project_without_one(world: World) -> None:
    catalog, winner, rich = world.catalog, world.publish("winner", MIB), world.publish("rich", MIB)
    catalog.change(catalog.open(rich, fee=1_000), ended_at=1)
    catalog.reveal(won := catalog.open(world.publish("baseline")), winner)
    catalog.settle(won, is_better=True)
    catalog.change(won, ended_at=1)
    catalog.head += KEPT_BLOCKS
    async with world.run(archive=MIB + MIB // 2):
        assert await world.keeps_later(winner, rich) == [True, False]


@pytest.mark.parametrize(
    ("variables", "active", "unpaid"),
    [
        ({}, 14 << 30, 2 << 30),
        ({"ACTIVE_BYTES": "800"}, 700, 100),
    ],
)
def test_unpaid_uploads_get_an_eighth_of_active_bytes(variables: dict[str, str], active: int, unpaid: int) -> None:
    settings = load_settings(FileSettings, {"IPFS_API_URL": "http://store", **variables})
    assert (settings.budgets[Tier.ACTIVE], settings.unpaid_budget) == (active, unpaid)


@simulated
async def test_pins_of_other_programs_stay_and_expiring_ones_become_permanent(world: World) -> None:
    foreign, expiring = (world.store.add(make_file(name)) for name in ("foreign", "expiring"))
    world.store.pins = {foreign: "my files", expiring: "zarathustra/1/000000000009"}
    world.catalog.open(foreign)
    world.catalog.open(expiring)
    async with world.run():
        await asyncio.sleep(30)
    assert world.store.pins == {foreign: "my files", expiring: "zarathustra-gateway/1/kept"}
    async with world.run(active=0, archive=0):
        assert await world.keeps_later(foreign, expiring) == [True, False]


@simulated
async def test_file_that_would_leave_tasks_too_little_space_is_not_kept(world: World) -> None:
    small, large = world.publish("small"), world.publish("large", 3 * MIB)
    world.catalog.open(small)
    world.catalog.open(large)
    async with world.run(quota=MIB):
        assert await world.keeps(small, large) == [True, False]


@simulated
async def test_unpaid_upload_is_secret_survives_a_restart_and_expires(world: World) -> None:
    async with world.run() as replicator:
        unpaid, paid = [await upload(replicator, make_file(name, MIB), "owner") for name in ("unpaid", "paid")]
    async with world.run() as replicator:
        world.catalog.open(paid)
        assert await world.keeps(unpaid, paid) == [True, True]
        served = [replicator.site.inventory.list_public_roots(root) for root in (unpaid, paid)]
        assert served == [[], [paid]]
        await asyncio.sleep(KEEP_SECONDS)
        assert await world.keeps(unpaid, paid) == [False, True]


@simulated
async def test_flood_of_unpaid_uploads_gives_way_to_another_owner_and_evicts_no_project(world: World) -> None:
    world.catalog.open(named := world.publish(0))
    async with world.run(unpaid_bytes=4 * MIB) as replicator:
        await asyncio.sleep(30)
        flood = [await upload(replicator, make_file(number), "attacker") for number in range(4)]
        with pytest.raises(Retry, match="no room for more unpaid uploads"):
            await upload(replicator, make_file(4), "attacker")
        ours = await upload(replicator, make_file("ours", 2 * MIB), "owner")
        assert await world.keeps(ours, named) == [True, True]
        assert sum(root in replicator.site.unpaid.uploads for root in flood) == 2


@simulated
async def test_queued_offers_may_overdraw_a_full_budget_and_one_that_would_not_fit_is_refused(world: World) -> None:
    catalog, offers = world.catalog, [world.publish(number, MIB) for number in range(3)]
    project_id = catalog.open(world.publish("baseline", MIB))
    for index, offer in enumerate(offers, start=1):
        catalog.reveal(project_id, offer, index)
    async with world.run(active=2 * MIB, archive=0, unpaid_bytes=3 * MIB) as replicator:
        assert await world.keeps_later(*offers) == [True] * 3
        assert [offer in replicator.layout.urgent for offer in offers] == [True, False, False]
        await replicator.validate_queued(MIB // 2)
        with pytest.raises(Retry, match="no room for another queued model"):
            await replicator.validate_queued(MIB)
