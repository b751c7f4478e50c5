"""The table `withdrawals`."""

from typing import Final, NamedTuple

from services.relayer.database import Queries
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.responses import WithdrawalState

# An entrant could make each transaction revert at the relayer's expense.
PROMPT_TRANSFERS: Final = 3  # further ones wait for a day, then two, then four


class Delivery(NamedTuple):
    """An account's signed withdrawal and payee, as JSON or empty, and the progress of its prize."""

    project: ProjectId
    account: Address
    request: str
    state: str
    detail: str
    transactions: int
    payee: str
    retry_at: int | None


class WithdrawalTable(Queries):
    """The addresses that entrants have signed for their prizes."""

    def save(self, project_id: ProjectId, account: Address, *, request: str, payee: str) -> None:
        """Store a signed withdrawal or payee. An empty one keeps the earlier one."""
        self._database.write(
            "INSERT INTO withdrawals (project, account, request, payee, state) VALUES (?1, ?2, ?3, ?4, ?5)"
            " ON CONFLICT (project, account) DO UPDATE SET request = iif(?3 = '', request, ?3),"
            " payee = iif(?4 = '', payee, ?4), state = ?5, detail = '',"
            " retry_at = iif(transactions < ?6, 0, coalesce(retry_at, 0))",
            *(project_id, account, request, payee, WithdrawalState.WAITING, PROMPT_TRANSFERS),
        )

    def save_progress(self, delivery: Delivery) -> None:
        """Record an attempt. A request that has replaced this one meanwhile keeps waiting."""
        progress = delivery.transactions, delivery.state, delivery.detail, delivery.retry_at
        self._database.write(
            "UPDATE withdrawals SET transactions = ?1, state = iif(request = ?5, ?2, state), detail = ?3,"
            " retry_at = iif(request = ?5, ?4, coalesce(?4, 0)) WHERE project = ?6 AND account = ?7",
            *(*progress, delivery.request, delivery.project, delivery.account),
        )

    def delete_losers(self, project_id: ProjectId, winner: Address | None) -> None:
        self._database.write("DELETE FROM withdrawals WHERE project = ? AND account IS NOT ?", project_id, winner)

    def find(self, project_id: ProjectId, account: Address | None) -> Delivery | None:
        query = "SELECT * FROM withdrawals WHERE project = ? AND account = ?"
        row = self._database.read_row(query, project_id, account)
        return None if row is None else Delivery(**dict(row))

    def list_busy_projects(self) -> list[ProjectId]:
        return self._database.read_column("SELECT DISTINCT project FROM withdrawals WHERE retry_at IS NOT NULL")

    def has_retry_between(self, start: int, end: int) -> bool:
        return self._database.has_row("SELECT 1 FROM withdrawals WHERE retry_at BETWEEN ? AND ?", start, end)
