"""The table `entries`: the registrations in competitions that are open to everyone."""

from collections.abc import Iterable
from sqlite3 import Row
from typing import NamedTuple

from services.relayer.database import Queries
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.responses import EntryState


class Registration(NamedTuple):
    """A commitment on its way to the chain. It is watched for reorgs until `check_at_block`."""

    project: ProjectId
    account: Address
    commitment: bytes
    state: EntryState
    queued_at: float
    check_at_block: int | None


class EntryTable(Queries):
    """The queue of registrations, and their states."""

    def add(self, registration: Registration) -> None:
        """Add a registration, unless it is known. It replaces one that was missed before the deadline was extended."""
        missed = "DELETE FROM entries WHERE (project, account, commitment, state) = (?, ?, ?, 'missed')"
        self._database.write(missed, registration.project, registration.account, registration.commitment)
        self._database.write("INSERT OR IGNORE INTO entries VALUES (?, ?, ?, ?, ?, ?)", *registration)

    def set_state(self, batch: Iterable[Registration], state: EntryState, check_at: int | None = None) -> None:
        statement = "UPDATE entries SET state = ?, check_at_block = ? WHERE (project, account, commitment) = (?, ?, ?)"
        with self._database.transaction():
            for one in batch:
                self._database.write(statement, state, check_at, one.project, one.account, one.commitment)

    def has_any(self, project_id: ProjectId) -> bool:
        return self._database.has_row("SELECT 1 FROM entries WHERE project = ?", project_id)

    def list_states(self, project_id: ProjectId, account: Address) -> dict[bytes, EntryState]:
        """Return the state of each of an account's commitments, the oldest first."""
        query = "SELECT commitment, state FROM entries WHERE project = ? AND account = ? ORDER BY rowid"
        return {commitment: EntryState(state) for commitment, state in self._database.read(query, project_id, account)}

    def list_accepted(self, project_id: ProjectId) -> set[tuple[Address, bytes]]:
        query = "SELECT account, commitment FROM entries WHERE project = ? AND state != 'missed'"
        return {(account, commitment) for account, commitment in self._database.read(query, project_id)}

    def list_queued(self, project_id: ProjectId, limit: int) -> list[Registration]:
        query = "SELECT * FROM entries WHERE project = ? AND state = 'queued' ORDER BY rowid LIMIT ?"
        return [_parse(row) for row in self._database.read(query, project_id, limit)]

    def list_unconfirmed(self, project_id: ProjectId, limit: int) -> list[Registration]:
        query = "SELECT * FROM entries WHERE project = ? AND check_at_block IS NOT NULL ORDER BY rowid LIMIT ?"
        return [_parse(row) for row in self._database.read(query, project_id, limit)]

    def list_busy_projects(self) -> list[ProjectId]:
        """Return the competitions that have queued or unconfirmed registrations."""
        query = "SELECT DISTINCT project FROM entries WHERE state = 'queued' OR check_at_block IS NOT NULL"
        return self._database.read_column(query)

    def count_queued(self) -> dict[ProjectId, int]:
        return self._database.read_pairs(
            "SELECT project, count(*) FROM entries WHERE state = 'queued' GROUP BY project"
        )

    def count_since(self, project_id: ProjectId, account: Address, time: int) -> int:
        query = "SELECT count(*) FROM entries WHERE project = ? AND account = ? AND queued_at > ?"
        return int(self._database.read_value(query, project_id, account, time))

    def count_other_accounts(self, project_id: ProjectId, account: Address) -> int:
        query = "SELECT count(DISTINCT account) FROM entries WHERE project = ? AND account != ?"
        return int(self._database.read_value(query, project_id, account))


def _parse(row: Row) -> Registration:
    return Registration(*row)._replace(state=EntryState(row["state"]))
