"""The ledger of the bonds that the relayer has promised, lent and lost.

A competition's first bond is reserved when entrants start to rely on it, and any other before its transaction is sent.
Everything else is derived from the chain, so that neither a reorg nor a crash can strand a bond.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final, NamedTuple

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.model import ACCEPTING
from services.relayer.policy import Purpose, compute_essential_cost, compute_gas_reserve
from services.relayer.tables.ledger import Loan
from services.relayer.wallet import DAY, Funds
from zarathustra.chain.contracts import COIN
from zarathustra.core.competition import Claim, ClaimStatus
from zarathustra.core.errors import Retry
from zarathustra.core.gas_costs import CLAIM, FOREIGN_GAS_CAP, RELAYER_DUTIES, GasUse
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei

LOSS_SECONDS: Final = 30 * DAY  # a loss counts against the limit for this long, so an exploit cannot simply repeat
FROM_RESERVE: Final = (Purpose.PRIZE, Purpose.DUTY)
TOO_LARGE: Final = "this competition's bond is too large for the relayer"
NO_BOND_LEFT: Final = "the relayer has no bond left for this competition"
AT_LIMIT: Final = "the relayer has reached its limit of bonds at risk"
SHORT_OF_GAS: Final = "the relayer has too little ETH for gas"
UNCOVERED: Final = "the relayer's balance does not cover the bond"


class Limit(NamedTuple):
    """The amount that one limit leaves for bonds, and the explanation for an entrant once it is reached."""

    amount: int
    explanation: str


def derive_loan(known: Loan, own: Collection[Claim], bond: Wei, *, may_claim: bool) -> Loan:
    """Return a loan as the relayer's claims on chain show it. While it `may_claim`, no reservation is given up."""
    staked = bond * sum(claim.bond > 0 for claim in own)
    lost = bond * sum(claim.status is ClaimStatus.FAILED and not claim.bond for claim in own)
    return replace(known, reserved=max(known.reserved, staked) if may_claim else staked, staked=staked, lost=lost)


class Bonds:
    """Keeps the loans up to date, and knows whether the relayer can promise another bond."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._tables = context.tables
        self._terms = context.chain.terms
        self._wallet = context.wallet
        self._pending_cost = 0
        self._lost = context.runtime.metrics.counter("bonds_lost", "Bonds that were forfeited")

    def get_loan(self, snapshot: Snapshot) -> Loan:
        return self._tables.ledger.find_loan(snapshot.project_id) or Loan(snapshot.project_id, snapshot.params.token)

    def save(self, loan: Loan) -> None:
        loan = replace(loan, ended_at=None if loan.reserved else loan.ended_at or self._context.now)
        self._tables.ledger.save_loan(loan)

    def reconcile(self, snapshot: Snapshot) -> None:
        """Bring a competition's loan in line with the chain."""
        known, own = self.get_loan(snapshot), self._context.list_own_claims(snapshot).values()
        may_claim = snapshot.phase in ACCEPTING and self._context.will_finish(snapshot)
        if (loan := derive_loan(known, own, snapshot.params.bond, may_claim=may_claim)) != known:
            self.save(loan)
        if loan.lost > known.lost:
            self._lost.inc((loan.lost - known.lost) // snapshot.params.bond)
            self._context.runtime.log.error("A bond was lost", project_id=snapshot.project_id)

    def compute_exposure(self, token: Address) -> Wei:
        """Return the amount of a token that is promised or at risk, or was lost recently."""
        return Wei(sum(one.reserved + one.lost + one.fees for one in self._list_recent() if one.token == token))

    def compute_spare_ether(self, funds: Funds, *, new_competitions: int = 0) -> int:
        """Return the balance without the bonds and the gas that the relayer's promises need."""
        count = sum(one.reserved > 0 for one in self._list_recent()) + new_competitions
        spike = self._wallet.max_price if new_competitions else self._compute_spike_price(funds)
        gas = compute_gas_reserve(count, funds.schedule, price=funds.price, max_price=spike)
        return funds.balance - self._sum_promised(COIN) - gas

    async def fetch_gas_cap(self, allowance: GasUse) -> GasUse:
        """Return the cap for a call that can run an entrant's code. Reserves cover only the call's own allowance."""
        return allowance if await self.is_short_of_gas(FOREIGN_GAS_CAP) else FOREIGN_GAS_CAP

    async def is_short_of_gas(self, gas: GasUse = CLAIM) -> bool:
        """Return whether one more call would spend ETH that the promised bonds and essential transactions need."""
        funds, count = await self._wallet.fetch_funds(), sum(one.reserved > 0 for one in self._list_recent())
        essential = count * self._compute_reserve(funds)
        return funds.balance - self._sum_promised(COIN) - essential < funds.compute_cost(gas)

    async def require_affordable(self, snapshot: Snapshot, gas: GasUse, fee: int = 0) -> None:
        """Raise Retry(LOW_BALANCE) if a competition has used up its own reserve, and would now spend another's.

        This guards the transactions that entrants can cause again and again. `fee` is in the competition's token.
        """
        own, wallet = self.get_loan(snapshot), self._wallet
        if not (others := [one for one in self._list_recent() if one.reserved and one.project != own.project]):
            return
        funds = await wallet.fetch_funds()
        reserve = self._compute_reserve(funds)
        cost, spent = funds.compute_cost(gas) // 2, wallet.sum_costs(own.project, *FROM_RESERVE)
        if own.token == COIN:
            cost, spent = cost + fee, spent + own.fees
        lacks_ether = spent + cost > reserve and cost > self._compute_unreserved(funds, others)
        if lacks_ether or (fee and await wallet.fetch_balance(own.token) - fee < self._sum_promised(own.token)):
            raise Retry(Reason.LOW_BALANCE, "the rest of the relayer's balance is promised to other competitions")

    def require_unreserved_gas(self, funds: Funds, *minimum: GasUse) -> int:
        """Return the gas that registrations can use. Raises Retry(LOW_BALANCE) if it is below `minimum`.

        They leave even their own competition's reserve alone, because no entry is paid without it.
        """
        loans = [one for one in self._list_recent() if one.reserved]
        gas = self._compute_unreserved(funds, loans) // max(1, funds.price)
        if gas < funds.schedule.compute_gas(*minimum):
            raise Retry(Reason.LOW_BALANCE, "the rest of the relayer's balance is reserved for claims")
        return gas

    @contextmanager
    def spending(self, cost: int) -> Iterator[None]:
        """Count pending registrations as spent, so that competitions in one round do not plan with the same ETH."""
        self._pending_cost += cost
        try:
            yield
        finally:
            self._pending_cost -= cost

    def _compute_unreserved(self, funds: Funds, loans: Collection[Loan]) -> int:
        """Return the balance without the promised bonds and the rest of these competitions' gas reserves."""
        reserve = self._compute_reserve(funds)
        # Whatever its claims have cost, a competition needs half of its reserve for the reveal and the payout.
        kept = sum(max(reserve // 2, reserve - self._wallet.sum_costs(one.project, *FROM_RESERVE)) for one in loans)
        return funds.balance - self._sum_promised(COIN) - kept - self._pending_cost

    def _compute_reserve(self, funds: Funds) -> int:
        return compute_essential_cost(funds.schedule, price=funds.price, max_price=self._compute_spike_price(funds))

    def _compute_spike_price(self, funds: Funds) -> int:
        """Return the gas price up to which the ETH that was set aside finishes the running competitions.

        A fork that raises their gas lowers this price. Larger reserves could exceed the balance, and would then stop
        the registration of accepted entries even while gas is cheap.
        """
        gas = funds.schedule.compute_gas(RELAYER_DUTIES)
        promised = [min(gas, one.promised_gas or gas) for one in self._list_recent() if one.reserved] or [gas]
        return self._wallet.max_price * sum(promised) // (gas * len(promised))

    def find_objection(self, snapshot: Snapshot) -> str:
        """Return why the relayer's terms rule out a competition's models, or an empty string if they do not."""
        if objection := self._context.find_objection(snapshot):
            return objection
        params = snapshot.params
        is_allowed = self.get_loan(snapshot).reserved or self._terms.count_bonds(
            params.token, params.max_reward, params.bond
        )
        return TOO_LARGE if snapshot.has_prize and not is_allowed else ""

    async def find_shortage(self, token: Address, bond: Wei) -> str:
        """Return what the relayer lacks to see one more competition through, or an empty string."""
        funds, balance = await self._wallet.fetch_funds(), await self._wallet.fetch_balance(token)
        if self.compute_exposure(token) + bond > self._terms.get_max_bonds(token):
            return AT_LIMIT
        if balance - self._sum_promised(token) < bond:
            return UNCOVERED
        spare = self.compute_spare_ether(funds, new_competitions=1)
        return SHORT_OF_GAS if spare < (bond if token == COIN else 0) else ""

    async def find_refusal(self, snapshot: Snapshot) -> str:
        """Return why the relayer cannot promise a competition its first bond, or an empty string if it can or has."""
        if (objection := self.find_objection(snapshot)) or not snapshot.has_prize or self.get_loan(snapshot).reserved:
            return objection
        if self._wallet.is_over_budget and not self._tables.ledger.sum_payments(snapshot.project_id).amount:
            return "the relayer has used up its gas for today"
        shortage = await self.find_shortage(snapshot.params.token, snapshot.params.bond)
        return "" if self.get_loan(snapshot).reserved else shortage  # a concurrent request may have reserved it

    async def reserve(self, snapshot: Snapshot) -> str:
        """Set a competition's first bond aside. Return why that is not possible, or an empty string."""
        # This read comes first, because nothing may be awaited between the check of the limits and the write.
        is_new = snapshot.has_prize and not self.get_loan(snapshot).reserved
        gas = (await self._wallet.fetch_funds()).schedule.compute_gas(RELAYER_DUTIES) if is_new else 0
        refusal, loan = await self.find_refusal(snapshot), self.get_loan(snapshot)
        needs_first_bond = snapshot.has_prize and snapshot.phase in ACCEPTING and not loan.reserved
        if needs_first_bond and not refusal:
            self._tables.competitions.track(snapshot.project_id)
            self.save(replace(loan, reserved=snapshot.params.bond, promised_gas=gas))
        return refusal

    def set_aside(self, snapshot: Snapshot, count: int) -> None:
        """Reserve this many bonds besides the staked ones. `count_spare` must have allowed them."""
        loan = self.get_loan(snapshot)
        if loan.reserved < (needed := loan.staked + count * snapshot.params.bond):
            self.save(replace(loan, reserved=needed))

    async def count_spare(self, snapshot: Snapshot) -> tuple[int, str]:
        """Return how many more bonds a competition can get now, and the limit that it would reach then."""
        if refusal := await self.reserve(snapshot):
            return 0, refusal
        token, bond = snapshot.params.token, snapshot.params.bond
        funds, balance = await self._wallet.fetch_funds(), await self._wallet.fetch_balance(token)
        self.reconcile(snapshot)
        loan, limit = self.get_loan(snapshot), self._find_tightest_limit(snapshot, funds, balance)
        unstaked = loan.reserved - loan.staked  # already promised to this competition, so no limit applies to it
        available = unstaked + max(0, limit.amount)
        if balance < available:
            return balance // max(1, bond), UNCOVERED
        return available // max(1, bond), limit.explanation

    def _find_tightest_limit(self, snapshot: Snapshot, funds: Funds, balance: int) -> Limit:
        """Return the limit that leaves the least for further reservations. `balance` is in the competition's token."""
        token, bond = snapshot.params.token, snapshot.params.bond
        max_loan = self._terms.count_bonds(token, snapshot.params.max_reward, bond) * bond
        unpromised = self.compute_spare_ether(funds) if token == COIN else balance - self._sum_promised(token)
        limits = (
            Limit(max_loan - self.get_loan(snapshot).reserved, NO_BOND_LEFT),
            Limit(self._terms.get_max_bonds(token) - self.compute_exposure(token), AT_LIMIT),
            Limit(unpromised, UNCOVERED),
        )
        return min(limits, key=lambda limit: limit.amount)

    def _sum_promised(self, token: Address) -> int:
        return sum(one.reserved - one.staked for one in self._list_recent() if one.token == token)

    def _list_recent(self) -> list[Loan]:
        return self._tables.ledger.list_loans_since(self._context.now - LOSS_SECONDS)
