"""Property tests for the indexer's chain follower under random reorgs and crashes between any two writes."""

import asyncio
from collections.abc import Sequence
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from tests.kit.chain.event_chain import Crash, EventChain, FakeSink
from zarathustra.chain.events.follow import ChainFollower
from zarathustra.core.errors import Retry
from zarathustra.core.events import chain_record_id

UNFINALIZED = 5
EVENTS = st.lists(st.integers(1, 9), max_size=2)
STEP = st.one_of(
    st.tuples(st.just("mine"), st.lists(EVENTS, min_size=1, max_size=9)),
    st.tuples(st.just("reorganise"), st.integers(1, UNFINALIZED), st.lists(EVENTS, min_size=1, max_size=6)),
    st.tuples(st.just("turn")),
    st.tuples(st.just("idle"), st.integers(0, 4)),
    st.tuples(st.just("crash"), st.integers(0, 8)),
    st.tuples(st.just("lag"), st.integers(1, UNFINALIZED)),
    st.tuples(st.just("bus fails")),
)
STEPS = st.lists(STEP, max_size=30)


class World:
    """A fake chain, a fake bus, and a chain follower that is restarted after each crash."""

    def __init__(self, *, confirmations: int) -> None:
        self.chain = EventChain(unfinalized=UNFINALIZED)
        self.sink = FakeSink()
        self._confirmations = confirmations
        self._start()

    def _start(self) -> None:
        self.sink.effects_left = None
        self._follower = ChainFollower(self.chain, self.sink, confirmations=self._confirmations)
        self._follower.restore(self.sink.checkpoint)

    async def take(self, kind: str, *arguments: Any) -> None:
        match kind:
            case "mine":
                self._mine(arguments[0])
            case "reorganise":
                depth = min(arguments[0], len(self.chain.blocks) - 1 - self.chain.final)
                if depth > 0:
                    self.chain.reorganise(depth, arguments[1])
            case "turn":
                await self._turn()
            case "idle":
                self._mine([()] * arguments[0])
                await self._turn(is_idle=True)
            case "crash":
                self.sink.effects_left = arguments[0]
                try:
                    await self._turn()
                except Crash:
                    self._start()
                self.sink.effects_left = None
            case "lag":
                self.chain.visible = max(self.chain.final + 1, len(self.chain.blocks) - arguments[0])
                await self._turn()
                self.chain.visible = None
            case "bus fails":
                self.sink.is_reachable = False
                await self._turn()
                self.sink.is_reachable = True

    def _mine(self, blocks: Sequence[Sequence[int]]) -> None:
        for projects in blocks:
            self.chain.mine(projects)

    async def _turn(self, *, is_idle: bool = False) -> None:
        try:
            await self._follower.catch_up(is_idle=is_idle)
        except Retry:
            return  # as in the service, the next call retries

    async def finish(self) -> None:
        for _ in range(self._confirmations):
            self.chain.mine()
        while not await self._follower.catch_up():
            pass


async def run(steps: Sequence[tuple[Any, ...]], *, confirmations: int) -> World:
    world = World(confirmations=confirmations)
    for step in steps:
        await world.take(*step)
    await world.finish()
    return world


@given(STEPS, st.integers(0, 2))
def test_consumers_end_with_the_canonical_events_despite_reorgs_crashes_and_lag(
    steps: list[tuple[Any, ...]], confirmations: int
) -> None:
    world = asyncio.run(run(steps, confirmations=confirmations))
    assert world.sink.list_live() == [event for block in world.chain.blocks for event in block.events]


@given(STEPS)
def test_follower_publishes_the_same_ids_with_or_without_crashes(steps: list[tuple[Any, ...]]) -> None:
    """At each crash step, one run simply catches up, while the other is killed after some writes and restarted."""
    calm = [("turn",) if step[0] == "crash" else step for step in steps if step[0] != "bus fails"]
    crashing = [part for step in steps if step[0] != "bus fails" for part in _crash_then_turn(step)]
    ids = [_list_ids(asyncio.run(run(script, confirmations=0))) for script in (calm, crashing)]
    assert ids[0] == ids[1]


def _crash_then_turn(step: tuple[Any, ...]) -> list[tuple[Any, ...]]:
    return [step, ("turn",)] if step[0] == "crash" else [step]


def _list_ids(world: World) -> set[Any]:
    return {chain_record_id(timed.record) for timed in world.sink.records}
