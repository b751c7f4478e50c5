"""Transactions of people, whose wallet may send from the same account, or sign for us.

It is a node's own account, a browser's, or behind a middleware of web3.py. Asked by `eth_sendTransaction`, it chooses
nonce and fees itself. So nothing is sent again there, and the hash of what was sent is known only afterwards.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from zarathustra.chain.nodes.answers import CallReverted, Refused
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.fees import Fees
from zarathustra.chain.sending.flights import NO_VALUE, Flight, Intent, Journal, Mined, Sent, Transaction
from zarathustra.chain.sending.transactions import DEFAULT_POLL_S, NO_NONCE, NonceTaken, Sender
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.telemetry.log import get_logger

WALLETS_FEES: Final = Fees(NO_VALUE, NO_VALUE)
MAX_MISSES: Final = 30  # polls after which a transaction that no node knows counts as replaced
ASKED: Final = bytes(32)  # in a journal, the hash of what a wallet was asked to send, until it answers
REVEALS: Final = (b"\xde\x4e\x14\x3b", b"\x67\x6d\xba\x41")  # `reveal`, `revealFor`: a bond is lost without them
WAITS: Final = "another transaction of this account waits: let it be mined, or cancel it in its wallet"


class PersonSender(Sender):
    """Sends from a person's account. What its owner has sent elsewhere is waited for, and replaced only by a reveal.

    It may be the same call by an earlier command, so what must not happen twice is refused then: see `Sender.send`.
    """

    async def fetch_next_nonce(self) -> int:
        await self._let_others_land()
        return await super().fetch_next_nonce()

    async def _launch(self, flight: Flight) -> Flight:
        if await self._let_others_land(flight.transaction):
            raise NonceTaken
        return await super()._launch(flight)

    async def _let_others_land(self, transaction: Transaction | None = None) -> bool:
        """Return whether one that this sender did not send had to be waited for."""
        mined = first = await self._view.count_mined()
        with suppress(TimeoutError):
            async with asyncio.timeout(self._patience_s):
                while await self._view.count_pending() > max(mined, self._count_own()):
                    await self._wait_for_poll()
                    mined = max(mined, await self._view.count_mined())
                if mined <= max(first, self._count_own()):
                    return False
                self._next_nonce = None
                return True
        nonce = max(mined, self._count_own())
        if transaction is None or transaction.data[:4] not in REVEALS:
            raise Retry(Reason.RPC_ERROR, WAITS, nonce=nonce)
        get_logger(component="sender").warning("Another transaction of this account is replaced", nonce=nonce)
        return False

    def _count_own(self) -> int:
        """Return the nonce after all that this sender has sent, as far as it knows."""
        return self._next_nonce or max(self._in_flight, default=NO_NONCE) + 1


class WalletSender(PersonSender):
    """Sends the transactions of an account whose key only its wallet has."""

    def __init__(self, rpc: Rpc, address: Address, *, chain_id: int, poll_s: float = DEFAULT_POLL_S) -> None:
        super().__init__(rpc, _Wallet(format_data(address)), chain_id=chain_id, on_intent=_ignore, poll_s=poll_s)

    async def send(self, transaction: Transaction, *, may_restart: bool = True) -> Mined:
        """Simulate, let the wallet send, and return once mined.

        Raises Invalid(REVERTED), and Retry when the wallet refuses, or its owner has put another transaction in place.
        """
        return await self._wait(await self._ask_wallet(transaction))

    async def send_once(self, transaction: Transaction, journal: Journal) -> Mined:
        """Send a payment unless the journal names it; then wait for that one. Raises as `send`."""
        sent = journal.read()
        if sent is None:
            flight = await self._ask_wallet(transaction, journal)
            await journal.record(Intent(self.address, flight.nonce, flight.hashes[0], transaction.to, WALLETS_FEES))
            sent = Sent(flight.nonce, tuple(flight.hashes))
        try:
            return await self._wait(Flight(transaction, sent.nonce, 0, WALLETS_FEES, list(sent.hashes)))
        except ZarathustraError:  # it has failed or was replaced: the next one asks the wallet again
            journal.forget(sent)
            raise

    async def _ask_wallet(self, transaction: Transaction, journal: Journal | None = None) -> Flight:
        self._next_nonce = None  # whoever asks for it waits for what the wallet sends
        await self.simulate(transaction)
        gas = await self._estimate_gas(transaction)
        nonce = await self._view.count_pending()  # before: afterwards nothing may fail until the journal has the hash
        if journal is not None:  # the answer may be lost, and the wallet pay all the same
            await journal.record(Intent(self.address, nonce, ASKED, transaction.to, WALLETS_FEES))
        try:
            sent_hash = await self._rpc.w3.eth.send_transaction({**self._to_request(transaction), "gas": gas})
        except (CallReverted, Refused):
            if journal is not None:
                journal.forget(Sent(nonce, (ASKED,)))
            raise
        return Flight(transaction, nonce, gas, WALLETS_FEES, [bytes(sent_hash)])

    async def _wait(self, flight: Flight) -> Mined:
        misses = 0
        while misses < MAX_MISSES:
            with suppress(Retry):  # it may be mined all the same
                progress = await self._view.fetch_progress(flight.hashes)
                if progress.found is not None:
                    return await self._judge_receipt(progress.found, flight)
                is_past = progress.mined_count > flight.nonce
                misses = misses + 1 if is_past and await self._view.is_any_known(flight.hashes) is False else 0
            await asyncio.sleep(self._poll_s)
        raise Retry(Reason.RPC_ERROR, "the wallet has replaced the transaction", nonce=flight.nonce)


@dataclass(frozen=True)
class _Wallet:
    address: str

    def sign_transaction(self, transaction_dict: dict[str, Any]) -> Any:
        raise NotImplementedError("the wallet signs what it sends")


async def _ignore(_intent: Intent) -> None:
    """Log nothing: the wallet keeps its own list."""
