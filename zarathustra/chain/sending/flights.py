"""Data types for the stages of a transaction: unsigned, about to be broadcast, pending and mined."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Final, Protocol

from zarathustra.chain.events.logs import Log
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.fees import Fees
from zarathustra.core.errors import Retry
from zarathustra.core.gas_costs import GasUse
from zarathustra.core.types import Address, BlockNumber, Wei

NO_VALUE: Final = Wei(0)


@dataclass(frozen=True)
class Transaction:
    """An unsigned transaction. If `to` is None, it deploys a contract.

    `least_gas` is a minimum gas limit, for calls whose cost can grow between the estimate and inclusion in a block.
    `max_gas` is a maximum, for calls that run untrusted code: if the estimate exceeds it, sending raises
    Invalid(GAS_CAP). `idle_result` is the return data of a call that succeeds although it has nothing to do.
    """

    to: Address | None
    data: bytes
    value: Wei = NO_VALUE
    least_gas: int | GasUse = 0
    max_gas: int | GasUse | None = None
    idle_result: bytes | None = None


@dataclass(frozen=True)
class Intent:
    """A signed transaction, recorded before its broadcast so that we know after a crash what may have been sent."""

    sender: Address
    nonce: int
    transaction_hash: bytes
    to: Address | None
    fees: Fees
    gas: int = 0  # the gas limit, if known


@dataclass(frozen=True)
class Mined:
    """A transaction that succeeded, with its logs."""

    receipt: Receipt
    logs: tuple[Log, ...]


RecordIntent = Callable[[Intent], Awaitable[None]]
"""Called before every broadcast. To prevent it, for example because another process uses the key, raise Retry."""


@dataclass(frozen=True)
class Sent:
    """The transaction hashes broadcast for one payment. They share a nonce, so at most one can be mined."""

    nonce: int
    hashes: tuple[bytes, ...]


class SentElsewhere(Retry):
    """Another process has already sent this payment with a different nonce. Wait for that transaction instead."""


class GasTooExpensive(Retry):
    """Gas costs more than a service may offer. Try again when the price has fallen."""


class Journal(Protocol):
    """Record of a payment's broadcasts, shared between processes, that makes the payment idempotent."""

    def read(self) -> Sent | None:
        """Return the transactions that were broadcast for this payment, or None if there are none yet."""
        ...

    async def record(self, intent: Intent) -> None:
        """Record a transaction before its broadcast. Raises SentElsewhere if another process sent the payment."""
        ...

    def forget(self, sent: Sent) -> None:
        """Remove transactions that can no longer be mined, unless another process has added one in the meantime."""
        ...


@dataclass
class Flight:
    """A pending transaction: one nonce and every hash broadcast for it, any of which may be mined."""

    transaction: Transaction
    nonce: int
    gas: int
    fees: Fees
    hashes: list[bytes] = field(default_factory=list)
    sent_at: BlockNumber | None = None  # latest block when we began to wait, or last rebroadcast
    journal: Journal | None = None
    odd_since: float | None = None  # when the node's nonce count first disagreed with ours
    nonce_reads: int = 0  # how often the sender had read its nonce from the chain before the simulation
    first_gas: int = field(init=False)  # the lowest gas limit of its versions

    def __post_init__(self) -> None:
        self.first_gas = self.gas

    def note(self, transaction_hash: bytes) -> None:
        """Remember the hash of one broadcast version of this transaction, since any version may be mined."""
        if transaction_hash not in self.hashes:
            self.hashes.append(transaction_hash)
