"""Measures what a chain charges for new state, so that no quote has to know which fork is active.

The node simulates `GasProbe`, which reads the remaining gas before and after each operation.
"""

import secrets
from itertools import pairwise
from typing import Any, Final

from zarathustra.chain.abi import encode_probe
from zarathustra.chain.calls import LATEST
from zarathustra.chain.nodes.quantities import format_data, format_quantity, parse_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.gas_costs import GasSchedule, GasUse

PROBED_CODE_BYTES: Final = 128  # as in GasProbe.sol
# Above 2^24, EIP-8037 pays for state from a reservoir that `gas()` does not show.
PROBE_GAS: Final = 10_000_000


async def fetch_gas_schedule(rpc: Rpc) -> GasSchedule:
    """Return the prices of new state at the latest block. It takes one `eth_call`."""
    probe = format_data(encode_probe("GasProbe"))
    # With a known sender, anybody could fund the accounts that the probe creates, so that they would not be new.
    request = {"from": "0x" + secrets.token_hex(20), "data": probe, "gas": format_quantity(PROBE_GAS)}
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
