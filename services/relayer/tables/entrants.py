"""Queries on the views that combine the records of an account from several tables."""

from services.relayer.database import Queries
from zarathustra.core.types import Address, ProjectId


class EntrantViews(Queries):
    """The accounts that have entered each competition, and the times of their requests."""

    def has_entered(self, project_id: ProjectId, account: Address) -> bool:
        return self._database.has_row("SELECT 1 FROM entrants WHERE project = ? AND account = ?", project_id, account)

    def has_entered_any(self, account: Address) -> bool:
        return self._database.has_row("SELECT 1 FROM entrants WHERE account = ?", account)

    def list_accounts(self, project_id: ProjectId) -> list[Address]:
        return self._database.read_column("SELECT account FROM entrants WHERE project = ?", project_id)

    def list_projects(self, account: Address) -> list[ProjectId]:
        return self._database.read_column("SELECT project FROM entrants WHERE account = ?", account)

    def list_by_activity(self, project_id: ProjectId) -> list[Address]:
        """Return a competition's accounts, the most recently active first."""
        query = "SELECT account FROM activity WHERE project = ? GROUP BY account ORDER BY max(time) DESC"
        return self._database.read_column(query, project_id)

    def list_first_seen(self, project_id: ProjectId, account: Address) -> dict[bytes, int]:
        """Return the time at which each of an account's commitments was first mentioned, the oldest first."""
        query = (
            "SELECT commitment, CAST(min(time) AS INTEGER) FROM mentions WHERE project = ? AND account = ?"
            " GROUP BY commitment ORDER BY 2, position"
        )
        return self._database.read_pairs(query, project_id, account)
