"""The steps of a claimant in a competition of version 1, which runs as in release 0.3.0."""

from contextlib import suppress

from zarathustra.core.competition import Stage
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.turn import Action, choose_action
from zarathustra.sdk.competitions.entrant.claimant import Claimant, ClaimStep
from zarathustra.sdk.competitions.entrant.positions import Position, require_ticket
from zarathustra.sdk.submissions.contributor import uploading_model
from zarathustra.sdk.submissions.retrying import build_warning
from zarathustra.sdk.submissions.turns import fetch_turn


class Version1Claimant(Claimant):
    """A claimant that supplies the unchecked test set itself, and enters and reveals in separate transactions."""

    def get_steps(self) -> dict[Stage, ClaimStep]:
        return {**super().get_steps(), Stage.REVEALING: self.reveal}

    async def prepare_claim(self, position: Position) -> None:
        """Check that the model can be uploaded, and give operators the test set.

        The claim goes ahead without the latter, since operators may well find the test set on the owner's node.
        """
        await super().prepare_claim(position)
        try:
            await self._upload_test_set(position)
        except Retry:
            text = "The upload service did not take the test set, so operators must find it elsewhere on IPFS."
            self._notify(build_warning(text))

    async def enter(self, position: Position) -> None:
        """Take the claim's turn, without revealing the model."""
        await self._require_unless_late(position, self._prepare_reveal)  # entering starts a much shorter deadline
        await self._client.holdout.enter(self._project_id)

    async def reveal(self, position: Position) -> None:
        """Upload and reveal the model of a claim that was entered without it."""
        client, ticket, index = self._client, require_ticket(position), position.competition.index
        reveal = self._project_id, index, ticket.parameters_cid, ticket.salt
        try:
            await client.market.validate_reveal(*reveal)
        except Invalid:
            if choose_action(await fetch_turn(self._reader, ticket, index)) is Action.STOP_CLOCK:
                await client.market.advance_if_due(self._project_id)
            raise
        async with uploading_model(client, ticket, index, self._models.read_model(ticket)):
            await client.market.reveal(*reveal)
        await self._schedule_upload(ticket)

    async def prolong_if_due(self) -> None:
        """Do nothing: the periods are fixed."""

    async def _is_last_chance(self, position: Position) -> bool:
        return False

    async def _prepare_reveal(self, position: Position) -> None:
        await self._probe_uploads(position)
        with suppress(Retry):  # a precaution only: the service pinned the file before the claim
            await self._upload_test_set(position)

    async def _extend_if_due(self, position: Position) -> None:
        # On later markets, an expired claim gets another turn for free, and the owner cannot close the project.
        if not self._reader.deployment.get_release(self._project_id).has_guarantees:
            await self._buy_task_if_due(position)
