"""One transaction on its way: what is sent, what is recorded before, and what is known of one nonce meanwhile."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Final, Protocol

from zarathustra.chain.events.logs import Log
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.fees import Fees
from zarathustra.core.errors import Retry
from zarathustra.core.types import Address, BlockNumber, Wei

NO_VALUE: Final = Wei(0)


@dataclass(frozen=True)
class Transaction:
    """A transaction to send; `to` None creates a contract.

    `least_gas`: for a call that does more when the chain's state moves between its estimate and its block.
    `max_gas`: for a call that runs untrusted code. If the estimate is higher, sending raises Invalid(GAS_CAP).
    """

    to: Address | None
    data: bytes
    value: Wei = NO_VALUE
    least_gas: int = 0
    max_gas: int | None = None


@dataclass(frozen=True)
class Intent:
    """A transaction about to be broadcast. It is recorded first: after a crash it is known what may have been sent."""

    sender: Address
    nonce: int
    transaction_hash: bytes
    to: Address | None
    fees: Fees


@dataclass(frozen=True)
class Mined:
    """A transaction that succeeded, with its logs."""

    receipt: Receipt
    logs: tuple[Log, ...]


RecordIntent = Callable[[Intent], Awaitable[None]]
"""Called before every broadcast. It may raise Retry, because another process uses the key: then nothing is sent."""


@dataclass(frozen=True)
class Sent:
    """What was broadcast of one payment. All of it has one nonce, so at most one of the hashes is ever mined."""

    nonce: int
    hashes: tuple[bytes, ...]


class SentElsewhere(Retry):
    """Another process has sent the payment, with another nonce: watch its transaction instead."""


class Journal(Protocol):
    """Keeps what was broadcast of one payment, for all processes that try it: it must be made once."""

    def read(self) -> Sent | None:
        """Return what may have been mined; None if nothing was broadcast yet."""
        ...

    async def record(self, intent: Intent) -> None:
        """Add what is about to be broadcast. Raises SentElsewhere."""
        ...

    def forget(self, sent: Sent) -> None:
        """Forget what can never be mined, unless another process has added to it meanwhile."""
        ...


@dataclass
class Flight:
    """One nonce between allocation and receipt. Any of the hashes that were broadcast for it may be mined."""

    transaction: Transaction
    nonce: int
    gas: int
    fees: Fees
    hashes: list[bytes] = field(default_factory=list)
    sent_at: BlockNumber | None = None  # the head when it was first watched, or sent again
    journal: Journal | None = None
    odd_since: float | None = None  # since when nodes contradict each other, or what was sent

    def note(self, transaction_hash: bytes) -> None:
        """Note a hash that may be mined from now on."""
        if transaction_hash not in self.hashes:
            self.hashes.append(transaction_hash)
