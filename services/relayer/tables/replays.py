"""The tables `superseded` and `upgraded_accounts`."""

from services.relayer.database import Queries
from zarathustra.core.types import Address


class ReplayTables(Queries):
    """The records with which the relayer refuses a replay of an outdated message."""

    def is_superseded(self, time: int, text_hash: bytes) -> bool:
        return self._database.has_row("SELECT 1 FROM superseded WHERE time = ? AND text_hash = ?", time, text_hash)

    def mark_superseded(self, time: int, text_hash: bytes) -> None:
        self._database.write("INSERT OR IGNORE INTO superseded VALUES (?, ?)", time, text_hash)

    def forget_superseded(self, *, before: int) -> None:
        self._database.write("DELETE FROM superseded WHERE time < ?", before)

    def is_upgraded(self, account: Address) -> bool:
        return self._database.has_row("SELECT 1 FROM upgraded_accounts WHERE account = ?", account)

    def mark_upgraded(self, account: Address) -> None:
        """Refuse an account's older messages from now on. It must have a row in `models`, which bounds the table."""
        self._database.write("INSERT OR IGNORE INTO upgraded_accounts VALUES (?)", account)
