"""The tables `competitions`, `rules` and `release_keys`."""

from services.relayer.database import Queries
from zarathustra.core.types import ProjectId


class CompetitionTables(Queries):
    """The competitions that the relayer follows, and its copies of their published rules and keys."""

    def track(self, project_id: ProjectId) -> None:
        """Have the background jobs follow a competition."""
        self._database.write("INSERT OR IGNORE INTO competitions (project) VALUES (?)", project_id)

    def list_all(self) -> list[ProjectId]:
        return self._database.read_column("SELECT project FROM competitions ORDER BY project")

    def list_open(self) -> list[ProjectId]:
        return self._database.read_column("SELECT project FROM running")

    def is_closed(self, project_id: ProjectId) -> bool:
        return self._database.has_row("SELECT 1 FROM competitions WHERE project = ? AND is_closed", project_id)

    def mark_over(self, project_id: ProjectId, block: int) -> int:
        """Start a finished competition's wait for reorgs, unless it has started. Return the wait's first block."""
        statement = "UPDATE competitions SET over_at_block = ? WHERE project = ? AND over_at_block IS NULL"
        self._database.write(statement, block, project_id)
        return int(self._database.read_value("SELECT over_at_block FROM competitions WHERE project = ?", project_id))

    def postpone_closing(self, project_id: ProjectId, block: int) -> None:
        """Restart a finished competition's wait for reorgs, which could undo a late refund or transfer."""
        statement = "UPDATE competitions SET over_at_block = ? WHERE project = ? AND NOT is_closed"
        self._database.write(statement, block, project_id)

    def close(self, project_id: ProjectId) -> None:
        self._database.write("UPDATE competitions SET is_closed = 1 WHERE project = ?", project_id)

    def list_closed_before(self, block: int) -> list[ProjectId]:
        return self._database.read_column(
            "SELECT project FROM competitions WHERE is_closed AND over_at_block < ?", block
        )

    def count_split_rows(self, project_id: ProjectId) -> int:
        return self._database.read_value("SELECT split_rows FROM competitions WHERE project = ?", project_id) or 0

    def set_split_rows(self, project_id: ProjectId, rows: int) -> None:
        self._database.write("UPDATE competitions SET split_rows = ? WHERE project = ?", rows, project_id)

    def has_rule(self, project_id: ProjectId) -> bool:
        return self._database.has_row("SELECT 1 FROM rules WHERE project = ?", project_id)

    def counts_best(self, project_id: ProjectId) -> bool:
        return self._database.has_row("SELECT 1 FROM rules WHERE project = ? AND counts_best", project_id)

    def save_rule(self, project_id: ProjectId, *, counts_best: bool) -> None:
        self._database.write("INSERT OR IGNORE INTO rules VALUES (?, ?)", project_id, counts_best)

    def get_public_key(self, project_id: ProjectId) -> bytes:
        """Return the key that entries are encrypted to. It is empty until the first such entry arrives."""
        return self._database.read_value("SELECT public FROM release_keys WHERE project = ?", project_id) or b""

    def get_private_key(self, project_id: ProjectId) -> bytes:
        """Return the key that decrypts entries. It is empty until it is found in the released test set."""
        return self._database.read_value("SELECT private FROM release_keys WHERE project = ?", project_id) or b""

    def save_public_key(self, project_id: ProjectId, key: bytes) -> None:
        self._database.write("INSERT OR IGNORE INTO release_keys VALUES (?, ?, NULL)", project_id, key)

    def save_private_key(self, project_id: ProjectId, key: bytes) -> None:
        self._database.write("UPDATE release_keys SET private = ? WHERE project = ?", key, project_id)
