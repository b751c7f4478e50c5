"""Tests for `BlockClock`, which polls the chain head for a service, and for waiting on task seeds."""

import asyncio
from collections.abc import Sequence

import pytest

from tests.kit.chain.fake import FakeChain, open_task, running_clock
from tests.kit.signing.operators import make_keys, seal_operators
from tests.kit.simulated_time import simulate
from tests.kit.waiting import let_others_run, until, within
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import BlockNumber, Seed
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.seeds import SeedDeriver
from zarathustra.store.memory import MemoryStore

OPERATORS = seal_operators(make_keys(0), make_keys(1), make_keys(2))


class Node:
    """Fake node that returns the given block numbers or errors in order, and then repeats the last one."""

    def __init__(self, *answers: int | Exception) -> None:
        self._answers = list(answers)
        self.asked = 0

    async def fetch_block_number(self) -> BlockNumber:
        self.asked += 1
        answer = self._answers.pop(0) if len(self._answers) > 1 else self._answers[0]
        if isinstance(answer, Exception):
            raise answer
        return BlockNumber(answer)


async def test_head_is_minus_one_before_the_first_response() -> None:
    assert BlockClock(Node(5).fetch_block_number, poll_seconds=0).head == -1


async def test_waiting_for_an_existing_block_returns_immediately() -> None:
    async with running_clock(FakeChain(OPERATORS, head=10)) as driver:
        assert await within(driver.clock.wait_for(10)) == 10
        assert await within(driver.clock.wait_for(3)) == 10


async def test_waiting_for_a_future_block_returns_only_when_it_arrives() -> None:
    async with running_clock(FakeChain(OPERATORS, head=10)) as driver:
        waiting = asyncio.create_task(driver.clock.wait_for(13))
        await driver.mine_to(12)
        assert not waiting.done()
        await driver.mine()
        assert await within(waiting) == 13


async def test_new_block_wakes_all_waiters() -> None:
    async with running_clock(FakeChain(OPERATORS, head=1)) as driver:
        waiting = [asyncio.create_task(driver.clock.wait_for_next()) for _ in range(50)]
        await let_others_run()
        await driver.mine()
        assert await within(asyncio.gather(*waiting)) == [2] * 50


async def test_wait_for_next_returns_the_lower_head_after_a_reorg() -> None:
    async with running_clock(FakeChain(OPERATORS, head=10)) as driver:
        waiting = asyncio.create_task(driver.clock.wait_for_next())
        await let_others_run()
        await driver.reorganise(4, mined=2)
        assert await within(waiting) == 8
        assert driver.clock.head == 8


async def test_head_never_decreases_when_load_balanced_nodes_disagree() -> None:
    answers, heads = iter((5, 4, 5, 4, 4, 6, 5, 7)), list[int]()

    async def fetch() -> BlockNumber:
        heads.append(clock.head)
        return BlockNumber(next(answers, 7))

    clock, stop = BlockClock(fetch, poll_seconds=0), asyncio.Event()
    running = asyncio.create_task(clock.run(stop))
    await within(clock.wait_for(7))
    stop.set()
    await within(running)
    assert heads[:8] == [-1, 5, 5, 5, 5, 5, 6, 6]


async def test_wait_for_keeps_waiting_when_the_head_moves_back() -> None:
    async with running_clock(FakeChain(OPERATORS, head=10)) as driver:
        waiting = asyncio.create_task(driver.clock.wait_for(11))
        await driver.reorganise(4, mined=2)
        await driver.mine_to(10)
        assert not waiting.done()
        await driver.mine()
        assert await within(waiting) == 11


async def test_run_until_cleans_up_the_work_before_raising_at_the_deadline_block() -> None:
    """Work that was still running could use resources that the caller has closed."""
    ended = []

    async def work() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await let_others_run()  # simulates cleanup
            ended.append(True)

    async with running_clock(FakeChain(OPERATORS, head=10)) as driver:
        working = asyncio.create_task(driver.clock.run_until(12, work()))
        await driver.mine_to(11)
        assert not working.done()
        await driver.mine()
        with pytest.raises(Retry, match="out_of_time"):
            await within(working)
        assert ended == [True]


def test_regular_blocks_are_detected_quickly_without_extra_requests() -> None:
    """Ethereum makes a block every 12 s. Plain polling every 2 s would see it a second late on average."""
    block_s, first, last, asked = 12.0, 20, 40, []

    async def fetch() -> BlockNumber:
        asked.append(number := BlockNumber(int(asyncio.get_running_loop().time() / block_s)))
        return number

    async def play() -> list[float]:
        clock, stop = BlockClock(fetch, poll_seconds=2.0), asyncio.Event()
        running = asyncio.create_task(clock.run(stop))
        head = await clock.wait_for(0)
        await clock.wait_for(head + first)
        asked.clear()
        await clock.wake()
        late = [
            (await clock.wait_for_next()) * -block_s + asyncio.get_running_loop().time() for _ in range(last - first)
        ]
        stop.set()
        await running
        return late

    assert max(simulate(play())) <= 0.25
    assert len(asked) <= (last - first) * block_s / 2.0


def test_poll_interval_has_a_minimum_when_a_block_is_imminent() -> None:
    """Simulated time does not advance for a tiny pause, so the clock would poll forever."""
    clock = BlockClock(Node(1).fetch_block_number, poll_seconds=2)
    clock._seen_at.extend((0, 10))
    assert [clock._choose_pause(now_s) for now_s in (12, 18.5, 19 - 1e-10, 19, 21)] == [6, 0.5, 0.25, 0.25, 2]


def test_polling_is_faster_only_while_a_missed_block_is_due() -> None:
    block_s, looks = 12.0, []

    async def play() -> None:
        stop, started = asyncio.Event(), asyncio.get_running_loop().time()

        async def fetch() -> BlockNumber:
            looks.append(asyncio.get_running_loop().time() - started)
            return BlockNumber(min(2, int(looks[-1] / block_s)))

        running = asyncio.create_task(BlockClock(fetch, poll_seconds=2.0).run(stop))
        await asyncio.sleep(42)
        stop.set()
        await running

    simulate(play())
    when_due = [number / 4 for number in range(9)]  # the two seconds around the expected block
    assert looks[:7] == [0, 2, 4, 6, 8, 10, 12]  # the block interval is not known yet
    assert looks[7:13] == [18, *(23 + one for one in when_due[:5])]
    assert looks[13:] == [30, *(35 + one for one in when_due), 39, 41]


async def test_clock_retries_when_the_node_does_not_respond() -> None:
    away = Retry(Reason.RPC_UNREACHABLE, "ask node")
    node = Node(4, away, away, 5)
    clock, stop = BlockClock(node.fetch_block_number, poll_seconds=0), asyncio.Event()
    running = asyncio.create_task(clock.run(stop))
    assert await within(clock.wait_for(5)) == 5
    stop.set()
    await within(running)


async def test_bug_in_the_block_reader_propagates() -> None:
    clock = BlockClock(Node(Invalid(Reason.REVERTED, "no such call")).fetch_block_number, poll_seconds=0)
    with pytest.raises(Invalid):
        await within(clock.run(asyncio.Event()))


async def test_clock_stops_immediately_between_polls() -> None:
    node, stop = Node(4), asyncio.Event()
    clock = BlockClock(node.fetch_block_number, poll_seconds=3_600)
    running = asyncio.create_task(clock.run(stop))
    await until(lambda: clock.head == 4)
    stop.set()
    await within(running)
    assert node.asked == 1


# ---- seeds


async def derive(seeds: SeedDeriver, task: Task) -> Seed:
    return seeds.compute(task, await seeds.fetch_header(task))


@pytest.mark.parametrize(("confirmations", "depth"), [(0, 1), (1, 1), (2, 2), (5, 5)])
async def test_seed_derivation_waits_for_block_confirmations(confirmations: int, depth: int) -> None:
    """At least one confirmation is needed, because a contract can read only the hashes of earlier blocks."""
    chain = FakeChain(OPERATORS, head=10)
    task = await open_task(chain, MemoryStore())
    async with running_clock(chain) as driver:
        deriving = asyncio.create_task(derive(driver.build_seeds(confirmations=confirmations), task))
        await driver.mine_to(task.seed_block + depth - 1)
        assert not deriving.done()
        await driver.mine()
        assert await within(deriving) == chain.get_seed(task)


async def test_reorg_of_the_seed_block_changes_the_seed() -> None:
    chain = FakeChain(OPERATORS, head=10)
    task = await open_task(chain, MemoryStore())
    async with running_clock(chain) as driver:
        deriver = driver.build_seeds(confirmations=2)
        await driver.mine_to(task.seed_block + 2)
        before = await within(derive(deriver, task))
        assert await within(derive(deriver, task)) == before
        await driver.reorganise(4, mined=5)
        after = await within(derive(deriver, task))
        assert after != before
        assert after == chain.get_seed(task)


async def test_two_tasks_in_one_block_have_different_seeds() -> None:
    chain = FakeChain(OPERATORS, head=10)
    tasks = [await open_task(chain, MemoryStore(), number=number) for number in (1, 2)]
    async with running_clock(chain) as driver:
        await driver.mine_to(tasks[0].seed_block + 2)
        deriver = driver.build_seeds(confirmations=2)
        seeds: Sequence[bytes] = [await within(derive(deriver, task)) for task in tasks]
        assert seeds[0] != seeds[1]


async def test_seed_derivation_raises_retry_when_the_node_is_unreachable() -> None:
    chain = FakeChain(OPERATORS, head=10)
    task = await open_task(chain, MemoryStore())
    async with running_clock(chain) as driver:
        await driver.mine_to(task.seed_block + 2)
        chain.is_reachable = False
        with pytest.raises(Retry):
            await within(derive(driver.build_seeds(confirmations=2), task))
