"""Computes how many transactions an account can still pay for at the current gas price."""

from dataclasses import dataclass
from typing import Final

from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.fees import Fees
from zarathustra.chain.sending.gas_schedule import fetch_gas_schedule
from zarathustra.chain.sending.pool import AccountView, compute_base_fee
from zarathustra.core.gas_costs import GasSchedule, GasUse
from zarathustra.core.types import ZERO_ADDRESS, Wei

# The alerts OutOfGas and GasLow have the same limits.
MIN_TASKS: Final = 3  # one competition
LOW_TASKS: Final = 10


@dataclass(frozen=True)
class GasPrices:
    """The fees that a transaction would offer now, and the chain's gas schedule."""

    fees: Fees
    schedule: GasSchedule

    @property
    def price(self) -> Wei:
        """The base fee plus the tip."""
        return Wei(compute_base_fee(self.fees) + self.fees.priority_fee)

    def count_affordable(self, balance: int, *uses: GasUse) -> int:
        """Return how often a balance pays for `uses`. Nodes accept a transaction only if its maximum fee is covered."""
        gas = self.schedule.compute_gas(*uses)
        return max(0, 1 + (balance - gas * self.fees.max_fee) // (gas * self.price))


async def fetch_gas_prices(rpc: Rpc) -> GasPrices:
    """Read the current prices, in three calls. Raises Retry if no node responds."""
    return GasPrices(await AccountView(rpc, ZERO_ADDRESS).fetch_fees(), await fetch_gas_schedule(rpc))
