"""The cache of recent blocks gives the node's own results, with fewer calls."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from random import Random
from statistics import fmean

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.slot_node import SlotNode
from tests.kit.simulated_time import now_ms, simulate
from zarathustra.chain.calls import fetch_head, fetch_header
from zarathustra.chain.events.logs import SHORTEST_CUT, Log, LogFilter, fetch_logs_between, parse_log
from zarathustra.chain.events.window import LogWindow
from zarathustra.chain.recent_blocks import KEPT_BLOCKS, RecentBlocks
from zarathustra.core.errors import Retry
from zarathustra.core.slots import ARRIVAL_SECONDS, SLOT_SECONDS
from zarathustra.core.types import Address, BlockNumber
from zarathustra.operator.chain_state.head import BlockClock

Event = tuple[Address, bytes]

OPENED, SETTLED = ((DEPLOYMENT.attestation_center, bytes([number]) * 32) for number in (1, 2))
FOREIGN = Address(b"\xee" * 20), OPENED[1]
SATURATED = 2**2048 - 1


class Scene:
    def __init__(self, clock_error_s: int = 0) -> None:
        self.node = SlotNode()
        self.cache = RecentBlocks(self.node, DEPLOYMENT, lambda: now_ms() + 1_000 * clock_error_s)

    async def pass_slot(self, *events: Event) -> None:
        await asyncio.sleep(SLOT_SECONDS)
        self.node.mine(events)
        self.head = (await self.cache.poll_head()).number
        self.node.calls.clear()

    async def read(self, event: Event, *, depth: int = 4, from_node: bool = False) -> Sequence[Log]:
        rpc, first = self.node if from_node else self.cache, BlockNumber(max(0, self.head - depth))
        return await fetch_logs_between(rpc, LogFilter((event[0],), (event[1],)), first, self.head)


def on_full_cache(test: Callable[[Scene], Awaitable[None]]) -> Callable[[], None]:
    async def play() -> None:
        scene = Scene()
        for _ in range(KEPT_BLOCKS):
            await scene.pass_slot()
        await test(scene)

    return lambda: simulate(play())


@on_full_cache
async def test_results_equal_the_nodes_through_reorgs_gaps_and_missed_slots(scene: Scene) -> None:
    random, node, events = Random(0), scene.node, (OPENED, SETTLED, FOREIGN)
    for _ in range(400):
        node.bloom = random.choice([None, None, 0, SATURATED])
        if random.random() < 0.1:
            del node.blocks[-random.randint(1, 3) :]
        if random.random() < 0.1:
            await asyncio.sleep(SLOT_SECONDS)
            if random.random() < 0.5:
                node.mine([OPENED])
        await scene.pass_slot(*random.choices(events, k=random.randint(0, 2)))
        for event in events:
            depth = random.randint(0, KEPT_BLOCKS + 1)
            number = BlockNumber(max(0, scene.head + 1 - depth))
            assert await scene.read(event, depth=depth) == await scene.read(event, depth=depth, from_node=True)
            assert await fetch_header(scene.cache, number) == await fetch_header(node, number)


@on_full_cache
async def test_log_window_follows_the_chain_through_reorgs_behind_lagging_nodes(scene: Scene) -> None:
    random, node = Random(0), scene.node
    window = LogWindow(scene.cache, LogFilter((OPENED[0],), (OPENED[1],)))
    node.choose_lag = lambda: random.choice([0, 0, 0, 1])
    cached_reads = 0
    for _ in range(400):
        if random.random() < 0.1:
            depth = random.randint(1, 3)
            del node.blocks[-depth:]
            for _ in range(depth):
                node.mine([random.choice([OPENED, FOREIGN])])
        await scene.pass_slot(random.choice([OPENED, SETTLED, FOREIGN]))
        await scene.cache.poll_head()  # the clock polls again if a block is late
        node.calls.clear()
        with suppress(Retry):  # a lagging node may fail a read, but must not falsify one
            head = await fetch_head(scene.cache)
            oldest = max(0, head.number - 20)
            logs = await window.fetch(oldest, head)
            cached_reads += not node.calls
            mined = [parse_log(log) for block in node.blocks[oldest : head.number + 1] for log in block["logs"]]
            assert logs == [log for log in mined if (log.address, *log.topics) == OPENED]
    assert cached_reads > 50


@on_full_cache
async def test_node_that_lacks_a_block_does_not_make_it_seem_empty(scene: Scene) -> None:
    await scene.pass_slot(OPENED)
    scene.node.choose_lag = lambda: 1
    with pytest.raises(Retry, match="lacks the last block"):
        await scene.read(OPENED)
    scene.node.choose_lag = lambda: 0
    assert await scene.read(OPENED)


@on_full_cache
async def test_poll_of_a_lagging_node_does_not_lower_the_head(scene: Scene) -> None:
    scene.node.choose_lag = lambda: 2
    await scene.cache.poll_head()
    assert (await fetch_head(scene.cache)).number == scene.head


@on_full_cache
async def test_log_that_the_node_marks_as_removed_for_a_moment_is_not_lost(scene: Scene) -> None:
    await scene.pass_slot(OPENED)
    (log,) = scene.node.blocks[-1]["logs"]
    scene.node.blocks[-1]["logs"] = [log | {"removed": True}]
    assert not await scene.read(OPENED)
    scene.node.blocks[-1]["logs"] = [log]
    assert await scene.read(OPENED)


@on_full_cache
async def test_logs_of_a_block_are_fetched_once_for_all_readers(scene: Scene) -> None:
    await scene.pass_slot(OPENED, SETTLED)
    await asyncio.gather(scene.read(OPENED), scene.read(SETTLED))
    assert scene.node.calls["eth_getLogs"] == 1
    await scene.pass_slot(FOREIGN)
    assert len(await scene.read(OPENED)) == 1
    assert (await fetch_head(scene.cache)).number == scene.head
    assert not scene.node.calls


@on_full_cache
async def test_saturated_bloom_filters_cost_two_calls_a_block(scene: Scene) -> None:
    scene.node.bloom = SATURATED
    for _ in range(2 * KEPT_BLOCKS):
        await scene.pass_slot(FOREIGN)
        assert await scene.read(OPENED) == await scene.read(SETTLED) == ()
        assert scene.node.calls.total() == 2


@on_full_cache
async def test_log_that_the_node_indexes_late_is_found(scene: Scene) -> None:
    scene.node.unindexed = 2
    await scene.pass_slot(OPENED)
    for _ in range(2):
        assert not await scene.read(OPENED)
        await scene.pass_slot()
    assert await scene.read(OPENED)


@on_full_cache
async def test_response_that_may_be_truncated_is_not_cached(scene: Scene) -> None:
    scene.node.max_logs = SHORTEST_CUT
    await scene.pass_slot(*[SETTLED] * SHORTEST_CUT, OPENED)
    assert await scene.read(OPENED)


@on_full_cache
async def test_logs_of_another_fork_are_not_cached(scene: Scene) -> None:
    await scene.pass_slot(OPENED)
    canonical = scene.node.blocks.pop()
    scene.node.mine([SETTLED])
    await scene.read(OPENED)
    scene.node.blocks[-1] = canonical
    assert await scene.read(OPENED)


@on_full_cache
async def test_head_is_not_served_after_its_slot_or_behind_our_own_transaction(scene: Scene) -> None:
    await asyncio.sleep(2 * SLOT_SECONDS)
    scene.node.mine()
    assert (await fetch_head(scene.cache)).number == scene.head + 1
    await scene.pass_slot()
    scene.node.mine()
    scene.cache.require_block(BlockNumber(scene.head + 1))
    assert (await fetch_head(scene.cache)).number == scene.head + 1


@pytest.mark.parametrize(
    ("block_seconds", "clock_error_s", "is_private", "has_slots"),
    [(12, 0, False, True), (12, 0, True, False), (4, 0, False, False), (12, -60, False, False), (12, 60, False, False)],
)
def test_clock_sees_every_block_in_time_and_polls_once_per_slot(
    block_seconds: int, clock_error_s: int, is_private: bool, has_slots: bool
) -> None:
    async def play() -> None:
        async def poll() -> BlockNumber:
            return (await scene.cache.poll_head()).number

        scene = Scene(clock_error_s)
        scene.cache.keeps_all_logs = is_private
        clock = BlockClock(poll, poll_seconds=2, get_slot_wait=scene.cache.get_slot_wait)
        jobs = asyncio.gather(scene.node.keep_mining(block_seconds), clock.run(asyncio.Event()), return_exceptions=True)
        for number in range(1, 30):
            scene.node.calls.clear()
            await clock.wake()
            assert await clock.wait_for(number) == number
            assert now_ms() // 1_000 - int(scene.node.blocks[number]["timestamp"], 16) <= ARRIVAL_SECONDS
        assert clock.has_slots == has_slots
        assert (scene.node.calls.total() == 1) == has_slots
        jobs.cancel()

    simulate(play())


def test_clock_learns_that_blocks_arrive_late_and_then_that_they_are_early_again() -> None:
    async def follow(scene: Scene, clock: BlockClock, *, delay_s: int, blocks: int) -> tuple[int, float]:
        """Return the calls for these blocks, and how far into its slot the clock saw the last one."""

        def get_age(number: int) -> float:
            return now_ms() / 1_000 - int(scene.node.blocks[number]["timestamp"], 16)

        scene.node.choose_lag = lambda: 1 if get_age(-1) < delay_s else 0
        scene.node.calls.clear()
        for _ in range(blocks):
            await clock.wake()
            await clock.wait_for_next()
        return scene.node.calls.total(), get_age(clock.head)

    async def play() -> None:
        async def poll() -> BlockNumber:
            return (await scene.cache.poll_head()).number

        scene = Scene()
        clock = BlockClock(poll, poll_seconds=2, get_slot_wait=scene.cache.get_slot_wait)
        jobs = asyncio.gather(scene.node.keep_mining(SLOT_SECONDS), clock.run(asyncio.Event()), return_exceptions=True)
        await follow(scene, clock, delay_s=0, blocks=5)
        await follow(scene, clock, delay_s=8, blocks=5)
        calls, age_s = await follow(scene, clock, delay_s=8, blocks=50)
        assert calls <= 56  # 200 with a fixed estimate
        assert age_s <= 10
        calls, age_s = await follow(scene, clock, delay_s=0, blocks=70)
        assert (calls, age_s) == (70, pytest.approx(ARRIVAL_SECONDS, abs=0.01))
        jobs.cancel()

    simulate(play())


def test_polls_that_reach_a_lagging_node_do_not_delay_the_other_blocks() -> None:
    async def play() -> None:
        async def poll() -> BlockNumber:
            return (await scene.cache.poll_head()).number

        scene, random, ages_s = Scene(), Random(0), []
        clock = BlockClock(poll, poll_seconds=2, get_slot_wait=scene.cache.get_slot_wait)
        jobs = asyncio.gather(scene.node.keep_mining(SLOT_SECONDS), clock.run(asyncio.Event()), return_exceptions=True)
        await clock.wait_for(5)
        scene.node.choose_lag = lambda: 1 if random.random() < 0.15 else 0
        for _ in range(500):
            await clock.wake()
            head = await clock.wait_for_next()
            ages_s.append(now_ms() / 1_000 - int(scene.node.blocks[head]["timestamp"], 16))
        assert fmean(ages_s) < ARRIVAL_SECONDS + 1
        jobs.cancel()

    simulate(play())


@on_full_cache
async def test_empty_slots_and_idle_polls_do_not_delay_the_next_poll(scene: Scene) -> None:
    for _ in range(5):
        for _ in range(SLOT_SECONDS):  # a slot passes without a block
            await asyncio.sleep(1)
            await scene.cache.poll_head()
        await scene.pass_slot()
    await asyncio.sleep(SLOT_SECONDS)
    scene.node.mine()
    await asyncio.sleep(9)
    await scene.cache.poll_head()
    assert scene.cache.get_slot_wait() == pytest.approx(SLOT_SECONDS + ARRIVAL_SECONDS - 9, abs=0.01)


@on_full_cache
async def test_bloom_filter_of_another_length_hides_no_log(scene: Scene) -> None:
    await asyncio.sleep(SLOT_SECONDS)
    scene.node.mine([OPENED])
    scene.node.blocks[-1]["logsBloom"] = "0x01"
    scene.head = (await scene.cache.poll_head()).number
    assert len(await scene.read(OPENED)) == 1
