"""Tests that keepers publish a winner's key only when that gets it paid, and undo a win that has none."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from services.performer.keeper import RANK_BLOCKS, Keeper, KeeperPorts
from services.performer.winner_keys import WinnerKeyPorts, WinnerKeys
from tests.kit.chain.fake import ChainDriver, FakeSender, running_clock
from tests.kit.metrics import count
from tests.kit.scoring.fake_models import ArtefactStore, make_model
from tests.kit.sealed_tasks import SealedChain, get_own_key
from tests.kit.signing.operators import OperatorKeys, make_keys
from zarathustra.core.project import KEY_BLOCKS
from zarathustra.core.sealing import LATE_KEY_BLOCKS, KeylessWin, PreviousKey
from zarathustra.core.types import BlockNumber, Cid, ProjectId, SubmissionIndex
from zarathustra.system.tasks import cancel_all
from zarathustra.telemetry.metrics import Metrics

OPERATORS, NEWCOMER = tuple(make_keys(number) for number in range(3)), make_keys(3)
PROJECT, FIRST, SECOND = ProjectId(1), SubmissionIndex(1), SubmissionIndex(2)
CONFIRMATIONS, SWEEP_BLOCKS = 3, 20


class Scene:
    """A chain on which each submission has beaten the one before it, and the operators have their turns in order."""

    driver: ChainDriver

    def __init__(self) -> None:
        self.chain = SealedChain(*OPERATORS, turn_blocks=10**6)
        self.store = ArtefactStore(self.chain.files)
        self.cids = dict[SubmissionIndex, Cid]()
        self.running = list[asyncio.Task[None]]()

    async def fetch_all(self) -> list[KeylessWin]:
        return [win for place in self.chain.keyless_wins if (win := await self.fetch(*place))]

    async def fetch(self, project_id: ProjectId, index: SubmissionIndex) -> KeylessWin | None:
        chain, previous = self.chain, SubmissionIndex(index - 1)
        if (won_at := chain.keyless_wins.get((project_id, index))) is None:
            return None
        offer, previous_key = chain.offers.get((project_id, previous)), PreviousKey.PUBLIC
        if offer is not None and offer.key is None:
            previous_key = PreviousKey.AWAITED if (project_id, previous) in chain.keyless_wins else PreviousKey.NEVER
        key_hash = chain.offers[project_id, index].key_hash
        return KeylessWin(project_id, index, key_hash, won_at, previous, previous_key, read_at=chain.head)

    async def fetch_parameters_cid(self, _project_id: ProjectId, index: SubmissionIndex) -> Cid:
        return self.cids[index]

    async def win(self, index: SubmissionIndex = FIRST, *, age: int = 0) -> bytes:
        """Let a sealed model win in the next block, or `age` blocks before it, and return its key."""
        key, file = self.chain.offer(PROJECT, index, make_model(index) * 2_000)  # longer than a header
        self.cids[index] = await self.chain.files.add(file)
        self.chain.keyless_wins[PROJECT, index] = BlockNumber(self.chain.head + 1 - age)
        self.chain.events.add((self.chain.head + 1, PROJECT, "KeyAwaited"))
        return key

    async def start(self, keys: OperatorKeys) -> tuple[FakeSender, Metrics]:
        chain, clock = self.chain, self.driver.clock
        sender, metrics = FakeSender(chain, keys.operator_id), Metrics("performer")
        winners = WinnerKeyPorts(self, self, self.store, clock, sender, get_own_key(keys), CONFIRMATIONS)
        ports = KeeperPorts(chain, chain, chain, clock, sender, keys.operator_id, self.store)
        keeper = Keeper(replace(ports, winners=WinnerKeys(winners, metrics)), metrics)
        self.running.append(asyncio.create_task(keeper.run(asyncio.Event(), sweep_blocks=SWEEP_BLOCKS)))
        await self.driver.settle()
        await self.driver.mine()
        return sender, metrics


@pytest.fixture
async def scene() -> AsyncIterator[Scene]:
    scene = Scene()
    async with running_clock(scene.chain) as scene.driver:
        yield scene
        await cancel_all(scene.running)


@pytest.mark.parametrize("rank", [0, 2])
async def test_key_is_shown_only_after_the_confirmations_and_the_turns_of_absent_keepers(
    scene: Scene, rank: int
) -> None:
    sender, _ = await scene.start(OPERATORS[rank])
    key = await scene.win()
    await scene.driver.mine(CONFIRMATIONS + rank * RANK_BLOCKS)
    assert sender.shown_keys == []
    await scene.driver.mine()
    assert sender.shown_keys == [key]
    assert scene.store.fetched == []  # the header is enough


@pytest.mark.parametrize("depth", [1, CONFIRMATIONS + 2], ids=["unconfirmed", "while waiting for its turn"])
async def test_key_of_a_win_that_a_reorg_removed_is_never_shown(scene: Scene, depth: int) -> None:
    sender, _ = await scene.start(OPERATORS[2])
    await scene.win()
    await scene.driver.mine(depth)
    scene.chain.keyless_wins.clear()
    scene.chain.events.clear()
    await scene.driver.reorganise(depth, mined=depth + 1)
    await scene.driver.mine(2 * SWEEP_BLOCKS)
    assert sender.shown_keys == []


async def test_win_that_a_reorg_moved_needs_its_confirmations_again(scene: Scene) -> None:
    sender, _ = await scene.start(OPERATORS[0])
    key = await scene.win()
    await scene.driver.mine(CONFIRMATIONS)
    scene.chain.keyless_wins[PROJECT, FIRST] = BlockNumber(scene.chain.head + 1)  # and the node omits the new log
    await scene.driver.mine(CONFIRMATIONS)
    assert sender.shown_keys == []
    await scene.driver.mine()
    assert sender.shown_keys == [key]


async def test_keeper_that_was_down_publishes_the_keys_in_the_order_of_the_wins(scene: Scene) -> None:
    second, first = await scene.win(SECOND, age=50), await scene.win(FIRST, age=60)
    sender, _ = await scene.start(OPERATORS[0])
    await scene.driver.mine(SWEEP_BLOCKS + 1)
    assert sender.shown_keys == [first, second]


async def test_slow_or_missing_file_delays_no_other_call(scene: Scene) -> None:
    key = await scene.win(age=60)
    arrived = scene.store.searching[scene.cids[FIRST]] = asyncio.Event()
    scene.store.missing.add(scene.cids[FIRST])
    scene.chain.project_count, scene.chain.pending_steps[PROJECT] = 1, 1
    sender, metrics = await scene.start(OPERATORS[0])
    await scene.driver.mine(2)
    assert sender.advanced == [PROJECT]
    assert count(metrics, "keyless_win_blocks") == 62

    arrived.set()
    await scene.driver.mine(2)
    scene.store.missing.clear()
    await scene.driver.mine(SWEEP_BLOCKS)
    assert sender.shown_keys == [key]


async def test_keeper_above_its_gas_cap_still_reports_whether_a_key_is_missing(scene: Scene) -> None:
    sender, metrics = await scene.start(NEWCOMER)
    sender.is_above_cap, sender.gas_refusals = True, 1
    await scene.win()
    await scene.driver.mine(SWEEP_BLOCKS + 1)
    assert count(metrics, "keyless_win_blocks") == SWEEP_BLOCKS
    scene.chain.keyless_wins.clear()
    await scene.driver.mine(SWEEP_BLOCKS)
    assert count(metrics, "keyless_win_blocks") == 0


@pytest.mark.parametrize("keys", [OPERATORS[0], NEWCOMER], ids=["too late to be safe", "without a copy"])
async def test_win_without_a_key_is_undone_and_its_model_stays_secret(scene: Scene, keys: OperatorKeys) -> None:
    await scene.win(age=KEY_BLOCKS - LATE_KEY_BLOCKS)
    sender, metrics = await scene.start(keys)
    await scene.driver.mine(LATE_KEY_BLOCKS - 1)
    assert sender.ended == []
    await scene.driver.mine(2 * SWEEP_BLOCKS)
    assert (sender.ended, sender.shown_keys) == ([("undoWin", PROJECT)], [])
    assert count(metrics, "keyless_win_blocks") == count(metrics, "keeper_failures_total", reason="reverted") == 0
