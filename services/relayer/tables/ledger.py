"""The tables `loans`, `payments` and `gas`."""

from collections.abc import Sequence
from dataclasses import dataclass
from sqlite3 import Row
from typing import Final, NamedTuple

from services.relayer.database import Queries
from services.relayer.policy import Purpose
from zarathustra.core.types import Address, ProjectId, Wei

AMOUNTS: Final = ("reserved", "staked", "lost", "fees")


@dataclass(frozen=True)
class Loan:
    """The relayer's money in one competition: a row of the table `loans`.

    Attributes:
        reserved: The bonds that are promised, being sent, or `staked` on chain.
        fees: The cost of extending claims, which never comes back. The latest was paid during the task `extended_in`.
        claims_sent: The number of claims and moves, the latest of them at the chain's time `claimed_at`.
        ended_at: When nothing was reserved any more.
        promised_gas: The gas of its duties when the first bond was reserved, or 0 if that is unknown.
    """

    project: ProjectId
    token: Address
    reserved: int = 0
    staked: int = 0
    lost: int = 0
    fees: int = 0
    extended_in: str = ""
    claims_sent: int = 0
    claimed_at: int = 0
    ended_at: int | None = None
    promised_gas: int = 0


class Payment(NamedTuple):
    """A host's payment, with the ETH for registrations, the storage and the scoring time that it has bought."""

    amount: Wei
    gas_credit: int
    reserved_bytes: int
    reserved_seconds: int


class LedgerTables(Queries):
    """The relayer's money: the bonds that it lends, its income, and the cost of its transactions."""

    def save_loan(self, loan: Loan) -> None:
        values = (str(value) if name in AMOUNTS else value for name, value in vars(loan).items())
        self._database.write("INSERT OR REPLACE INTO loans VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", *values)

    def find_loan(self, project_id: ProjectId) -> Loan | None:
        row = self._database.read_row("SELECT * FROM loans WHERE project = ?", project_id)
        return None if row is None else _parse_loan(row)

    def has_open_loan(self, project_id: ProjectId) -> bool:
        return self._database.has_row("SELECT 1 FROM loans WHERE project = ? AND ended_at IS NULL", project_id)

    def list_loans_since(self, time: int) -> list[Loan]:
        """Return the loans that are open, or have ended after `time`."""
        rows = self._database.read("SELECT * FROM loans WHERE ended_at IS NULL OR ended_at > ?", time)
        return [_parse_loan(row) for row in rows]

    def add_payment(self, project_id: ProjectId, transaction_hash: bytes, payment: Payment) -> None:
        values = str(payment.amount), str(payment.gas_credit), payment.reserved_bytes, payment.reserved_seconds
        self._database.write("INSERT INTO payments VALUES (?, ?, ?, ?, ?, ?)", transaction_hash, project_id, *values)

    def has_payment(self, transaction_hash: bytes) -> bool:
        return self._database.has_row("SELECT 1 FROM payments WHERE transaction_hash = ?", transaction_hash)

    def sum_payments(self, project_id: ProjectId) -> Payment:
        rows = self._database.read("SELECT * FROM payments WHERE project = ?", project_id)
        amount, *bought = (sum(int(row[name]) for row in rows) for name in Payment._fields)
        return Payment(Wei(amount), *bought)

    def sum_reserved_seconds(self) -> dict[ProjectId, int]:
        query = "SELECT project, sum(reserved_seconds) FROM payments WHERE project IN running GROUP BY project"
        return self._database.read_pairs(query)

    def charge_gas(self, nonce: int, time: int, purpose: Purpose, project_id: ProjectId, gwei: int) -> None:
        """Record the most that a transaction can cost. Of several with one nonce, the most expensive counts."""
        self._database.write(
            "INSERT INTO gas VALUES (?, ?, ?, ?, ?) ON CONFLICT (nonce) DO UPDATE SET time = excluded.time,"
            " purpose = excluded.purpose, project = excluded.project, gwei = max(gwei, excluded.gwei)",
            *(nonce, time, purpose, project_id, gwei),
        )

    def correct_gas(self, nonce: int | None, gwei: int) -> None:
        self._database.write("UPDATE gas SET gwei = ? WHERE nonce = ?", gwei, nonce)

    def sum_unpaid_gwei(self, since: int, project_id: ProjectId | None) -> list[int]:
        """Return the cost of the gas that no host has prepaid, in the order of the fields of `Spending`."""
        (sums,) = self._database.read(
            "SELECT sum(gwei), sum(gwei * (purpose = ?1)), sum(gwei * (purpose = ?1 AND project IS ?2)) FROM gas"
            " WHERE time > ?3 AND purpose != ?4",
            *(Purpose.REGISTRATION, project_id, since, Purpose.PREPAID),
        )
        return [gwei or 0 for gwei in sums]

    def sum_gwei(self, project_id: ProjectId, purposes: Sequence[Purpose]) -> int:
        rows = self._database.read("SELECT purpose, sum(gwei) FROM gas WHERE project = ? GROUP BY purpose", project_id)
        return sum(int(gwei) for purpose, gwei in rows if purpose in purposes)


def _parse_loan(row: Row) -> Loan:
    values = dict(row)
    values.update((name, int(row[name])) for name in AMOUNTS)
    return Loan(**values)
