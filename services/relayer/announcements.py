"""Forwards owners' announcements to the entrants who have subscribed at this relayer."""

from contextlib import suppress
from typing import Final

from services.relayer.competitions import MAX_CACHED, Snapshot
from services.relayer.context import Context
from services.relayer.subscriptions import Subscriptions
from services.relayer.takedown import Takedowns
from services.relayer.wallet import DAY
from zarathustra.chain.events.search import MetadataVersion
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.types import BlockNumber, Cid, ProjectId
from zarathustra.runtime.notifications.announcements import describe_announcement, fetch_announcement

KIND: Final = "Announcement"
MAX_PER_DAY: Final = 5  # of one competition, so that an owner cannot send spam through the relayer
MAX_AGE: Final = 3 * DAY  # an announcement outlasts an outage of this length
MAX_VERSIONS: Final = 16  # the latest edits; each may name a file that takes seconds to time out
RESCANNED_BLOCKS: Final = 64  # for reorgs and lagging nodes


class Announcements:
    """Follows the metadata of the running competitions that have subscribers. Only the outbox is saved."""

    def __init__(self, context: Context, subscriptions: Subscriptions, takedowns: Takedowns) -> None:
        self._context = context
        self._tables = context.tables
        self._subscriptions = subscriptions
        self._takedowns = takedowns
        self._scanned = BoundedDict[ProjectId, tuple[int, list[MetadataVersion]]](MAX_CACHED)
        self._edits = BoundedDict[bytes, None](MAX_CACHED)  # transactions that announced nothing

    async def step(self) -> None:
        running = (one for one in self._tables.competitions.list_open() if not self._takedowns.is_listed(one))
        await self._context.attend(
            [one for one in running if self._tables.subscriptions.list_waiting(one, KIND)], self._follow
        )

    async def _follow(self, snapshot: Snapshot) -> None:
        versions = await self._fetch_versions(snapshot)
        earlier = [snapshot.params.metadata_cid, *(one.cid for one in versions)]
        for previous, version in list(zip(earlier, versions, strict=False))[-MAX_VERSIONS:]:
            if snapshot.now - version.time < MAX_AGE and version.transaction_hash not in self._edits:
                with suppress(Invalid, Retry):  # the next step tries again, and later announcements need not wait
                    await self._forward(snapshot.project_id, previous, version)

    async def _fetch_versions(self, snapshot: Snapshot) -> list[MetadataVersion]:
        scanned, known = self._scanned.get(snapshot.project_id) or (0, [])
        first = BlockNumber(max(snapshot.project.created_at, scanned - RESCANNED_BLOCKS))
        found = await self._context.chain.search.find_metadata_versions(snapshot.project_id, first)
        versions = [*(one for one in known if one.block < first), *found][-MAX_VERSIONS - 1 :]
        self._scanned[snapshot.project_id] = snapshot.block, versions
        return versions

    async def _forward(self, project_id: ProjectId, previous: Cid, version: MetadataVersion) -> None:
        kind = f"{KIND} {version.transaction_hash.hex()}"
        waiting = self._tables.subscriptions.list_waiting(project_id, kind)
        if not waiting:
            return
        if self._tables.subscriptions.count_other_announcements(project_id, kind, version.time) >= MAX_PER_DAY:
            return
        text = await fetch_announcement(self._context.chain.artefacts, self._takedowns.denylist, previous, version.cid)
        if not text:
            self._edits[version.transaction_hash] = None
            return
        data = {
            "project_id": project_id,
            "time": version.time,
            "announcement": text,
            "subject": f"Competition {project_id}: an announcement",
            "text": describe_announcement(project_id, text),
        }
        with self._context.database.transaction():
            for account in waiting:
                self._subscriptions.enqueue(account, project_id, kind, data | {"account": f"0x{account.hex()}"})
