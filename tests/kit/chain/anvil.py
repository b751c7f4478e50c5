"""Wrappers for anvil's RPC methods that mine blocks and cause reorgs."""

import gzip
import json
from typing import Any

from zarathustra.chain.nodes.rpc import Rpc

MINED_AT_ONCE = 1_000
REORGANISABLE_BLOCKS = 8  # on the fixture's chain; twice its slots per epoch


async def mine(rpc: Rpc, blocks: int = 1) -> None:
    """Mine empty blocks, at most 1,000 per request so that no request times out."""
    for start in range(0, blocks, MINED_AT_ONCE):
        await rpc.call("anvil_mine", hex(min(MINED_AT_ONCE, blocks - start)))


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
