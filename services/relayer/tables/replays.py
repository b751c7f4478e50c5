"""The table `superseded`."""

from services.relayer.database import Queries


class ReplayTables(Queries):
    """The records with which the relayer refuses a replay of an outdated message."""

    def is_superseded(self, time: int, text_hash: bytes) -> bool:
        return self._database.has_row("SELECT 1 FROM superseded WHERE time = ? AND text_hash = ?", time, text_hash)

    def mark_superseded(self, time: int, text_hash: bytes) -> None:
        self._database.write("INSERT OR IGNORE INTO superseded VALUES (?, ?)", time, text_hash)

    def forget_superseded(self, *, before: int) -> None:
        self._database.write("DELETE FROM superseded WHERE time < ?", before)
