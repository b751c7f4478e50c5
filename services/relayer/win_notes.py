"""Keeps the notes of continuous projects' winners.

A note may arrive before its verdict, so that its author need not come back. It stays hidden until the submission wins,
and is deleted otherwise. Every lasting row therefore takes a verified win.
"""

from contextlib import suppress
from typing import Final

from services.relayer.context import Context, DailyQuota
from services.relayer.policy import decline
from services.relayer.revisions import MAX_CLOCK_SKEW, Revision, replacing
from services.relayer.takedown import Takedowns
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, SubmissionIndex
from zarathustra.relaying.win_notes import WON_OR_PENDING, WinNote, WinNotes, build_refusal

MAX_PENDING: Final = 256  # each takes a bond, but an attacker's own projects can have small bonds


class WinNoteStore:
    """The notes of all continuous projects. Readers check them against the chain, and skip overturned wins."""

    def __init__(self, context: Context, takedowns: Takedowns) -> None:
        self._context = context
        self._table = context.tables.win_notes
        self._takedowns = takedowns
        self._quota = DailyQuota(context.settings.entries_per_client, "notes")

    async def accept(self, project_id: ProjectId, note: WinNote, client: str) -> None:
        """Set or replace a note. Raises Invalid unless it is the latest by the author of a win or a pending entry."""
        signed = note.write_up
        note.validate(self._context.digests, project_id)
        await self._require_served(project_id)
        self._takedowns.validate_cid(signed.cid)
        outcome = await self._fetch_outcome(project_id, note.index, signed.account)
        if outcome not in WON_OR_PENDING:
            raise build_refusal(note.index)
        has_won = outcome is Outcome.IMPROVED
        earlier = self._table.find(project_id, note.index)
        if not has_won and earlier is None and len(self._table.list_pending()) >= MAX_PENDING:
            raise decline("the relayer takes no more notes before their verdicts")
        # After a reorg, the earlier note can be another account's.
        known = Revision(earlier.text, earlier.time) if earlier and earlier.account == signed.account else None
        with replacing(self._context, f"win note {project_id} {note.index}", known, Revision(signed.text, signed.time)):
            self._quota.take(client)
            self._table.save(project_id, note, has_won=has_won)

    async def read(self, project_id: ProjectId, only: SubmissionIndex | None) -> WinNotes:
        """Return the winners' notes. A takedown is no error, because portals keep their copies after an error."""
        if self._takedowns.is_listed(project_id):
            return WinNotes(())
        with suppress(Retry):  # earlier winners' notes need no RPC node
            await self._settle(project_id)
        denylist = self._takedowns.denylist
        notes = self._table.list_won(project_id, only)
        return WinNotes(tuple(note for note in notes if not denylist.has_file(note.write_up.cid)))

    async def step(self) -> None:
        """Publish or delete the notes whose submissions have got a verdict."""
        for project_id in {project_id for project_id, _index in self._table.list_pending()}:
            await self._settle(project_id)

    async def _settle(self, project_id: ProjectId) -> None:
        for index in [index for project, index in self._table.list_pending() if project == project_id]:
            if (signed := self._table.find(project_id, index)) is None:
                continue
            outcome = await self._fetch_outcome(project_id, index, signed.account)
            if outcome is Outcome.NONE:
                return  # verdicts come in order
            node_may_lag = outcome is None and self._context.now < signed.time + MAX_CLOCK_SKEW
            if outcome is Outcome.IMPROVED:
                self._table.mark_won(project_id, index)
            elif not node_may_lag:
                self._table.delete(project_id, index)

    async def _fetch_outcome(self, project_id: ProjectId, index: SubmissionIndex, author: Address) -> Outcome | None:
        """Return a submission's outcome so far, or None if the author has no such submission."""
        try:
            stored = await self._context.chain.market.fetch_stored_submission(project_id, index)
        except Invalid:
            return None
        return stored.outcome if index != BASELINE_INDEX and stored.contributor == author else None

    async def _require_served(self, project_id: ProjectId) -> None:
        chain = self._context.chain
        if self._takedowns.is_listed(project_id):
            raise decline("the relayer has taken this project down")
        project = await chain.market.fetch_stored_project(project_id)
        if chain.terms.owners and project.owner not in chain.terms.owners:
            raise decline("the relayer does not serve this owner's projects")
        if (await chain.holdout.fetch_competition(project_id)).deadline:
            raise Invalid(Reason.BAD_ARGUMENT, "a competition has one write-up instead of notes on wins")
