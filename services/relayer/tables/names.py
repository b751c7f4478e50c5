"""The tables `names` and `teams`."""

from collections.abc import Iterable

from services.relayer.database import Queries
from zarathustra.core.formatting.classes import name_student
from zarathustra.core.types import Address
from zarathustra.relaying.messages import NameRequest, TeamRequest, normalize_name


class NameTables(Queries):
    """Display names and team members. A removed one leaves an empty row, whose time stops replays."""

    def save_name(self, request: NameRequest) -> None:
        """Store a name, and reserve it in the column `normalized`. Old rows that lack a reservation are not shown."""
        reserved = normalize_name(request.name) if request.name else None
        values = request.account, request.name, reserved, request.time, request.signature
        self._database.write("INSERT OR REPLACE INTO names VALUES (?, ?, ?, ?, ?)", *values)

    def remove_name(self, account: Address) -> None:
        self._database.write("UPDATE names SET name = '', normalized = NULL WHERE account = ?", account)

    def find_name(self, account: Address) -> NameRequest | None:
        row = self._database.read_row("SELECT account, name, time, signature FROM names WHERE account = ?", account)
        return None if row is None else NameRequest(*row)

    def is_taken(self, name: str, account: Address) -> bool:
        """Return whether another account has reserved a name, in any spelling."""
        query = "SELECT 1 FROM names WHERE normalized = ? AND account != ?"
        return self._database.has_row(query, normalize_name(name), account)

    def list_signed_names(self) -> tuple[NameRequest, ...]:
        query = "SELECT account, name, time, signature FROM names WHERE normalized IS NOT NULL"
        return tuple(NameRequest(*row) for row in self._database.read(query))

    def list_names(self) -> dict[Address, str]:
        return self._database.read_pairs("SELECT account, name FROM names")

    def list_shown_names(self, accounts: Iterable[Address], *, is_class: bool) -> dict[Address, str]:
        """Return the names with which accounts appear in a competition, or empty ones."""
        if is_class:
            return {account: name_student(account) for account in accounts}
        query = "SELECT name FROM names WHERE account = ? AND normalized IS NOT NULL"
        return {account: self._database.read_value(query, account) or "" for account in accounts}

    def count_names(self) -> int:
        return int(self._database.read_value("SELECT count(*) FROM names"))

    def save_team(self, request: TeamRequest) -> None:
        self._database.write("INSERT OR REPLACE INTO teams VALUES (?, ?, ?, ?)", *vars(request).values())

    def remove_team(self, account: Address) -> None:
        self._database.write("UPDATE teams SET members = '' WHERE account = ?", account)

    def find_team(self, account: Address) -> TeamRequest | None:
        row = self._database.read_row("SELECT * FROM teams WHERE account = ?", account)
        return None if row is None else TeamRequest(*row)

    def list_teams(self) -> tuple[TeamRequest, ...]:
        return tuple(TeamRequest(*row) for row in self._database.read("SELECT * FROM teams WHERE members != ''"))

    def count_teams(self) -> int:
        return int(self._database.read_value("SELECT count(*) FROM teams"))
