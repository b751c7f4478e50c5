"""The chain's block time, measured from the timestamps in its headers, and the periods that follow it."""

from itertools import pairwise
from math import ceil
from statistics import median_low
from typing import Final

from zarathustra.chain.calls import build_header_call, fetch_head
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.types import BlockNumber
from zarathustra.system.loop_clock import get_time

ETHEREUM_BLOCK_SECONDS: Final = 12.0  # for estimates when there is no chain to ask
SPANS: Final = 8
SPAN_BLOCKS: Final = 32
MIN_SPAN_SECONDS: Final = 8  # timestamps are whole seconds, so a shorter span cannot show a block time below one
REMEASURE_SECONDS: Final = 3_600.0  # a private chain's administrator can change its block time


class EthereumBlocks(int):
    """A period of time in blocks of twelve seconds. Unlike a plain number of blocks, it follows the block time."""


class BlockTime:
    """A cached measurement of the block time, for a service's retention periods."""

    def __init__(self, rpc: Rpc) -> None:
        self._rpc = rpc
        self._seconds = ETHEREUM_BLOCK_SECONDS
        self._expires_at = float("-inf")

    async def scale(self, blocks: int) -> int:
        """Return how many of this chain's blocks last as long as `blocks` on Ethereum. Raises Retry."""
        if get_time() >= self._expires_at:
            self._seconds = await fetch_block_seconds(self._rpc)
            self._expires_at = get_time() + REMEASURE_SECONDS
        # Rounding ignores missed slots. The cap keeps a stalling chain from shortening a period, which deletes files.
        return ceil(blocks * ETHEREUM_BLOCK_SECONDS / min(max(1, round(self._seconds)), ETHEREUM_BLOCK_SECONDS))


async def fetch_period(rpc: Rpc, blocks: int) -> int:
    """Return a project's period in this chain's blocks. Only `EthereumBlocks` are converted."""
    return await BlockTime(rpc).scale(blocks) if isinstance(blocks, EthereumBlocks) else blocks


async def describe_block(rpc: Rpc, block: int) -> str:
    """Format a block's number, with its expected time if it is still to come."""
    head = await fetch_head(rpc)
    if block <= head.number:
        return str(block)
    expected = head.timestamp_s + int((block - head.number) * await fetch_block_seconds(rpc))
    return f"{block} (about {format_date(expected - expected % 60)})"


async def fetch_block_seconds(rpc: Rpc) -> float:
    """Return the usual time between two blocks, which is always positive. Raises Retry if no node answers.

    It is the median over several spans of the last 256 blocks, so one halt of the chain does not distort it. A chain
    with too few blocks to measure is assumed to produce one block per second.
    """
    head = await fetch_head(rpc)
    step = min(max(1, head.number // SPANS), SPAN_BLOCKS)
    numbers = range(head.number - step, 0, -step)[:SPANS]  # the genesis block can have any timestamp
    headers = await rpc.call_many([build_header_call(BlockNumber(number)) for number in numbers])
    spans = [later.timestamp_s - one.timestamp_s for later, one in pairwise([head, *headers]) if later and one]
    seconds: int = median_low(spans or [0])
    return seconds / step if seconds >= MIN_SPAN_SECONDS else max(1.0, seconds / step)
