"""Transactions of one key: simulate, sign, send, raise the fees until mined.

simulate ─ refused → Invalid(REVERTED, error=…), nothing was sent
   │
allocate nonce ─ sign ─ record intent ─ broadcast          under a lock: nonces are sent in order
   │                                       └─ refused → ask the chain: is the transaction known? is its nonce used?
   │                                                    is another one waiting? then the same nonce, fees + 12.5 %
   │                                                    do earlier nonces wait? then it waits until one is mined
watch ─ receipt → status 1: done · status 0: Invalid(REVERTED)
   └─ stuck for N blocks → same nonce, fees + 12.5 %, record intent, broadcast again
"""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, Protocol

from zarathustra.chain.calls import LATEST, build_request, explain_revert, explain_reverts
from zarathustra.chain.nodes.answers import Refused, validate_results
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import CallReverted, Rpc
from zarathustra.chain.sending.fees import Fees
from zarathustra.chain.sending.flights import (
    NO_VALUE,
    Flight,
    Intent,
    Journal,
    Mined,
    RecordIntent,
    Sent,
    SentElsewhere,
    Transaction,
)
from zarathustra.chain.sending.pool import AccountView, FoundReceipt, parse_hash_of
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, Wei
from zarathustra.recursion_limit import preserve_recursion_limit

if TYPE_CHECKING:
    from web3.types import TxParams

__all__ = ["DEFAULT_POLL_S", "NO_VALUE", "Fees", "Intent", "Mined", "Sender", "Transaction"]

GAS_MARGIN_PERCENT: Final = 25  # state moves between estimate and inclusion; unused gas is not paid
DEFAULT_STUCK_BLOCKS: Final = 3
DEFAULT_POLL_S: Final = 1.0
DEFAULT_PATIENCE_S: Final = 30.0  # nodes count a nonce before they serve its receipt, and some are behind others
DEFAULT_MAX_FEE: Final = Wei(500 * 10**9)  # per gas; high fees must not empty the operator's account
MAX_BROADCASTS: Final = 30  # of one replacement: 1.125^30 is 34 times the first fee
# Refusals in a row for which the chain's state gives no reason. The pool may be full, or want more than the market's
# fees: 1.125^8 is 2.6 times as much. Anything else does not change by paying more.
MAX_UNEXPLAINED: Final = 8

MAX_RESTARTS: Final = 5  # each means that another process used the nonce; with one sender per key, at most one
TRANSFER_GAS: Final = 21_000
NO_NONCE: Final = -1  # before one is allocated

# After these, nobody knows whether a node took the transaction.
_LOST_ANSWERS: Final = frozenset({Reason.RPC_UNREACHABLE, Reason.RPC_TIMEOUT, Reason.RATE_LIMITED})


class NonceTaken(Exception):  # noqa: N818  # never leaves a sender: `send` starts again with a new nonce
    """Another transaction of this key was mined with the nonce. `next_nonce`: the first free one, if it is known."""

    def __init__(self, next_nonce: int | None = None) -> None:
        self.next_nonce = next_nonce


class _Crowded(Retry):
    """The pool has earlier transactions of this key, and does not take one more."""


class Signer(Protocol):
    """Signs transactions: eth_account's `LocalAccount`, or a hardware wallet behind the same two names."""

    @property
    def address(self) -> str:
        """The account's address in hex."""
        ...

    def sign_transaction(self, transaction_dict: dict[str, Any]) -> Any:
        """Return an object with `raw_transaction` and `hash`."""
        ...


class Sender:
    """Sends the transactions of one key. Safe for concurrent use.

    Nothing else may use the key's nonces: create one sender per key. `on_intent` is called before every broadcast.
    The secret key is never logged.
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
        """`signer`: a secret key, or what signs with one."""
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
        self._next_nonce: int | None = None  # None: ask the chain first
        self._in_flight: set[int] = set()
        self._pause: asyncio.Task[None] | None = None  # until the next poll

    @property
    def address(self) -> Address:
        """The sending address."""
        return Address(bytes.fromhex(self._account.address[2:]))

    async def simulate(self, transaction: Transaction) -> bytes:
        """Return what the call would return at the head. Raises Invalid(REVERTED) with the error's name as `error`."""
        with explain_reverts("simulate transaction"):
            return bytes(await self._rpc.w3.eth.call(self._to_request(transaction), LATEST))

    async def send(self, transaction: Transaction, *, may_restart: bool = True) -> Mined:
        """Simulate, send, and return once mined. Once it is sent there is no time limit, whether a node answers or not.

        When another transaction of the key takes the nonce, it is sent with the next one; not with `may_restart` False,
        for a call that must not happen twice: the other transaction may be the same call by an earlier process.

        Pools bound how many transactions of an account wait: of one that is delegated (EIP-7702), they take one. So
        what is refused while earlier ones wait is offered again when one of them is mined.

        Raises Invalid(REVERTED) when the simulation or the mined transaction reverts, Retry when no node accepts it,
        and with the fact `is_nonce_taken` when the nonce was taken. Cancelling stops only the watch: the transaction
        may still be mined, or be replaced by the next one.
        """
        for _ in range(MAX_RESTARTS if may_restart else 1):
            with suppress(NonceTaken):
                return await self._fly(transaction)
        sender = format_data(self.address)
        raise Retry(Reason.RPC_ERROR, "another process uses this key's nonces", sender=sender, is_nonce_taken=True)

    async def send_once(self, transaction: Transaction, journal: Journal) -> Mined:
        """Send a payment, or go on with what other processes sent of it: it is mined once. Raises as `send`.

        `transaction` may differ from theirs, by what does not change the payment: it replaces what is not mined yet.
        """
        for _ in range(MAX_RESTARTS):
            sent = journal.read()
            try:
                return await (self._take_up(transaction, sent, journal) if sent else self._fly(transaction, journal))
            except NonceTaken:
                if sent is not None:
                    journal.forget(sent)
            except SentElsewhere:
                pass
            except (Invalid, Refused):  # too few coins for a second payment, if the first was mined just now
                mined = await self.find_mined(journal)
                if mined is None:
                    raise
                return mined
        raise Retry(Reason.RPC_ERROR, "other programs use this key's nonces", sender=format_data(self.address))

    async def find_mined(self, journal: Journal) -> Mined | None:
        """Return the payment if it is mined already, by whatever process."""
        sent = journal.read()
        found = (await self._view.fetch_progress(sent.hashes)).found if sent else None
        return Mined(found.receipt, found.logs) if found and found.has_succeeded else None

    async def fetch_next_nonce(self) -> int:
        """Return the nonce that the next transaction will get."""
        async with self._lock:
            return await self._find_nonce()

    # ---- nonces

    async def _fly(self, transaction: Transaction, journal: Journal | None = None) -> Mined:
        """Take one nonce from allocation to receipt."""
        return await self._land(await self._take_off(transaction, journal))

    async def _take_up(self, transaction: Transaction, sent: Sent, journal: Journal) -> Mined:
        """Take the nonce of another process to its receipt. Raises NonceTaken if it paid nothing."""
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
        return await self._land(flight)

    async def _land(self, flight: Flight) -> Mined:
        """Watch a flight up to its receipt. After any failure the next nonce is read from the chain."""
        try:
            return await self._watch(flight)
        except BaseException:
            self._next_nonce = None
            raise
        finally:
            self._in_flight.discard(flight.nonce)

    async def _take_off(self, transaction: Transaction, journal: Journal | None) -> Flight:
        """Simulate and launch, and do both again when the pool first wants one of those in flight to land."""
        while True:
            _, gas, fees = await asyncio.gather(
                self.simulate(transaction), self._estimate_gas(transaction), self._view.fetch_fees()
            )
            try:
                flight = Flight(transaction, NO_NONCE, gas, fees.capped(self._max_fee), journal=journal)
                return await self._launch(flight)
            except _Crowded:
                await self._wait_for_landing()  # without the lock: those in flight may need it

    async def _wait_for_landing(self) -> None:
        """Wait until one of the transactions in flight is mined or given up."""
        waiting = frozenset(self._in_flight)
        while waiting and waiting <= self._in_flight:
            await self._wait_for_poll()

    async def _launch(self, flight: Flight) -> Flight:
        """Allocate a nonce and broadcast; on failure the nonce is free again."""
        async with self._lock:
            flight.nonce = await self._find_nonce()
            try:
                await self._broadcast(flight)
            except BaseException as error:
                # Behind one URL are many nodes: the next one to be asked may still count too few.
                self._next_nonce = error.next_nonce if isinstance(error, NonceTaken) else None
                raise
            self._in_flight.add(flight.nonce)
            self._next_nonce = flight.nonce + 1
            return flight

    async def _find_nonce(self) -> int:
        if self._next_nonce is None:
            # Counts mined transactions only: an earlier process's pending one is replaced, not waited for. But one may
            # only seem to wait, on a node that is behind others.
            mined = await self._view.count_mined()
            if not self._in_flight and await self._view.count_pending() > mined:
                await self._wait_for_poll()
                mined = max(mined, await self._view.count_mined())
            self._next_nonce = mined
        while self._next_nonce in self._in_flight:
            self._next_nonce += 1
        return self._next_nonce

    # ---- sending

    async def _broadcast(self, flight: Flight) -> None:
        """Send the transaction at its fees, or at the lowest higher ones that the pool accepts.

        Returns when it was sent, or may have been: then the watch finds out. Raises Retry when no node takes it, and
        _Crowded when the cause may be those before it: it cannot be mined before them, whatever it pays.
        """
        unexplained = 0
        for _ in range(MAX_BROADCASTS):
            raw, transaction_hash = self._sign(flight)
            to, fees = flight.transaction.to, flight.fees
            intent = Intent(self.address, flight.nonce, transaction_hash, to, fees)
            await self._on_intent(intent)
            if flight.journal is not None:
                await flight.journal.record(intent)
            try:
                with validate_results(parse_hash_of(transaction_hash)):
                    await self._rpc.w3.eth.send_raw_transaction(raw)
                flight.note(transaction_hash)
                return
            except Retry as error:
                if await self._is_taken(flight, transaction_hash, error):
                    flight.note(transaction_hash)
                    return
                is_replacing = await self._is_nonce_waiting(flight)
                if not is_replacing and any(nonce < flight.nonce for nonce in self._in_flight):
                    raise _Crowded(error.reason, error.message, **error.details) from error
                unexplained = 0 if is_replacing else unexplained + 1
                if unexplained > MAX_UNEXPLAINED or not await self._may_pay_more(flight):
                    raise
            flight.fees = flight.fees.bumped().capped(self._max_fee)
        raise Retry(Reason.RPC_ERROR, "replace pending transaction", nonce=flight.nonce)

    async def _is_taken(self, flight: Flight, transaction_hash: bytes, error: Retry) -> bool:
        """Return whether this transaction, or an earlier one of the flight, may be mined despite the failure.

        Raises `NonceTaken` when another process's transaction was mined, and the failure itself when no node has this
        transaction and none of them refused it.
        """
        try:
            is_known = await self._view.is_any_known([transaction_hash])
            if is_known:
                return True
            mined_count = await self._view.count_mined()
        except Retry:
            if error.reason in _LOST_ANSWERS:
                return True  # and now nobody can tell
            raise
        if mined_count > flight.nonce:
            if flight.hashes or is_known is None:
                return True  # this or an earlier broadcast of the nonce may be what was mined: the watch finds out
            raise NonceTaken(mined_count) from error
        if error.reason in _LOST_ANSWERS:
            raise error
        return False

    async def _is_nonce_waiting(self, flight: Flight) -> bool:
        """Return whether a transaction of this nonce waits in the pool: only higher fees replace it."""
        return await self._view.count_pending() > flight.nonce

    async def _may_pay_more(self, flight: Flight) -> bool:
        """Return whether the fees may still be raised, and whether the account holds what it offers now."""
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

    # ---- watching

    async def _watch(self, flight: Flight) -> Mined:
        """Wait for a receipt of any of the hashes; raise the fees when none comes. Nodes may fail meanwhile."""
        while True:
            try:
                mined = await self._check_progress(flight)
            except Retry:
                mined = None
            if mined is not None:
                return mined
            await self._wait_for_poll()

    async def _wait_for_poll(self) -> None:
        """Wait for the next poll. All transactions in flight have it in common, so that they ask together."""
        if self._pause is None or self._pause.done():
            self._pause = asyncio.create_task(asyncio.sleep(self._poll_s))
        await asyncio.wait({self._pause})  # not `await self._pause`: one that is cancelled must not wake the others

    async def _check_progress(self, flight: Flight) -> Mined | None:
        progress = await self._view.fetch_progress(flight.hashes)
        if progress.found is not None:
            return await self._judge_receipt(progress.found, flight)
        sent_at = flight.sent_at = progress.block if flight.sent_at is None else flight.sent_at
        if progress.mined_count != flight.nonce and progress.mined_count not in self._in_flight:
            await self._judge_odd_count(flight, progress.mined_count)
        elif progress.block - sent_at >= self._stuck_blocks:
            flight.sent_at = progress.block
            await self._send_again(flight)
        return None

    async def _judge_odd_count(self, flight: Flight, mined_count: int) -> None:
        """Handle a transaction count of the account that matches none of this sender's nonces.

        The node may only be behind, so wait for `patience_s` first. If the count is above this nonce, the nonce was
        used, but the node has no receipt for our hashes: receipts can be late, and sending again could act twice. So
        another process used it only if the node knows none of our transactions either. If the count is below, a
        reorganisation dropped an earlier transaction, and this one cannot be mined before another one takes that nonce.
        """
        if not self._is_odd_for_long(flight):
            return
        if mined_count > flight.nonce:
            if await self._view.is_any_known(flight.hashes) is not False:
                return
            raise NonceTaken
        await self._fill_gap(mined_count, flight.fees)
        flight.odd_since = None

    def _is_odd_for_long(self, flight: Flight) -> bool:
        now = asyncio.get_running_loop().time()
        flight.odd_since = now if flight.odd_since is None else flight.odd_since
        return now - flight.odd_since >= self._patience_s

    async def _fill_gap(self, nonce: int, fees: Fees) -> None:
        """Send an empty transaction to the own address with that nonce."""
        filler = Flight(Transaction(self.address, b""), nonce, TRANSFER_GAS, fees)
        async with self._lock:
            with suppress(NonceTaken):  # then there is no gap any more
                await self._broadcast(filler)

    async def _send_again(self, flight: Flight) -> None:
        """Raise the fees; at the limit send the same bytes, because a pool may have dropped them."""
        if flight.fees.max_fee < self._max_fee:
            fees = await self._view.fetch_fees()
            flight.fees = flight.fees.bumped().raised_to(fees).capped(self._max_fee)
        await self._broadcast(flight)

    async def _judge_receipt(self, found: FoundReceipt, flight: Flight) -> Mined:
        if not found.has_succeeded:
            raise await self._explain_failure(flight, found.receipt.block_number)
        self._rpc.require_block(found.receipt.block_number)
        return Mined(found.receipt, found.logs)

    async def _explain_failure(self, flight: Flight, block: BlockNumber) -> Invalid:
        """Find why a transaction failed: not in the receipt, but the same call on its block usually fails alike.

        Nodes refuse the call in other words than a revert when its gas or the account's money does not suffice, or when
        they lack the block's state: for good, or for a moment.
        """
        try:
            await self._rpc.w3.eth.call(self._to_request(flight.transaction), block)
        except CallReverted as error:
            return explain_revert(error, "mine transaction")
        except Refused:
            if not self._is_odd_for_long(flight):
                raise
        return Invalid(Reason.REVERTED, "mine transaction", error="UnknownError", block=block)

    # ---- node

    def _to_request(self, transaction: Transaction) -> "TxParams":
        request = build_request(transaction.to, transaction.data, sender=self.address)
        return {**request, "value": transaction.value}  # type: ignore[typeddict-item]  # web3.py has its own Wei

    async def _estimate_gas(self, transaction: Transaction) -> int:
        # At the head, like the simulation. By default some nodes estimate on top of pending transactions. One that an
        # earlier process left there, and that this transaction replaces, would make them refuse.
        with explain_reverts("estimate gas"):
            gas = await self._rpc.w3.eth.estimate_gas(self._to_request(transaction), LATEST)
        limit = max(transaction.least_gas, gas * (100 + GAS_MARGIN_PERCENT) // 100)
        if transaction.max_gas is None:
            return limit
        if gas > transaction.max_gas:
            raise Invalid(Reason.GAS_CAP, "estimate gas", needed=gas, cap=transaction.max_gas)
        return min(limit, transaction.max_gas)


def _load_account(secret_key: bytes) -> Signer:
    with preserve_recursion_limit():
        from eth_account import Account

    account: Signer = Account.from_key(secret_key)
    return account
