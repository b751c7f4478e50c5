"""Wrappers for anvil's RPC methods that mine blocks and cause reorgs."""

import asyncio
import gzip
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.runtime.stopping import pause

POLL_S = 0.01
MINED_AT_ONCE = 1_000
REORGANISABLE_BLOCKS = 8  # on the fixture's chain; twice its slots per epoch


async def mine(rpc: Rpc, blocks: int = 1) -> None:
    """Mine empty blocks, at most 1,000 per request so that no request times out."""
    for start in range(0, blocks, MINED_AT_ONCE):
        await rpc.call("anvil_mine", hex(min(MINED_AT_ONCE, blocks - start)))


@asynccontextmanager
async def mine_pending(rpc: Rpc, mine_block: Callable[[Rpc], Awaitable[None]] = mine) -> AsyncIterator[None]:
    """Turn automining off, and mine a block whenever a transaction is pending within the context.

    The exit waits for the last block. anvil would go on mining after a cancelled request, and an `evm_revert` during
    that time leaves a chain with missing blocks.
    """

    async def keep_mining() -> None:
        while not stop.is_set():
            if int((await rpc.call("txpool_status"))["pending"], 16):
                await mine_block(rpc)
            await pause(stop, POLL_S)

    await rpc.call("evm_setAutomine", False)
    stop = asyncio.Event()
    miner = asyncio.create_task(keep_mining())
    try:
        yield
    finally:
        stop.set()
        await miner


async def jump_to_block(rpc: Rpc, number: int) -> None:
    """Continue at a later block without mining those in between, which then do not exist. Not for a shared chain."""
    await mine(rpc)  # an empty block, which is copied
    state = json.loads(gzip.decompress(bytes.fromhex((await rpc.call("anvil_dumpState"))[2:])))
    block = max(state["blocks"], key=lambda one: int(one["header"]["number"], 16))
    block["header"]["number"] = state["block"]["number"] = hex(number)
    changes = {"block": state["block"], "accounts": {}, "best_block_number": number, "blocks": [block]}
    await rpc.call("anvil_loadState", "0x" + gzip.compress(json.dumps(changes).encode()).hex())


async def reorganise(rpc: Rpc, depth: int, transactions: list[Any] | None = None) -> None:
    """Replace the newest `depth` blocks. `transactions` pairs each transaction with the new block that includes it."""
    await rpc.call("anvil_reorg", depth, transactions or [])
