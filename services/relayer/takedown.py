"""Applies the denylist to the relayer. Entries that it has accepted are still claimed, revealed and paid."""

import asyncio
from typing import Final

from services.relayer.context import Context
from services.relayer.leaderboards import Leaderboards
from services.relayer.policy import decline
from zarathustra.core.types import ProjectId
from zarathustra.runtime.denylist import Denylist, open_denylist
from zarathustra.store.unixfs import compute_cid

TAKEN_DOWN: Final = "the relayer has taken this competition down"


class Takedowns:
    """Refuses listed competitions and files with RELAYER_DECLINED, which clients of all releases understand."""

    def __init__(self, context: Context, leaderboards: Leaderboards) -> None:
        self._denylist = open_denylist(context.settings, context.runtime.metrics)
        self._leaderboards = leaderboards

    @property
    def denylist(self) -> Denylist:
        return self._denylist.read()

    def is_listed(self, project_id: ProjectId) -> bool:
        return project_id in self._denylist.read().projects

    def validate_project(self, project_id: ProjectId) -> None:
        if self.is_listed(project_id):
            raise decline(TAKEN_DOWN)

    async def validate_file(self, content: bytes) -> None:
        denylist = self._denylist.read()
        if denylist.files and denylist.has_file(await asyncio.to_thread(compute_cid, content)):
            raise decline("the relayer has taken this file down")

    async def step(self) -> None:
        """Delete the files of listed competitions' leaderboards."""
        for project_id in map(ProjectId, self._denylist.read().projects):
            if self._leaderboards.count_rows(project_id):
                self._leaderboards.delete_files(project_id)
