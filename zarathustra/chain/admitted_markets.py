"""Lists the markets that the administrators have admitted, with a single `eth_call`.

A market can have any of 256 numbers, and no view function lists them. A call for each number would exceed a free RPC
plan's rate limit, and the node may have pruned the events. So the node simulates a constructor that loops over them.
"""

from functools import partial
from typing import Final

from zarathustra.chain.abi import Contract, encode_call
from zarathustra.chain.calls import LATEST, explain_reverts
from zarathustra.chain.nodes.quantities import parse_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.project import MAX_PROJECT, market_of

MARKETS: Final = range(market_of(MAX_PROJECT) + 1)
PROBE: Final = (
    "0x63{selector}5f52"  # mstore(0, selector), which puts its four bytes at 0x1c
    "5f"  # number = 0
    "5b"  # loop, at offset 8:
    "8060201b602052"  # mstore(0x20, number << 32), the first project id of that market
    "5f5f6024601c73{center}5afa50"  # staticcall(gas(), center, 0x1c, 0x24, 0, 0)
    "60205f60403e"  # returndatacopy(0x40, 0, 0x20), which fails if the call has returned nothing
    "60405115158160600153"  # mstore8(0x60 + number, mload(0x40) != 0)
    "600101"  # number += 1
    "8061010011600857"  # if 256 > number, go to loop
    "6101006060f3"  # return(0x60, 256)
)


async def fetch_admitted_markets(rpc: Rpc, center: Contract) -> set[int]:
    """Return the numbers for which `AttestationCenter.marketOf` is not zero. Raises Retry if no node responds."""
    selector = encode_call(center.abi, "marketOf", 0)[:4]
    request = {"data": PROBE.format(selector=selector.hex(), center=center.address.hex())}
    with explain_reverts("the contract call reverted"):
        is_admitted = await rpc.call("eth_call", request, LATEST, parse=partial(parse_data, length=len(MARKETS)))
    return {number for number in MARKETS if is_admitted[number]}
