"""The gas that quotes, reserves and limits allow for each transaction, and the comparison of a fee with it.

Forks differ mostly in the price of new state. An allowance therefore counts state separately, and the node's
`GasSchedule` prices it. The slots include a margin, which also covers changes of existing slots.
`tests/chain/chain/test_forks.py` compares the allowances with receipts under Osaka and Amsterdam.
"""

from dataclasses import dataclass
from decimal import ROUND_DOWN, Context
from fractions import Fraction
from math import ceil
from typing import Final, NamedTuple

from zarathustra.core.types import Wei


class GasUse(NamedTuple):
    """An allowance for a transaction's gas, as `execution` plus the state that it creates."""

    execution: int
    slots: int = 0
    accounts: int = 0
    code_bytes: int = 0


# The most that anybody pays for a call that runs another party's gate, token, wallet or stake source.
FOREIGN_GAS_CAP: Final = GasUse(1_120_000, slots=40)

ETH_TRANSFER: Final = GasUse(25_000, accounts=1)
PAYMENT: Final = GasUse(50_000, slots=1, accounts=1)  # an approval, or a transfer of ETH or a token

PROJECT: Final = GasUse(200_000, slots=16)  # with its first task
COMPETITION: Final = GasUse(90_000, slots=6)  # in addition
COMMIT: Final = GasUse(90_000, slots=4)  # into an empty queue
PENDING_COMMIT_GAS: Final = 6_000  # a commit reads each pending submission, and creates no state for it
OPENING: Final = GasUse(150_000, slots=6)  # a reveal, or an `advance`, that opens a task
OFFER: Final = GasUse(200_000, slots=8)  # one that opens a task

BATCH: Final = GasUse(30_000)
REGISTRATION: Final = GasUse(6_000, slots=1)  # each one in a batch
FIRST_CHOICE: Final = GasUse(160_000, slots=6)
AVERAGE_CHOICE: Final = GasUse(90_000, slots=2)
CLAIM: Final = GasUse(190_000, slots=12)  # a competition's first, with a token's approval
TURN: Final = GasUse(300_000, slots=10)  # entering and revealing
PAYOUT: Final = GasUse(150_000, slots=3, accounts=1)  # naming a payee, or sending a prize to an ordinary wallet
EXTENSION: Final = GasUse(160_000, slots=4)
# One competition's count of entries, claims, moves, payees, reveal, refunds and payout. Half is enough for one claim
# and one move.
RELAYER_DUTIES: Final = GasUse(950_000, slots=70)

OPERATOR: Final = GasUse(380_000, slots=10)  # its registration, with a token's approval
OPERATOR_KEY: Final = GasUse(90_000, slots=2)  # publishing its key for sealed models
RESTAKING: Final = GasUse(1_000_000, slots=36)  # all transactions of `restake`, beside 127 restaked operators
CERTIFICATE: Final = GasUse(290_000, slots=3)  # a typical one, for monitoring; it limits no transaction
KEEPER_CALL: Final = GasUse(190_000, slots=6)
TASK: Final = GasUse(778_000, slots=10)  # the certificate, keepers' calls, and fee claims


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
        task_gas: The gas that operators spend on one task.
        exchange_rate: The token's smallest units per wei.
    """

    price: Wei
    high_price: Wei
    task_gas: int
    exchange_rate: Fraction = Fraction(1)

    @property
    def cost(self) -> Wei:
        """The gas of one task at the current price, in the token."""
        return Wei(ceil(self.task_gas * self.price * self.exchange_rate))

    @property
    def high_cost(self) -> Wei:
        """The gas of one task if the base fee doubles, in the token."""
        return Wei(ceil(self.task_gas * self.high_price * self.exchange_rate))

    def compute_break_even(self, fee: int) -> Wei:
        """Return the highest gas price at which a fee covers its task's gas."""
        return Wei(fee // (self.task_gas * self.exchange_rate))


def format_gas_price(price: int) -> str:
    """Format a price in wei as gwei, rounded down to three significant digits."""
    return f"{Context(prec=3, rounding=ROUND_DOWN).divide(price, 10**9).normalize():f} gwei"
