"""Wrappers for anvil's RPC methods that mine blocks and cause reorgs."""

import asyncio
import gzip
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any

from tests.kit.waiting import until
from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.runtime.stopping import pause

POLL_S = 0.01
MINED_AT_ONCE = 200
KEPT_STATES = 500  # for an anvil that is reorganized; as many as it has in memory by default
ROLLED_BACK_AT_ONCE = 10
REORGANISABLE_BLOCKS = 8  # on the fixture's chain; twice its slots per epoch


async def mine(rpc: Rpc, blocks: int = 1) -> None:
    """Mine empty blocks, a few at a time, so that no request times out on a busy machine."""
    for start in range(0, blocks, MINED_AT_ONCE):
        await rpc.call("anvil_mine", hex(min(MINED_AT_ONCE, blocks - start)))


async def until_mined(rpc: Rpc, condition: Callable[[], Awaitable[bool]]) -> None:
    """Wait until another task's transaction has made `condition` true, and its block is stored.

    anvil shows a block's state before it stores the block. Until then, a later read can return the older state again.
    The transaction leaves the mempool afterwards.
    """

    async def is_mempool_empty() -> bool:
        return await _count_pending(rpc) == 0

    await until(condition)
    await until(is_mempool_empty)


async def _count_pending(rpc: Rpc) -> int:
    return int((await rpc.call("txpool_status"))["pending"], 16)


@asynccontextmanager
async def mine_pending(rpc: Rpc, mine_block: Callable[[Rpc], Awaitable[None]] = mine) -> AsyncIterator[None]:
    """Turn automining off, and mine a block whenever a transaction is pending within the context.

    The exit waits for the last block. anvil would go on mining after a cancelled request, and an `evm_revert` during
    that time leaves a chain with missing blocks.
    """

    async def keep_mining() -> None:
        while not stop.is_set():
            if await _count_pending(rpc):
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
    """Replace the newest `depth` blocks. `transactions` pairs each transaction with the new block that includes it.

    The chain needs `Anvil(kept_states=…)`, or it may lose its contracts.
    """
    await rpc.call("anvil_reorg", depth, transactions or [])


async def forget_states(rpc: Rpc, *, after: int) -> None:
    """Remove the blocks after a given one, together with their states, which an `evm_revert` alone would keep.

    anvil evicts states by block hash, oldest first. If a reverted block is mined again, the eviction of its first state
    therefore removes the new one, and a reorg to that block fails.
    """
    head = int(await rpc.call("eth_blockNumber"), 16)
    with suppress(Refused):  # the remaining states are evicted already
        for number in range(head, after, -ROLLED_BACK_AT_ONCE):
            await rpc.call("anvil_rollback", min(ROLLED_BACK_AT_ONCE, number - after))
