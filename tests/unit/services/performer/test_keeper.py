"""Tests for the keeper, which sends routine transactions: turn-taking, due work, and recovery from failures."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

import pytest

from services.performer.backoff import FIRST_DELAY_BLOCKS
from services.performer.keeper import FILES_SECONDS, MAX_BASELINES, MAX_STEPS, RANK_BLOCKS, Keeper, KeeperPorts
from tests.kit.chain.fake import (
    ESCROW_GRACE_BLOCKS,
    ChainDriver,
    FakeChain,
    FakeSender,
    build_stored_project,
    open_task,
    running_clock,
)
from tests.kit.metrics import count
from tests.kit.scoring.fake_models import Artefacts
from tests.kit.signing.operators import OperatorKeys, make_keys, seal_operators
from tests.kit.simulated_time import simulate
from tests.kit.waiting import let_others_run, until, within
from zarathustra.chain.events.project_events import ProjectEvent
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.chain.stored import StoredProject, WithheldRewardRef
from zarathustra.core.errors import Invalid
from zarathustra.core.project import ProjectStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Operator, Task, turn_of
from zarathustra.core.types import BlockNumber, Cid, ProjectId, SubmissionIndex, Wei
from zarathustra.operator.chain_state.head import IDLE_BLOCKS, QUIET_BLOCKS, BlockClock
from zarathustra.store.memory import MemoryStore
from zarathustra.telemetry.metrics import Metrics

KEYS = tuple(make_keys(number) for number in range(3))
STRANGER = make_keys(9)
PROJECT = ProjectId(1)
TURN_BLOCKS = 30
SWEEP_BLOCKS = 20


@dataclass
class Site:
    """One operator's running keeper, with its fake sender and metrics."""

    keeper: Keeper
    sender: FakeSender
    metrics: Metrics
    stop: asyncio.Event
    running: asyncio.Task[None]


class Scene:
    def __init__(self, chain: FakeChain, driver: ChainDriver) -> None:
        self.chain = chain
        self.driver = driver
        self.files = MemoryStore()
        self.sites: list[Site] = []

    async def start(self, keys: OperatorKeys, *, sweep_blocks: int = SWEEP_BLOCKS) -> Site:
        sender, metrics, stop = FakeSender(self.chain, keys.operator_id), Metrics("performer"), asyncio.Event()
        ports = KeeperPorts(
            reader=self.chain,
            market=self.chain,
            sets=self.chain,
            clock=self.driver.clock,
            sender=sender,
            operator_id=keys.operator_id,
            artefacts=self.files,
        )
        keeper = Keeper(ports, metrics)
        running = asyncio.create_task(keeper.run(stop, sweep_blocks=sweep_blocks))
        self.sites.append(Site(keeper, sender, metrics, stop, running))
        await let_others_run()
        return self.sites[-1]

    def get_in_turn(self) -> OperatorKeys:
        """Return the operator whose turn it is at the next block."""
        operators = self.chain.operators.operators
        chosen = turn_of(operators, BlockNumber(self.chain.head + 1), self.chain.turn_blocks).operator_id
        return next(keys for keys in KEYS if keys.operator_id == chosen)

    def list_by_rank(self) -> list[OperatorKeys]:
        """Return the operators in the order of their turns, starting at the next block."""
        first = KEYS.index(self.get_in_turn())
        return [KEYS[(first + rank) % len(KEYS)] for rank in range(len(KEYS))]

    def withhold(self, *, until: int, project_id: ProjectId = PROJECT) -> WithheldRewardRef:
        """Withhold the reward of a project's first submission."""
        place = WithheldRewardRef(project_id, SubmissionIndex(1), BlockNumber(until))
        self.chain.withheld.add(place)
        return place

    def put_project(self, project: StoredProject) -> None:
        """Store `project` as the chain's only project."""
        self.chain.project_count = 1
        self.chain.projects[PROJECT] = project

    async def open_overdue_task(self, *, number: int = 1) -> Task:
        """Open a task whose deadline has passed."""
        task = await open_task(self.chain, MemoryStore(), number=number)
        return self.chain.put_task(replace(task, deadline=BlockNumber(self.chain.head - 1)))


@asynccontextmanager
async def open_scene() -> AsyncIterator[Scene]:
    chain = FakeChain(seal_operators(*KEYS), head=TURN_BLOCKS, turn_blocks=TURN_BLOCKS)
    async with running_clock(chain) as driver:
        scene = Scene(chain, driver)
        try:
            yield scene
        finally:
            for site in scene.sites:
                site.running.cancel()
            await asyncio.gather(*(site.running for site in scene.sites), return_exceptions=True)


@pytest.fixture
async def scene() -> AsyncIterator[Scene]:
    async with open_scene() as opened:
        yield opened


# ---- turns


@pytest.mark.parametrize("is_member", [True, False], ids=["in turn", "in no set"])
async def test_keeper_on_duty_or_outside_the_set_advances_at_the_next_block(scene: Scene, is_member: bool) -> None:
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(scene.get_in_turn() if is_member else STRANGER)
    site.keeper.poke(PROJECT)
    await scene.driver.mine()
    assert site.sender.advanced == [PROJECT]
    assert count(site.metrics, "keeper_transactions_total", call="advance") == 1


@pytest.mark.parametrize("rank", [1, 2])
async def test_keeper_waits_one_block_for_each_idle_keeper_ranked_before_it(scene: Scene, rank: int) -> None:
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(scene.list_by_rank()[rank])
    site.keeper.poke(PROJECT)
    await scene.driver.mine(rank)
    assert site.sender.advanced == []
    await scene.driver.mine()
    assert site.sender.advanced == [PROJECT]


async def test_only_one_transaction_is_sent_when_every_operator_runs_a_keeper(scene: Scene) -> None:
    scene.chain.pending_steps[PROJECT] = 1
    sites = [await scene.start(keys) for keys in reversed(scene.list_by_rank())]
    for site in sites:
        site.keeper.poke(PROJECT)
    await scene.driver.mine(4)
    assert [len(site.sender.advanced) for site in sites] == [0, 0, 1]


async def test_next_operator_acts_at_once_when_keeper_duty_rotates(scene: Scene) -> None:
    await scene.driver.mine(TURN_BLOCKS)
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(scene.get_in_turn())
    assert scene.get_in_turn() != KEYS[1]
    site.keeper.poke(PROJECT)
    await scene.driver.mine()
    assert site.sender.advanced == [PROJECT]


async def test_keeper_reads_a_new_turn_length_at_its_next_sweep(scene: Scene) -> None:
    site = await scene.start(KEYS[0])
    site.keeper.poke(PROJECT)
    await scene.driver.mine(3)
    scene.chain.turn_blocks = 100 * TURN_BLOCKS  # the first operator's turn has not ended
    await scene.driver.mine(SWEEP_BLOCKS)
    scene.chain.pending_steps[PROJECT] = 1
    site.keeper.poke(PROJECT)
    await scene.driver.mine()
    assert site.sender.advanced == [PROJECT]


# ---- due work


async def test_project_with_nothing_to_do_is_dropped_without_a_transaction(scene: Scene) -> None:
    site = await scene.start(scene.get_in_turn())
    site.keeper.poke(PROJECT)
    await scene.driver.mine()
    scene.chain.pending_steps[PROJECT] = 1
    await scene.driver.mine(3)
    assert site.sender.advanced == []  # until the next poke


async def test_project_is_advanced_without_a_sweep_after_a_submission_is_revealed_or_ends(scene: Scene) -> None:
    site = await scene.start(STRANGER)
    await scene.driver.mine(2)
    scene.chain.pending_steps[PROJECT] = 1
    scene.chain.events.add((scene.chain.head + 1, PROJECT, "SubmissionRevealed"))
    await scene.driver.mine(2)
    assert site.sender.advanced == [PROJECT]


@pytest.mark.parametrize("depth", [-1, 0, 3], ids=["in the sweep's block", "logged late", "added by a reorg"])
async def test_commit_to_a_quiet_project_is_followed_until_its_step_is_due(scene: Scene, depth: int) -> None:
    """A new head has ten blocks of grace, so the first `advance` after a commit has nothing to do."""
    scene.put_project(build_stored_project())
    site = await scene.start(STRANGER, sweep_blocks=1)
    await scene.driver.mine(40)  # the next poll is 25 blocks away
    scene.put_project(build_stored_project(pending=1))
    scene.chain.events.add((scene.chain.head - depth, PROJECT, "SubmissionCommitted"))
    await scene.driver.mine(10)
    scene.chain.pending_steps[PROJECT] = 1
    await scene.driver.mine(2)
    assert site.sender.advanced == [PROJECT]


async def test_keeper_that_takes_over_again_reads_the_projects_that_changed_meanwhile(scene: Scene) -> None:
    scene.put_project(build_stored_project())
    site = await scene.start(STRANGER, sweep_blocks=1)
    await scene.driver.mine(40)
    site.stop.set()
    await within(site.running)
    scene.put_project(build_stored_project(pending=1))
    scene.chain.pending_steps[PROJECT] = 1
    site.running = asyncio.create_task(site.keeper.run(asyncio.Event(), sweep_blocks=1))
    await scene.driver.mine(3)
    assert site.sender.advanced == [PROJECT]


async def test_project_that_changed_during_an_rpc_outage_is_advanced_without_a_sweep(scene: Scene) -> None:
    site = await scene.start(STRANGER)
    await scene.driver.mine(2)
    scene.chain.pending_steps[PROJECT] = 1
    scene.chain.events.add((scene.chain.head + 1, PROJECT, "SubmissionRevealed"))
    scene.chain.is_reachable = False
    await scene.driver.mine()
    scene.chain.is_reachable = True
    await scene.driver.mine(2)
    assert site.sender.advanced == [PROJECT]


async def test_transactions_for_many_due_projects_are_sent_concurrently(scene: Scene) -> None:
    site = await scene.start(STRANGER)
    site.sender.mined = scene.driver.clock.wait_for_next
    projects = [ProjectId(number) for number in range(1, 31)]
    for project_id in projects:
        scene.chain.pending_steps[project_id] = 1
        site.keeper.poke(project_id)
    await scene.driver.mine(2)
    assert sorted(site.sender.advanced) == projects


async def test_keeper_continues_when_the_work_exceeds_one_transaction(scene: Scene) -> None:
    scene.chain.pending_steps[PROJECT] = 2 * MAX_STEPS + 1
    site = await scene.start(scene.get_in_turn())
    site.keeper.poke(PROJECT)
    await scene.driver.mine(6)
    assert site.sender.advanced == [PROJECT] * 3


@pytest.mark.parametrize("reason", [Reason.NO_EFFECT, Reason.GAS_CAP])
async def test_keeper_backs_off_exponentially_until_the_queue_makes_progress(scene: Scene, reason: Reason) -> None:
    blocks = list[int]()

    async def waste() -> None:
        blocks.append(scene.chain.head)
        raise Invalid(reason, "advance")

    scene.put_project(replace(build_stored_project(), head=SubmissionIndex(1), submission_count=2))
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(STRANGER, sweep_blocks=2)
    site.sender.mined = waste
    await scene.driver.mine(4 * FIRST_DELAY_BLOCKS)
    assert [(later - earlier) // FIRST_DELAY_BLOCKS for earlier, later in pairwise(blocks)] == [1, 2]
    scene.chain.events.add((scene.chain.head + 1, PROJECT, "SubmissionCommitted"))  # too cheap to end the backoff
    await scene.driver.mine(3)
    assert len(blocks) == 3
    scene.chain.events.add((scene.chain.head + 1, PROJECT, "SubmissionSettled"))
    await scene.driver.mine(3)
    assert len(blocks) > 3


async def test_repeated_pokes_do_not_restart_the_keepers_delay(scene: Scene) -> None:
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(scene.list_by_rank()[2])
    for _ in range(3):
        site.keeper.poke(PROJECT)
        await scene.driver.mine()
    assert site.sender.advanced == [PROJECT]


async def test_sweep_finds_every_project_without_a_poke(scene: Scene) -> None:
    scene.chain.project_count = 3
    scene.chain.pending_steps = {ProjectId(2): 1, ProjectId(3): 1}
    site = await scene.start(scene.get_in_turn())
    await scene.driver.mine(2)
    assert sorted(site.sender.advanced) == [2, 3]


async def test_sweep_repeats_after_its_interval(scene: Scene) -> None:
    scene.chain.project_count = 1
    site = await scene.start(STRANGER)
    await scene.driver.mine(2)
    scene.chain.pending_steps[PROJECT] = 1
    await scene.driver.mine(SWEEP_BLOCKS - 2)
    assert site.sender.advanced == []
    await scene.driver.mine(2)
    assert site.sender.advanced == [PROJECT]


async def test_sweep_rereads_few_tasks_and_projects_when_nothing_is_due(scene: Scene) -> None:
    """Untrusted users control the number of tasks and projects, so idle ones must be cheap."""
    scene.chain.project_count = 51  # one has the open tasks, and is not read at all
    for number in range(50):
        await open_task(scene.chain, MemoryStore(), number=number)
    await scene.start(STRANGER, sweep_blocks=1)
    await scene.driver.mine(8)
    before = scene.chain.task_reads, scene.chain.project_reads
    await scene.driver.mine(8)
    assert (scene.chain.task_reads, scene.chain.project_reads) == (before[0], before[1] + 50)


# ---- overdue tasks


async def test_sweep_expires_a_task_past_its_deadline(scene: Scene) -> None:
    task = await scene.open_overdue_task()
    site = await scene.start(scene.get_in_turn())
    await scene.driver.mine()
    assert site.sender.expired == [task.task_id]
    assert count(site.metrics, "keeper_transactions_total", call="expireTask") == 1


async def test_overdue_baseline_task_is_not_expired_until_its_files_are_available(
    scene: Scene,
) -> None:
    task = await open_task(scene.chain, MemoryStore(), number=BASELINE_INDEX)
    scene.chain.put_task(replace(task, deadline=BlockNumber(scene.chain.head - 1)))
    site = await scene.start(STRANGER, sweep_blocks=1)
    await scene.driver.mine(8)
    assert site.sender.expired == []
    await Artefacts().publish(scene.files)
    await scene.driver.mine(20)
    assert site.sender.expired == [task.task_id]


class SilentStore(MemoryStore):
    """Store that searches forever for missing files, as Kubo does."""

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        await asyncio.Event().wait()
        raise AssertionError(cid, max_bytes)


def test_many_unavailable_baselines_delay_other_projects_by_only_one_timeout() -> None:
    async def play() -> float:
        async with open_scene() as scene:
            scene.files = SilentStore()
            for number in range(3 * MAX_BASELINES):
                task = await scene.open_overdue_task(number=number)
                scene.chain.put_task(replace(task, submission_index=BASELINE_INDEX))
            scene.chain.pending_steps[PROJECT] = 1
            site = await scene.start(STRANGER, sweep_blocks=1)
            site.keeper.poke(PROJECT)
            begun = asyncio.get_running_loop().time()
            await scene.driver.mine()
            await until(lambda: site.sender.advanced == [PROJECT])
            return asyncio.get_running_loop().time() - begun

    assert simulate(play()) == pytest.approx(FILES_SECONDS, abs=1)


async def test_only_one_of_many_keepers_expires_an_overdue_task(scene: Scene) -> None:
    """All keepers sweep in the same block, long after the deadline."""
    await scene.open_overdue_task()
    sites = [await scene.start(keys) for keys in reversed(scene.list_by_rank())]
    await scene.driver.mine(1 + len(KEYS) * RANK_BLOCKS)
    assert [len(site.sender.expired) for site in sites] == [0, 0, 1]


@pytest.mark.parametrize("rank", [1, 2])
async def test_lower_ranked_keeper_expires_an_overdue_task_later(scene: Scene, rank: int) -> None:
    task = await scene.open_overdue_task()
    site = await scene.start(scene.list_by_rank()[rank])
    await scene.driver.mine(rank * RANK_BLOCKS)
    assert site.sender.expired == []
    await scene.driver.mine()
    assert site.sender.expired == [task.task_id]


@pytest.mark.parametrize(("blocks", "is_expired"), [(1, True), (2, False)])
async def test_task_is_expired_in_its_deadline_block_and_not_before(
    scene: Scene, blocks: int, is_expired: bool
) -> None:
    """The deadline block belongs to no attempt."""
    task = await open_task(scene.chain, MemoryStore())
    scene.chain.put_task(replace(task, deadline=BlockNumber(scene.chain.head + blocks)))
    site = await scene.start(STRANGER)
    await scene.driver.mine()
    assert site.sender.expired == [task.task_id] * is_expired
    assert count(site.metrics, "keeper_failures_total", reason="reverted") == 0  # no transaction was tried too early


async def test_project_is_advanced_after_its_task_expires(scene: Scene) -> None:
    await scene.open_overdue_task()
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(STRANGER)
    await scene.driver.mine(2)
    assert site.sender.advanced == [PROJECT]


async def test_unreadable_task_does_not_stop_others_from_being_expired(scene: Scene) -> None:
    broken = await scene.open_overdue_task(number=1)
    task = await scene.open_overdue_task(number=2)
    scene.chain.unreadable.add(broken.task_id)
    scene.chain.project_count = 1
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(STRANGER)
    await scene.driver.mine(2)
    assert site.sender.expired == [task.task_id]
    assert site.sender.advanced == [PROJECT]
    assert count(site.metrics, "keeper_failures_total", reason="rpc_error") > 0


# ---- the operator set


FIRST, SECOND, THIRD = seal_operators(*KEYS).operators
HALVED = replace(SECOND, stake=Wei(SECOND.stake // 2))


@pytest.mark.parametrize(
    "coming",
    [(FIRST, HALVED, THIRD), (FIRST, THIRD), seal_operators(*KEYS, STRANGER).operators],
    ids=["stake", "left", "joined"],
)
async def test_only_one_keeper_seals_a_changed_operator_set(scene: Scene, coming: tuple[Operator, ...]) -> None:
    scene.chain.coming = coming
    sites = [await scene.start(keys) for keys in reversed(scene.list_by_rank())]
    await scene.driver.mine(len(KEYS) + 1)
    assert [site.sender.seals for site in sites] == [0, 0, 1]
    assert count(sites[-1].metrics, "keeper_transactions_total", call="sealOperatorSet") == 1


async def test_first_operator_set_of_a_new_network_is_sealed(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fetch_version() -> int:
        return scene.chain.operators.version if scene.chain.operators.operators == scene.chain.coming else 0

    monkeypatch.setattr(scene.chain, "fetch_latest_set_version", fetch_version)
    scene.chain.coming = (FIRST, HALVED, THIRD)
    site = await scene.start(scene.get_in_turn(), sweep_blocks=1)
    await scene.driver.mine(3)
    assert site.sender.seals == 1


async def test_operator_set_is_sealed_only_once_the_seal_is_due(scene: Scene) -> None:
    scene.chain.coming = None
    site = await scene.start(STRANGER, sweep_blocks=1)
    await scene.driver.mine(2)
    assert site.sender.seals == 0
    scene.chain.coming = (FIRST, THIRD)
    await scene.driver.mine()
    assert site.sender.seals == 1


async def test_operator_set_is_not_sealed_if_too_few_operators_would_remain(scene: Scene) -> None:
    scene.chain.min_operators = len(KEYS)
    scene.chain.coming = (FIRST, THIRD)
    site = await scene.start(scene.get_in_turn(), sweep_blocks=1)
    await scene.driver.mine(3)
    assert site.sender.seals == 0


@pytest.mark.parametrize("is_jailed", [False, True], ids=["all stay", "one is jailed"])
async def test_set_that_changed_since_the_sweep_is_sealed_only_if_enough_operators_remain(
    scene: Scene, *, is_jailed: bool
) -> None:
    """Sealing too small a set would stop tasks from opening until another operator joins."""
    scene.chain.min_operators = len(KEYS)
    scene.chain.coming = (FIRST, HALVED, THIRD)
    site = await scene.start(scene.list_by_rank()[1], sweep_blocks=100)
    await scene.driver.mine()
    assert site.sender.seals == 0  # it waits for the operator whose turn it is
    if is_jailed:
        scene.chain.coming = (HALVED, THIRD)
    await scene.driver.mine(len(KEYS))
    assert site.sender.seals == (0 if is_jailed else 1)


async def test_unchanged_operator_set_is_not_sealed_again(scene: Scene) -> None:
    site = await scene.start(scene.get_in_turn(), sweep_blocks=1)
    await scene.driver.mine(3)
    assert site.sender.seals == 0


# ---- withheld rewards, and projects of absent owners


def let_end(status: ProjectStatus, *, grace: int = 0, **changes: Any) -> Callable[[Scene], None]:
    """Return a setup function that stores a project that can be closed, or refunded, three blocks later."""
    return lambda scene: scene.put_project(
        replace(build_stored_project(status, open_until=scene.chain.head + 3 - grace, pool_free=7), **changes)
    )


# For each cause: the transaction that falls due three blocks later, and the setup function.
DUE: dict[str, tuple[str, Callable[[Scene], object]]] = {
    "reward can no longer be disputed": ("release", lambda scene: scene.withhold(until=scene.chain.head + 3)),
    "project takes no more commits": ("closeProject", let_end(ProjectStatus.OPEN)),
    "suspended project takes no more": ("closeProject", let_end(ProjectStatus.SUSPENDED)),
    "owner is absent for the grace": ("withdrawEscrow", let_end(ProjectStatus.CLOSED, grace=ESCROW_GRACE_BLOCKS)),
    # Until then, the keeper must not treat the project as finished.
    "as much is left in the pool as in the budget": (
        "withdrawEscrow",
        let_end(ProjectStatus.CLOSED, grace=ESCROW_GRACE_BLOCKS, budget_free=Wei(7)),
    ),
}


@pytest.mark.parametrize("cause", DUE)
@pytest.mark.parametrize("rank", [0, 1, 2])
async def test_due_call_is_sent_only_after_the_delay_for_the_keepers_rank(scene: Scene, rank: int, cause: str) -> None:
    call, prepare = DUE[cause]
    prepare(scene)
    site = await scene.start(scene.list_by_rank()[rank], sweep_blocks=1)
    await scene.driver.mine(2 + rank * RANK_BLOCKS)
    assert site.sender.ended == []
    await scene.driver.mine()
    assert site.sender.ended == [(call, PROJECT)]
    assert count(site.metrics, "keeper_transactions_total", call=call) == 1


@pytest.mark.parametrize("cause", DUE)
async def test_only_one_of_many_keepers_sends_a_due_call(scene: Scene, cause: str) -> None:
    call, prepare = DUE[cause]
    prepare(scene)
    sites = [await scene.start(keys, sweep_blocks=1) for keys in reversed(scene.list_by_rank())]
    await scene.driver.mine(3 + len(KEYS) * RANK_BLOCKS)
    assert [site.sender.ended for site in sites] == [[], [], [(call, PROJECT)]]
    assert all(count(site.metrics, "keeper_failures_total", reason="reverted") == 0 for site in sites)


async def test_failed_reward_release_does_not_block_the_others(scene: Scene) -> None:
    """Simulates a reorg after the keeper's read, so that the contract has a later release block."""
    scene.withhold(until=scene.chain.head + 1, project_id=ProjectId(1))
    scene.chain.refused_calls.add(("release", ProjectId(1)))
    scene.withhold(until=scene.chain.head + 1, project_id=ProjectId(2))
    site = await scene.start(STRANGER, sweep_blocks=1)
    await scene.driver.mine()
    assert site.sender.ended == [("release", ProjectId(2))]
    assert count(site.metrics, "keeper_failures_total", reason="reverted") == 1


@pytest.mark.parametrize("status", [ProjectStatus.BASELINE, ProjectStatus.CLOSED, ProjectStatus.CANCELLED])
async def test_no_transaction_is_sent_for_a_project_that_cannot_be_closed(scene: Scene, status: ProjectStatus) -> None:
    scene.put_project(build_stored_project(status, open_until=0, pool_free=1))
    site = await scene.start(STRANGER, sweep_blocks=1)
    await scene.driver.mine(3)
    assert site.sender.ended == []


async def test_suspended_project_is_closed_only_after_its_pending_submission(scene: Scene) -> None:
    scene.put_project(build_stored_project(ProjectStatus.SUSPENDED, open_until=0, pending=1))
    site = await scene.start(STRANGER, sweep_blocks=1)
    await scene.driver.mine(2)
    assert site.sender.ended == []
    scene.put_project(build_stored_project(ProjectStatus.SUSPENDED, open_until=0))
    await scene.driver.mine()
    assert site.sender.ended == [("closeProject", PROJECT)]
    assert count(site.metrics, "keeper_failures_total", reason="reverted") == 0


@pytest.mark.parametrize(
    "project",
    [
        build_stored_project(ProjectStatus.CLOSED, open_until=-ESCROW_GRACE_BLOCKS, pool_free=7, pending=1),
        build_stored_project(ProjectStatus.CLOSED, open_until=-ESCROW_GRACE_BLOCKS, pool_free=0),
        build_stored_project(ProjectStatus.BASELINE, open_until=-ESCROW_GRACE_BLOCKS, pool_free=7),
    ],
    ids=["submission_pending", "nothing_left", "never_opened"],
)
async def test_no_transaction_is_sent_for_an_escrow_that_cannot_be_credited(
    scene: Scene, project: StoredProject
) -> None:
    scene.put_project(project)
    site = await scene.start(STRANGER, sweep_blocks=1)
    await scene.driver.mine(3)
    assert site.sender.ended == []
    assert count(site.metrics, "keeper_failures_total", reason="reverted") == 0


# ---- failures


async def test_rpc_outage_is_counted_and_the_project_is_advanced_later(scene: Scene) -> None:
    scene.chain.project_count = 1
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(STRANGER)
    scene.chain.is_reachable = False
    await scene.driver.mine(2)
    assert count(site.metrics, "keeper_failures_total", reason="rpc_unreachable") >= 2
    scene.chain.is_reachable = True
    await scene.driver.mine(2)
    assert site.sender.advanced == [PROJECT]


async def test_failed_transaction_is_retried_at_the_next_block(scene: Scene) -> None:
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(STRANGER)
    site.sender.is_reachable = False
    site.keeper.poke(PROJECT)
    await scene.driver.mine()
    site.sender.is_reachable = True
    await scene.driver.mine()
    assert site.sender.advanced == [PROJECT]


# ---- stopping


async def test_keeper_stops_without_sending_another_transaction(scene: Scene) -> None:
    scene.chain.pending_steps[PROJECT] = 1
    site = await scene.start(STRANGER)
    site.keeper.poke(PROJECT)
    site.stop.set()
    await within(site.running)
    assert site.sender.advanced == []


def test_idle_keeper_reads_the_events_that_came_while_it_was_busy() -> None:
    chain = FakeChain(seal_operators(*KEYS), head=0, turn_blocks=TURN_BLOCKS)
    events, scanned = list[int](), list[int]()

    async def fetch_has_events(_first: BlockNumber) -> bool:
        return bool(events and events.pop())

    async def scan_slowly(_first: BlockNumber) -> set[ProjectEvent]:
        last = clock.head
        if last >= QUIET_BLOCKS:
            scanned.append(last)
        if len(scanned) == 1:
            events.append(last + 1)
            await clock.wait_for_next()
        return set()

    clock = BlockClock(chain.fetch_block_number, poll_seconds=2, fetch_has_events=fetch_has_events)
    chain.fetch_project_events = scan_slowly

    async def play() -> None:
        site = await Scene(chain, ChainDriver(chain, clock)).start(KEYS[0], sweep_blocks=1_000)
        running = asyncio.create_task(clock.run(site.stop))
        for _ in range(3 * QUIET_BLOCKS):
            await asyncio.sleep(12)
            chain.mine()
        site.stop.set()
        await asyncio.gather(running, site.running)

    simulate(play())
    assert scanned[1] - scanned[0] <= 2 * IDLE_BLOCKS


async def test_keeper_rests_above_the_gas_cap_and_waits_for_its_turn_afterwards(scene: Scene) -> None:
    scene.chain.project_count, scene.chain.pending_steps[PROJECT] = 1, 1
    site = await scene.start(scene.list_by_rank()[2])
    site.sender.is_above_cap = True
    await scene.driver.mine(5)
    reads = scene.chain.project_reads
    await scene.driver.mine(3 * TURN_BLOCKS)  # several sweeps, and a whole rotation
    assert (site.sender.gas_refusals, scene.chain.project_reads) == (1, reads)

    site.sender.is_above_cap = False
    await scene.driver.mine()
    assert site.sender.advanced == []
    await scene.driver.mine(2)
    assert site.sender.advanced == [PROJECT]
