"""The steps of an entrant that stakes a bond: claim the prize, reveal the model in its turn, and see it verified.

A model is uploaded only after a simulated call shows that its reveal would succeed.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from zarathustra.chain.calls import fetch_head
from zarathustra.chain.holdout import require_holdout
from zarathustra.chain.sending.pool import AccountView
from zarathustra.core.competition import Stage
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.formatting.competitions import describe_last_tasks
from zarathustra.core.reasons import Reason
from zarathustra.core.turn import Action, choose_action
from zarathustra.core.types import BlockNumber, Micro, ProjectId, SubmissionIndex
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.runtime.uploads.sender import PROXY_LIMIT
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.entrant.entrant_warnings import fetch_needed_ether
from zarathustra.sdk.competitions.entrant.local_models import LocalModels
from zarathustra.sdk.competitions.entrant.positions import Position, require_ticket
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.uploads import find_competition_uploads
from zarathustra.sdk.submissions.contributor import upload_model
from zarathustra.sdk.submissions.extending import Extender
from zarathustra.sdk.submissions.retrying import Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket
from zarathustra.sdk.submissions.turns import fetch_turn

LAST_TASKS: Final = 2  # with no more than these left, which is on the fifth day, the entrant is offered an extension
LAST_CHANCE_SECONDS: Final = 6 * 3_600
MIN_UPLOAD_SECONDS: Final = 10
CHECK_BLOCKS: Final = 5  # between checks that the gateways serve a revealed model

ClaimStep = Callable[[Position], Awaitable[None]]


class Claimant:
    """Sends one account's transactions and uploads in a competition. Every method is safe to repeat."""

    def __init__(
        self, client: Client, project_id: ProjectId, models: LocalModels, notify: Notify, max_extensions: int | None
    ) -> None:
        self._client = client
        self._reader = client.reader
        self._project_id = project_id
        self._models = models
        self._notify = notify
        self._max_extensions = max_extensions
        self._extenders: dict[SubmissionIndex, Extender] = {}
        self._next_upload: dict[Ticket, BlockNumber] = {}
        self._next_check = BlockNumber(0)

    def get_steps(self) -> dict[Stage, ClaimStep]:
        """Return the step for each stage in which a claim needs a transaction."""
        return {Stage.YOUR_TURN: self.enter, Stage.REFUNDABLE: self.refund}

    async def prepare_claim(self, position: Position) -> None:
        """Check that the account can pay for its turn, and that the model can be uploaded."""
        await self._require_gas_for_turn(position)
        try:
            await self._probe_uploads(position)
        except Retry as error:
            if error.details.get("answer") == PROXY_LIMIT or not await self._is_last_chance(position):
                error.add_note("No bond is paid, because the entry could not be uploaded now.")
                raise
            self._notify(
                build_warning(f"Claims close soon, so yours goes ahead although uploads fail: {error.explain()}.")
            )

    async def claim(self, position: Position, gain: Micro) -> None:
        """Pay the bond and claim the prize."""
        project = await self._reader.market.fetch_stored_project(self._project_id)
        holdout = require_holdout(self._reader.deployment, self._project_id).address
        value = await prepare_payment(self._client, project.token, project.bond, to=holdout)
        await self._client.holdout.claim(self._project_id, require_ticket(position).commitment, gain, value=value)

    async def enter(self, position: Position) -> None:
        """Take the claim's turn: upload the model and reveal it."""
        ticket, holdout = self._get_opening(position), self._client.holdout
        opening = self._project_id, ticket.parameters_cid, ticket.salt
        await holdout.validate_entry(*opening)
        await self._require_unless_late(position, self._upload_model_if_due)
        await holdout.enter_and_reveal(*opening)

    async def support_verification(self, position: Position) -> None:
        """Keep a revealed claim from expiring, and keep its files available to the operators."""
        ticket, index = require_ticket(position), position.competition.index
        action = choose_action(await fetch_turn(self._reader, ticket, index))
        if action is Action.NOTHING:
            return
        await self._extend_if_due(position)
        if action is not Action.UPLOAD or not self._models.has_model(ticket):
            return
        if not await self._upload_model_if_due(position):
            await self._restore_model_if_due(ticket, self._get_opening(position).salt)
        else:
            with suppress(ZarathustraError):  # a missing test set delays the verdict, but is not the entrant's fault
                await self._upload_test_set(position)

    async def prolong_if_due(self) -> None:
        """Lengthen the current period during an outage. Without operators, there may be no keeper to do this."""
        await self._client.holdout.send_if_due("prolong", self._project_id)

    async def refund(self, position: Position) -> None:
        await self._client.holdout.refund(self._project_id, position.number)

    async def _require_unless_late(self, position: Position, prepare: Callable[[Position], Awaitable[object]]) -> None:
        """Run `prepare`, and raise its error only in the first half of the turn.

        A missed turn loses the bond for certain, whereas an upload can still succeed after the reveal.
        """
        seconds_left = position.competition.turn_until - (await fetch_head(self._reader.rpc)).timestamp_s
        is_half_over = seconds_left <= (await self._reader.holdout.fetch_periods(self._project_id)).turn_time / 2
        try:
            async with asyncio.timeout(max(MIN_UPLOAD_SECONDS, seconds_left / 2)):
                await prepare(position)
        except TimeoutError:
            return
        except ZarathustraError:
            if not is_half_over:
                raise

    async def _require_gas_for_turn(self, position: Position) -> None:
        """Raise Invalid(LOW_BALANCE) if a claim would leave too little to reveal the entry, which loses the bond."""
        project = await self._reader.market.fetch_stored_project(self._project_id)
        needed = await fetch_needed_ether(self._reader, project, has_claimed=False)
        balance = await AccountView(self._reader.rpc, self._client.address).fetch_balance()
        if balance >= needed:
            return
        if await self._is_last_chance(position):
            seconds_left = position.competition.claims_until - (await fetch_head(self._reader.rpc)).timestamp_s
            claim_time = (await self._reader.holdout.fetch_periods(self._project_id)).claim_time
            if seconds_left <= claim_time / 4:  # on some networks, the whole period is only minutes long
                return
        why = f"the claim and the reveal at your turn can take {ETH.format(needed)}"
        raise Invalid(Reason.LOW_BALANCE, f"{why}, and you have {ETH.format(balance)}, so no bond is paid")

    async def _is_last_chance(self, position: Position) -> bool:
        """Return whether to claim despite a problem that would cost the prize now, and may be over by the turn."""
        seconds_left = position.competition.claims_until - (await fetch_head(self._reader.rpc)).timestamp_s
        return seconds_left <= LAST_CHANCE_SECONDS

    async def _probe_uploads(self, position: Position) -> None:
        """Raise if the model is missing, or the operators would not accept its upload."""
        length = len(self._models.read_model(require_ticket(position)))
        await (await self._find_uploads()).probe(length, is_metered=False)

    async def _upload_model_if_due(self, position: Position) -> bool:
        """Upload the model once for each of the operators' attempts, in case it was lost. Return whether it was due."""
        ticket = require_ticket(position)
        if await self._reader.tasks.fetch_block_number() < self._next_upload.get(ticket, 0):
            return False
        await upload_model(self._client, self._get_opening(position), self._models.read_model(ticket))
        await self._schedule_upload(ticket)
        return True

    async def _schedule_upload(self, ticket: Ticket) -> None:
        project = await self._reader.market.fetch_stored_project(self._project_id)
        head = await self._reader.tasks.fetch_block_number()
        self._next_upload[ticket] = BlockNumber(head + project.attempt_blocks)
        self._next_check = BlockNumber(head + CHECK_BLOCKS)

    async def _restore_model_if_due(self, ticket: Ticket, salt: bytes) -> None:
        """Upload the model to gateways that should have it by now, in case its holders withhold it or have lost it."""
        head = await self._reader.tasks.fetch_block_number()
        if head < self._next_check:
            return
        self._next_check = BlockNumber(head + CHECK_BLOCKS)
        try:
            await (await self._find_uploads()).restore_model(self._models.read_model(ticket), salt=salt)
        except Retry as error:
            if not self._reader.network.upload_url:  # otherwise operators may well have it from there
                self._notify(
                    build_warning(f"Few gateways serve your entry, so keep this command running: {error.explain()}.")
                )

    async def _upload_test_set(self, position: Position) -> None:
        test_set = await self._models.load_test_set(position.competition)
        await (await self._find_uploads()).put_test_set(test_set)

    async def _find_uploads(self) -> ProjectUploads:
        return await find_competition_uploads(self._reader, self._project_id)

    async def _extend_if_due(self, position: Position) -> None:
        place = self._project_id, position.competition.index
        if (left := await self._reader.holdout.fetch_tasks_left(*place)) <= LAST_TASKS:
            self._notify(build_warning(describe_last_tasks(*place, left)))
        await self._buy_task_if_due(position)

    async def _buy_task_if_due(self, position: Position) -> None:
        place = self._project_id, position.competition.index
        if place[1] not in self._extenders:
            self._extenders[place[1]] = Extender(self._client, *place, limit=self._max_extensions, notify=self._notify)
        await self._extenders[place[1]].extend_if_due()

    def _get_opening(self, position: Position) -> Ticket:
        """Return the ticket whose salt opens a claim. A relayer may have claimed with its own copy."""
        ticket = require_ticket(position)
        openings = get_commitments(self._reader, self._project_id).list_openings(ticket)
        return openings[position.claim.commitment] if position.claim else ticket
