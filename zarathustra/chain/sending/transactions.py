"""Sends transactions from one account: simulate, sign, broadcast, and bump the fees until mined.

simulate ─ reverts → Invalid(REVERTED, error=…), and nothing is sent
   │
allocate nonce ─ sign ─ record intent ─ broadcast      under a lock, so that nonces go out in order
   │                                       └─ rejected → is the transaction known, or its nonce already used?
   │                                                     is another pending with this nonce? fees +12.5%
   │                                                     are earlier nonces pending? wait until one is mined
wait ─ receipt → status 1: done; status 0: Invalid(REVERTED), or one more attempt if its gas limit was too low
   └─ stuck for N blocks → same nonce, fees +12.5%, record intent, broadcast again
"""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, Protocol

from zarathustra.chain.calls import LATEST, build_request, explain_revert, explain_reverts
from zarathustra.chain.nodes.answers import Refused, validate_results
from zarathustra.chain.nodes.endpoints import NO_RESPONSE
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import CallReverted, Rpc
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.fees import Fees
from zarathustra.chain.sending.flights import (
    NO_VALUE,
    Flight,
    GasTooExpensive,
    Intent,
    Journal,
    Mined,
    RecordIntent,
    Sent,
    SentElsewhere,
    Transaction,
)
from zarathustra.chain.sending.gas_schedule import fetch_gas_limits
from zarathustra.chain.sending.pool import AccountView, FoundReceipt, parse_hash_of
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, Wei
from zarathustra.system.recursion_limit import preserve_recursion_limit

if TYPE_CHECKING:
    from web3.types import TxParams

__all__ = ["DEFAULT_POLL_S", "NO_VALUE", "Fees", "Intent", "Mined", "Sender", "Transaction"]

GAS_MARGIN_PERCENT: Final = 25  # the state can change before inclusion, and unused gas is free
MAX_GAS_MARGIN: Final = 4_000_000  # so that a large deployment still fits into a block
MAX_EXECUTION_GAS: Final = 2**24  # Osaka rejects a higher limit (EIP-7825); Amsterdam allows it for new state
DEFAULT_STUCK_BLOCKS: Final = 3
DEFAULT_POLL_S: Final = 1.0
DEFAULT_PATIENCE_S: Final = 30.0  # a nonce can show before its receipt does, and some nodes lag
DEFAULT_MAX_FEE: Final = Wei(500 * 10**9)  # per gas; a fee spike must not drain the operator's account
MAX_BROADCASTS: Final = 30  # for one replacement; 1.125^30 is 34 times the first fee
# Consecutive rejections that the chain's state does not explain. The mempool may be full or demand a higher fee, so we
# go up to 1.125^8 = 2.6 times the fee. Beyond that, paying more is unlikely to help.
MAX_UNEXPLAINED: Final = 8

MAX_RESTARTS: Final = 5  # retries after another process used our nonce
NO_NONCE: Final = -1  # no nonce has been allocated yet


class NonceTaken(Exception):  # noqa: N818  # internal: `send` retries with a new nonce
    """A different transaction from this account was mined with our nonce. `next_nonce` is the next free one."""

    def __init__(self, next_nonce: int | None = None) -> None:
        self.next_nonce = next_nonce


class _OutOfGas(Invalid):
    """A mined call failed, and would succeed with more gas. A fork may have raised its cost after the estimate."""


class _MempoolLimit(Retry):
    """The mempool rejected a transaction while earlier transactions from this account are still pending."""


class Signer(Protocol):
    """A transaction signer: eth_account's `LocalAccount`, or a hardware wallet with the same interface."""

    @property
    def address(self) -> str:
        """The account's address in hex."""
        ...

    def sign_transaction(self, transaction_dict: dict[str, Any]) -> Any:
        """Sign a transaction, and return an object with `raw_transaction` and `hash`."""
        ...


class Sender:
    """Sends transactions from one account and manages its nonces. Safe for concurrent use.

    Create only one sender per key. `on_intent` is called before every broadcast. The secret key is never logged.
    """

    def __init__(
        self,
        rpc: Rpc,
        signer: bytes | Signer,
        *,
        chain_id: int,
        on_intent: RecordIntent,
        poll_s: float = DEFAULT_POLL_S,
        stuck_blocks: int = DEFAULT_STUCK_BLOCKS,
        patience_s: float = DEFAULT_PATIENCE_S,
        max_fee: Wei = DEFAULT_MAX_FEE,
    ) -> None:
        """Create a sender for the account of `signer`, which is either a raw secret key or a `Signer`."""
        self.reverted_gas = 0  # paid for all transactions that were mined and failed
        self._rpc = rpc
        self._account = _load_account(signer) if isinstance(signer, bytes) else signer
        self._view = AccountView(rpc, self.address)
        self._chain_id = chain_id
        self._on_intent = on_intent
        self._poll_s = poll_s
        self._stuck_blocks = stuck_blocks
        self._patience_s = patience_s
        self._max_fee = max_fee
        self._lock = asyncio.Lock()
        self._next_nonce: int | None = None  # None: read it from the chain
        self._nonce_reads = 0  # how often it was read from the chain or discarded, which outdates simulations
        self._in_flight: set[int] = set()
        self._last_receipt: Receipt | None = None
        self._pause: asyncio.Task[None] | None = None  # shared sleep until the next poll

    @property
    def address(self) -> Address:
        """The sending address."""
        return Address(bytes.fromhex(self._account.address[2:]))

    @property
    def rpc(self) -> Rpc:
        """The client that it sends with."""
        return self._rpc

    async def simulate(self, transaction: Transaction) -> bytes:
        """Run a transaction with `eth_call` at the latest block. Raises Invalid(REVERTED) with the error's name."""
        with explain_reverts("the transaction would revert"):
            return bytes(await self._rpc.w3.eth.call(self._to_request(transaction), LATEST))

    async def send(self, transaction: Transaction, *, may_restart: bool = True) -> Mined:
        """Simulate and send a transaction, and wait until it is mined. After the broadcast there is no timeout.

        If another transaction from this account takes the nonce, this one is sent again with the next nonce. Pass
        `may_restart=False` for a call that must not happen twice: the other transaction may be the same call, sent by
        an earlier process.

        Mempools limit an account's pending transactions, to just one for an EIP-7702 delegated account. A transaction
        that is rejected while earlier ones are pending is therefore retried when one of them is mined.

        Raises Invalid(REVERTED) if the simulation or the mined transaction reverts. Raises Retry if no node accepts the
        transaction, or, with the detail `is_nonce_taken`, if its nonce was taken. Cancelling only stops the wait: the
        transaction may still be mined, or be replaced by the next one.
        """
        for _ in range(MAX_RESTARTS if may_restart else 1):
            with suppress(NonceTaken):
                return await self._send_new(transaction)
        sender = format_data(self.address)
        raise Retry(Reason.RPC_ERROR, "another process uses this key's nonces", sender=sender, is_nonce_taken=True)

    async def send_once(self, transaction: Transaction, journal: Journal) -> Mined:
        """Send a payment idempotently: if the journal shows an earlier broadcast, resume it.

        Raises Invalid(REVERTED) if the transaction reverts, and Retry if no node accepts it.

        `transaction` may differ from the earlier one in details that do not affect the payment. It replaces the earlier
        one if that is still pending.
        """
        for _ in range(MAX_RESTARTS):
            sent = journal.read()
            try:
                return await (
                    self._resume(transaction, sent, journal) if sent else self._send_new(transaction, journal)
                )
            except NonceTaken:
                if sent is not None:
                    journal.forget(sent)
            except SentElsewhere:
                pass
            except (Invalid, Refused):  # the balance may be too low because the first payment was just mined
                mined = await self.find_mined(journal)
                if mined is None:
                    raise
                return mined
        raise Retry(Reason.RPC_ERROR, "other programs use this key's nonces", sender=format_data(self.address))

    async def find_mined(self, journal: Journal) -> Mined | None:
        """Return the payment in the journal if it has been mined successfully, whichever process sent it."""
        sent = journal.read()
        found = (await self._view.fetch_progress(sent.hashes)).found if sent else None
        return Mined(found.receipt, found.logs) if found and found.has_succeeded else None

    async def fetch_next_nonce(self) -> int:
        """Return the nonce that the next transaction will get."""
        async with self._lock:
            return await self._find_nonce()

    # ---- nonces

    async def _send_new(self, transaction: Transaction, journal: Journal | None = None) -> Mined:
        """Broadcast a transaction with a new nonce, and wait for its receipt. Repeat it once if it runs out of gas."""
        flight = await self._submit(transaction, journal)
        try:
            return await self._confirm(flight)
        except _OutOfGas:
            if journal is not None and (sent := journal.read()) is not None and sent.nonce == flight.nonce:
                journal.forget(sent)
        return await self._confirm(await self._submit(transaction, journal))

    async def _resume(self, transaction: Transaction, sent: Sent, journal: Journal) -> Mined:
        """Wait for a payment that another process broadcast. Raises NonceTaken if it reverted or was replaced."""
        progress = await self._view.fetch_progress(sent.hashes)
        if progress.found is not None:
            if not progress.found.has_succeeded:
                raise NonceTaken
            return Mined(progress.found.receipt, progress.found.logs)
        gas, fees = await asyncio.gather(self._estimate_gas(transaction), self._view.fetch_fees())
        flight = Flight(transaction, sent.nonce, gas, fees.capped(self._max_fee), list(sent.hashes), journal=journal)
        async with self._lock:
            if progress.mined_count <= flight.nonce and await self._view.is_any_known(sent.hashes) is False:
                await self._broadcast(flight)
            self._in_flight.add(flight.nonce)
        return await self._confirm(flight)

    async def _confirm(self, flight: Flight) -> Mined:
        """Wait for a pending transaction's receipt. After any failure, the next nonce is read from the chain again."""
        try:
            return await self._poll_until_mined(flight)
        except BaseException:
            self._next_nonce = None
            raise
        finally:
            self._in_flight.discard(flight.nonce)

    async def _submit(self, transaction: Transaction, journal: Journal | None) -> Flight:
        """Simulate and broadcast a transaction.

        If the mempool limits this account, retry after an earlier one is mined.
        """
        while True:
            nonce_reads = self._nonce_reads
            _, gas, fees = await asyncio.gather(
                self.simulate(transaction), self._estimate_gas(transaction), self._view.fetch_fees()
            )
            try:
                flight = Flight(
                    transaction, NO_NONCE, gas, self._choose_fees(fees), journal=journal, nonce_reads=nonce_reads
                )
                return await self._launch(flight)
            except _MempoolLimit:
                await self._wait_for_any_pending()  # outside the lock, which pending transactions may need

    def _choose_fees(self, market: Fees, replaced: Fees | None = None) -> Fees:
        """Return the fees for a new transaction, or for one that replaces an offer."""
        return (market if replaced is None else replaced.bumped().raised_to(market)).capped(self._max_fee)

    async def _wait_for_any_pending(self) -> None:
        """Wait until one of this sender's pending transactions is mined or abandoned."""
        waiting = frozenset(self._in_flight)
        while waiting and waiting <= self._in_flight:
            await self._wait_for_poll()

    async def _launch(self, flight: Flight) -> Flight:
        """Assign the next nonce to a transaction and broadcast it. If that fails, the nonce can be used again."""
        async with self._lock:
            flight.nonce = await self._find_nonce()
            try:
                if flight.nonce > 0 and flight.nonce_reads != self._nonce_reads:
                    # An earlier process may have sent the same call. If that was mined after our simulation, the nonce
                    # that we have read since is the next one, and this transaction would be a duplicate.
                    await self._require_effect(flight.transaction)
                await self._broadcast(flight)
            except BaseException as error:
                # Keep the count that we saw: the provider's next node may lag and report a lower one.
                self._next_nonce = error.next_nonce if isinstance(error, NonceTaken) else None
                self._nonce_reads += 1
                raise
            self._in_flight.add(flight.nonce)
            self._next_nonce = flight.nonce + 1
            return flight

    async def _require_effect(self, transaction: Transaction) -> None:
        """Simulate a transaction again. Raises Invalid if it would now revert, or have nothing to do."""
        with suppress(Refused):  # the node has not run the call, which says nothing about it
            if await self.simulate(transaction) == transaction.idle_result:
                raise Invalid(Reason.NO_EFFECT, "the pending transaction has nothing left to do")

    async def _find_nonce(self) -> int:
        if self._next_nonce is not None and not self._in_flight:
            self._next_nonce = await self._rewind_after_reorg(self._next_nonce)
        if self._next_nonce is None:
            # Use the mined count, so that a pending transaction of an earlier process is replaced instead of awaited. A
            # lagging node can make a mined transaction look pending, so check once more in that case.
            mined = await self._view.count_mined()
            if not self._in_flight and await self._view.count_pending() > mined:
                await self._wait_for_poll()
                if (count := await self._view.count_mined()) > mined:
                    mined = count
                    await self._require_nodes_with(mined)
            self._next_nonce = mined
            self._nonce_reads += 1
        while self._next_nonce in self._in_flight:
            self._next_nonce += 1
        return self._next_nonce

    async def _require_nodes_with(self, mined_count: int) -> None:
        """Keep the next simulation away from a lagging node that lacks this account's latest transaction."""
        progress = await self._view.fetch_progress(())
        is_lagging = progress.mined_count < mined_count
        self._rpc.require_block(BlockNumber(progress.block + 1) if is_lagging else progress.block)

    async def _rewind_after_reorg(self, nonce: int) -> int:
        """Return `nonce`, or the first earlier one whose transaction a reorg has dropped from chain and mempool."""
        if (last := self._last_receipt) is None:
            return nonce
        progress = await self._view.fetch_progress([last.transaction_hash])
        is_lagging = progress.block < last.block_number
        if progress.found or progress.mined_count >= nonce or is_lagging:
            return nonce
        return min(nonce, max(progress.mined_count, await self._view.count_pending()))

    # ---- sending

    async def _broadcast(self, flight: Flight) -> None:
        """Broadcast a transaction, bumping its fees until the mempool accepts it.

        Also returns if the outcome is unknown, because polling for the receipt will settle that. Raises Retry if no
        node accepts it. Raises _MempoolLimit if earlier pending transactions may be the cause, since higher fees cannot
        overtake them.
        """
        unexplained = 0
        for _ in range(MAX_BROADCASTS):
            raw, transaction_hash = self._sign(flight)
            to, fees = flight.transaction.to, flight.fees
            intent = Intent(self.address, flight.nonce, transaction_hash, to, fees, flight.gas)
            await self._on_intent(intent)
            if flight.journal is not None:
                await flight.journal.record(intent)
            try:
                with validate_results(parse_hash_of(transaction_hash)):
                    await self._rpc.w3.eth.send_raw_transaction(raw)
                flight.note(transaction_hash)
                return
            except Retry as error:
                if await self._may_be_mined(flight, transaction_hash, error):
                    flight.note(transaction_hash)
                    return
                is_replacing = await self._is_nonce_waiting(flight)
                if not is_replacing and any(nonce < flight.nonce for nonce in self._in_flight):
                    raise _MempoolLimit(error.reason, error.message, **error.details) from error
                unexplained = 0 if is_replacing else unexplained + 1
                if unexplained > MAX_UNEXPLAINED or not await self._may_pay_more(flight):
                    raise
            flight.fees = flight.fees.bumped().capped(self._max_fee)
        raise Retry(Reason.RPC_ERROR, "could not replace the pending transaction", nonce=flight.nonce)

    async def _may_be_mined(self, flight: Flight, transaction_hash: bytes, error: Retry) -> bool:
        """After a failed broadcast, return whether this transaction, or an earlier version of it, may still be mined.

        Raises NonceTaken if another process's transaction was mined with the nonce. Re-raises `error` if no response
        arrived and the node does not know the transaction.
        """
        try:
            is_known = await self._view.is_any_known([transaction_hash])
            if is_known:
                return True
            mined_count = await self._view.count_mined()
        except Retry:
            if error.reason in NO_RESPONSE:
                return True  # the outcome is unknown
            raise
        if mined_count > flight.nonce:
            if flight.hashes or is_known is None:
                return True  # one of our broadcasts may be the mined one; polling will tell
            raise NonceTaken(mined_count) from error
        if error.reason in NO_RESPONSE:
            raise error
        return False

    async def _is_nonce_waiting(self, flight: Flight) -> bool:
        """Return whether a transaction with this nonce is already pending, so that only higher fees can replace it."""
        return await self._view.count_pending() > flight.nonce

    async def _may_pay_more(self, flight: Flight) -> bool:
        """Return whether the fees are below the cap and the account can afford the transaction at its current fees."""
        cost = flight.transaction.value + flight.gas * flight.fees.max_fee
        return flight.fees.max_fee < self._max_fee and await self._view.fetch_balance() >= cost

    def _sign(self, flight: Flight) -> tuple[bytes, bytes]:
        fields: dict[str, Any] = {
            "type": 2,
            "chainId": self._chain_id,
            "nonce": flight.nonce,
            "gas": flight.gas,
            "maxFeePerGas": flight.fees.max_fee,
            "maxPriorityFeePerGas": flight.fees.priority_fee,
            "value": flight.transaction.value,
            "data": flight.transaction.data,
        }
        if flight.transaction.to is not None:
            fields["to"] = flight.transaction.to
        signed = self._account.sign_transaction(fields)
        return bytes(signed.raw_transaction), bytes(signed.hash)

    # ---- waiting for the receipt

    async def _poll_until_mined(self, flight: Flight) -> Mined:
        """Poll for a receipt, and bump the fees if the transaction is stuck. Node failures are retried forever."""
        while True:
            try:
                mined = await self._check_progress(flight)
            except GasTooExpensive:
                raise
            except Retry:
                mined = None
            if mined is not None:
                return mined
            await self._wait_for_poll()

    async def _wait_for_poll(self) -> None:
        """Sleep until the next poll. All pending transactions share one timer, so that their requests are batched."""
        if self._pause is None or self._pause.done():
            self._pause = asyncio.create_task(asyncio.sleep(max(self._poll_s, self._rpc.get_slot_wait() or 0)))
        await asyncio.wait({self._pause})  # unlike a plain await, a cancelled caller does not cancel the timer

    async def _check_progress(self, flight: Flight) -> Mined | None:
        progress = await self._view.fetch_progress(flight.hashes)
        if progress.found is not None:
            return await self._handle_receipt(progress.found, flight)
        sent_at = flight.sent_at = progress.block if flight.sent_at is None else flight.sent_at
        if progress.mined_count != flight.nonce and progress.mined_count not in self._in_flight:
            await self._handle_nonce_mismatch(flight, progress.mined_count)
        elif progress.block - sent_at >= self._stuck_blocks:
            flight.sent_at = progress.block
            await self._send_again(flight)
        return None

    async def _handle_nonce_mismatch(self, flight: Flight, mined_count: int) -> None:
        """Handle an account nonce that matches none of this sender's pending transactions.

        The node may just be lagging, so first wait for `patience_s`. A higher count means that our nonce was used
        although we have no receipt. Receipts can be late and resending could act twice, so we conclude that another
        process used the nonce only if the node knows none of our hashes. A lower count means that a reorg dropped an
        earlier transaction, and the gap must be filled before this one can be mined.
        """
        if not self._has_mismatch_timed_out(flight):
            return
        if mined_count > flight.nonce:
            if await self._view.is_any_known(flight.hashes) is not False:
                return
            raise NonceTaken
        await self._fill_gap(mined_count, flight)
        flight.odd_since = None

    def _has_mismatch_timed_out(self, flight: Flight) -> bool:
        now = asyncio.get_running_loop().time()
        flight.odd_since = now if flight.odd_since is None else flight.odd_since
        return now - flight.odd_since >= self._patience_s

    async def _fill_gap(self, nonce: int, flight: Flight) -> None:
        """Use up `nonce`, and the unused ones between it and `flight`, with empty transactions to our own address."""
        fees = flight.fees.raised_to(await self._view.fetch_fees()).capped(self._max_fee)
        empty = Transaction(self.address, b"")
        gas = await self._estimate_gas(empty)
        async with self._lock:
            with suppress(NonceTaken):  # the gap is already closed
                while nonce < flight.nonce and nonce not in self._in_flight:
                    await self._broadcast(Flight(empty, nonce, gas, fees))
                    nonce = max(nonce + 1, await self._view.count_pending())

    async def _send_again(self, flight: Flight) -> None:
        """Rebroadcast with higher fees. At the fee cap, resend it unchanged in case the mempool dropped it."""
        if flight.fees.max_fee < self._max_fee:
            flight.fees = self._choose_fees(await self._view.fetch_fees(), flight.fees)
            with suppress(Invalid, Refused):  # after a fork, the old limit may be too low even to be included
                flight.gas = max(flight.gas, await self._estimate_gas(flight.transaction))
        await self._broadcast(flight)

    async def _handle_receipt(self, found: FoundReceipt, flight: Flight) -> Mined:
        if not found.has_succeeded:
            failure = await self._explain_failure(flight, found.receipt.block_number)
            self.reverted_gas += found.receipt.gas_used  # only now, because a failed explanation is retried
            raise failure
        self._last_receipt = found.receipt
        self._rpc.require_block(found.receipt.block_number)
        return Mined(found.receipt, found.logs)

    async def _explain_failure(self, flight: Flight, block: BlockNumber) -> Invalid:
        """Find out why a mined transaction reverted by replaying it at its block, since receipts have no revert data.

        The replay can fail without a revert if gas or balance is too low, or if the node lacks that block's state. This
        may be temporary, so it is retried for `patience_s`.
        """
        try:
            await self._rpc.w3.eth.call(self._to_request(flight.transaction), block)
        except CallReverted as error:
            return explain_revert(error, "the mined transaction reverted")
        except Refused:
            if not self._has_mismatch_timed_out(flight):
                raise
        kind = _OutOfGas if await self._needs_more_gas(flight) else Invalid
        return kind(Reason.REVERTED, "the mined transaction reverted", error="UnknownError", block=block)

    async def _needs_more_gas(self, flight: Flight) -> bool:
        if flight.transaction.to is None:  # with another nonce, a contract would get another address
            return False
        try:
            return await self._estimate_gas(flight.transaction) > flight.first_gas
        except (Invalid, Refused):
            return False

    # ---- node

    def _to_request(self, transaction: Transaction) -> "TxParams":
        request = build_request(transaction.to, transaction.data, sender=self.address)
        return {**request, "value": transaction.value}  # type: ignore[typeddict-item]  # web3.py has its own Wei

    async def _estimate_gas(self, transaction: Transaction) -> int:
        # Estimate at the latest block, like the simulation. Some nodes default to the pending state, where an earlier
        # process's transaction, which this one replaces, could make the estimate revert.
        with explain_reverts("the gas estimate reverted"):
            gas = await self._rpc.w3.eth.estimate_gas(self._to_request(transaction), LATEST)
        floor, cap = await fetch_gas_limits(self._rpc, transaction.least_gas, transaction.max_gas or 0)
        limit = max(floor, add_gas_margin(gas))
        if transaction.max_gas is None:
            return limit
        if gas > cap:
            raise Invalid(Reason.GAS_CAP, "the call needs too much gas", needed=gas, cap=cap)
        return min(limit, cap)


def add_gas_margin(estimate: int) -> int:
    """Return the gas limit for an estimate. The margin never makes a valid transaction too large for Osaka."""
    limit = estimate + min(estimate * GAS_MARGIN_PERCENT // 100, MAX_GAS_MARGIN)
    return limit if estimate > MAX_EXECUTION_GAS else min(limit, MAX_EXECUTION_GAS)


def _load_account(secret_key: bytes) -> Signer:
    with preserve_recursion_limit():
        from zarathustra.chain.sending.key_signer import KeySigner

    return KeySigner(secret_key)
