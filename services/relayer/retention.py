"""Closes finished competitions, and deletes their files once nobody needs them."""

from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.model import Model
from services.relayer.releases import TEST_SET
from services.relayer.wallet import DAY

LEADERBOARD_BLOCKS: Final = 648_000  # 90 days of 12 s blocks, for which a finished leaderboard can be recomputed
CLASS_SECONDS: Final = 365 * DAY  # for late grading and appeals
ENTRIES_PER_READ: Final = 200


class Retention:
    """Decides how long files are kept. Rows, such as scores, histories and revocations, are kept for ever."""

    def __init__(self, context: Context) -> None:
        self._chain = context.chain
        self._database = context.database
        self._tables = context.tables
        self._models = context.tables.models

    async def close(self, snapshot: Snapshot) -> None:
        """Close a finished competition, unless it is a class that still needs scores, and expire old leaderboards."""
        project_id, competitions = snapshot.project_id, self._tables.competitions
        if self._awaits_grades(snapshot):
            return
        await self._models.discard_all(await self._list_unneeded(snapshot))
        kept_blocks = await self._chain.market.scale_blocks(LEADERBOARD_BLOCKS)
        with self._database.transaction():
            self._database.delete_file(project_id, TEST_SET)
            competitions.close(project_id)
            if snapshot.is_class:  # the year starts now, so an outage cannot use it up
                self._tables.classes.set_expiry(project_id, snapshot.now + CLASS_SECONDS)
            for expired in competitions.list_closed_before(snapshot.block - kept_blocks):
                self._database.delete_files_except_models(expired)

    def _awaits_grades(self, snapshot: Snapshot) -> bool:
        """Return whether a released class has unscored entries. Only open competitions are scored."""
        competition = snapshot.competition
        may_be_scored = competition.is_released and snapshot.now < competition.claims_until + CLASS_SECONDS
        return snapshot.is_class and may_be_scored and self._models.has_unscored(snapshot.project_id)

    async def _list_unneeded(self, snapshot: Snapshot) -> list[Model]:
        """Return a finished competition's stored models, except for those that count in a class."""
        stored = self._models.list_stored(snapshot.project_id)
        if not snapshot.is_class:
            return stored
        unneeded = []
        for start in range(0, len(stored), ENTRIES_PER_READ):
            batch = stored[start : start + ENTRIES_PER_READ]
            counting = await self._chain.fetch_registered(snapshot, [(one.account, one.commitment) for one in batch])
            unneeded += [one for one, counts in zip(batch, counting, strict=True) if not counts]
        return unneeded

    async def step(self) -> None:
        """Delete the entries of the classes whose year is over."""
        if not (expiries := self._tables.classes.list_expiries()):
            return
        now = (await self._chain.fetch_head()).timestamp_s
        for project_id, expiry in expiries.items():
            if expiry < now:
                await self._models.discard_all(self._models.list_stored(project_id))
                self._tables.classes.set_expiry(project_id, None)
