"""Keeps the write-up of each competition's winner, with the signature that readers verify."""

from services.relayer.competitions import Snapshot
from services.relayer.context import Context, DailyQuota
from services.relayer.revisions import Revision, read_revision, replacing
from services.relayer.takedown import Takedowns
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.write_ups import SignedWriteUp


class WriteUps:
    """The write-ups of all competitions. The table needs no limit, because each row takes a verified win."""

    def __init__(self, context: Context, takedowns: Takedowns) -> None:
        self._context = context
        self._database = context.database
        self._takedowns = takedowns
        self._quota = DailyQuota(context.settings.entries_per_client, "write-ups")

    async def accept(self, snapshot: Snapshot, request: SignedWriteUp, client: str) -> None:
        """Set or replace a write-up. Raises Invalid unless it is the winner's latest."""
        project_id = snapshot.project_id
        request.validate(self._context.digests, project_id, snapshot.winner)
        self._context.require_served(snapshot)
        await self._takedowns.validate_file(request.text.encode())
        known = read_revision(self._context, "SELECT text, time FROM write_ups WHERE project = ?", project_id)
        values = request.account, request.text, request.time, request.signature
        with replacing(self._context, f"write-up {project_id}", known, Revision(request.text, request.time)):
            self._quota.take(client)
            self._database.track(project_id)  # portals ask only about the competitions that the relayer lists
            self._database.write("INSERT OR REPLACE INTO write_ups VALUES (?, ?, ?, ?, ?)", project_id, *values)

    async def read(self, project_id: ProjectId) -> SignedWriteUp:
        """Return a write-up. Raises Invalid if there is none, or if it is taken down."""
        query = "SELECT account, text, time, signature FROM write_ups WHERE project = ?"
        if (row := self._database.read_row(query, project_id)) is None:
            raise Invalid(Reason.NOT_FOUND, "the winner has attached no write-up")
        await self._takedowns.validate_file(row["text"].encode())
        return SignedWriteUp(*row)
