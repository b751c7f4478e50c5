"""Keeps the write-up of each competition's winner, with the signature that readers verify."""

from services.relayer.competitions import Snapshot
from services.relayer.context import Context, DailyQuota
from services.relayer.revisions import Revision, replacing
from services.relayer.takedown import Takedowns
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.write_ups import SignedWriteUp


class WriteUps:
    """The write-ups of all competitions. The table needs no limit, because each row takes a verified win."""

    def __init__(self, context: Context, takedowns: Takedowns) -> None:
        self._context = context
        self._tables = context.tables
        self._takedowns = takedowns
        self._quota = DailyQuota(context.settings.entries_per_client, "write-ups")

    async def accept(self, snapshot: Snapshot, request: SignedWriteUp, client: str) -> None:
        """Set or replace a write-up. Raises Invalid unless it is the winner's latest."""
        project_id = snapshot.project_id
        request.validate(self._context.digests, project_id, snapshot.winner)
        self._context.require_served(snapshot)
        await self._takedowns.validate_file(request.text.encode())
        earlier = self._tables.results.find_write_up(project_id)
        known = Revision(earlier.text, earlier.time) if earlier else None
        with replacing(self._context, f"write-up {project_id}", known, Revision(request.text, request.time)):
            self._quota.take(client)
            self._tables.competitions.track(project_id)  # portals ask only about listed competitions
            self._tables.results.save_write_up(project_id, request)

    async def read(self, project_id: ProjectId) -> SignedWriteUp:
        """Return a write-up. Raises Invalid if there is none, or if it is taken down."""
        if (write_up := self._tables.results.find_write_up(project_id)) is None:
            raise Invalid(Reason.NOT_FOUND, "the winner has attached no write-up")
        await self._takedowns.validate_file(write_up.text.encode())
        return write_up
