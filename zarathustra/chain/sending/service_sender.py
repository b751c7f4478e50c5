"""Transaction sender for services, which stop sending while gas costs more than their cap.

A user's payment waits until it is mined. A service instead abandons a stuck transaction if gas is above the cap or the
call has become needless, and its next transaction takes the nonce. Nodes accept that replacement only with higher fees,
so offers stay one fee bump below the cap unless gas costs more than that. A transaction that does offer the cap cannot
be replaced. It is mined as soon as anything can be sent, and until then the next one fails with Retry.
"""

import asyncio
import math
from typing import Final

from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.fees import BUMP_DENOMINATOR, BUMP_NUMERATOR, Fees
from zarathustra.chain.sending.flights import Flight, GasTooExpensive, Journal, Mined, RecordIntent, Transaction
from zarathustra.chain.sending.pool import compute_base_fee, is_above_cap
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.errors import Invalid
from zarathustra.core.gas_costs import format_gas_price
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Wei
from zarathustra.system.loop_clock import get_time
from zarathustra.telemetry.log import get_logger

ABOVE_CAP: Final = "nothing is sent while gas costs more than the cap"


class ServiceSender(Sender):
    """A `Sender` whose `send` raises GasTooExpensive above the cap, and Invalid once a pending call is needless.

    In both cases, an earlier broadcast may still be mined. The caller must read the chain before it tries again.
    """

    def __init__(
        self, rpc: Rpc, key: bytes, *, chain_id: int, on_intent: RecordIntent, poll_s: float, max_fee: Wei
    ) -> None:
        super().__init__(rpc, key, chain_id=chain_id, on_intent=on_intent, poll_s=poll_s, max_fee=max_fee)
        self._abandoned: dict[int, Fees] = {}  # the last offer for each nonce that a transaction may still occupy
        self._is_above_cap = False
        self._checking = asyncio.Lock()
        self._checked_at = -math.inf
        self._log = get_logger(component="sender")

    async def is_gas_too_expensive(self) -> bool:
        """Return whether gas still costs more than the cap. This takes no request unless a send has found that."""
        async with self._checking:  # all callers that wait for the same block share one request
            if self._is_above_cap and get_time() >= self._checked_at + self._poll_s:
                self._note_base_fee(await self._view.fetch_base_fee())
        return self._is_above_cap

    def _note_base_fee(self, base_fee: Wei) -> None:
        was_above_cap, self._is_above_cap = self._is_above_cap, is_above_cap(base_fee, self._max_fee)
        self._checked_at = get_time()
        if self._is_above_cap and not was_above_cap:
            self._log.warning("Sending paused", reason=Reason.GAS_PRICE.code, **self._describe_prices(base_fee))
        elif was_above_cap and not self._is_above_cap:
            self._log.info("Sending resumed", **self._describe_prices(base_fee))

    def _describe_prices(self, base_fee: Wei) -> dict[str, str]:
        return {"base_fee": format_gas_price(base_fee), "cap": format_gas_price(self._max_fee)}

    def _require_below_cap(self, base_fee: Wei) -> None:
        self._note_base_fee(base_fee)
        if self._is_above_cap:
            raise GasTooExpensive(Reason.GAS_PRICE, ABOVE_CAP, **self._describe_prices(base_fee))

    def _choose_fees(self, market: Fees, replaced: Fees | None = None) -> Fees:
        base_fee = compute_base_fee(market)
        self._require_below_cap(base_fee)
        fees = super()._choose_fees(market, replaced)
        needed = max(base_fee + fees.priority_fee, replaced.bumped().max_fee if replaced else 0)
        replaceable = Wei(self._max_fee * BUMP_DENOMINATOR // BUMP_NUMERATOR)
        return fees.capped(replaceable) if needed <= replaceable else fees

    async def _submit(self, transaction: Transaction, journal: Journal | None) -> Flight:
        if self._abandoned:
            # An abandoned transaction may be the same call, so wait for its outcome before simulating this one.
            self._require_below_cap(await self._view.fetch_base_fee())
            await self.fetch_next_nonce()
        return await super()._submit(transaction, journal)

    async def _broadcast(self, flight: Flight) -> None:
        if (replaced := self._abandoned.get(flight.nonce)) is not None:
            flight.fees = flight.fees.raised_to(replaced.bumped()).capped(self._max_fee)
        await super()._broadcast(flight)
        self._abandoned.pop(flight.nonce, None)

    async def _confirm(self, flight: Flight) -> Mined:
        try:
            mined = await super()._confirm(flight)
        except BaseException:
            self._abandoned[flight.nonce] = flight.fees
            raise
        self._abandoned = {nonce: fees for nonce, fees in self._abandoned.items() if nonce > flight.nonce}
        return mined

    async def _send_again(self, flight: Flight) -> None:
        if await self._is_still_due(flight):
            await super()._send_again(flight)

    async def _fill_gap(self, nonce: int, flight: Flight) -> None:
        if await self._is_still_due(flight):
            await super()._fill_gap(nonce, flight)

    async def _is_still_due(self, flight: Flight) -> bool:
        """Check a stuck transaction, and return False if its nonce was just used. Raises if it is to be abandoned."""
        try:
            await self._require_effect(flight.transaction)
        except Invalid as error:
            await self._wait_for_poll()  # the transaction itself may have made the call, on a node that is ahead
            if await self._view.count_mined() > flight.nonce:
                return False
            self._log.info("Needless transaction abandoned", nonce=flight.nonce, error=str(error))
            raise
        self._require_below_cap(await self._view.fetch_base_fee())
        return True
