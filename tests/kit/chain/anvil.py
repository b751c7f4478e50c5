"""Wrappers for anvil's RPC methods that mine blocks and cause reorgs."""

from typing import Any

from zarathustra.chain.nodes.rpc import Rpc

MINED_AT_ONCE = 1_000
REORGANISABLE_BLOCKS = 8  # on the fixture's chain; twice its slots per epoch


async def mine(rpc: Rpc, blocks: int = 1) -> None:
    """Mine empty blocks, at most 1,000 per request so that no request times out."""
    for start in range(0, blocks, MINED_AT_ONCE):
        await rpc.call("anvil_mine", hex(min(MINED_AT_ONCE, blocks - start)))


async def reorganise(rpc: Rpc, depth: int, transactions: list[Any] | None = None) -> None:
    """Replace the newest `depth` blocks. `transactions` pairs each transaction with the new block that includes it."""
    await rpc.call("anvil_reorg", depth, transactions or [])
