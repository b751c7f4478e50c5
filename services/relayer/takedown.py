"""Applies the denylist to the relayer. Accepted entries for a prize are still claimed, revealed and paid."""

import asyncio
from collections.abc import Iterable
from typing import Final

from services.relayer.context import Context
from services.relayer.leaderboards import Leaderboards
from services.relayer.policy import decline
from zarathustra.core.types import Address, Cid, ProjectId
from zarathustra.relaying.codes import Problem
from zarathustra.relaying.messages import normalize_name
from zarathustra.runtime.denylist import Denylist, open_denylist
from zarathustra.store.unixfs import compute_cid

TAKEN_DOWN: Final = "the relayer has taken this competition down"


class Takedowns:
    """Refuses listed competitions, files and names with RELAYER_DECLINED, which clients of all releases understand."""

    def __init__(self, context: Context, leaderboards: Leaderboards) -> None:
        self._denylist = open_denylist(context.settings, context.runtime.metrics)
        self._leaderboards = leaderboards
        self._tables = context.tables
        self._removed_names = frozenset[str]()
        self._applied = Denylist()

    @property
    def denylist(self) -> Denylist:
        return self._denylist.read()

    def is_listed(self, project_id: ProjectId) -> bool:
        return project_id in self._denylist.read().projects

    def validate_project(self, project_id: ProjectId) -> None:
        if self.is_listed(project_id):
            raise decline(TAKEN_DOWN)

    async def validate_file(self, content: bytes) -> None:
        if self.denylist.files:
            self.validate_cid(await asyncio.to_thread(compute_cid, content))

    def validate_cid(self, cid: Cid) -> None:
        if cid and self.denylist.has_file(cid):
            raise decline("the relayer has taken this file down")

    def validate_names(self, account: Address, names: Iterable[str]) -> None:
        if _has_listed_name(self._read_names(), account, names):
            raise decline("the server's administrator does not allow this name. You can enter without one")

    async def step(self) -> None:
        """Delete listed names, the files of listed competitions' leaderboards, and listed entries of classes."""
        if (listed := self._read_names()) != self._removed_names:
            self._remove_names(listed)
            self._removed_names = listed
        for project_id in map(ProjectId, self._denylist.read().projects):
            if self._leaderboards.count_rows(project_id):
                self._leaderboards.delete_files(project_id)
        await self._delete_class_entries(self.denylist)

    async def _delete_class_entries(self, denylist: Denylist) -> None:
        """Delete the entries that would otherwise stay for a year. An encrypted one has no CID until it is scored."""
        has_new_files = denylist.files != self._applied.files
        for project_id in self._tables.classes.list_keeping_entries():
            is_listed = project_id in denylist.projects
            if is_listed or has_new_files:
                stored = self._tables.models.list_stored(project_id)
                listed = [one for one in stored if is_listed or (one.cid and denylist.has_file(one.cid))]
                await self._tables.models.discard_all(listed, problem=Problem.TAKEN_DOWN, problem_detail="")
        self._applied = denylist

    def _read_names(self) -> frozenset[str]:
        return frozenset(map(normalize_name, self.denylist.names))

    def _remove_names(self, listed: frozenset[str]) -> None:
        """Blank names, and keep their times against replays. A team's list is signed as a whole, so all of it goes."""
        for account, name in self._tables.names.list_names().items():
            if _has_listed_name(listed, account, [name]):
                self._tables.names.remove_name(account)
        for team in self._tables.names.list_teams():
            if _has_listed_name(listed, team.account, team.names):
                self._tables.names.remove_team(team.account)


def _has_listed_name(listed: frozenset[str], account: Address, names: Iterable[str]) -> bool:
    return any(f"0x{account.hex()}" in listed or normalize_name(name) in listed for name in names if name)
