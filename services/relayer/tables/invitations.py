"""The tables `joins` and `revocations`."""

from services.relayer.database import Queries
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.messages import Revocation


class InvitationTables(Queries):
    """The join codes that accounts have shown, and those that hosts have revoked."""

    def add_join(self, project_id: ProjectId, account: Address, code: Address) -> None:
        self._database.write("INSERT OR IGNORE INTO joins VALUES (?, ?, ?)", project_id, account, code)

    def find_code(self, project_id: ProjectId, account: Address) -> Address | None:
        row = self._database.read_row("SELECT code FROM joins WHERE project = ? AND account = ?", project_id, account)
        return None if row is None else Address(row["code"])

    def count_other_joins(self, project_id: ProjectId, account: Address, code: Address) -> tuple[int, int]:
        """Count the other accounts that have joined, and those among them that have shown this code."""
        query = "SELECT count(*), total(code = ?3) FROM joins WHERE project = ?1 AND account != ?2"
        ((others, sharing),) = self._database.read(query, project_id, account, code)
        return others, int(sharing)

    def revoke(self, project_id: ProjectId, request: Revocation) -> None:
        """Record a revocation, and forget the accounts that have shown its code. Call it inside a transaction."""
        key = project_id, request.code
        self._database.write("INSERT OR IGNORE INTO revocations VALUES (?, ?, ?)", *key, request.signature)
        self._database.write("DELETE FROM joins WHERE project = ? AND code = ?", *key)

    def list_revocations(self, project_id: ProjectId) -> tuple[Revocation, ...]:
        query = "SELECT code, signature FROM revocations WHERE project = ? ORDER BY rowid"
        return tuple(Revocation(*row) for row in self._database.read(query, project_id))
