"""Sends the relayer's transactions, and records what they cost.

Before each broadcast, the most that the transaction can cost is saved under its nonce. The receipt then lowers that to
the real cost. A crash can therefore overstate the spending, but never understate it.
"""

import asyncio
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NamedTuple

from services.relayer.database import Database
from services.relayer.policy import Purpose, Spending
from services.relayer.tables.ledger import LedgerTables
from services.relayer.turns import Turns
from zarathustra.chain.abi import Contract, encode_call
from zarathustra.chain.contracts import COIN
from zarathustra.chain.nodes.quantities import format_data, parse_data, parse_field, parse_quantity
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.flights import GasTooExpensive
from zarathustra.chain.sending.gas_schedule import fetch_gas_schedule
from zarathustra.chain.sending.pool import AccountView
from zarathustra.chain.sending.service_sender import ServiceSender
from zarathustra.chain.sending.transactions import NO_VALUE, Intent, Transaction
from zarathustra.chain.tokens import TokenContract, build_approval, fetch_token_balance
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.gas_costs import FOREIGN_GAS_CAP, GasSchedule, GasUse
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, Wei
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.signing.keys import EcdsaSecretKey

DAY: Final = 86_400
GWEI: Final = 10**9
DUTY_PRICE_FACTOR: Final = (
    5  # a late claim or reveal loses the prize, so it may pay this many times the maximum gas price
)
SEND_SECONDS: Final = 90.0  # a stuck transaction must not hold up a reveal, which then replaces it
TOO_EXPENSIVE: Final = "gas is too expensive for the relayer now"


class Funds(NamedTuple):
    """The account's balance, the maximum fee per gas that a transaction would offer now, and the gas schedule."""

    balance: Wei
    price: Wei
    schedule: GasSchedule

    def compute_cost(self, *uses: GasUse) -> int:
        """Return the most that transactions with these allowances can cost."""
        return self.schedule.compute_gas(*uses) * self.price


@dataclass
class _Order:
    """The transaction that is being sent. `nonce` is None until its first broadcast."""

    project_id: ProjectId
    purpose: Purpose
    nonce: int | None = None


_ORDER: Final = ContextVar[_Order]("order")  # of the current task


class Wallet:
    """The relayer's account. Nothing else may send from its key."""

    def __init__(
        self,
        rpc: Rpc,
        key: EcdsaSecretKey,
        database: Database,
        runtime: Runtime,
        *,
        chain_id: int,
        budget: Wei,
        max_price: Wei,
        poll_seconds: float,
    ) -> None:
        self.budget = budget
        self._rpc = rpc
        self._ledger = LedgerTables(database)
        self._runtime = runtime
        self.max_price = max_price
        max_fee = Wei(DUTY_PRICE_FACTOR * max_price)
        open_sender = partial(
            ServiceSender,
            rpc,
            key.reveal(),
            chain_id=chain_id,
            on_intent=self._charge,
            poll_s=poll_seconds,
            max_fee=max_fee,
        )
        self._sender = open_sender()
        self.address = self._sender.address
        self._view = AccountView(rpc, self.address)
        self._turns = Turns(open_sender)
        self._sent = runtime.metrics.counter("transactions", "Successful transactions", ["function"])
        self._refused = runtime.metrics.counter("gas_refusals", "Transactions put off because gas was too expensive")

    async def fetch_funds(self) -> Funds:
        balance, fees, schedule = await asyncio.gather(
            self._view.fetch_balance(), self._view.fetch_fees(), fetch_gas_schedule(self._rpc)
        )
        return Funds(balance, fees.max_fee, schedule)

    async def fetch_balance(self, token: Address) -> Wei:
        return await (
            self._view.fetch_balance() if token == COIN else fetch_token_balance(self._rpc, token, self.address)
        )

    async def fetch_gas_price(self) -> Wei:
        """Return what a unit of gas costs now."""
        return Wei(await self._rpc.call("eth_gasPrice", parse=parse_quantity))

    async def fetch_received(self, transaction_hash: bytes, sender: Address, memo: bytes) -> tuple[Wei, int]:
        """Return a transfer's ETH and gas price. Raises Retry until it is mined, and Invalid if it is another's."""
        name = format_data(transaction_hash)
        if (receipt := await self._rpc.call("eth_getTransactionReceipt", name)) is None:
            raise Retry(Reason.RPC_ERROR, "the relayer's node has not seen the payment yet")
        transaction = await self._rpc.call("eth_getTransactionByHash", name)
        parties = [parse_data(parse_field(receipt, field) or "0x") for field in ("from", "to")]
        if parties != [sender, self.address] or not parse_quantity(parse_field(receipt, "status")):
            raise Invalid(Reason.BAD_ARGUMENT, "the transaction is not a transfer from this account to the relayer")
        if parse_data(parse_field(transaction, "input")) != memo:
            raise Invalid(Reason.BAD_ARGUMENT, f"the transfer is for something else: its data is not {memo.decode()!r}")
        return Wei(parse_quantity(parse_field(transaction, "value"))), _parse_gas_price(receipt)

    @property
    def is_over_budget(self) -> bool:
        return self.get_spending().total >= self.budget

    def get_spending(self, project_id: ProjectId | None = None) -> Spending:
        """Return the cost of the last 24 hours' transactions, except prepaid registrations."""
        sums = self._ledger.sum_unpaid_gwei(self._runtime.now_ms() // 1000 - DAY, project_id)
        return Spending(*(GWEI * gwei for gwei in sums))

    def sum_costs(self, project_id: ProjectId, *purposes: Purpose) -> int:
        """Return what a competition's transactions for these purposes have cost."""
        return GWEI * self._ledger.sum_gwei(project_id, purposes)

    def choose_purpose(self, project_id: ProjectId, cost: int) -> Purpose:
        """Return whether a competition's payments still cover registrations of this cost, or the budget must."""
        credit = self._ledger.sum_payments(project_id).gas_credit
        used = self.sum_costs(project_id, Purpose.PREPAID)
        return Purpose.PREPAID if used + cost <= credit else Purpose.REGISTRATION

    async def prepare_payment(
        self, project_id: ProjectId, purpose: Purpose, token: Address, payee: Address, amount: Wei
    ) -> Wei:
        """Let a contract collect `amount` in the next call, and return that call's value."""
        if token == COIN:
            return amount
        held = TokenContract(self._rpc, self._sender, token)
        if await self.fetch_balance(token) < amount:
            raise Retry(Reason.LOW_BALANCE, "the relayer has too little of the token", token=format_data(token))
        if (allowance := await held.fetch_allowance(payee)) < amount:
            for step in (NO_VALUE, amount) if allowance else (amount,):  # some tokens require a reset first
                await self._send(project_id, purpose, "approve", build_approval(token, payee, step))
        return NO_VALUE

    async def simulate(self, contract: Contract, function: str, *arguments: object, value: Wei = NO_VALUE) -> None:
        """Raise Invalid(REVERTED) if a call would fail."""
        await self._sender.simulate(_build(contract, function, arguments, value))

    async def send(
        self,
        project_id: ProjectId,
        purpose: Purpose,
        contract: Contract,
        function: str,
        *arguments: object,
        value: Wei = NO_VALUE,
        cap: GasUse | None = FOREIGN_GAS_CAP,
    ) -> Receipt:
        """Call a contract, and return once the transaction is mined.

        Raises Invalid if the call reverts or needs more gas than `cap`, with the detail `was_sent` if that cost
        gas. Raises Retry if gas is too expensive, or if it is not mined in time; it may still be mined later.
        """
        transaction = _build(contract, function, arguments, value)
        return await self._send(project_id, purpose, function, transaction, cap)

    async def _send(
        self,
        project_id: ProjectId,
        purpose: Purpose,
        function: str,
        transaction: Transaction,
        cap: GasUse | None = FOREIGN_GAS_CAP,
    ) -> Receipt:
        # Entrants' wallets and receivers can be contracts, whose code would run at the relayer's expense.
        limit = None if purpose is Purpose.DUTY else cap
        capped = Transaction(transaction.to, transaction.data, transaction.value, max_gas=limit)
        order = _Order(project_id, purpose)
        _ORDER.set(order)
        async with self._turns.share() if purpose.is_registration else self._turns.take() as sender:
            try:
                async with asyncio.timeout(SEND_SECONDS):
                    receipt = (await sender.send(capped, may_restart=False)).receipt
            except TimeoutError as error:
                raise Retry(Reason.RPC_TIMEOUT, "the transaction was not mined in time", function=function) from error
            except GasTooExpensive:
                self._refused.inc()
                raise
            except Invalid as error:
                raise Invalid(error.reason, error.message, **error.details, was_sent=order.nonce is not None) from error
            with suppress(Retry):  # the charge stays too high, which is safe
                await self._correct_charge(order, receipt)
        self._sent.labels(function=function).inc()
        self._runtime.log.info("Transaction mined", function=function, project_id=project_id, gas=receipt.gas_used)
        paid, spent = self._ledger.sum_payments(project_id).amount, self.sum_costs(project_id, *Purpose)
        if 0 < paid < spent:
            amounts = {"paid": ETH.format(paid), "spent": ETH.format(spent)}
            self._runtime.log.warning("Gas has cost more than the host paid", project_id=project_id, **amounts)
        return receipt

    async def _charge(self, intent: Intent) -> None:
        """Check and record the cost of a signed transaction, before each broadcast and each increase of its fees."""
        order = _ORDER.get()
        if order.purpose.is_registration and intent.fees.max_fee > self.max_price:
            raise GasTooExpensive(Reason.GAS_PRICE, TOO_EXPENSIVE)
        order.nonce = intent.nonce
        try:
            now, gwei = self._runtime.now_ms() // 1000, _to_gwei(intent.gas * intent.fees.max_fee)
            self._ledger.charge_gas(intent.nonce, now, order.purpose, order.project_id, gwei)
        except Retry:
            # A full disk must not cost a prize, so only a registration waits until its cost can be recorded.
            if order.purpose.is_registration:
                raise

    async def _correct_charge(self, order: _Order, receipt: Receipt) -> None:
        sent = format_data(receipt.transaction_hash)
        price = await self._rpc.call("eth_getTransactionReceipt", sent, parse=_parse_gas_price)
        self._ledger.correct_gas(order.nonce, _to_gwei(receipt.gas_used * price))


def _build(contract: Contract, function: str, arguments: tuple[object, ...], value: Wei) -> Transaction:
    return Transaction(contract.address, encode_call(contract.abi, function, *arguments), value)


def _parse_gas_price(receipt: Any) -> int:
    return parse_quantity(receipt.get("effectiveGasPrice") if isinstance(receipt, dict) else None)


def _to_gwei(wei: int) -> int:
    return -(-wei // GWEI)
