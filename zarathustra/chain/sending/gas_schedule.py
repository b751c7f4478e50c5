"""Measures what a chain charges for new state, so that no quote has to know which fork is active.

The node simulates a constructor that reads the remaining gas before and after each operation.
"""

import secrets
from itertools import pairwise
from typing import Any, Final

from zarathustra.chain.calls import LATEST
from zarathustra.chain.nodes.quantities import format_quantity, parse_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.gas_costs import GasSchedule, GasUse

PROBED_CODE_BYTES: Final = 0x80
PROBE: Final = (
    "0x6360805ff3608052"  # mstore(0x80, a constructor of four bytes that returns PROBED_CODE_BYTES zeros)
    "5a5f52"  # mstore(0x00, gas())
    "60015f55"  # sstore(0, 1)
    "5a602052"  # mstore(0x20, gas())
    "5f5f5ff0"  # create(0, 0, 0)
    "5a604052"  # mstore(0x40, gas())
    "6004609c5ff0"  # create(0, 0x9c, 4)
    "5a606052"  # mstore(0x60, gas())
    "60805ff3"  # return(0, 0x80)
)
# Above 2^24, EIP-8037 pays for state from a reservoir that `gas()` does not show.
PROBE_GAS: Final = 10_000_000


async def fetch_gas_schedule(rpc: Rpc) -> GasSchedule:
    """Return the prices of new state at the latest block. It takes one `eth_call`."""
    # With a known sender, anybody could fund the accounts that the probe creates, so that they would not be new.
    request = {"from": "0x" + secrets.token_hex(20), "data": PROBE, "gas": format_quantity(PROBE_GAS)}
    schedule: GasSchedule = await rpc.call("eth_call", request, LATEST, parse=_parse_schedule)
    return schedule


async def fetch_gas_limits(rpc: Rpc, *limits: int | GasUse) -> list[int]:
    """Convert allowances to gas. Numbers stay as they are, and need no request."""
    if len(numbers := [one for one in limits if isinstance(one, int)]) == len(limits):
        return numbers
    schedule = await fetch_gas_schedule(rpc)
    return [one if isinstance(one, int) else schedule.compute_gas(one) for one in limits]


def _parse_schedule(response: Any) -> GasSchedule:
    data = parse_data(response, length=4 * 32)
    remaining = [int.from_bytes(data[start : start + 32]) for start in range(0, len(data), 32)]
    slot, account, contract = (before - after for before, after in pairwise(remaining))
    return GasSchedule(slot, account, (contract - account) // PROBED_CODE_BYTES)
