"""The table `choices`: each invited account's latest `Choice`, on its way to the contract."""

from sqlite3 import Row
from typing import NamedTuple

from services.relayer.database import Queries
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.codec import decode, encode
from zarathustra.relaying.messages import ChoiceRequest
from zarathustra.relaying.responses import EntryState


class StoredChoice(NamedTuple):
    """A choice and its progress. `check_at_block` is None once it is beyond a reorg, or has failed."""

    request: ChoiceRequest
    state: EntryState
    detail: str
    check_at_block: int | None


class ChoiceTable(Queries):
    """The queue of choices, and their states."""

    def enqueue(self, project_id: ProjectId, request: ChoiceRequest) -> None:
        values = project_id, request.account, encode(request), EntryState.QUEUED
        self._database.write("INSERT OR REPLACE INTO choices VALUES (?, ?, ?, ?, '', 0)", *values)

    def set_state(
        self, project_id: ProjectId, request: ChoiceRequest, state: EntryState, check_at: int | None, detail: str = ""
    ) -> None:
        """Record a choice's progress, unless a later one has replaced it meanwhile."""
        if self.find_accepted(project_id, request.account) == request:
            statement = "UPDATE choices SET state = ?, check_at_block = ?, detail = ? WHERE project = ? AND account = ?"
            self._database.write(statement, state, check_at, detail, project_id, request.account)

    def find(self, project_id: ProjectId, account: Address) -> StoredChoice | None:
        row = self._database.read_row("SELECT * FROM choices WHERE project = ? AND account = ?", project_id, account)
        return None if row is None else _parse(row)

    def find_accepted(self, project_id: ProjectId, account: Address) -> ChoiceRequest | None:
        """Return an account's latest choice, unless the contract has rejected it."""
        stored = self.find(project_id, account)
        return stored.request if stored and stored.state is not EntryState.MISSED else None

    def has_any(self, project_id: ProjectId) -> bool:
        return self._database.has_row("SELECT 1 FROM choices WHERE project = ?", project_id)

    def has_chosen(self, account: Address) -> bool:
        return self._database.has_row("SELECT 1 FROM choices WHERE account = ? AND state != 'missed'", account)

    def list_unconfirmed(self, project_id: ProjectId) -> list[StoredChoice]:
        """Return the choices that are queued, or that a reorg could still remove, the oldest first."""
        query = "SELECT * FROM choices WHERE project = ? AND check_at_block IS NOT NULL ORDER BY rowid"
        return [_parse(row) for row in self._database.read(query, project_id)]

    def list_busy_projects(self) -> list[ProjectId]:
        return self._database.read_column("SELECT DISTINCT project FROM choices WHERE check_at_block IS NOT NULL")

    def count_queued(self) -> dict[ProjectId, int]:
        return self._database.read_pairs(
            "SELECT project, count(*) FROM choices WHERE state = 'queued' GROUP BY project"
        )


def _parse(row: Row) -> StoredChoice:
    request = decode(ChoiceRequest, row["request"])
    return StoredChoice(request, EntryState(row["state"]), row["detail"], row["check_at_block"])
