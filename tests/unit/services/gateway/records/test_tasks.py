"""A gateway follows every block only while a task is open."""

import asyncio
from dataclasses import replace

from services.gateway.records.tasks import ActiveTasks
from tests.kit.chain.fake import FakeChain
from tests.kit.chain.tasks import build_task
from tests.kit.record_sites import build_members
from tests.kit.simulated_time import simulate
from zarathustra.core.slots import SLOT_SECONDS
from zarathustra.core.task import TaskStatus
from zarathustra.operator.chain_state.head import QUIET_BLOCKS, BlockClock
from zarathustra.system.tasks import cancel_all


def test_gateway_rests_soon_after_a_task_ends_but_still_takes_late_votes() -> None:
    async def pass_blocks(count: int) -> None:
        for _ in range(count):
            chain.mine()
            await asyncio.sleep(SLOT_SECONDS)

    async def play() -> None:
        tasks, task = ActiveTasks(chain), chain.put_task(build_task())
        clock = BlockClock(chain.fetch_block_number, poll_seconds=2, get_slot_wait=lambda: SLOT_SECONDS)
        jobs = [asyncio.create_task(clock.run(asyncio.Event())), asyncio.create_task(tasks.run(clock, ()))]
        await pass_blocks(10)
        assert not clock.is_idle

        chain.put_task(replace(task, status=TaskStatus.EXPIRED))
        await pass_blocks(8)
        assert clock.is_idle
        assert task.task_id in tasks

        await pass_blocks(QUIET_BLOCKS)
        assert task.task_id not in tasks
        await cancel_all(jobs)

    chain = FakeChain(build_members(1))
    simulate(play())
