"""Registers entrants' commitments on chain, in batches.

A request is on disk before it is acknowledged. The contract skips known commitments, so a batch may be sent twice.
"""

from collections import Counter
from collections.abc import Sequence
from math import ceil
from typing import Final

from services.relayer.bonds import Bonds
from services.relayer.choices import CHOICES_PER_ROUND, CONFIRMATIONS, NOT_INVITED, Choices
from services.relayer.competitions import MAX_CACHED, Snapshot
from services.relayer.context import MAX_CONCURRENT, Context, DailyQuota
from services.relayer.counting import Counting
from services.relayer.policy import Purpose, decline, find_budget_objection
from services.relayer.tables.entries import Registration
from services.relayer.wallet import DAY, TOO_EXPENSIVE, Funds
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.gas_costs import BATCH, FIRST_CHOICE, REGISTRATION
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, BlockHash, ProjectId
from zarathustra.relaying.messages import ChoiceRequest, RegistrationRequest, require_signer
from zarathustra.relaying.responses import Entry, EntryState

MAX_BATCH: Final = 200
MAX_BATCH_COST: Final = 10**18 // 2  # geth rejects fees above 1 ETH, and the gas margin and fee bumps need room
ROUND_SECONDS: Final = 24  # one block for all competitions' registrations, and one for a claim or reveal in between
ROUND_GAS: Final = 60_000_000  # half of those two blocks, because others use the chain too
PRICE_MARGIN_PERCENT: Final = 125  # gas may get more expensive while an entry waits


class Registrations:
    """The queue of free registrations."""

    def __init__(self, context: Context, bonds: Bonds, counting: Counting) -> None:
        self.choices = Choices(context)
        self._bonds = bonds
        self._counting = counting
        self._checked = BoundedDict[ProjectId, BlockHash](MAX_CACHED)  # the block of the last look for reorgs
        self._context = context
        self._database = context.database
        self._tables = context.tables
        self._settings = context.settings
        self._quota = DailyQuota(context.settings.entries_per_client, "registrations")
        self._choice_quota = DailyQuota(context.settings.entries_per_account, "choices")

    async def accept(self, snapshot: Snapshot, request: RegistrationRequest, client: str) -> Entry:
        """Queue a registration, or return the state of a known one. Raises Invalid(RELAYER_DECLINED) at a limit."""
        project_id, account = snapshot.project_id, request.account
        require_signer(account, self._context.digests.registration(project_id, request.commitment), request.signature)
        if snapshot.competition.is_by_invitation:
            raise Invalid(Reason.BAD_ARGUMENT, NOT_INVITED)
        funds = await self._context.wallet.fetch_funds()
        state = self._tables.entries.list_states(project_id, account).get(request.commitment)
        is_extended = state == EntryState.MISSED and snapshot.phase is Phase.REGISTRATION
        if state is not None and not is_extended:
            return Entry(request.commitment, state)
        self._require_open(snapshot, funds, account)
        entries_today = self._tables.entries.count_since(project_id, account, self._context.now - DAY)
        if entries_today >= self._settings.entries_per_account:
            raise decline(f"the relayer registers {self._settings.entries_per_account} entries per account and day")
        self._quota.take(client)
        self._insert(snapshot, account, request.commitment, EntryState.QUEUED, None)
        await self._bonds.reserve(snapshot)  # if that fails, the offer says so
        return Entry(request.commitment, EntryState.QUEUED)

    async def accept_choice(self, snapshot: Snapshot, request: ChoiceRequest) -> None:
        """Queue an invited account's choice of entries. Raises Invalid(RELAYER_DECLINED) at a limit."""
        self._context.require_served(snapshot)
        if await self.choices.validate(snapshot, request):
            self._require_open(snapshot, await self._context.wallet.fetch_funds(), request.account)
            self._counting.require_best_kept(snapshot, request)  # nothing is awaited from here until it is queued
            self._choice_quota.take(f"{snapshot.project_id} {request.account.hex()}")
        if snapshot.is_class:
            self._tables.classes.add(snapshot.project_id)
        self.choices.enqueue(snapshot.project_id, request)
        await self._bonds.reserve(snapshot)

    async def require_entry(self, snapshot: Snapshot, account: Address, commitment: bytes) -> None:
        """Raise Invalid(NOT_FOUND) unless an entry is registered, or about to be.

        If somebody else has registered it, the relayer now watches it too, and sends it again after a reorg.
        """
        entries = await self.list_entries(snapshot, account)
        if any(entry.commitment == commitment and entry.state is not EntryState.MISSED for entry in entries):
            return
        if not (await self._context.chain.holdout.fetch_entry(snapshot.project_id, account, commitment)).registered_at:
            raise Invalid(Reason.NOT_FOUND, "the account has not registered an entry with this CID and salt")
        if snapshot.phase is Phase.REGISTRATION and not snapshot.competition.is_by_invitation:
            self._insert(snapshot, account, commitment, EntryState.REGISTERED, snapshot.block + CONFIRMATIONS)

    async def list_entries(self, snapshot: Snapshot, account: Address) -> list[Entry]:
        if snapshot.competition.is_by_invitation:
            return await self.choices.list_entries(snapshot, account)
        states = self._tables.entries.list_states(snapshot.project_id, account)
        return [Entry(commitment, state) for commitment, state in states.items()]

    def _insert(
        self, snapshot: Snapshot, account: Address, commitment: bytes, state: EntryState, check_at: int | None
    ) -> None:
        now = self._context.runtime.now_ms() / 1000
        with self._database.transaction():
            self._tables.competitions.track(snapshot.project_id)
            self._tables.entries.add(Registration(snapshot.project_id, account, commitment, state, now, check_at))

    def _require_open(self, snapshot: Snapshot, funds: Funds, account: Address) -> None:
        if snapshot.phase is not Phase.REGISTRATION:
            raise Invalid(Reason.WRONG_PHASE, "too late to register: the deadline has passed")
        if objection := self.find_objection(snapshot, funds, account):
            raise decline(objection)

    async def fetch_objection(self, snapshot: Snapshot) -> str:
        """Return why a new account cannot register, or an empty string. Funds are read only if they matter."""
        return self._find_closure(snapshot) or self.find_objection(snapshot, await self._context.wallet.fetch_funds())

    def _find_closure(self, snapshot: Snapshot) -> str:
        """Return why a competition is closed to free registrations, whatever the funds, or an empty string."""
        if objection := self._context.find_objection(snapshot):
            return objection
        if snapshot.phase is not Phase.REGISTRATION or self._count_seconds_left(snapshot) <= 0:
            return f"free registration ends {self._settings.deadline_margin_seconds} seconds before the deadline"
        return ""

    def _count_seconds_left(self, snapshot: Snapshot) -> int:
        return snapshot.competition.deadline - self._settings.deadline_margin_seconds - snapshot.now

    def find_objection(self, snapshot: Snapshot, funds: Funds, account: Address = ZERO_ADDRESS) -> str:
        """Return why the relayer takes no registration from an account, by default a new one, or an empty string."""
        if closure := self._find_closure(snapshot):
            return closure
        other_entrants = self._tables.entries.count_other_accounts(snapshot.project_id, account)
        if other_entrants >= self._settings.entries_per_competition:
            return f"the relayer has registered its {self._settings.entries_per_competition:,} entrants here"
        if self._count_seconds_left(snapshot) < self._count_rounds_ahead(snapshot, funds) * ROUND_SECONDS:
            return "the relayer has more entries in its queue than it can send before the deadline"
        return self._find_gas_objection(snapshot, funds)

    def _count_rounds_ahead(self, snapshot: Snapshot, funds: Funds) -> int:
        """Return the rounds that a new entry must wait. Other queues count only if one block cannot serve them all."""
        ahead, gas = 0, {snapshot.project_id: 0}
        kinds = (
            (self._tables.choices.count_queued(), CHOICES_PER_ROUND, FIRST_CHOICE),
            (self._tables.entries.count_queued(), _fit_batch(funds, MAX_BATCH_COST), REGISTRATION),
        )
        for queues, size, each in kinds:
            for project_id, count in queues.items():
                gas[project_id] = min(count, size) * funds.schedule.compute_gas(each)
                if project_id == snapshot.project_id:
                    ahead = count // size
        blocks = max(ceil(len(gas) / MAX_CONCURRENT), ceil(sum(gas.values()) / ROUND_GAS))
        return ahead * blocks + 2 * (blocks - 1)  # the margin covers a block each for the current round and its own

    def _find_gas_objection(self, snapshot: Snapshot, funds: Funds) -> str:
        """Return why the gas does not cover one more entry besides the queued ones, which have been promised."""
        choice_cost = funds.compute_cost(FIRST_CHOICE)
        own_cost = choice_cost if snapshot.competition.is_by_invitation else _compute_cost(funds, 1)
        queued = Counter({snapshot.project_id: own_cost})
        wallet = self._context.wallet
        for project_id, count in self._tables.entries.count_queued().items():
            queued[project_id] += _compute_cost(funds, count)
        for project_id, count in self._tables.choices.count_queued().items():
            queued[project_id] += count * choice_cost
        costs = {one: amount * PRICE_MARGIN_PERCENT // 100 for one, amount in queued.items()}
        if funds.price > wallet.max_price:
            return TOO_EXPENSIVE
        if sum(costs.values()) > self._bonds.compute_spare_ether(funds):
            return "the relayer has too little ETH"
        unpaid = {one: cost for one, cost in costs.items() if wallet.choose_purpose(one, cost) is not Purpose.PREPAID}
        if snapshot.project_id not in unpaid:
            return ""
        spent = wallet.get_spending(snapshot.project_id)
        return find_budget_objection(sum(unpaid.values()), spent=spent, budget=wallet.budget)

    async def step(self) -> None:
        """Send the batches and choices that are due, and check earlier ones for reorgs."""
        busy = {*self._tables.entries.list_busy_projects(), *self._tables.choices.list_busy_projects()}
        await self._context.attend(sorted(busy), self._register)

    async def _register(self, snapshot: Snapshot) -> None:
        if self._checked.get(snapshot.project_id) != snapshot.block_hash:
            await self._requeue_removed(snapshot)
            await self.choices.requeue_removed(snapshot)
            self._checked[snapshot.project_id] = snapshot.block_hash
        await self.choices.send_queued(snapshot, self._bonds)
        batch = self._tables.entries.list_queued(snapshot.project_id, MAX_BATCH)
        if not batch or not self._is_due(batch):
            return
        found, missing = await self._split_registered(snapshot, batch)
        self._tables.entries.set_state(found, EntryState.REGISTERED, snapshot.block + CONFIRMATIONS)
        if snapshot.phase is not Phase.REGISTRATION:
            self._tables.entries.set_state(missing, EntryState.MISSED)
        elif missing:
            await self._send(snapshot, missing)

    async def _requeue_removed(self, snapshot: Snapshot) -> None:
        """Queue the recent registrations that a reorg has removed, while there may be time to send them again."""
        if not (recent := self._tables.entries.list_unconfirmed(snapshot.project_id, MAX_BATCH)):
            return
        found, missing = await self._split_registered(snapshot, recent)
        self._tables.entries.set_state(missing, EntryState.QUEUED)
        confirmed = [row for row in found if (row.check_at_block or 0) <= snapshot.block]
        self._tables.entries.set_state(confirmed, EntryState.REGISTERED)

    async def _send(self, snapshot: Snapshot, rows: Sequence[Registration]) -> None:
        """Register a batch, or its oldest entries if a rise in the gas price has left too little for all."""
        project_id, wallet = snapshot.project_id, self._context.wallet
        funds = await wallet.fetch_funds()
        available = min(self._bonds.require_unreserved_gas(funds, BATCH, REGISTRATION) * funds.price, MAX_BATCH_COST)
        rows = rows[: _fit_batch(funds, available)]
        holdout = require_holdout(self._context.chain.deployment, project_id)
        arguments = project_id, [row.account for row in rows], [row.commitment for row in rows]
        purpose = wallet.choose_purpose(project_id, cost := _compute_cost(funds, len(rows)))
        with self._bonds.spending(cost):
            receipt = await wallet.send(project_id, purpose, holdout, "registerMany", *arguments, cap=None)
        self._tables.entries.set_state(rows, EntryState.REGISTERED, receipt.block_number + CONFIRMATIONS)

    def _is_due(self, batch: Sequence[Registration]) -> bool:
        waited = self._context.runtime.now_ms() / 1000 - batch[0].queued_at
        return len(batch) == MAX_BATCH or not 0 <= waited < self._settings.batch_seconds  # the clock may be set back

    async def _split_registered(
        self, snapshot: Snapshot, rows: Sequence[Registration]
    ) -> tuple[list[Registration], list[Registration]]:
        """Return the entries that are on chain, and the others."""
        found = await self._context.chain.fetch_registered(snapshot, [(row.account, row.commitment) for row in rows])
        pairs = list(zip(rows, found, strict=True))
        return [row for row, is_found in pairs if is_found], [row for row, is_found in pairs if not is_found]


def _fit_batch(funds: Funds, max_cost: int) -> int:
    """Return how many entries one batch can have at this cost."""
    return max(1, min(MAX_BATCH, (max_cost - funds.compute_cost(BATCH)) // funds.compute_cost(REGISTRATION)))


def _compute_cost(funds: Funds, entries: int) -> int:
    return funds.compute_cost(BATCH) + entries * funds.compute_cost(REGISTRATION)
