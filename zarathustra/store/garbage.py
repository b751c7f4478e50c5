"""Garbage collection of blocks that are neither pinned nor recently used."""

from typing import Final

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.store.blocks import DirectoryBlocks
from zarathustra.store.cid import BlockId, Codec
from zarathustra.store.dag_pb import parse_node

NEARLY_FULL: Final = 0.9  # of the capacity


def collect_garbage(blocks: DirectoryBlocks, *, before: float) -> list[bytes]:
    """Delete unpinned blocks last used before the Unix time `before`, and return their digests.

    Safe to run concurrently with other calls, because storing or pinning a block refreshes its last-used time. If a
    pinned block is corrupt or missing, its descendants are unknown, so this raises Retry and deletes nothing. Once the
    store is nearly full, a missing block is skipped, because one broken file must not stop all uploads.
    """
    needed = _find_reachable_blocks(blocks)
    unneeded = [stored for stored in blocks.stored() if stored.given_at < before and stored.digest not in needed]
    return [stored.digest for stored in unneeded if blocks.remove_if_unused_since(stored.digest, before)]


def _find_reachable_blocks(blocks: DirectoryBlocks) -> set[bytes]:
    """Return the digests of all blocks reachable from pins. Raw blocks have no children, so they are not read.

    Visited blocks are tracked with their codec, because one file may contain another file's root as a raw block.
    """
    seen: set[BlockId] = set()
    waiting = blocks.pins()
    while waiting:
        block_id = waiting.pop()
        if block_id in seen:
            continue
        seen.add(block_id)
        if block_id.codec is Codec.DAG_PB:
            try:
                waiting += [link.block_id for link in parse_node(blocks.get(block_id)).links]
            except Retry as error:
                has_room = blocks.space.used_bytes < NEARLY_FULL * blocks.space.max_bytes
                if has_room or error.reason is not Reason.UNAVAILABLE:
                    raise
    return {block_id.digest for block_id in seen}
