"""Transaction senders for users' accounts, which a wallet may use at the same time or may sign for.

The wallet can be a node's unlocked account, a browser wallet or web3.py middleware. With `eth_sendTransaction` it
chooses the nonce and fees itself, so we never rebroadcast, and only learn the hash afterwards.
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
from zarathustra.telemetry.user_warnings import warn_user

WALLETS_FEES: Final = Fees(NO_VALUE, NO_VALUE)
MAX_MISSES: Final = 30  # polls after which an unknown transaction counts as replaced
ASKED: Final = bytes(32)  # placeholder hash in the journal until the wallet responds
REVEALS: Final = (b"\xde\x4e\x14\x3b", b"\x67\x6d\xba\x41")  # `reveal`, `revealFor`: a late one loses the bond
WAITS: Final = "this account has a pending transaction: wait until it is mined, or cancel it in your wallet"


class UserAccountSender(Sender):
    """Transaction sender for a user's account, which other programs may be using at the same time.

    It waits for their pending transactions instead of replacing them, except when it has to reveal a model. A pending
    transaction may be the same call from an earlier command. After such a wait, a call that must not happen twice
    therefore fails instead of being sent (see `Sender.send`).
    """

    async def fetch_next_nonce(self) -> int:
        await self._wait_for_others()
        return await super().fetch_next_nonce()

    async def _launch(self, flight: Flight) -> Flight:
        if await self._wait_for_others(flight.transaction):
            raise NonceTaken
        return await super()._launch(flight)

    async def _wait_for_others(self, transaction: Transaction | None = None) -> bool:
        """Wait for this account's pending transactions from other programs, and return whether there were any."""
        mined = first = await self._view.count_mined()
        with suppress(TimeoutError):
            async with asyncio.timeout(self._patience_s):
                while await self._view.count_pending() > max(mined, self._get_own_next_nonce()):
                    await self._wait_for_poll()
                    mined = max(mined, await self._view.count_mined())
                if mined <= max(first, self._get_own_next_nonce()):
                    return False
                self._next_nonce = None
                return True
        nonce = max(mined, self._get_own_next_nonce())
        if transaction is None or transaction.data[:4] not in REVEALS:
            raise Retry(Reason.RPC_ERROR, WAITS, nonce=nonce)
        warn_user(f"This reveal cannot wait, so it replaces your account's pending transaction with the nonce {nonce}.")
        return False

    def _get_own_next_nonce(self) -> int:
        """Return the nonce that follows this sender's own transactions, as far as it knows."""
        return self._next_nonce or max(self._in_flight, default=NO_NONCE) + 1


class WalletSender(UserAccountSender):
    """Sender that uses `eth_sendTransaction`, for an account whose key is held by a wallet or node."""

    def __init__(self, rpc: Rpc, address: Address, *, chain_id: int, poll_s: float = DEFAULT_POLL_S) -> None:
        super().__init__(rpc, _Wallet(format_data(address)), chain_id=chain_id, on_intent=_ignore_intent, poll_s=poll_s)

    async def send(self, transaction: Transaction, *, may_restart: bool = True) -> Mined:
        """Simulate a transaction, have the wallet send it, and wait until it is mined.

        Raises Invalid(REVERTED) if it reverts, and Retry if the wallet rejects it or the user replaces it.
        """
        return await self._wait_until_mined(await self._send_through_wallet(transaction))

    async def send_once(self, transaction: Transaction, journal: Journal) -> Mined:
        """Have the wallet send a payment only once: if the journal already has its transaction, wait for that.

        Raises Invalid(REVERTED) if the payment reverts, and Retry if the wallet rejects it or the user replaces it.
        """
        sent = journal.read()
        if sent is None:
            flight = await self._send_through_wallet(transaction, journal)
            await journal.record(Intent(self.address, flight.nonce, flight.hashes[0], transaction.to, WALLETS_FEES))
            sent = Sent(flight.nonce, tuple(flight.hashes))
        try:
            return await self._wait_until_mined(Flight(transaction, sent.nonce, 0, WALLETS_FEES, list(sent.hashes)))
        except ZarathustraError:  # it reverted or was replaced, so the next attempt asks the wallet again
            journal.forget(sent)
            raise

    async def _send_through_wallet(self, transaction: Transaction, journal: Journal | None = None) -> Flight:
        self._next_nonce = None  # so that `fetch_next_nonce` waits for the wallet's transaction
        await self.simulate(transaction)
        gas = await self._estimate_gas(transaction)
        nonce = await self._view.count_pending()  # now, so that nothing can fail between sending and journaling
        if journal is not None:  # the wallet may pay even if its response is lost
            await journal.record(Intent(self.address, nonce, ASKED, transaction.to, WALLETS_FEES))
        try:
            sent_hash = await self._rpc.w3.eth.send_transaction({**self._to_request(transaction), "gas": gas})
        except (CallReverted, Refused):
            if journal is not None:
                journal.forget(Sent(nonce, (ASKED,)))
            raise
        return Flight(transaction, nonce, gas, WALLETS_FEES, [bytes(sent_hash)])

    async def _wait_until_mined(self, flight: Flight) -> Mined:
        misses = 0
        while misses < MAX_MISSES:
            with suppress(Retry):  # it may still be mined
                progress = await self._view.fetch_progress(flight.hashes)
                if progress.found is not None:
                    return await self._handle_receipt(progress.found, flight)
                is_past = progress.mined_count > flight.nonce
                misses = misses + 1 if is_past and await self._view.is_any_known(flight.hashes) is False else 0
            await asyncio.sleep(self._poll_s)
        raise Retry(Reason.RPC_ERROR, "the wallet has replaced the transaction", nonce=flight.nonce)


@dataclass(frozen=True)
class _Wallet:
    address: str

    def sign_transaction(self, transaction_dict: dict[str, Any]) -> Any:
        raise NotImplementedError("the wallet signs what it sends")


async def _ignore_intent(_intent: Intent) -> None:
    """Skip recording a broadcast, because the wallet keeps its own history."""
