"""Each account's list of entries, with its notes. The lists are public, and outlast the competition's files.

They repeat the rounded scores that uploads were answered with, so they disclose nothing more about the labels.
In a class, only the student and the host get the notes, which also have the names of the student's files.
"""

import asyncio
from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context, DailyQuota
from services.relayer.counting import Counting
from services.relayer.leaderboards import UPLOADS_PER_ROW
from services.relayer.policy import decline
from services.relayer.registrations import Registrations
from services.relayer.revisions import Revision, replacing, validate_time
from services.relayer.tables.models import Models
from services.relayer.tables.notes import Note
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.codec import encode
from zarathustra.relaying.history import MAX_ENTRIES
from zarathustra.relaying.messages import MAX_COMMITMENTS, NoteRequest, NotesAccess, require_signer, validate_note
from zarathustra.relaying.responses import Entered, History, HistoryRow
from zarathustra.signing.ecdsa import recover_address

MAX_LISTED_BYTES: Final = 6 << 20  # about 10,000 entries; a portal accepts 8 MiB


class Histories:
    """The entries of all accounts."""

    def __init__(self, context: Context, registrations: Registrations, models: Models, counting: Counting) -> None:
        self._counting = counting
        self._context = context
        self._tables = context.tables
        self._registrations = registrations
        self._models = models
        self._quota = DailyQuota(context.settings.entries_per_client, "notes")

    async def accept(self, snapshot: Snapshot, request: NoteRequest, client: str) -> None:
        """Record an entry's note and predictions. An empty text or hash keeps the earlier one."""
        project_id, account = snapshot.project_id, request.account
        validate_note(request.text)
        if not request.is_within_limits:
            raise Invalid(Reason.BAD_ARGUMENT, f"a note names 1 to {MAX_COMMITMENTS} commitments")
        signed = request.commitments, request.file_hash, request.text, request.time
        require_signer(account, self._context.digests.note(project_id, *signed), request.signature)
        self._context.require_served(snapshot)
        if self._tables.notes.find(project_id, account, request.commitments[0]) is None:
            await self._admit(snapshot, request)
        known = self._tables.notes.find(project_id, account, request.commitments[0])
        earlier = known.request if known else request
        file_hash = known.file_hash if known and not any(request.file_hash) else request.file_hash
        note = Note(file_hash, request if request.text else earlier)
        if note == known:  # a replay must not use up the author's quota
            return
        revisions = Revision(earlier.text, earlier.time), Revision(request.text or earlier.text, request.time)
        with replacing(self._context, f"note {project_id} {account.hex()} {request.commitments[0].hex()}", *revisions):
            self._quota.take(snapshot.name_quota(account, client))
            self._tables.competitions.track(project_id)
            self._tables.notes.save(project_id, note, self._context.now)

    async def _admit(self, snapshot: Snapshot, request: NoteRequest) -> None:
        """Raise Invalid unless there is room, and the entry is registered, queued, or has predictions of its own."""
        key, commitment = (snapshot.project_id, request.account), request.commitments[0]
        count = self._tables.notes.count(snapshot.project_id)
        if count >= UPLOADS_PER_ROW * self._context.settings.entries_per_competition:
            raise decline("the relayer takes no more notes in this competition")
        uploaded = {one.file_hash for one in self._tables.leaderboards.list_uploads(*key)}
        linked = set(self._tables.notes.list_file_hashes(*key).values())
        if request.file_hash in uploaded - linked or self._models.find(*key, commitment):
            return
        if any(one.commitment == commitment for one in await self._registrations.list_entries(snapshot, key[1])):
            return
        if not (await self._context.chain.holdout.fetch_entry(*key, commitment)).registered_at:
            raise Invalid(Reason.NOT_FOUND, "the account has not registered this entry")

    def list_projects(self, account: Address) -> Entered:
        known, entered = self._tables.competitions.list_all(), self._tables.entrants.list_projects(account)
        return Entered(tuple(one for one in known if one in entered or self._tables.notes.has_any(one, account)))

    def read(self, snapshot: Snapshot, account: Address, access: NotesAccess | None) -> History:
        """Return an account's entries. A class's notes need `access`, signed by the student or the host."""
        project_id = snapshot.project_id
        history = History(self.list_rows(project_id, account), self._tables.leaderboards.get_baseline(project_id))
        if snapshot.is_class and not self._may_read_notes(snapshot, account, access):
            return history.without_notes()
        return history

    def _may_read_notes(self, snapshot: Snapshot, account: Address, access: NotesAccess | None) -> bool:
        if access is None:
            return False
        validate_time(access.time, None, self._context.now)
        digest = self._context.digests.notes_access(snapshot.project_id, account, access.time)
        return recover_address(digest, access.signature) in (account, snapshot.project.owner)

    def list_rows(self, project_id: ProjectId, account: Address) -> tuple[HistoryRow, ...]:
        """Return an account's latest entries, the oldest first. A private model has no score on the test set."""
        key, counting = (project_id, account), self._counting
        models = self._models.list_of_account(*key)
        scores = {one.commitment: one.public_score for one in models} | counting.list_scores(*key)
        finals = {one.commitment: one.score for one in models if not one.is_private}
        notes = self._tables.notes.list_requests(*key)
        stored, picked = counting.list_stored(*key), counting.list_picked(*key)
        linked = counting.map_predictions(*key)
        undecrypted = {one.commitment for one in models if one.needs_resending}
        rows = [
            HistoryRow(
                account,
                one,
                time,
                public_score=scores.get(one),
                test_score=finals.get(one),
                note=notes.get(one),
                is_stored=stored.get(one),
                is_picked=one in picked,
                needs_model=one in undecrypted,
            )
            for one, time in self._tables.entrants.list_first_seen(*key).items()
        ]
        loose = [one for one in self._tables.leaderboards.list_uploads(*key) if one.file_hash not in linked.values()]
        rows += [HistoryRow(account, None, one.time, one.score) for one in loose]
        return tuple(sorted(rows, key=lambda row: row.time)[-MAX_ENTRIES:])

    async def list_recent_rows(self, project_id: ProjectId) -> tuple[HistoryRow, ...]:
        """Return the entries of all accounts, or of the most recently active ones that fit into a response."""
        rows, size = list[HistoryRow](), 0
        for account in self._tables.entrants.list_by_activity(project_id):
            own = self.list_rows(project_id, account)
            if (size := size + len(encode(own))) > MAX_LISTED_BYTES:
                break
            rows += own
            await asyncio.sleep(0)
        return tuple(rows)
