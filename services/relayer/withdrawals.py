"""Delivers a winner's prize to the address that it has signed for, which may be long before the win.

With contracts 0.5.0, the relayer sets a signed payee before the verdict, and then pays out that payee's credit.
Otherwise it sends a signed withdrawal. A failed transfer is tried again until the prize has left the market.
"""

import asyncio
from contextlib import suppress
from typing import Final, NamedTuple

from services.relayer.bonds import Bonds
from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.policy import Purpose, decline
from services.relayer.tables.models import Models
from services.relayer.tables.withdrawals import PROMPT_TRANSFERS, Delivery
from services.relayer.wallet import DAY
from zarathustra.chain.contracts import COIN
from zarathustra.chain.holdout import require_holdout
from zarathustra.core import gas_costs
from zarathustra.core.backoff import Backoff
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, ProjectId
from zarathustra.relaying.codec import decode, encode
from zarathustra.relaying.messages import PayeeRequest, WithdrawalRequest, require_signer
from zarathustra.relaying.responses import WithdrawalState
from zarathustra.runtime.rate_limits.per_client import RateLimiter

# An entrant could change its payee again and again, at the relayer's expense.
MAX_PAYEES: Final = 10  # transactions for an account in a day
IDLE_SECONDS: Final = 600  # between simulations of a failing transfer, once its competition is closed


class Transfer(NamedTuple):
    """The result of an attempt to deliver a prize. `was_sent` means that it cost gas."""

    state: WithdrawalState
    detail: str = ""
    was_sent: bool = False
    should_retry: bool = False


def schedule_transfer(result: Transfer, transactions: int, now: int, *, is_closed: bool) -> int | None:
    """Return the chain's time from which a delivery is checked again, or None if it is finished."""
    if result.was_sent and transactions >= PROMPT_TRANSFERS:
        return now + int(Backoff(DAY).compute_delay(transactions - PROMPT_TRANSFERS + 1))
    if not is_closed:
        return 0
    return now + IDLE_SECONDS if result.should_retry or result.was_sent else None


class Withdrawals:
    """Signed payees and withdrawals. Only a winner gets a transfer, so that dust credits cannot drain the gas."""

    def __init__(self, context: Context, models: Models, bonds: Bonds) -> None:
        self._bonds = bonds
        self._models = models
        self._payee_lock = asyncio.Lock()  # two jobs set payees
        self._payee_quota = RateLimiter(MAX_PAYEES, window_seconds=DAY)
        self._essential_changes = RateLimiter(1, window_seconds=DAY)
        self._context = context
        self._chain = context.chain
        self._database = context.database
        self._tables = context.tables

    async def accept(self, snapshot: Snapshot, request: WithdrawalRequest) -> None:
        """Keep a withdrawal until the prize is paid. It replaces the account's earlier one."""
        project_id, account = snapshot.project_id, request.account
        if not self._context.will_finish(snapshot):
            self._context.require_served(snapshot)
        terms = snapshot.params.token, request.to, request.nonce, request.expiry
        require_signer(account, self._context.digests.withdrawal(project_id, account, *terms), request.signature)
        if request.to == ZERO_ADDRESS or request.expiry <= snapshot.now:
            raise Invalid(Reason.BAD_ARGUMENT, "the withdrawal has expired, or goes to the zero address")
        if request.nonce != (nonce := await self._chain.fetch_withdrawal_nonce(snapshot, account)):
            raise Invalid(Reason.BAD_ARGUMENT, f"the account's next withdrawal nonce is {nonce}")
        await self._require_prospect(snapshot, account)
        if not snapshot.phase.is_over:  # a winner sees at once if its transfer fails
            await self._chain.validate_receiver(snapshot, request.to)
        self._save(project_id, account, request=encode(request))

    async def accept_payee(self, snapshot: Snapshot, request: PayeeRequest) -> None:
        """Keep a signed payee until its account could win. It replaces one with a lower sequence number."""
        project_id, account, payee = snapshot.project_id, request.account, request.payee
        if not snapshot.has_payer_claims:
            raise Invalid(Reason.EARLIER_CONTRACTS, "this market has no payees: sign a withdrawal instead")
        require_signer(account, self._context.digests.payee(project_id, payee), request.signature)
        if payee.address == ZERO_ADDRESS:
            raise Invalid(Reason.BAD_ARGUMENT, "the payee is the zero address")
        if snapshot.phase.is_over:
            raise Invalid(Reason.WRONG_PHASE, "too late to name a payee: the competition is over")
        await self._require_prospect(snapshot, account)
        await self._chain.validate_receiver(snapshot, payee.address)
        current, known = await self._chain.holdout.fetch_payee(project_id, account), self._find_payee(snapshot, account)
        latest = known.payee if known and known.payee.sequence > current.sequence else current
        if payee != latest and payee.sequence <= latest.sequence:
            raise Invalid(Reason.BAD_ARGUMENT, f"a new payee needs a sequence number above {latest.sequence}")
        self._save(project_id, account, payee=encode(request))
        if payee != latest and account in self._list_contenders(snapshot):  # the prize could be credited any moment
            with suppress(Invalid, Retry):  # `step` tries again
                await self.set_payee(snapshot, account)

    def _save(self, project_id: ProjectId, account: Address, *, request: str = "", payee: str = "") -> None:
        with self._database.transaction():
            self._tables.competitions.track(project_id)
            self._tables.withdrawals.save(project_id, account, request=request, payee=payee)

    async def _require_prospect(self, snapshot: Snapshot, account: Address) -> None:
        if snapshot.phase.is_over:
            if snapshot.winner != account:
                raise decline("the relayer sends withdrawals only for a competition's winner")
            if not await self._chain.fetch_credit(snapshot, account):
                raise Invalid(Reason.NO_REWARD, "the prize has already been withdrawn")
        elif not self._models.list_of_account(snapshot.project_id, account):
            raise decline("before the verdict, the relayer takes an address only together with an entry")

    async def fetch_state(self, snapshot: Snapshot, account: Address) -> tuple[WithdrawalState, str, Address | None]:
        """Return the progress of an account's prize, an explanation, and the address that it goes to."""
        row, signed = self._tables.withdrawals.find(snapshot.project_id, account), self._find_payee(snapshot, account)
        if row is None or (snapshot.phase.is_over and snapshot.winner != account):
            return WithdrawalState.NONE, "", None
        current = await self._chain.holdout.fetch_payee(snapshot.project_id, account)
        is_pending = signed and signed.payee.sequence > current.sequence and not snapshot.phase.is_over
        to = signed.payee.address if signed and is_pending else current.address
        if to == account and row.request:
            to = decode(WithdrawalRequest, row.request).to
        return WithdrawalState(row.state), row.detail, to

    def _find_payee(self, snapshot: Snapshot, account: Address) -> PayeeRequest | None:
        row = self._tables.withdrawals.find(snapshot.project_id, account)
        return decode(PayeeRequest, row.payee) if row and row.payee else None

    async def set_payee(self, snapshot: Snapshot, account: Address) -> None:
        """Put an account's signed payee on chain, unless it is there. Raises Invalid if the contract rejects it."""
        if (request := self._find_payee(snapshot, account)) is None:
            return
        project_id, payee, wallet = snapshot.project_id, request.payee, self._context.wallet
        async with self._payee_lock:
            if (sequence := (await self._chain.holdout.fetch_payee(project_id, account)).sequence) >= payee.sequence:
                return
            is_short = await self._bonds.is_short_of_gas()
            if is_short and not self._is_essential(snapshot, account, is_change=sequence > 0):
                return
            holdout, name = require_holdout(self._chain.deployment, project_id), f"{project_id} {account.hex()}"
            arguments = project_id, account, payee.address, payee.sequence, request.signature
            runs_code = await self._chain.runs_code_of(snapshot, account)  # which could make every attempt fail
            quota = self._essential_changes if is_short and (sequence or runs_code) else self._payee_quota
            quota.validate(name, 1)
            cap = await self._bonds.fetch_gas_cap(gas_costs.PAYOUT) if runs_code else gas_costs.FOREIGN_GAS_CAP
            try:
                await wallet.send(project_id, Purpose.PRIZE, holdout, "setPayee", *arguments, cap=cap)
            except Invalid as error:
                quota.take(name, int(bool(error.details["was_sent"])))
                raise
            quota.take(name)

    def _is_essential(self, snapshot: Snapshot, account: Address, *, is_change: bool) -> bool:
        """Return whether a payee may use the gas reserve: in its account's turn, or as the first for our claim."""
        best = snapshot.claims.get(snapshot.competition.best)
        if snapshot.phase is not Phase.CLAIMS and best and best.author == account:
            return True
        return not is_change and any(one.author == account for one in self._context.list_own_claims(snapshot).values())

    async def step(self) -> None:
        await self._context.attend(self._tables.withdrawals.list_busy_projects(), self._deliver)

    async def _deliver(self, snapshot: Snapshot) -> None:
        project_id = snapshot.project_id
        if not snapshot.phase.is_over:
            for account in self._list_contenders(snapshot):
                with suppress(Invalid):
                    await self.set_payee(snapshot, account)
            return
        if self._tables.competitions.is_closed(project_id):  # until then, a reorg can undo anything
            self._tables.withdrawals.delete_losers(project_id, snapshot.winner)
        row = self._tables.withdrawals.find(snapshot.project_id, snapshot.winner)
        if row is None or row.retry_at is None or row.retry_at > snapshot.now:
            return
        if row.transactions and row.state != WithdrawalState.SENT:
            await self._bonds.require_affordable(snapshot, gas_costs.FOREIGN_GAS_CAP)
        result = await self._pay(snapshot, row)
        if result.was_sent:
            self._tables.competitions.postpone_closing(project_id, snapshot.block)
        is_closed = self._tables.competitions.is_closed(project_id)  # another job may have closed it meanwhile
        transactions = row.transactions + 1 if result.was_sent else row.transactions
        retry_at = schedule_transfer(result, transactions, snapshot.now, is_closed=is_closed)
        updated = row._replace(transactions=transactions, state=result.state, detail=result.detail, retry_at=retry_at)
        if updated != row:
            self._tables.withdrawals.save_progress(updated)

    def _list_contenders(self, snapshot: Snapshot) -> set[Address]:
        """Return the accounts whose payee is due. Any payer's claim could win for them while the relayer is down."""
        if not snapshot.claims or not snapshot.has_payer_claims:
            return set()
        claims = list(self._context.list_own_claims(snapshot).values())
        for best in self._models.list_scored(snapshot.project_id)[:1]:
            claims += filter(best.is_entry_of, snapshot.claims.values())
        if snapshot.phase is not Phase.CLAIMS and snapshot.competition.best:
            claims.append(snapshot.claims[snapshot.competition.best])
        return {claim.author for claim in claims}

    async def _pay(self, snapshot: Snapshot, row: Delivery) -> Transfer:
        payee = await self._chain.holdout.fetch_payee(snapshot.project_id, row.account)
        if row.request and payee.address == row.account:
            return await self._withdraw(snapshot, decode(WithdrawalRequest, row.request))
        if not payee.sequence:
            why = "the prize was credited to the account itself: run `zarathustra account withdraw`"
            return Transfer(WithdrawalState.FAILED, why)
        if not await self._chain.fetch_credit(snapshot, payee.address):
            return Transfer(WithdrawalState.SENT)
        return await self._send(snapshot, "withdrawFor", payee.address)

    async def _withdraw(self, snapshot: Snapshot, request: WithdrawalRequest) -> Transfer:
        credit = await self._chain.fetch_credit(snapshot, request.account)
        nonce = await self._chain.fetch_withdrawal_nonce(snapshot, request.account)
        if not credit:
            why = "the prize has already been paid to the account itself: move it with `zarathustra account send`"
            return Transfer(WithdrawalState.SENT) if nonce > request.nonce else Transfer(WithdrawalState.FAILED, why)
        if nonce != request.nonce or request.expiry < snapshot.now:
            return Transfer(WithdrawalState.FAILED, "the withdrawal has expired, or its nonce is used: sign it again")
        return await self._send(
            snapshot, "withdrawBySig", request.account, request.to, request.expiry, request.signature
        )

    async def _send(self, snapshot: Snapshot, function: str, account: Address, *more: object) -> Transfer:
        project_id, token = snapshot.project_id, snapshot.params.token
        market = self._chain.deployment.get_market(project_id)
        cap = await self._bonds.fetch_gas_cap(gas_costs.PAYOUT) if token == COIN else gas_costs.FOREIGN_GAS_CAP
        try:
            await self._context.wallet.send(project_id, Purpose.PRIZE, market, function, account, token, *more, cap=cap)
        except Invalid as error:
            was_sent = bool(error.details["was_sent"])
            if not await self._chain.fetch_credit(snapshot, account):  # somebody else was first
                return Transfer(WithdrawalState.WAITING, was_sent=was_sent, should_retry=True)
            if token == COIN:
                state, cause = WithdrawalState.FAILED, "the receiver rejects ETH, or needs too much gas"
            else:
                state, cause = WithdrawalState.WAITING, "the token is paused, or blocks the receiver"
            return Transfer(state, f"the transfer failed, and will be retried: {cause}", was_sent, should_retry=True)
        return Transfer(WithdrawalState.SENT, was_sent=True)
