"""A waiting client reads Ethereum once per block, and any other chain at every poll."""

import asyncio

import pytest

from tests.kit.chain.slot_node import SlotNode
from tests.kit.simulated_time import now_ms, simulate
from zarathustra.chain.calls import fetch_head
from zarathustra.sdk.network.pacing import OncePerBlock


@pytest.mark.parametrize(
    ("block_seconds", "is_private", "expected_reads"), [(12, False, 52), (12, True, 600), (3, False, 600)]
)
def test_ten_minutes_of_polls_see_every_block(block_seconds: int, is_private: bool, expected_reads: int) -> None:
    async def play() -> None:
        async def read() -> int:
            reads.append(len(node.blocks))
            return reads[-1]

        node, reads = SlotNode(), list[int]()
        node.keeps_all_logs = is_private
        mining = asyncio.create_task(node.keep_mining(block_seconds))
        await asyncio.sleep(60.5)
        poll = OncePerBlock(node, read, lambda: now_ms() / 1_000)
        for _ in range(600):
            assert await poll() >= len(node.blocks) - 1
            await asyncio.sleep(1)
        mining.cancel()
        assert len(reads) == expected_reads
        assert set(reads) == set(range(reads[0], reads[-1] + 1))
        assert node.calls.total() <= 25

    simulate(play())


def test_pause_of_a_chain_that_mines_on_demand_is_not_taken_for_slots() -> None:
    async def play() -> None:
        node = SlotNode()
        poll = OncePerBlock(node, lambda: fetch_head(node), lambda: now_ms() / 1_000)
        await asyncio.sleep(60)
        node.mine()
        for number in (2, 3):
            node.mine()
            assert (await poll()).number == number

    simulate(play())
