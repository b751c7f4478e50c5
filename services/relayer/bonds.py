"""The ledger of the bonds that the relayer has lent.

    SENDING ─ on chain ─→ PAID ─→ RETURNED or LOST
       ├─ rejected ─→ UNUSED
       └─ rejected on a retry ─→ ABANDONED ─ claims close ─→ UNUSED

A bond is recorded before its transaction is sent. An abandoned one is still watched until claims close, because its
first transaction could yet be mined. Every state is derived from the chain again, so that neither a reorg nor a crash
can strand a bond.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from services.relayer.context import Context
from services.relayer.models import Model
from services.relayer.wallet import DAY
from zarathustra.core.types import Address, ProjectId, Wei

LOSS_SECONDS: Final = 30 * DAY  # a loss counts against the limit for this long, so an exploit cannot simply repeat


class BondState(StrEnum):
    SENDING = "sending"
    ABANDONED = "abandoned"
    PAID = "paid"
    RETURNED = "returned"
    LOST = "lost"
    UNUSED = "unused"

    @property
    def is_final(self) -> bool:
        return self in (BondState.RETURNED, BondState.LOST, BondState.UNUSED)


@dataclass(frozen=True)
class Bond:
    """One bond.

    `fees` is what the relayer has paid to extend its claim, which it never gets back. `extended_in` is the number of
    the claim's task during which it paid the latest fee.
    """

    project_id: ProjectId
    commitment: bytes
    amount: Wei
    fees: Wei
    state: BondState
    extended_in: int = 0


class Bonds:
    """Reads and writes the table `bonds`."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._database = context.database

    def list_projects(self) -> list[ProjectId]:
        query = "SELECT DISTINCT project FROM bonds JOIN competitions USING (project) WHERE NOT is_closed"
        return [row[0] for row in self._database.read(query)]

    def list_bonds(self, project_id: ProjectId) -> list[Bond]:
        query = "SELECT commitment, amount, fees, state, extended_in FROM bonds WHERE project = ?"
        return [
            Bond(project_id, one, Wei(int(amount)), Wei(int(fees)), BondState(state), extended_in)
            for one, amount, fees, state, extended_in in self._database.read(query, project_id)
        ]

    def compute_exposure(self, token: Address) -> Wei:
        """Return the amount of a token that is at risk, or was lost recently."""
        rows = self._database.read(
            "SELECT amount, fees, state FROM bonds WHERE token = ? AND (ended_at IS NULL OR ended_at > ?)",
            *(token, self._context.now - LOSS_SECONDS),
        )
        safe = BondState.RETURNED, BondState.UNUSED
        return Wei(sum(int(fees) + (0 if state in safe else int(amount)) for amount, fees, state in rows))

    def add(self, model: Model, token: Address, amount: Wei) -> Bond:
        self._database.write(
            "INSERT INTO bonds (project, commitment, token, amount, state) VALUES (?, ?, ?, ?, ?)",
            *(model.project, model.commitment, token, str(amount), BondState.SENDING),
        )
        return Bond(model.project, model.commitment, amount, Wei(0), BondState.SENDING)

    def set_state(self, bond: Bond, state: BondState) -> None:
        if state is not bond.state:
            self._database.write(
                "UPDATE bonds SET state = ?, ended_at = ? WHERE project = ? AND commitment = ?",
                *(state, self._context.now if state.is_final else None, bond.project_id, bond.commitment),
            )

    def add_fee(self, bond: Bond, fee: Wei, task: int) -> None:
        statement = "UPDATE bonds SET fees = ?, extended_in = ? WHERE project = ? AND commitment = ?"
        self._database.write(statement, str(bond.fees + fee), task, bond.project_id, bond.commitment)
