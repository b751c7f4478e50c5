"""Tests that the chain view reads each value once per block and shares the result among callers."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from typing import Any

import pytest

from tests.kit.chain.fake import ChainDriver, FakeChain, open_task, running_clock
from tests.kit.signing.operators import make_keys, seal_operators
from tests.kit.waiting import let_others_run
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.task import OperatorSet, Task, TaskStatus, attempt_end
from zarathustra.core.types import SetVersion, TaskId
from zarathustra.operator.chain_state.task_updates import OVERLAP_BLOCKS, TaskUpdates
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.store.memory import MemoryStore

KEYS = tuple(make_keys(number) for number in range(4))
AWAY = Retry(Reason.RPC_UNREACHABLE, "ask node")


@dataclass
class Scene:
    chain: FakeChain
    driver: ChainDriver
    view: ChainView
    task: Task


@pytest.fixture
async def scene() -> AsyncIterator[Scene]:
    chain = FakeChain(seal_operators(*KEYS[:2]), head=10)
    async with running_clock(chain) as driver:
        task = await open_task(chain, MemoryStore())
        await driver.mine()
        yield Scene(chain, driver, ChainView(chain, driver.clock, driver.build_seeds(confirmations=1)), task)


async def test_task_is_read_once_per_block_for_many_callers(scene: Scene) -> None:
    answers = await asyncio.gather(*(scene.view.fetch_task(scene.task.task_id) for _ in range(50)))
    assert set(answers) == {scene.task}
    assert scene.chain.task_reads == 1
    await scene.driver.mine()
    await scene.view.fetch_task(scene.task.task_id)
    assert scene.chain.task_reads == 2


async def test_cancelling_one_caller_does_not_cancel_the_shared_read(scene: Scene) -> None:
    first = asyncio.create_task(scene.view.fetch_task(scene.task.task_id))
    second = asyncio.create_task(scene.view.fetch_task(scene.task.task_id))
    await asyncio.sleep(0)
    first.cancel()
    assert await second == scene.task


async def test_final_task_is_reread_with_backoff(scene: Scene) -> None:
    scene.chain.close_task(scene.task.task_id)
    for _ in range(64):
        assert (await scene.view.fetch_task(scene.task.task_id)).status is TaskStatus.SETTLED
        await scene.driver.mine()
    assert scene.chain.task_reads == 7


async def test_task_is_open_again_one_block_after_its_settlement_is_reverted(scene: Scene) -> None:
    scene.chain.close_task(scene.task.task_id)
    await scene.view.fetch_task(scene.task.task_id)
    scene.chain.put_task(scene.task)
    await scene.driver.mine()
    assert (await scene.view.fetch_task(scene.task.task_id)).status is TaskStatus.OPEN


async def test_second_settlement_resets_the_reread_backoff(scene: Scene) -> None:
    for age in (20, 1):
        scene.chain.close_task(scene.task.task_id)
        await scene.driver.mine()
        assert (await scene.view.fetch_task(scene.task.task_id)).status is TaskStatus.SETTLED
        await scene.driver.mine(age)
        scene.chain.put_task(scene.task)
        assert (await scene.view.fetch_task(scene.task.task_id)).status is TaskStatus.OPEN


def follow(scene: Scene, moves: TaskUpdates | None = None) -> ChainView:
    clock, seeds = scene.driver.clock, scene.driver.build_seeds(confirmations=1)
    return ChainView(scene.chain, clock, seeds, moves or TaskUpdates(scene.chain, clock))


async def test_followed_open_task_is_reread_only_when_it_may_have_changed(scene: Scene) -> None:
    view, task_id = follow(scene), scene.task.task_id
    await scene.driver.mine_to(scene.task.seed_block)

    async def look_at_each_block() -> int:
        for _ in range(5):
            assert await view.fetch_task(task_id) == scene.chain.get_task(task_id)
            await scene.driver.mine()
        return scene.chain.task_reads

    assert await look_at_each_block() == 1
    scene.chain.reject_attempt(task_id)
    await scene.driver.mine()
    assert await look_at_each_block() == 1 + OVERLAP_BLOCKS
    await scene.driver.reorganise(2, mined=3)
    assert await look_at_each_block() == 2 + OVERLAP_BLOCKS


async def test_followed_task_stays_cached_while_others_check_for_changes(scene: Scene) -> None:
    moves = TaskUpdates(scene.chain, scene.driver.clock)
    view, task_id = follow(scene, moves), scene.task.task_id

    async def pass_blocks() -> None:
        for _ in range(4):
            await scene.driver.mine()
            await moves.fetch_task_changes(scene.chain.head)

    for _ in range(3):
        await pass_blocks()
        assert await view.fetch_task(task_id) == scene.task
    assert scene.chain.task_reads == 1
    scene.chain.close_task(task_id)
    await pass_blocks()
    assert (await view.fetch_task(task_id)).status is TaskStatus.SETTLED


async def test_followed_final_task_is_read_twice_unless_there_is_a_reorg(scene: Scene) -> None:
    view, task_id = follow(scene), scene.task.task_id
    scene.chain.close_task(task_id)
    for _ in range(32):
        assert (await view.fetch_task(task_id)).status is TaskStatus.SETTLED
        await scene.driver.mine()
    assert scene.chain.task_reads == 2
    scene.chain.put_task(scene.task)
    await scene.driver.reorganise(33, mined=33)
    assert (await view.fetch_task(task_id)).status is TaskStatus.OPEN


async def test_reopened_task_recovers_from_responses_of_a_node_on_the_old_branch(scene: Scene) -> None:
    view, task_id = follow(scene), scene.task.task_id
    await view.fetch_task(task_id)
    await scene.driver.mine()
    scene.chain.close_task(task_id)
    await view.fetch_task(task_id)
    await scene.driver.reorganise(1, mined=4)
    for _ in range(2):
        assert (await view.fetch_task(task_id)).status is TaskStatus.SETTLED
        await scene.driver.mine()
    scene.chain.put_task(scene.task)
    await scene.driver.mine(8)
    assert await view.fetch_task(task_id) == scene.task


async def test_log_of_a_rejection_does_not_confirm_a_settlement_from_an_orphaned_block(scene: Scene) -> None:
    view, task_id = follow(scene), scene.task.task_id
    await scene.driver.mine_to(scene.task.seed_block)
    await view.fetch_task(task_id)
    await scene.driver.mine()
    scene.chain.reject_attempt(task_id)
    rejected = scene.chain.get_task(task_id)
    scene.chain.put_task(replace(rejected, status=TaskStatus.SETTLED))
    await view.fetch_task(task_id)
    scene.chain.put_task(rejected)
    await scene.driver.mine()
    assert await view.fetch_task(task_id) == rejected


async def test_task_that_changes_during_its_read_is_not_followed(scene: Scene) -> None:
    moves, has_responded = TaskUpdates(scene.chain, scene.driver.clock), asyncio.Event()
    view, task_id, fetch = follow(scene, moves), scene.task.task_id, scene.chain.fetch_task

    async def respond_late(task_id: TaskId) -> Task:
        task = await fetch(task_id)
        await has_responded.wait()
        return task

    scene.chain.fetch_task = respond_late
    await scene.driver.mine_to(scene.task.seed_block)
    reading = asyncio.create_task(view.fetch_task(task_id))
    await let_others_run()
    scene.chain.close_task(task_id)
    await scene.driver.mine()
    await moves.fetch_task_changes(scene.chain.head)
    has_responded.set()
    assert await reading == scene.task
    assert (await view.fetch_task(task_id)).status is TaskStatus.SETTLED


@pytest.mark.parametrize(
    "change",
    [{"status": TaskStatus.SETTLED}, {"seed_block": 99, "attempt_start": 99}, {"attempt": 1, "attempt_start": 21}],
    ids=["settled", "opened", "rejected"],
)
async def test_task_from_an_orphaned_block_after_the_head_is_not_followed(scene: Scene, change: Any) -> None:
    """The clock never sees that block, so no reorg is noticed."""
    view, task_id = follow(scene), scene.task.task_id
    await scene.driver.mine_to(20)
    orphaned = scene.chain.put_task(replace(scene.task, **change))
    assert await view.fetch_task(task_id) == orphaned
    scene.chain.put_task(scene.task)
    await scene.driver.mine()
    assert await view.fetch_task(task_id) == scene.task


async def test_followed_task_is_reread_after_its_attempt_if_the_node_omits_a_log(scene: Scene) -> None:
    view, task_id = follow(scene), scene.task.task_id
    await scene.driver.mine_to(scene.task.seed_block)
    await view.fetch_task(task_id)
    settled = scene.chain.put_task(replace(scene.task, status=TaskStatus.SETTLED))
    await scene.driver.mine_to(attempt_end(scene.task, scene.task.attempt) + 1)
    assert await view.fetch_task(task_id) == settled


async def test_followed_task_is_read_directly_while_the_node_serves_no_logs(scene: Scene) -> None:
    queries = []

    async def fail(*blocks: object) -> set[TaskId]:
        queries.append(blocks)
        raise AWAY

    view, task_id = follow(scene), scene.task.task_id
    await scene.driver.mine_to(scene.task.seed_block)
    await view.fetch_task(task_id)
    scene.chain.fetch_moved_tasks = fail
    scene.chain.close_task(task_id)
    await scene.driver.mine()
    assert (await view.fetch_task(task_id)).status is TaskStatus.SETTLED
    await view.fetch_task((await open_task(scene.chain, MemoryStore(), number=2)).task_id)
    assert len(queries) == 1  # each could take until its timeout


async def test_unknown_task_is_requested_once_per_block(scene: Scene) -> None:
    for _ in range(3):
        with pytest.raises(Retry, match=r"^unknown_task:"):
            await scene.view.fetch_task(TaskId(bytes(32)))
    assert scene.chain.task_reads == 1


async def test_failed_read_is_retried(scene: Scene) -> None:
    scene.chain.is_reachable = False
    with pytest.raises(Retry):
        await scene.view.fetch_task(scene.task.task_id)
    scene.chain.is_reachable = True
    assert await scene.view.fetch_task(scene.task.task_id) == scene.task


class HangingChain(FakeChain):
    """Fake chain whose first task request hangs until `fails` is set, and then raises an error."""

    def __init__(self, operators: OperatorSet, *, head: int, failure: Exception = AWAY) -> None:
        super().__init__(operators, head=head)
        self.failure = failure
        self.fails = asyncio.Event()

    async def fetch_task(self, task_id: TaskId) -> Task:
        if self.task_reads:
            return await super().fetch_task(task_id)
        self.task_reads = 1
        await self.fails.wait()
        raise self.failure


async def test_failed_read_of_an_earlier_block_keeps_the_current_cached_result() -> None:
    chain = HangingChain(seal_operators(*KEYS), head=10)
    async with running_clock(chain) as driver:
        view = ChainView(chain, driver.clock, driver.build_seeds(confirmations=1))
        task = await open_task(chain, MemoryStore())
        early = asyncio.create_task(view.fetch_task(task.task_id))
        await let_others_run()
        await driver.mine()
        assert await view.fetch_task(task.task_id) == task
        chain.fails.set()
        with pytest.raises(Retry):
            await early
        assert await view.fetch_task(task.task_id) == task
        assert chain.task_reads == 2


async def test_unexpected_read_error_is_not_cached() -> None:
    chain = HangingChain(seal_operators(*KEYS), head=10, failure=ZeroDivisionError())
    async with running_clock(chain) as driver:
        view = ChainView(chain, driver.clock, driver.build_seeds(confirmations=1))
        task = await open_task(chain, MemoryStore())
        chain.fails.set()
        with pytest.raises(ZeroDivisionError):
            await view.fetch_task(task.task_id)
        assert await view.fetch_task(task.task_id) == task


def test_shutdown_during_a_read_reports_no_error() -> None:
    errors: list[Any] = []

    async def begin() -> None:
        chain = HangingChain(seal_operators(*KEYS), head=10)
        async with running_clock(chain) as driver:
            view = ChainView(chain, driver.clock, driver.build_seeds(confirmations=1))
            reading = asyncio.create_task(view.fetch_task(TaskId(bytes(32))))
            await let_others_run()
            assert not reading.done()

    with asyncio.Runner() as runner:
        runner.get_loop().set_exception_handler(lambda _loop, context: errors.append(context))
        runner.run(begin())
    assert errors == []


async def test_operator_of_the_latest_three_sets_is_listed(scene: Scene) -> None:
    def seal(version: int, *numbers: int) -> None:
        scene.chain.seal(seal_operators(*(KEYS[number] for number in numbers), version=SetVersion(version)))

    seal(2, 1, 2)
    seal(3, 2, 3)
    seal(4, 2, 3)
    await scene.driver.mine()
    listed = [await scene.view.is_listed(keys.operator_id) for keys in KEYS]
    assert listed == [False, True, True, True]


async def test_is_listed_uses_the_last_result_when_the_node_is_down(scene: Scene) -> None:
    scene.chain.is_reachable = False
    with pytest.raises(Retry):
        await scene.view.is_listed(KEYS[0].operator_id)
    scene.chain.is_reachable = True
    assert await scene.view.is_listed(KEYS[0].operator_id)
    scene.chain.is_reachable = False
    await scene.driver.mine()
    assert await scene.view.is_listed(KEYS[0].operator_id)
