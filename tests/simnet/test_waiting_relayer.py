"""A relayer that schedules its own steps makes few requests while it waits, and misses no event, deadline or reorg."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from devnet.parts.provider import compute_credits
from services.relayer.reminders import REORG_BLOCKS
from services.relayer.rounds import AWAKE_SECONDS, MAX_HEAD_SECONDS, MAX_WAIT_SECONDS
from tests.kit.free_entry.chain import Chain, Network, open_network
from tests.kit.free_entry.contest import DISPUTE_BLOCKS, PROJECT, Contest
from tests.kit.free_entry.entrants import Entrants
from tests.kit.free_entry.scenario import DAY, MINUTE, Scenario
from tests.kit.free_entry.site import Site
from tests.kit.simulated_time import simulate
from zarathustra.chain.events.window import OVERLAP_BLOCKS
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Call
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid

BLOCK_SECONDS = 12
DAILY_CREDITS = 900_000
REACTION_SECONDS = MINUTE + 2 * BLOCK_SECONDS


class CountingChain(Chain):
    def __init__(self, port: int) -> None:
        super().__init__(port, gwei=1)
        self.calls = Counter[str]()

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        self.calls.update(call.method for call in calls)
        return await super().call_many(calls)

    async def jump_to(self, time: int) -> None:
        """Mine a block after a long gap, while no time passes for the relayer."""
        self._time = time - 1
        await self.mine()

    async def produce_block(self) -> None:
        await asyncio.sleep(BLOCK_SECONDS)
        await self.jump_to(self._time + BLOCK_SECONDS)


class World:
    """One competition, and a relayer that a portal polls."""

    def __init__(self, network: Network, chain: CountingChain, folder: Path) -> None:
        self.chain, self.contest = chain, Contest(network, chain, Scenario(0, ()))
        self.site = Site(self.contest, 0, folder)
        self.entrants = Entrants(self.contest, [self.site])

    async def start(self) -> None:
        await self.chain.mine()
        await self.contest.publish()
        await self.contest.fund(self.site.address, 2)
        self.chain.relayers.add(format_data(self.site.address))
        await self.site.start()
        self.site.start_jobs()

    async def wait(self, seconds: int) -> None:
        portal = replace(self.site.client, accepts_stale=True)
        for _ in range(seconds // BLOCK_SECONDS):
            await self.chain.produce_block()
            for path in ("", "/ranking"):
                with suppress(Invalid):
                    await portal.request("GET", f"projects/{PROJECT}{path}")

    async def become_idle(self) -> None:
        await self.wait(2 * AWAKE_SECONDS)
        assert self.site.relayer.context.rounds.clock.is_idle

    async def assert_cheap(self, phase: Phase) -> None:
        await self.become_idle()
        await self.wait(MAX_WAIT_SECONDS)  # the ranking reads a verdict once more when no reorg can change it
        self.chain.calls.clear()
        await self.wait(MAX_WAIT_SECONDS)
        daily = compute_credits(self.chain.calls) * DAY // MAX_WAIT_SECONDS
        assert daily < DAILY_CREDITS, self.chain.calls
        assert self.chain.calls["eth_getLogs"] <= MAX_WAIT_SECONDS // MINUTE  # only the clock's check for events
        assert phase is Phase.REGISTRATION or not self.chain.calls["eth_maxPriorityFeePerGas"]  # no read of funds
        assert (await self.contest.fetch()).phase is phase

    async def release(self) -> None:
        await self.chain.jump_to(self.contest.release_at + DAY)
        self.contest.release_at = 0
        await self.contest.act(await self.contest.fetch())


@pytest.fixture(scope="module")
def network(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Network]:
    with open_network(tmp_path_factory.mktemp("waiting")) as opened:
        yield opened


def in_world(test: Callable[[World], Awaitable[None]]) -> Callable[..., None]:
    async def play(world: World) -> None:
        snapshot = await world.chain.call("evm_snapshot")
        try:
            await world.start()
            await test(world)
        finally:
            await world.site.kill()
            await world.chain.revert(snapshot)

    def run(network: Network, tmp_path_factory: pytest.TempPathFactory) -> None:
        async def main() -> None:
            with CountingChain(network.port) as chain:
                await play(World(network, chain, tmp_path_factory.mktemp("site")))

        simulate(main())

    return run


@in_world
async def test_every_phase_is_cheap_and_the_winner_is_paid(world: World) -> None:
    contest = world.contest
    await world.entrants.submit(0, 1_000)
    await world.assert_cheap(Phase.REGISTRATION)
    await world.chain.jump_to((await contest.fetch()).deadline)
    await world.assert_cheap(Phase.AWAITING_TEST_SET)
    await world.release()
    await world.assert_cheap(Phase.CLAIMS)
    await world.chain.jump_to((await contest.fetch()).claims_until)
    await world.assert_cheap(Phase.VERIFICATION)
    await contest.act(await contest.fetch())
    await world.wait(2 * REACTION_SECONDS)
    await world.chain.mine(REORG_BLOCKS)
    await world.assert_cheap(Phase.WON)
    assert await contest.fetch_balance(world.entrants.entries[0].wallet) >= contest.guaranteed


@in_world
async def test_idle_relayer_reacts_to_a_release_a_reorg_a_deadline_and_a_failure(world: World) -> None:
    contest, chain = world.contest, world.chain
    await world.entrants.submit(0, 1_000)
    await world.become_idle()
    await world.release()
    before_claim = await chain.call("evm_snapshot")
    await world.become_idle()
    assert (await contest.fetch()).claims == 1

    await chain.reorganise(before_claim)
    await world.wait(REACTION_SECONDS)
    assert (await contest.fetch()).claims == 1

    await world.become_idle()
    await chain.fund(world.site.address, 0)
    await chain.jump_to((await contest.fetch()).claims_until - REACTION_SECONDS)
    await world.wait(2 * REACTION_SECONDS)
    assert (await contest.fetch()).phase is Phase.TURN
    await chain.fund(world.site.address, 2)
    await world.wait(REACTION_SECONDS)
    assert (await contest.fetch()).phase is Phase.VERIFICATION


@in_world
async def test_verdict_is_settled_when_its_dispute_period_ends_and_not_tried_before(world: World) -> None:
    contest, chain = world.contest, world.chain
    await world.entrants.submit(0, 1_000)
    await world.become_idle()
    await world.release()
    await world.become_idle()
    await chain.jump_to((await contest.fetch()).claims_until)
    await world.become_idle()
    await contest.act(await contest.fetch())
    chain.calls.clear()
    await asyncio.sleep(REACTION_SECONDS)  # the relayer sees the verdict, and no block is mined
    assert not chain.calls["eth_estimateGas"]
    await chain.mine(OVERLAP_BLOCKS)  # the check for events would otherwise find the verdict again
    await asyncio.sleep(REACTION_SECONDS)
    assert (await contest.fetch()).phase is Phase.VERIFICATION
    await chain.mine(DISPUTE_BLOCKS)
    await world.wait(REACTION_SECONDS)
    assert (await contest.fetch()).phase is Phase.WON


@in_world
async def test_entrant_gets_a_current_offer_while_the_portal_gets_a_cached_one(world: World) -> None:
    await world.become_idle()
    await world.chain.fund(world.site.address, 0)
    assert (await replace(world.site.client, accepts_stale=True).fetch_offer(PROJECT)).registers
    assert not (await world.site.client.fetch_offer(PROJECT)).registers


@in_world
async def test_relayer_whose_node_has_stopped_says_that_it_is_not_ready(world: World) -> None:
    await asyncio.sleep(2 * MAX_HEAD_SECONDS)
    assert not (await world.site.client.fetch_info()).is_ready
    await world.wait(REACTION_SECONDS)
    assert (await world.site.client.fetch_info()).is_ready


@in_world
async def test_postponed_model_is_tried_when_its_time_comes(world: World) -> None:
    await world.entrants.submit(0, 1_000)
    await world.wait(REACTION_SECONDS)
    retry_at = world.contest.release_at + DAY + 2 * AWAKE_SECONDS + MINUTE
    world.site.relayer.context.database.write("UPDATE models SET retry_at = ?", retry_at)
    await world.release()
    await world.become_idle()
    assert not (await world.contest.fetch()).claims
    await world.wait(MINUTE + 2 * REACTION_SECONDS)
    assert (await world.contest.fetch()).claims
