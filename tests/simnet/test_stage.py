"""Tests that the simulator's chain survives reorgs, however many blocks it has mined and reverted."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from tests.kit.chain.anvil import KEPT_STATES, mine, reorganise
from tests.kit.simnet.stage import Stage, mine_block
from zarathustra.chain.calls import fetch_code
from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc


def play(stage: Stage, scenario: Callable[[Rpc], Awaitable[None]]) -> None:
    async def run() -> None:
        async with HttpRpc([stage.anvil.url], timeout_s=120) as rpc:
            await stage.reset(rpc)
            await scenario(rpc)
            assert await fetch_code(rpc, stage.deployment.governance)

    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        runner.run(run())


def test_reorg_to_a_block_that_an_earlier_run_has_mined_too_keeps_the_contracts(own_stage: Stage) -> None:
    async def scenario(rpc: Rpc) -> None:
        for _ in range(3):
            await mine_block(rpc)
        await mine(rpc, KEPT_STATES - 4)
        await own_stage.reset(rpc)
        for _ in range(3):
            await mine_block(rpc)
        await reorganise(rpc, 2)

    play(own_stage, scenario)


def test_reorg_to_a_state_that_has_left_the_memory_is_refused_and_erases_no_code(own_stage: Stage) -> None:
    async def scenario(rpc: Rpc) -> None:
        await mine(rpc, KEPT_STATES + 5)
        with pytest.raises(Refused):
            await reorganise(rpc, KEPT_STATES + 4)
        await own_stage.reset(rpc)

    play(own_stage, scenario)
