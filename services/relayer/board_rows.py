"""Keeps each account's row of the public leaderboard at the best score of its entries that count."""

import asyncio
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from services.relayer.competitions import MAX_CACHED, Snapshot
from services.relayer.context import Context
from services.relayer.counting import Counting
from services.relayer.revocations import fetch_revoked
from services.relayer.tables.leaderboards import Upload
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.types import Address, ProjectId

# Predictions arrive before their entry, and an account can have several entries on their way.
SPARE_FILES: Final = 2  # an account's latest predictions are always kept
GRACE_SECONDS: Final = 3_600  # all others are kept for this long; the daily limit on uploads bounds their number
# Reading every invited account's choice in every block would cost too many RPC calls.
ACTIVE_BLOCKS: Final = 25  # after an account's request, its choice is read in each of these
ROUND_BLOCKS: Final = 300  # all others are read once in this many, and at each new phase


@dataclass
class _Reading:
    """The last round in which all choices of a competition were read, and the block of each account's last request."""

    round: object = None
    active: dict[Address, int] = field(default_factory=dict)


class BoardRows:
    """Chooses each account's row, and deletes the predictions that cannot appear in it."""

    def __init__(self, context: Context, counting: Counting) -> None:
        self._context = context
        self._chain = context.chain
        self._database = context.database
        self._tables = context.tables
        self._counting = counting
        self._readings = BoundedDict[ProjectId, _Reading](MAX_CACHED)

    async def update(self, snapshot: Snapshot, account: Address) -> None:
        """Update an account's row after one of its requests."""
        if self._tables.leaderboards.list_uploads(snapshot.project_id, account):
            self._get_reading(snapshot).active[account] = snapshot.block
            await self._update_rows(snapshot, [account])

    async def update_all(self, snapshot: Snapshot) -> None:
        """Update the rows that may have changed without a request, as by a choice on chain."""
        reading, unconfirmed = self._get_reading(snapshot), self._tables.choices.list_unconfirmed(snapshot.project_id)
        reading.active |= {one.request.account: snapshot.block for one in unconfirmed}
        accounts = self._tables.leaderboards.count_uploads(snapshot.project_id).keys()
        now = snapshot.phase, 0 if snapshot.phase.is_over else snapshot.block // ROUND_BLOCKS
        await self._update_rows(snapshot, [one for one in accounts if reading.round != now or one in reading.active])
        reading.round = now
        reading.active = {one: block for one, block in reading.active.items() if snapshot.block < block + ACTIVE_BLOCKS}

    def _get_reading(self, snapshot: Snapshot) -> _Reading:
        reading = self._readings[snapshot.project_id] = self._readings.get(snapshot.project_id) or _Reading()
        return reading

    async def _update_rows(self, snapshot: Snapshot, accounts: list[Address]) -> None:
        project_id, is_invited = snapshot.project_id, snapshot.competition.is_by_invitation
        for account in accounts:
            choice = await self._chain.holdout.fetch_choice(project_id, account) if is_invited else None
            chosen = choice.commitments if choice else None
            if is_invited and account in await fetch_revoked(self._context, snapshot):
                chosen = ()
            with self._database.transaction():
                self._update_row(project_id, account, chosen)
            await asyncio.sleep(0)

    def _update_row(self, project_id: ProjectId, account: Address, chosen: Collection[bytes] | None) -> None:
        key = project_id, account
        uploads, links, stored = (
            self._tables.leaderboards.list_uploads(*key),
            self._counting.map_predictions(*key),
            self._counting.list_stored(*key),
        )
        counting = {file for one, file in links.items() if stored.get(one, True) and (chosen is None or one in chosen)}
        can_count = chosen is None or len(chosen) > 0  # without invitations, there is no choice
        if can_count:  # so do predictions that are linked to no entry
            counting |= {row.file_hash for row in uploads} - set(links.values())
        self._show_best(*key, [row for row in uploads if row.file_hash in counting])
        needed = {file for one, file in links.items() if stored.get(one) or one in (chosen or ())}
        needed.add(self._tables.leaderboards.find_file_hash(*key))
        for row in uploads[:-SPARE_FILES]:
            is_recent = self._context.now < row.time + GRACE_SECONDS
            if row.signature and row.file_hash not in needed and not is_recent:
                self._database.delete_file(project_id, name_predictions(account, row.file_hash))
                self._tables.leaderboards.mark_deleted(*key, row.file_hash)

    def _show_best(self, project_id: ProjectId, account: Address, counting: list[Upload]) -> None:
        """Write an account's row. Anybody must be able to recompute it, so it needs predictions whose file is kept."""
        best = max((row for row in counting if row.signature), key=lambda row: row.score, default=None)
        if best and best.file_hash != self._tables.leaderboards.find_file_hash(project_id, account):
            self._tables.leaderboards.save_row(project_id, account, best)
        elif not counting:  # otherwise the row stays, because an old database has no other file
            self._tables.leaderboards.delete_row(project_id, account)


def name_predictions(account: Address, file_hash: bytes) -> str:
    return f"predictions/{account.hex()}/{file_hash.hex()}"
