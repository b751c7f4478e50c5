"""Tests of periods that follow the block time."""

import pytest

from tests.kit.chain.aged_node import AgedRpc
from zarathustra.chain.block_time import BlockTime, describe_block, fetch_period
from zarathustra.core.formatting.dates import format_blocks
from zarathustra.sdk.projects.definition import Terms


@pytest.mark.parametrize(
    ("block_seconds", "blocks"), [(12, 100), (12.4, 100), (600, 100), (4, 300), (3.9, 300), (0, 1_200)]
)
async def test_period_is_scaled_with_one_measurement_and_never_shortened(block_seconds: float, blocks: int) -> None:
    block_time = BlockTime(rpc := AgedRpc(None, 1_000, block_seconds=block_seconds))
    assert await block_time.scale(100) == blocks
    rpc.calls = 0
    assert (await block_time.scale(100), rpc.calls) == (blocks, 0)


@pytest.mark.parametrize("default", [Terms.open_blocks, Terms.gate_blocks])
async def test_default_period_is_converted_but_the_same_number_from_a_user_is_not(default: int) -> None:
    rpc = AgedRpc(None, 1_000, block_seconds=4)
    assert [await fetch_period(rpc, blocks) for blocks in (default, 100_000)] == [300_000, 100_000]
    assert repr(default) == "100000"  # it is part of the name of a payment's journal


async def test_blocks_are_shown_in_real_time() -> None:
    rpc = AgedRpc(None, 900, block_seconds=4)
    assert [await describe_block(rpc, block) for block in (900, 21_601)] == [
        "900",
        "21601 (about 1970-01-02 00:00 UTC)",
    ]
    assert format_blocks(0, 12) == "0 blocks"
    assert format_blocks(7_200, 4) == "7,200 blocks (about 8 hours)"
    assert format_blocks(7_200, 12.1) == "7,200 blocks (about 1 day)"
