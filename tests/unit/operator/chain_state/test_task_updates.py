"""Tests for waiting on task changes: when waiters wake up, and how many RPC requests that takes."""

import asyncio
from collections.abc import AsyncIterator, Collection
from dataclasses import dataclass

import pytest

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake import ChainDriver, FakeChain, running_clock
from tests.kit.signing.operators import make_keys, seal_operators
from tests.kit.waiting import let_others_run, within
from zarathustra.core.errors import Retry
from zarathustra.core.events import TaskDisputed, TaskExpired, TaskRejected
from zarathustra.core.types import Address, Attempt, BlockHash, BlockNumber, OperatorId, TaskId
from zarathustra.operator.chain_state.task_updates import MAX_GAP_BLOCKS, ChainUpdatesReader, TaskUpdates

FAR = 10_000
TASK, OTHER = TaskId(b"\x01" * 32), TaskId(b"\x02" * 32)


@dataclass
class CountingReader:
    """Reader for the fake chain that counts its requests."""

    chain: FakeChain
    moved: dict[BlockNumber, TaskId]
    requests: int = 0

    async def fetch_block_hash(self, number: BlockNumber) -> BlockHash | None:
        self.requests += 1
        return await self.chain.fetch_block_hash(number)

    async def fetch_moved_tasks(self, first: BlockNumber, last: BlockNumber) -> Collection[TaskId]:
        self.requests += 1
        await self.chain.fetch_block_number()  # raises when the node is unreachable
        return {task_id for block, task_id in self.moved.items() if first <= block <= last}


@dataclass
class Scene:
    driver: ChainDriver
    reader: CountingReader
    moves: TaskUpdates

    def wait(self, task_id: TaskId = TASK, *, until: int = FAR) -> asyncio.Task[None]:
        return asyncio.create_task(self.moves.wait(task_id, after=self.driver.clock.head, until=until))

    async def wait_settled(self, task_id: TaskId = TASK, *, until: int = FAR) -> asyncio.Task[None]:
        """Start waiting for a task after the first poll, which only records the head and reports no changes."""
        await self.let_look()
        waiting = self.wait(task_id, until=until)
        await let_others_run()
        return waiting

    async def let_look(self) -> None:
        looking = self.wait()
        await self.driver.mine()
        await within(looking)


@pytest.fixture
async def scene() -> AsyncIterator[Scene]:
    chain = FakeChain(seal_operators(make_keys(0)), head=10)
    async with running_clock(chain) as driver:
        reader = CountingReader(chain, {})
        yield Scene(driver, reader, TaskUpdates(reader, driver.clock))


async def test_wait_lasts_until_the_given_block_if_nothing_changes(scene: Scene) -> None:
    waiting = await scene.wait_settled(until=scene.driver.chain.head + 5)
    await scene.driver.mine(3)
    assert not waiting.done()
    await scene.driver.mine(1)
    await within(waiting)


async def test_task_update_wakes_only_the_waiter_of_that_task(scene: Scene) -> None:
    waiting = await scene.wait_settled()
    other = scene.wait(OTHER)
    await scene.driver.mine()
    scene.reader.moved[BlockNumber(scene.driver.chain.head + 1)] = TASK
    await scene.driver.mine()
    await within(waiting)
    assert not other.done()
    other.cancel()


async def test_many_waiters_make_no_more_rpc_requests_than_one(scene: Scene) -> None:
    waiting = [await scene.wait_settled(), *(scene.wait(TaskId(bytes([n]) * 32)) for n in range(3, 100))]
    await let_others_run()
    before = scene.reader.requests
    await scene.driver.mine()
    assert scene.reader.requests - before == 3
    for one in waiting:
        one.cancel()


@pytest.mark.parametrize(("depth", "mined"), [(2, 3), (3, 1)], ids=["replaced", "shorter"])
async def test_reorg_wakes_all_waiters(scene: Scene, depth: int, mined: int) -> None:
    waiting = await scene.wait_settled()
    await scene.driver.mine(3)
    assert not waiting.done()
    await scene.driver.reorganise(depth, mined=mined)
    await within(waiting)


async def test_update_during_a_node_outage_wakes_the_waiter_later(scene: Scene) -> None:
    waiting = await scene.wait_settled()
    scene.driver.chain.is_reachable = False
    scene.reader.moved[BlockNumber(scene.driver.chain.head + 1)] = TASK
    await scene.driver.mine(4)
    assert not waiting.done()
    scene.driver.chain.is_reachable = True
    await scene.driver.mine()
    await within(waiting)


async def test_long_node_outage_wakes_all_waiters(scene: Scene) -> None:
    waiting = await scene.wait_settled()
    scene.driver.chain.is_reachable = False
    await scene.driver.mine(MAX_GAP_BLOCKS)
    scene.driver.chain.is_reachable = True
    await scene.driver.mine()
    await within(waiting)


async def test_wait_returns_immediately_if_the_update_was_already_seen(scene: Scene) -> None:
    other = await scene.wait_settled(OTHER)
    known = scene.driver.clock.head
    scene.reader.moved[BlockNumber(known + 1)] = TASK
    await scene.driver.mine(6)
    await within(scene.moves.wait(TASK, after=known, until=FAR))
    other.cancel()


async def test_cancelling_one_waiter_does_not_affect_the_others(scene: Scene) -> None:
    waiting, other = await scene.wait_settled(), scene.wait(OTHER)
    await let_others_run()
    scene.driver.chain.mine()
    other.cancel()
    scene.reader.moved[scene.driver.chain.head] = TASK
    await scene.driver.settle()
    await within(waiting)


async def test_reader_finds_tasks_rejected_or_expired_in_a_block_range() -> None:
    node = ContractNode(head=30)
    rejected = TaskRejected(TASK, Attempt(0), OperatorId(b"\x0a" * 20), bytes(32), 1)
    node.events += [
        (19, TaskExpired(TaskId(b"\x03" * 32))),
        (20, rejected),
        (21, TaskDisputed(TaskId(b"\x04" * 32), Address(b"\x0b" * 20))),  # that task is final
        (30, TaskExpired(OTHER)),
    ]
    reader = ChainUpdatesReader(node.rpc, DEPLOYMENT)
    assert await reader.fetch_moved_tasks(BlockNumber(20), BlockNumber(30)) == {TASK, OTHER}
    assert await reader.fetch_block_hash(BlockNumber(30)) != await reader.fetch_block_hash(BlockNumber(29))
    with pytest.raises(Retry, match="stale_head"):
        await reader.fetch_block_hash(BlockNumber(31))
