"""Sends a winner's prize to the address that it has signed for. The signature may arrive long before the prize."""

from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.policy import Purpose, decline
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, ProjectId
from zarathustra.relaying.codec import decode, encode
from zarathustra.relaying.messages import WithdrawalRequest, require_signer
from zarathustra.relaying.responses import WithdrawalState

MAX_TRANSACTIONS: Final = 3  # per prize; a receiver could make each one revert at the relayer's expense


class Withdrawals:
    """Signed withdrawals. Only a competition's winner gets one sent, so that dust credits cannot drain the gas."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._chain = context.chain
        self._database = context.database

    async def accept(self, snapshot: Snapshot, request: WithdrawalRequest) -> None:
        """Keep a withdrawal until the prize is paid. It replaces the account's earlier one."""
        project_id, account = snapshot.project_id, request.account
        self._chain.require_served(snapshot)
        terms = snapshot.params.token, request.to, request.nonce, request.expiry
        require_signer(account, self._context.digests.withdrawal(project_id, account, *terms), request.signature)
        if request.to == ZERO_ADDRESS or request.expiry <= snapshot.now:
            raise Invalid(Reason.BAD_ARGUMENT, "the withdrawal has expired, or goes to the zero address")
        if request.nonce != (nonce := await self._chain.fetch_withdrawal_nonce(snapshot, account)):
            raise Invalid(Reason.BAD_ARGUMENT, f"the account's next withdrawal nonce is {nonce}")
        await self._require_prospect(snapshot, account)
        key = project_id, account
        sent = self._database.read_value("SELECT transactions FROM withdrawals WHERE project = ? AND account = ?", *key)
        if (sent or 0) >= MAX_TRANSACTIONS:
            raise decline(f"the relayer sends at most {MAX_TRANSACTIONS} transactions for a prize")
        self._database.write(
            "INSERT OR REPLACE INTO withdrawals VALUES (?, ?, ?, ?, '', ?)",
            *(*key, encode(request), WithdrawalState.WAITING, sent or 0),
        )

    async def _require_prospect(self, snapshot: Snapshot, account: Address) -> None:
        if snapshot.phase.is_over:
            if await self._chain.fetch_winner(snapshot) != account:
                raise decline("the relayer sends withdrawals only for a competition's winner")
            if not await self._chain.fetch_credit(snapshot, account):
                raise Invalid(Reason.NO_REWARD, "the prize has already been withdrawn")
        elif not self._database.read(
            "SELECT 1 FROM models WHERE project = ? AND account = ?", snapshot.project_id, account
        ):
            raise decline("before the verdict, the relayer takes a withdrawal only together with an entry")

    def get_state(self, project_id: ProjectId, account: Address) -> tuple[WithdrawalState, str]:
        row = self._database.read_row(
            "SELECT * FROM withdrawals WHERE project = ? AND account = ?", project_id, account
        )
        return (WithdrawalState.NONE, "") if row is None else (WithdrawalState(row["state"]), row["detail"])

    async def step(self) -> None:
        waiting = self._database.read(
            "SELECT DISTINCT project FROM withdrawals WHERE state = ?", WithdrawalState.WAITING
        )
        await self._context.attend([row[0] for row in waiting], self._withdraw)

    async def _withdraw(self, snapshot: Snapshot) -> None:
        if not snapshot.phase.is_over:
            return
        project_id, winner = snapshot.project_id, await self._chain.fetch_winner(snapshot)
        self._database.write("DELETE FROM withdrawals WHERE project = ? AND account IS NOT ?", project_id, winner)
        text = self._database.read_value("SELECT request FROM withdrawals WHERE project = ?", project_id)
        if text is None or snapshot.phase is not Phase.WON:
            return
        state, detail, was_sent = await self._send(snapshot, decode(WithdrawalRequest, text))
        with self._database.transaction():
            self._database.write(
                "UPDATE withdrawals SET transactions = transactions + ? WHERE project = ?", was_sent, project_id
            )
            self._database.write(  # unless a new request has replaced this one meanwhile
                "UPDATE withdrawals SET state = ?, detail = ? WHERE project = ? AND (request = ? OR transactions >= ?)",
                *(state, detail, project_id, text, MAX_TRANSACTIONS),
            )

    async def _send(self, snapshot: Snapshot, request: WithdrawalRequest) -> tuple[WithdrawalState, str, bool]:
        """Send a withdrawal, and return its state, an explanation, and whether it cost gas."""
        project_id, account = snapshot.project_id, request.account
        nonce = await self._chain.fetch_withdrawal_nonce(snapshot, account)
        if not await self._chain.fetch_credit(snapshot, account):
            if nonce > request.nonce:  # our transaction was mined just before a crash
                return WithdrawalState.SENT, "", False
            why = "the prize has already been paid to the account itself: move it with `zarathustra account send`"
            return WithdrawalState.FAILED, why, False
        if nonce != request.nonce:
            return WithdrawalState.FAILED, "the account has used this nonce since: sign the withdrawal again", False
        arguments = account, snapshot.params.token, request.to, request.expiry, request.signature
        market = self._chain.deployment.get_market(project_id)
        try:
            await self._context.wallet.send(project_id, Purpose.PRIZE, market, "withdrawBySig", *arguments)
        except Invalid as error:
            if await self._chain.fetch_withdrawal_nonce(snapshot, account) > nonce:
                return WithdrawalState.SENT, "", bool(error.details["was_sent"])
            cause = error.details.get("error", "the receiver needs too much gas")
            return WithdrawalState.FAILED, f"the transfer failed: {cause}", bool(error.details["was_sent"])
        return WithdrawalState.SENT, "", True
