"""The block clock of a service without work makes few requests, and misses no work."""

import asyncio
from collections.abc import Awaitable, Callable

from tests.kit.simulated_time import START_S, simulate
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber
from zarathustra.operator.chain_state.head import AWAKE_SECONDS, IDLE_BLOCKS, QUIET_BLOCKS, BlockClock
from zarathustra.system.loop_clock import get_time

BLOCK_S, HOUR = 12, 3_600


class Node:
    """A chain in simulated time. `failing` names the requests that get no response."""

    def __init__(self) -> None:
        self.requests = self.jumped = 0
        self.last_event = -1
        self.failing = set[str]()

    @property
    def head(self) -> BlockNumber:
        return BlockNumber(int(get_time() - START_S) // BLOCK_S + self.jumped)

    async def fetch_head(self) -> BlockNumber:
        self._count("head")
        return self.head

    async def fetch_has_events(self, first: BlockNumber) -> bool:
        self._count("logs")
        return self.last_event >= first

    def _count(self, request: str) -> None:
        self.requests += 1
        if request in self.failing:
            raise Retry(Reason.RPC_ERROR, "no response")


def on_idle_clock(test: Callable[[Node, BlockClock], Awaitable[None]]) -> Callable[[], None]:
    """Run a test in simulated time, right after an idle clock has announced a head."""

    async def play() -> None:
        node, stop = Node(), asyncio.Event()
        clock = BlockClock(node.fetch_head, poll_seconds=2, fetch_has_events=node.fetch_has_events)
        running = asyncio.create_task(clock.run(stop))
        await clock.wait_for(QUIET_BLOCKS)
        assert clock.is_idle
        async with asyncio.timeout(3 * HOUR):
            await test(node, clock)
        stop.set()
        await running

    return lambda: simulate(play())


async def count_blocks_to_next_head(clock: BlockClock) -> int:
    before = clock.head
    return await clock.wait_for_next() - before


@on_idle_clock
async def test_two_requests_a_minute_suffice_after_the_node_has_synced(node: Node, clock: BlockClock) -> None:
    node.jumped = 100_000
    await asyncio.sleep(3 * AWAKE_SECONDS)
    node.requests = 0
    await asyncio.sleep(HOUR)
    assert node.requests <= 2 * 60


@on_idle_clock
async def test_head_is_announced_without_events_in_case_the_node_omits_them(node: Node, clock: BlockClock) -> None:
    assert await count_blocks_to_next_head(clock) == QUIET_BLOCKS


@on_idle_clock
async def test_event_that_a_reorg_adds_to_a_checked_block_is_found(node: Node, clock: BlockClock) -> None:
    node.last_event = clock.head - 2
    assert await count_blocks_to_next_head(clock) == IDLE_BLOCKS


@on_idle_clock
async def test_failed_check_counts_as_an_event(node: Node, clock: BlockClock) -> None:
    node.failing = {"logs"}
    assert await count_blocks_to_next_head(clock) == IDLE_BLOCKS


@on_idle_clock
async def test_request_announces_one_head(node: Node, clock: BlockClock) -> None:
    clock.request_head()
    assert [await count_blocks_to_next_head(clock) for _ in range(2)] == [IDLE_BLOCKS, QUIET_BLOCKS]


@on_idle_clock
async def test_woken_clock_has_the_latest_head_at_once(node: Node, clock: BlockClock) -> None:
    await asyncio.sleep(3 * BLOCK_S)
    head = node.head
    await clock.wake()
    assert clock.head == head
    assert await count_blocks_to_next_head(clock) == 1


@on_idle_clock
async def test_long_outage_does_not_put_waiting_work_to_sleep(node: Node, clock: BlockClock) -> None:
    node.failing = {"head"}
    await clock.wake()
    await asyncio.sleep(AWAKE_SECONDS + BLOCK_S)
    node.failing, head = set(), node.head
    assert await clock.wait_for_next() <= head + 1


def test_clock_on_ethereum_rests_after_a_minute_without_work() -> None:
    async def play() -> None:
        clock = BlockClock(Node().fetch_head, poll_seconds=2, get_slot_wait=lambda: BLOCK_S)
        running = asyncio.create_task(clock.run(asyncio.Event()))
        await clock.wait_for(0)
        assert [await count_blocks_to_next_head(clock) for _ in range(6)] == [1, 1, 1, 1, 1, IDLE_BLOCKS]
        running.cancel()

    simulate(play())
