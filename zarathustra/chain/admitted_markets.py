"""Lists the markets that the administrators have admitted, with a single `eth_call`.

A market can have any of 256 numbers, and no view function lists them. A call for each number would exceed a free RPC
plan's rate limit, and the node may have pruned the events. So the node simulates `MarketsProbe`, which loops over them.
"""

from functools import partial
from typing import Final

from zarathustra.chain.abi import Contract, encode_probe
from zarathustra.chain.calls import LATEST, explain_reverts
from zarathustra.chain.nodes.quantities import format_data, parse_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.project import MAX_PROJECT, market_of

MARKETS: Final = range(market_of(MAX_PROJECT) + 1)


async def fetch_admitted_markets(rpc: Rpc, center: Contract) -> set[int]:
    """Return the numbers for which `AttestationCenter.marketOf` is not zero. Raises Retry if no node responds."""
    request = {"data": format_data(encode_probe("MarketsProbe", center.address))}
    with explain_reverts("the contract call reverted"):
        is_admitted = await rpc.call("eth_call", request, LATEST, parse=partial(parse_data, length=len(MARKETS)))
    return {number for number in MARKETS if is_admitted[number]}
