"""Sends invited accounts' choices of entries to the contract. Only an account's latest choice is kept."""

import asyncio
from dataclasses import replace
from typing import Final

from services.relayer.bonds import Bonds
from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.policy import Purpose
from services.relayer.revocations import require_not_revoked
from services.relayer.tables.choices import StoredChoice
from zarathustra.chain.holdout import require_holdout
from zarathustra.core import gas_costs
from zarathustra.core.competition import NO_ADMISSION, Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.codes import Refusal
from zarathustra.relaying.messages import ChoiceRequest, require_signer
from zarathustra.relaying.responses import Entry, EntryState
from zarathustra.signing.join_codes import validate_admission

CONFIRMATIONS: Final = 12  # blocks for which a registration is watched, in case a reorg removes it
CHOICES_PER_ROUND: Final = 32  # of each competition; a round takes one block
NOT_INVITED: Final = "this competition is by invitation: enter it with a join code from its host"
CODE_USED: Final = "another account has used this join code"


class Choices:
    """The queue of choices. `Registrations` applies the limits."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._database = context.database
        self._tables = context.tables
        self._holdout = context.chain.holdout

    async def validate(self, snapshot: Snapshot, request: ChoiceRequest) -> bool:
        """Return whether a choice needs a transaction. Raises Invalid if the contract would reject it."""
        project_id, account, choice = snapshot.project_id, request.account, request.choice
        if not snapshot.competition.is_by_invitation:
            raise Invalid(Reason.BAD_ARGUMENT, "this competition is open to everyone, so all entries count")
        count, slots = len(choice.commitments), snapshot.competition.slots
        are_distinct = len(set(choice.commitments) - {bytes(32)}) == count
        if not (are_distinct and 1 <= count <= slots):
            raise Invalid(Reason.BAD_ARGUMENT, f"choose between 1 and {slots} different entries")
        require_signer(account, self._context.digests.choice(project_id, choice), request.signature)
        await require_not_revoked(self._context, snapshot, account, request.code)
        current = await self._holdout.fetch_choice(project_id, account)
        known = self._tables.choices.find_accepted(project_id, account)
        latest = known.choice if known and known.choice.sequence > current.sequence else current
        if choice == latest:
            return False
        if choice.sequence <= latest.sequence:
            raise Refusal.LATER_CHOICE.build_error()
        if not current.sequence or request.admission:
            await self._validate_code(snapshot, request)
        digest = self._context.digests.choice(project_id, choice)
        await self._context.require_consent(snapshot, account, digest, request.signature)
        return True

    async def _validate_code(self, snapshot: Snapshot, request: ChoiceRequest) -> None:
        if (admission := request.admission) is None:
            raise Invalid(Reason.BAD_ARGUMENT, NOT_INVITED)
        project_id, domain = snapshot.project_id, self._context.digests.holdout_domain(snapshot.project_id)
        validate_admission(domain, project_id, snapshot.project.owner, request.account, admission)
        if await self._holdout.fetch_code_account(project_id, admission.code) not in (None, request.account):
            raise Invalid(Reason.BAD_ARGUMENT, CODE_USED)

    def enqueue(self, project_id: ProjectId, request: ChoiceRequest) -> None:
        """Queue a valid choice. The account's join code is kept, in case a reorg removes its first choice.

        Raises Invalid if another account's unconfirmed choice has the code. Nothing is awaited between that check and
        the write, or any number of accounts could store models with one code.
        """
        if request.admission:
            unconfirmed = (one.request for one in self._tables.choices.list_unconfirmed(project_id))
            others = (one for one in unconfirmed if one.account != request.account)
            if any(one.admission and one.admission.code == request.admission.code for one in others):
                raise Invalid(Reason.BAD_ARGUMENT, CODE_USED)
        if known := self._tables.choices.find_accepted(project_id, request.account):
            if known.choice.sequence >= request.choice.sequence:
                return
            request = replace(request, code=known.code or request.code)
        with self._database.transaction():
            self._tables.competitions.track(project_id)
            self._tables.choices.enqueue(project_id, request)

    async def list_entries(self, snapshot: Snapshot, account: Address) -> list[Entry]:
        """Return the entries that count on chain, and those of a later choice that is queued or has failed."""
        current = await self._holdout.fetch_choice(snapshot.project_id, account)
        entries = [Entry(one, EntryState.REGISTERED) for one in current.commitments]
        stored = self._tables.choices.find(snapshot.project_id, account)
        if stored and stored.request.choice.sequence > current.sequence:
            state = EntryState.MISSED if stored.state is EntryState.MISSED else EntryState.QUEUED
            added = (one for one in stored.request.choice.commitments if one not in current.commitments)
            entries += [Entry(one, state, stored.detail) for one in added]
        return entries

    async def fetch_chosen(self, snapshot: Snapshot, account: Address) -> set[bytes]:
        """Return an invited account's commitments that count, or are about to. It is empty in an open competition."""
        entries = await self.list_entries(snapshot, account) if snapshot.competition.is_by_invitation else []
        return {entry.commitment for entry in entries if entry.state is not EntryState.MISSED}

    async def send_queued(self, snapshot: Snapshot, bonds: Bonds) -> None:
        """Send a competition's oldest choices together, so that they share a block."""
        if not (queued := self._list_unconfirmed(snapshot, EntryState.QUEUED)[:CHOICES_PER_ROUND]):
            return
        wallet = self._context.wallet
        funds = await wallet.fetch_funds()
        if snapshot.phase is Phase.REGISTRATION:
            gas = bonds.require_unreserved_gas(funds, gas_costs.FIRST_CHOICE)
            queued = queued[: gas // funds.schedule.compute_gas(gas_costs.FIRST_CHOICE)]
        cost = funds.compute_cost(gas_costs.FIRST_CHOICE)
        sending = [
            self._deliver(snapshot, one.request, wallet.choose_purpose(snapshot.project_id, count * cost))
            for count, one in enumerate(queued, 1)
        ]
        with bonds.spending(len(queued) * cost):
            errors = await asyncio.gather(*sending, return_exceptions=True)  # none may outlive the round
        for error in errors:
            if error is not None:
                raise error

    async def _deliver(self, snapshot: Snapshot, request: ChoiceRequest, purpose: Purpose) -> None:
        is_on_chain = await self._is_on_chain(snapshot, request)
        if not is_on_chain and (failure := await self._send(snapshot, request, purpose)):
            self._tables.choices.set_state(snapshot.project_id, request, EntryState.MISSED, None, failure)
        else:
            block = (await self._context.chain.fetch_head()).number
            self._tables.choices.set_state(snapshot.project_id, request, EntryState.REGISTERED, block + CONFIRMATIONS)

    async def requeue_removed(self, snapshot: Snapshot) -> None:
        """Queue the recent choices that a reorg has removed."""
        recent = self._list_unconfirmed(snapshot, EntryState.REGISTERED)
        found = await asyncio.gather(*(self._is_on_chain(snapshot, one.request) for one in recent))
        for one, is_on_chain in zip(recent, found, strict=True):
            if not is_on_chain:
                self._tables.choices.set_state(snapshot.project_id, one.request, EntryState.QUEUED, 0)
            elif (one.check_at_block or 0) <= snapshot.block:
                self._tables.choices.set_state(snapshot.project_id, one.request, EntryState.REGISTERED, None)

    def _list_unconfirmed(self, snapshot: Snapshot, state: EntryState) -> list[StoredChoice]:
        return [one for one in self._tables.choices.list_unconfirmed(snapshot.project_id) if one.state is state]

    async def _is_on_chain(self, snapshot: Snapshot, request: ChoiceRequest) -> bool:
        current = await self._holdout.fetch_choice(snapshot.project_id, request.account)
        return current.sequence >= request.choice.sequence

    async def _send(self, snapshot: Snapshot, request: ChoiceRequest, purpose: Purpose) -> str:
        """Send a choice. Return why the contract does not take it, or an empty string."""
        if snapshot.phase is not Phase.REGISTRATION:
            return "the deadline has passed"
        project_id, wallet, choice = snapshot.project_id, self._context.wallet, request.choice
        chain = self._context.chain
        holdout = require_holdout(chain.deployment, project_id)
        # Older contracts can run a signer's code, and a round must not cost more than was set aside for it.
        cap = None if chain.deployment.get_release(project_id).tries_ecdsa_first else gas_costs.FIRST_CHOICE
        signed = request.account, choice.commitments, choice.sequence, request.signature
        try:
            await wallet.send(
                project_id, purpose, holdout, "choose", project_id, *signed, request.admission or NO_ADMISSION, cap=cap
            )
        except Invalid as error:
            signers = (request.account, snapshot.project.owner)
            if "block" in error.details and not any([await chain.runs_code_of(snapshot, one) for one in signers]):
                raise Retry(Reason.RPC_ERROR, "the choice failed only in its block, as at a fork") from error
            if not await self._is_on_chain(snapshot, request):  # otherwise another relayer was first
                return f"the contract rejected the choice: {error.details.get('error', error.reason.short)}"
        return ""
