"""Compares an evaluation fee with the gas that operators pay for the evaluation."""

from dataclasses import dataclass
from decimal import ROUND_DOWN, Context
from fractions import Fraction
from math import ceil
from typing import Final, NamedTuple

from zarathustra.core.types import Wei

TASK_GAS: Final = 1_000_000  # an allowance: up to 400,000 for the certificate, and the rest for keepers and fee claims


class GasUse(NamedTuple):
    """An allowance for a transaction's gas, as `execution` plus the state that it creates."""

    execution: int
    slots: int = 0
    accounts: int = 0
    code_bytes: int = 0


@dataclass(frozen=True)
class GasSchedule:
    """The gas that a chain charges for a new storage slot, a new account, and a byte of code."""

    slot: int
    account: int
    code_byte: int

    def compute_gas(self, *uses: GasUse) -> int:
        """Return the total gas of these allowances."""
        return sum(
            use.execution + use.slots * self.slot + use.accounts * self.account + use.code_bytes * self.code_byte
            for use in uses
        )


@dataclass(frozen=True)
class GasQuote:
    """The current price of gas, and its value in a project's token.

    Attributes:
        price: The base fee plus the tip, in wei.
        high_price: The price if the base fee doubles.
        exchange_rate: The token's smallest units per wei.
    """

    price: Wei
    high_price: Wei
    exchange_rate: Fraction = Fraction(1)

    @property
    def cost(self) -> Wei:
        """The gas of one task at the current price, in the token."""
        return Wei(ceil(TASK_GAS * self.price * self.exchange_rate))

    @property
    def high_cost(self) -> Wei:
        """The gas of one task if the base fee doubles, in the token."""
        return Wei(ceil(TASK_GAS * self.high_price * self.exchange_rate))

    def compute_break_even(self, fee: int) -> Wei:
        """Return the highest gas price at which a fee covers its task's gas."""
        return Wei(fee // (TASK_GAS * self.exchange_rate))


def format_gas_price(price: int) -> str:
    """Format a price in wei as gwei, rounded down to three significant digits."""
    return f"{Context(prec=3, rounding=ROUND_DOWN).divide(price, 10**9).normalize():f} gwei"
