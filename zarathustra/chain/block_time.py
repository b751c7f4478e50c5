"""The chain's block time, measured from the timestamps in its headers."""

from itertools import pairwise
from statistics import median_low
from typing import Final

from zarathustra.chain.calls import build_header_call, fetch_head
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.types import BlockNumber

ETHEREUM_BLOCK_SECONDS: Final = 12.0  # for estimates when there is no chain to ask
SPANS: Final = 8
SPAN_BLOCKS: Final = 32
MIN_SPAN_SECONDS: Final = 8  # timestamps are whole seconds, so a shorter span cannot show a block time below one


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
