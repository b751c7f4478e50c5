"""Quotes the price of a competition, and credits the owner's transfer to it."""

from dataclasses import replace
from functools import partial
from typing import Final

from services.relayer.bonds import TOO_LARGE, Bonds
from services.relayer.bookings import Bookings
from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.policy import Estimate, decline, estimate_needs
from services.relayer.tables.ledger import Payment
from services.relayer.wallet import TOO_EXPENSIVE
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH, parse_amount
from zarathustra.core.gas_costs import GasSchedule
from zarathustra.core.types import Wei
from zarathustra.relaying.messages import PaymentRequest, QuoteRequest, build_payment_memo, require_signer
from zarathustra.relaying.responses import Quote
from zarathustra.relaying.workload import Workload

GAS_PRICE_TOLERANCE: Final = 2  # gas may get this many times more expensive between a quote and its payment


class Payments:
    """The relayer's quotes and income. A quote is not stored: a payment buys whatever its amount covers."""

    def __init__(self, context: Context, bonds: Bonds, bookings: Bookings) -> None:
        self._bookings = bookings
        self._context = context
        self._database = context.database
        self._tables = context.tables
        self._settings = context.settings
        self._terms = context.chain.terms
        self._bonds = bonds

    async def quote(self, request: QuoteRequest) -> Quote:
        """Return a competition's price. Raises Invalid(RELAYER_DECLINED) unless the relayer can see it through."""
        wallet = self._context.wallet
        funds = await wallet.fetch_funds()
        if request.workload and request.prize:
            await self._bookings.require_engine(request.workload.engine)
            await self._bookings.require_base(request.workload.base_model)
            request = self._cut_to_free_time(funds.schedule, request)
        needs = self._estimate(funds.schedule, request)
        if objection := await self._find_objection(request, needs):
            raise decline(objection)
        if funds.price > wallet.max_price:
            raise decline(TOO_EXPENSIVE)
        gas_price = await wallet.fetch_gas_price()
        price = needs.compute_price(gas_price)
        return Quote(wallet.address, price, gas_price, needs.registrations, needs.stored_bytes, request.entrants)

    def _cut_to_free_time(self, schedule: GasSchedule, request: QuoteRequest) -> QuoteRequest:
        """Reduce the entrants to those whose models can be scored. If that is none, the quote for one is declined."""
        seconds_each = self._estimate(schedule, replace(request, entrants=1)).scoring_seconds
        scorable = self._bookings.compute_limit(None) // seconds_each
        return replace(request, entrants=min(request.entrants, max(1, scorable)))

    async def _find_objection(self, request: QuoteRequest, needs: Estimate) -> str:
        if objection := self._terms.find_prize_objection(request.owner, request.token, request.prize):
            return objection
        if request.entrants > self._settings.entries_per_competition:
            return f"the relayer serves at most {self._settings.entries_per_competition:,} entrants in a competition"
        if needs.stored_bytes > (room := self._database.measure_room(None)):
            return f"the relayer has room for the entries of {room * request.entrants // needs.stored_bytes:,} entrants"
        if needs.scoring_seconds > (limit := self._bookings.compute_limit(None)):
            return f"the relayer has time to score {limit * request.entrants // needs.scoring_seconds:,} entrants"
        if request.prize and not self._terms.count_bonds(request.token, request.prize, request.bond):
            return TOO_LARGE
        return await self._bonds.find_shortage(request.token, request.bond) if request.prize else ""

    async def accept(self, snapshot: Snapshot, request: PaymentRequest) -> None:
        """Credit a transfer to a competition, once, and reserve its bond, storage and scoring time if still free."""
        project_id, transaction = snapshot.project_id, request.transaction_hash
        digest = self._context.digests.payment(project_id, transaction, request.entrants, request.model_bytes)
        require_signer(request.account, digest, request.signature)
        wallet = self._context.wallet
        amount, gas_price = await wallet.fetch_received(transaction, request.account, build_payment_memo(project_id))
        gas_price = min(gas_price, await wallet.fetch_gas_price()) // GAS_PRICE_TOLERANCE
        schedule = (await wallet.fetch_funds()).schedule
        workload = await self._fetch_workload(snapshot)
        if not self._tables.ledger.has_payment(transaction):
            self._record(snapshot, request, amount, gas_price, schedule, workload)
        await self._bonds.reserve(snapshot)

    async def _fetch_workload(self, snapshot: Snapshot) -> Workload | None:
        """Return the workload of the published files. Raises Retry while they are unavailable."""
        try:
            return Workload.of(await self._context.chain.fetch_spec(snapshot))
        except Invalid:  # such a competition gets no entries scored, but its payment still buys registrations
            return None

    def _record(
        self,
        snapshot: Snapshot,
        request: PaymentRequest,
        amount: int,
        gas_price: int,
        schedule: GasSchedule,
        workload: Workload | None,
    ) -> None:
        if objection := self._terms.find_objection(snapshot.project, snapshot.competition):
            raise decline(objection)
        project_id, params = snapshot.project_id, snapshot.params
        size = request.entrants, request.model_bytes, snapshot.competition.is_by_invitation
        wanted = QuoteRequest(snapshot.project.owner, params.token, params.max_reward, params.bond, *size, workload)
        estimate = partial(self._estimate, schedule)
        first, full = (estimate(one).compute_price(gas_price) for one in (replace(wanted, entrants=1), wanted))
        needs = estimate(replace(wanted, entrants=max(1, wanted.count_covered(amount, first=first, full=full))))
        if amount < needs.fee:
            raise decline(f"the transfer does not cover the relayer's fee of {ETH.format(needs.fee)} for this size")
        earlier = self._tables.ledger.sum_payments(project_id)
        reserved = min(needs.stored_bytes, max(0, self._database.measure_room(project_id) - earlier.reserved_bytes))
        free_seconds = max(0, self._bookings.compute_limit(project_id) - earlier.reserved_seconds)
        seconds = min(needs.scoring_seconds, free_seconds)
        with self._database.transaction():
            self._tables.competitions.track(project_id)
            payment = Payment(Wei(amount), needs.compute_gas_credit(amount), reserved, seconds)
            self._tables.ledger.add_payment(project_id, request.transaction_hash, payment)

    def _estimate(self, schedule: GasSchedule, request: QuoteRequest) -> Estimate:
        service_fee, storage_fee = parse_amount(self._settings.service_fee), parse_amount(self._settings.storage_fee)
        return estimate_needs(request, schedule, service_fee=service_fee, fee_per_gib=storage_fee)
